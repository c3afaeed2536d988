//! Finds where an interrupted replay ended: at its last copy in each partition.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::message::Message;

use super::gaps::partitions;
use super::lineage::Lineage;
use super::options::Options;
use super::scope::Scope;
use super::source::{ReadOutcome, Source, Span};
use crate::clock;
use crate::cluster::{BEGIN, Cluster, END};
use crate::config::{self, Resource};
use crate::connection::Connection;
use crate::error::CliError;
use crate::isolation::Isolation;
use crate::output::note;

/// Number of records at the end of a partition that are searched first. If others write there too,
/// the copies may be further back, so each further search covers ten times as many.
const FIRST_SEARCH_OFFSETS: i64 = 1000;

/// The highest value of `klamm.relay.timeout.ms`, and a second in which the leader sends directly.
const RELAY_TIME_MAX: Duration = Duration::from_secs(11);

/// The last copy that a replay has made in a partition.
pub(super) struct LastCopy {
    pub(super) lineage: Lineage,
    content: Content,
}

/// The key and the value, which a copy shares with its original.
#[derive(PartialEq, Eq)]
struct Content {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

impl Content {
    fn of(message: &impl Message) -> Self {
        Self {
            key: message.key().map(<[u8]>::to_vec),
            value: message.payload().map(<[u8]>::to_vec),
        }
    }
}

/// Waits until copies of an earlier process can no longer be in the relay. They would be invisible to the search,
/// and would be written again. A client cannot see whether a leader has such records.
fn wait_for_relay(cluster: &Cluster, topic: &str) {
    // Without the right to read the settings, the topic may have any mode.
    let entries = config::entries(cluster, &Resource::Topic(topic.to_owned())).ok();
    let may_be_relayed = entries.is_none_or(|entries| {
        let mut modes = entries.iter().filter(|entry| entry.name == "klamm.relay");
        modes.any(|entry| entry.value.as_deref() == Some("all"))
    });
    if may_be_relayed {
        clock::sleep(RELAY_TIME_MAX);
    }
}

/// The last copy, by partition. Partitions without a copy are not included.
pub(super) fn last_copies(
    target: &Connection,
    options: &Options,
    spans: &[Span],
) -> Result<BTreeMap<i32, LastCopy>, CliError> {
    // Another producer's open transaction would hide the copies after it.
    let cluster = &Cluster::connect(&Isolation::ReadUncommitted.apply(target))?;
    wait_for_relay(cluster, &options.to);
    let partitions = partitions(&options.to, spans);
    let begins = cluster.offsets(&partitions, BEGIN)?;
    let ends = cluster.offsets(&partitions, END)?;
    let mut found = BTreeMap::new();
    for ((_, partition), (begin, end)) in partitions.iter().zip(begins.into_iter().zip(ends)) {
        if let Some(last) = last_copy_in(cluster, options, *partition, begin..end)? {
            found.insert(*partition, last);
        }
    }
    Ok(found)
}

/// Fails if continuing after a copy could skip records that are in `scope`.
pub(super) fn check_continuation(last: &Lineage, scope: &Scope) -> Result<(), CliError> {
    let name = &last.replay;
    let Some(earlier) = &last.scope else {
        note(&format!(
            "an earlier version has begun {name} in partition {}, so it is not checked that it selected the same records",
            last.partition
        ));
        return Ok(());
    };
    match earlier.addition_by(scope) {
        None => Ok(()),
        Some(difference) => Err(CliError::Refused {
            what: format!("replay {name}"),
            why: format!(
                "the target has copies of a replay with this name and {difference}, so continuing would skip records: \
                 choose another --name"
            ),
        }),
    }
}

/// Fails if the source has lost the original of a last copy, and uses its offset again. A topic keeps its id through
/// `undelete`, a recovery or an unclean election, so its id does not show that.
pub(super) fn check_originals(
    source: &Cluster,
    options: &Options,
    copies: &BTreeMap<i32, LastCopy>,
) -> Result<(), CliError> {
    if copies.is_empty() {
        return Ok(());
    }
    let refusal = |span: &Span| CliError::Refused {
        what: format!("replay {}", options.name),
        why: format!(
            "{}-{} has lost the record that this replay copied from offset {}, so continuing would skip records: \
             choose another --name",
            options.topic, span.partition, span.from
        ),
    };
    let spans = Vec::from_iter(copies.iter().map(|(partition, copy)| Span {
        partition: *partition,
        from: copy.lineage.offset,
        to: copy.lineage.offset + 1,
    }));
    let partitions = partitions(&options.topic, &spans);
    for (span, end) in spans.iter().zip(source.offsets(&partitions, END)?) {
        if end < span.to {
            return Err(refusal(span));
        }
    }
    // An original that was deleted or compacted is not returned.
    let mut originals = Source::open(source, &options.topic, &spans)?;
    loop {
        match originals.next()? {
            ReadOutcome::Record(index, original) => {
                if Content::of(&original) != copies[&original.partition()].content {
                    return Err(refusal(&spans[index]));
                }
            }
            ReadOutcome::Nothing => {}
            ReadOutcome::End => return Ok(()),
        }
    }
}

fn last_copy_in(
    cluster: &Cluster,
    options: &Options,
    partition: i32,
    offsets: std::ops::Range<i64>,
) -> Result<Option<LastCopy>, CliError> {
    // Copies of another topic may have the same replay name, and their offsets say nothing here.
    let is_ours = |copy: &Lineage| copy.replay == options.name && copy.topic == options.topic;
    let mut to = offsets.end;
    let mut count = FIRST_SEARCH_OFFSETS;
    while to > offsets.start {
        let from = to.saturating_sub(count).max(offsets.start);
        let spans = [Span {
            partition,
            from,
            to,
        }];
        let mut source = Source::open(cluster, &options.to, &spans)?;
        let mut last = None;
        loop {
            match source.next()? {
                ReadOutcome::Record(_, message) => {
                    if let Some(lineage) = Lineage::of(&message).filter(is_ours) {
                        let content = Content::of(&message);
                        last = Some(LastCopy { lineage, content });
                    }
                }
                ReadOutcome::Nothing => {}
                ReadOutcome::End => break,
            }
        }
        if last.is_some() {
            return Ok(last);
        }
        to = from;
        count = count.saturating_mul(10);
    }
    Ok(None)
}

//! Finds where an interrupted replay ended: at its last copy in each partition.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::client::{Client, Position, Record, Refusal};
use crate::copies::Replay;
use crate::lineage::Lineage;
use crate::scope::Scope;
use crate::source::{ReadOutcome, Source, Span, offsets};
use crate::topic_settings::TopicSettings;

/// Number of records at the end of a partition that are searched first. If others write there too,
/// the copies may be further back, so each further search covers ten times as many.
const FIRST_SEARCH_OFFSETS: i64 = 1000;

/// The highest value of `klamm.relay.timeout.ms`, and a second in which the leader sends directly.
const RELAY_TIME_MAX: Duration = Duration::from_secs(11);

/// The last copy that a replay has made in a partition.
pub(crate) struct LastCopy {
    pub(crate) lineage: Lineage,
    content: Content,
}

/// The key and the value, which a copy shares with its original.
#[derive(PartialEq, Eq)]
struct Content {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

impl Content {
    fn of(record: &impl Record) -> Self {
        Self {
            key: record.key().map(<[u8]>::to_vec),
            value: record.value().map(<[u8]>::to_vec),
        }
    }
}

/// Waits until copies of an earlier process can no longer be in the relay. They would be invisible to the search,
/// and would be written again. A client cannot see whether a leader has such records.
pub(crate) async fn wait_for_relay(target: &impl Client, settings: &TopicSettings) {
    if settings.may_be_relayed() {
        target.sleep(RELAY_TIME_MAX).await;
    }
}

/// The last copy of a record of `topic`, by partition. Partitions without a copy are not included.
pub(crate) async fn last_copies<C: Client>(
    target: &C,
    replay: &Replay,
    topic: &str,
    spans: &[Span],
) -> Result<BTreeMap<i32, LastCopy>, C::Error> {
    let begins = offsets(target, &replay.to, spans, Position::Beginning).await?;
    let ends = offsets(target, &replay.to, spans, Position::End).await?;
    let mut found = BTreeMap::new();
    for (span, (from, to)) in spans.iter().zip(begins.into_iter().zip(ends)) {
        let whole = Span { from, to, ..*span };
        if let Some(last) = last_copy_in(target, replay, topic, whole).await? {
            found.insert(span.partition, last);
        }
    }
    Ok(found)
}

/// Fails if continuing after a copy could skip records that are in `scope`.
pub(crate) fn check_continuation(
    client: &impl Client,
    last: &Lineage,
    scope: &Scope,
) -> Result<(), Refusal> {
    let name = &last.replay;
    let Some(earlier) = &last.scope else {
        client.note(&format!(
            "an earlier version has begun {name} in partition {}, so it is not checked that it selected the same records",
            last.partition
        ));
        return Ok(());
    };
    match earlier.addition_by(scope) {
        None => Ok(()),
        Some(difference) => Err(Refusal {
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
pub(crate) async fn check_originals<C: Client>(
    source: &C,
    replay: &Replay,
    topic: &str,
    copies: &BTreeMap<i32, LastCopy>,
) -> Result<(), C::Error> {
    if copies.is_empty() {
        return Ok(());
    }
    let refusal = |span: &Span| Refusal {
        what: format!("replay {}", replay.name),
        why: format!(
            "{topic}-{} has lost the record that this replay copied from offset {}, so continuing would skip records: \
             choose another --name",
            span.partition, span.from
        ),
    };
    let spans = Vec::from_iter(copies.iter().map(|(partition, copy)| Span {
        partition: *partition,
        from: copy.lineage.offset,
        to: copy.lineage.offset + 1,
    }));
    let ends = offsets(source, topic, &spans, Position::End).await?;
    for (span, end) in spans.iter().zip(ends) {
        if end < span.to {
            return Err(refusal(span).into());
        }
    }
    // An original that was deleted or compacted is not returned.
    let mut originals = Source::open(source, topic, spans.clone())?;
    loop {
        match originals.next().await? {
            ReadOutcome::Record(origin, original) => {
                if Content::of(&original) != copies[&original.partition()].content {
                    return Err(refusal(&spans[origin.span_index]).into());
                }
            }
            ReadOutcome::Nothing => {}
            ReadOutcome::End => return Ok(()),
        }
    }
}

async fn last_copy_in<C: Client>(
    target: &C,
    replay: &Replay,
    topic: &str,
    whole: Span,
) -> Result<Option<LastCopy>, C::Error> {
    // Copies of another topic may have the same replay name, and their offsets say nothing here.
    let is_ours = |copy: &Lineage| copy.replay == replay.name && copy.topic == topic;
    let mut to = whole.to;
    let mut count = FIRST_SEARCH_OFFSETS;
    while to > whole.from {
        let from = to.saturating_sub(count).max(whole.from);
        let mut source = Source::open(target, &replay.to, vec![Span { from, to, ..whole }])?;
        let mut last = None;
        loop {
            match source.next().await? {
                ReadOutcome::Record(_, record) => {
                    if let Some(lineage) = Lineage::of(&record).filter(is_ours) {
                        let content = Content::of(&record);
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

//! Finds where an interrupted replay ended: at its last copy in each partition.

use std::collections::BTreeMap;

use super::lineage::Lineage;
use super::options::Options;
use super::source::{ReadOutcome, Source, Span};
use crate::cluster::{BEGIN, Cluster, END, Partition};
use crate::error::CliError;

/// Number of records at the end of a partition that are searched first. If others write there too,
/// the copies may be further back, so each further search covers ten times as many.
const FIRST_SEARCH_OFFSETS: i64 = 1000;

/// The lineage of the last copy, by partition. Partitions without a copy are not
/// included. `cluster` is that of the target.
pub(super) fn last_copies(
    cluster: &Cluster,
    options: &Options,
    spans: &[Span],
) -> Result<BTreeMap<i32, Lineage>, CliError> {
    let partitions = spans
        .iter()
        .map(|span| (options.to.clone(), span.partition));
    let partitions: Vec<Partition> = partitions.collect();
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

fn last_copy_in(
    cluster: &Cluster,
    options: &Options,
    partition: i32,
    offsets: std::ops::Range<i64>,
) -> Result<Option<Lineage>, CliError> {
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
                    let copy = Lineage::of(&message).filter(is_ours);
                    last = copy.or(last);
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

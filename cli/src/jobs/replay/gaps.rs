//! Finds the selected records that a replay cannot copy, because the source has deleted them.

use std::collections::BTreeMap;

use super::selection::Selection;
use super::source::Span;
use super::topic_settings::TopicSettings;
use crate::cluster::{BEGIN, Cluster, Partition};
use crate::error::{CliError, PARTLY};

/// Partitions that a message names.
const NAMED_MAX: usize = 10;

/// For each partition that may lack selected records, the offset before which they are deleted.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Gaps(BTreeMap<i32, i64>);

impl Gaps {
    /// Finds the partitions in which the selection begins before the oldest remaining record. A selection without a start
    /// begins at that record.
    pub(super) fn at_start(
        cluster: &Cluster,
        topic: &str,
        settings: &TopicSettings,
        selection: &Selection,
        spans: &[Span],
    ) -> Result<Self, CliError> {
        let mut gaps = Self::default();
        for (span, log_start) in spans.iter().zip(log_starts(cluster, topic, spans)?) {
            // Otherwise an earlier record remains that is not selected.
            let begins_with_log = log_start > 0 && span.from <= log_start;
            let first_offset = selection.first_offset(span.partition);
            let has_start = first_offset.is_some() || selection.age().is_some();
            let reaches_by_offset = first_offset.is_none_or(|offset| offset < log_start);
            // A quiet partition has no record just before the window either.
            let reaches_by_time = selection
                .age()
                .is_none_or(|age| !settings.keeps_all_for(age));
            if begins_with_log && has_start && reaches_by_offset && reaches_by_time {
                gaps.note(span.partition, log_start);
            }
        }
        Ok(gaps)
    }

    /// Notes that records of a partition were deleted before the replay could read them.
    pub(super) fn note(&mut self, partition: i32, log_start: i64) {
        let known = self.0.entry(partition).or_default();
        *known = log_start.max(*known);
    }

    pub(super) fn merge(&mut self, other: Self) {
        for (partition, log_start) in other.0 {
            self.note(partition, log_start);
        }
    }

    /// A sentence about the gaps; `None` if there are none.
    pub(super) fn describe(&self, topic: &str) -> Option<String> {
        let named = self.0.iter().take(NAMED_MAX);
        let named =
            named.map(|(partition, start)| format!("{topic}-{partition} before offset {start}"));
        let mut places = Vec::from_iter(named).join(", ");
        if let unnamed @ 1.. = self.0.len().saturating_sub(NAMED_MAX) {
            places += &format!(", and {unnamed} more");
        }
        (!self.0.is_empty()).then(|| {
            format!("records may be missing, because the selection begins before the oldest remaining ones: they are expired or deleted in {places}")
        })
    }

    /// Fails if there are gaps, so that the exit code shows them.
    pub(super) fn check(&self, topic: &str) -> Result<(), CliError> {
        match self.describe(topic) {
            Some(sentence) => Err(CliError::rejected(PARTLY, sentence)),
            None => Ok(()),
        }
    }
}

/// The first remaining offset of each span's partition.
pub(super) fn log_starts(
    cluster: &Cluster,
    topic: &str,
    spans: &[Span],
) -> Result<Vec<i64>, CliError> {
    let partitions = spans.iter().map(|span| (topic.to_owned(), span.partition));
    cluster.offsets(&Vec::<Partition>::from_iter(partitions), BEGIN)
}

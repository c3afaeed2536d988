//! Finds the selected records that a replay cannot copy, because the source has deleted them.

use std::collections::BTreeMap;

use super::selection::Selection;
use super::source::Span;
use super::topic_settings::TopicSettings;
use crate::cluster::{BEGIN, Cluster, Partition};
use crate::error::{CliError, PARTLY};
use crate::output::note;

/// Partitions that a message names.
const NAMED_MAX: usize = 10;

/// For each partition that may lack selected records, the offset before which they are deleted.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Gaps(BTreeMap<i32, i64>);

impl Gaps {
    /// Finds the partitions in which the selection begins before the oldest remaining record. A selection without a start
    /// begins at that record, unless it ends before it.
    pub(super) fn at_start(
        cluster: &Cluster,
        topic: &str,
        settings: &TopicSettings,
        selection: &Selection,
        spans: &[Span],
    ) -> Result<Self, CliError> {
        let mut gaps = Self::default();
        let mut doubtful = Self::default();
        let log_starts = log_starts(cluster, topic, spans)?;
        let first_too_late = match selection.until() {
            Some(until) => cluster.offsets(&partitions(topic, spans), until)?,
            None => vec![i64::MAX; spans.len()],
        };
        for ((span, log_start), first_too_late) in spans.iter().zip(log_starts).zip(first_too_late)
        {
            let partition = span.partition;
            let first_offset = selection.first_offset(partition);
            // Otherwise an earlier record remains that is not selected.
            let begins_with_log = log_start > 0 && span.from <= log_start;
            if !begins_with_log || first_offset.is_some_and(|offset| offset >= log_start) {
                continue;
            }
            let ends_before_log =
                first_too_late <= log_start || !selection.may_reach(partition, log_start);
            match selection.age() {
                // A quiet partition has no record just before the window either, so this is the usual case.
                Some(age) if settings.keeps_all_for(age) => doubtful.note(partition, log_start),
                Some(_) => gaps.note(partition, log_start),
                None if first_offset.is_some() || ends_before_log => {
                    gaps.note(partition, log_start)
                }
                None => {}
            }
        }
        if let Some(places) = doubtful.places(topic) {
            note(&format!(
                "the records in {places} are gone. Today's retention keeps the selected times, but if it was shorter, or \
                 records were deleted by hand, some of them were selected"
            ));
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
        let places = self.places(topic)?;
        Some(format!(
            "records may be missing, because the selection begins before the oldest remaining ones: they are expired or deleted in {places}"
        ))
    }

    fn places(&self, topic: &str) -> Option<String> {
        let named = self.0.iter().take(NAMED_MAX);
        let named =
            named.map(|(partition, start)| format!("{topic}-{partition} before offset {start}"));
        let mut places = Vec::from_iter(named).join(", ");
        if let unnamed @ 1.. = self.0.len().saturating_sub(NAMED_MAX) {
            places += &format!(", and {unnamed} more");
        }
        (!self.0.is_empty()).then_some(places)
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
    cluster.offsets(&partitions(topic, spans), BEGIN)
}

/// The partition of each span.
pub(super) fn partitions(topic: &str, spans: &[Span]) -> Vec<Partition> {
    spans
        .iter()
        .map(|span| (topic.to_owned(), span.partition))
        .collect()
}

//! Finds the facts that an operator needs before a forced promotion: which records are missing, and whether the
//! source is still in use.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_metadata::TopicImage;
use klamm_model::Timestamp;

use crate::first_names;
use crate::promotion::QUIET_TIME_DEFAULT;
use crate::report::{PartitionReport, Reports};

/// A topic that is about to be promoted by force.
#[derive(Clone, Copy, Debug)]
pub struct ForcedTopic<'a> {
    /// The topic.
    pub topic: &'a TopicImage,

    /// The reports of its leaders, made after the source was asked.
    pub reports: &'a Reports,
    /// The source's current high watermarks, by topic and partition. Partitions whose leaders do not answer are
    /// missing.
    pub source_ends: &'a BTreeMap<(String, i32), i64>,
}

impl ForcedTopic<'_> {
    /// Whether the source answers, and has producers or records that are not here.
    pub fn is_source_in_use(&self) -> bool {
        self.uncopied_partitions().next().is_some()
            || self
                .topic
                .partition_indexes()
                .any(|index| self.is_partition_in_use(index.0))
    }

    fn is_partition_in_use(&self, index: i32) -> bool {
        let Some(source_end) = self.source_end(index) else {
            return false;
        };
        let Some(report) = self.leader(index) else {
            // The source answers, and no leader here can tell that it is unused.
            return true;
        };
        let has_producers = report
            .foreign
            .iter()
            .any(|(_, age_ms)| Duration::from_millis(*age_ms) < QUIET_TIME_DEFAULT);
        has_producers
            || report.is_stopped
            || source_end > report.end
            || !report.open_transactions.is_empty()
    }

    /// A sentence about each set of records that the topic lacks, or may lack.
    pub fn missing_records(&self, now: Timestamp) -> Vec<String> {
        let name = &self.topic.name;
        let mut lines = Vec::from_iter(self.uncopied_partitions().map(|index| {
            format!("{name}-{index} exists only at the source, with all its records")
        }));
        for index in self.topic.partition_indexes().map(|index| index.0) {
            lines.extend(self.known_losses(index));
        }
        lines.extend(self.possible_losses(now));
        lines
    }

    fn known_losses(&self, index: i32) -> Vec<String> {
        let name = &self.topic.name;
        let mut lines = Vec::new();
        let Some(report) = self.leader(index) else {
            lines.push(format!(
                "{name}-{index} has no leader that knows what is missing"
            ));
            return lines;
        };
        let source_end = self.source_end(index);
        if let Some(end) = source_end
            .or(report.source_end)
            .filter(|end| *end > report.end)
        {
            lines.push(format!(
                "{name}-{index} lacks the offsets {} to {}",
                report.end,
                end - 1
            ));
        }
        if report.is_stopped {
            lines.push(format!(
                "{name}-{index} is stopped, so the source's earlier records may differ, too"
            ));
        }
        if !report.open_transactions.is_empty() {
            lines.push(format!(
                "{name}-{index} aborts the open transactions of these producers: {}",
                first_names(&report.open_transactions)
            ));
        }
        lines
    }

    /// Estimates the loss by time, for the partitions whose leaders at the source do not answer.
    fn possible_losses(&self, now: Timestamp) -> Option<String> {
        let name = &self.topic.name;
        let complete_times = self
            .topic
            .partition_indexes()
            .filter(|index| self.source_end(index.0).is_none())
            .filter_map(|index| self.leader(index.0))
            .map(|report| report.complete_at);
        Some(match complete_times.min()? {
            None => format!(
                "{name} may lack any number of records: its leaders have not seen it complete"
            ),
            Some(oldest) => format!(
                "{name} may lack the records of the last {} s",
                (now.millis() - oldest).max(0) / 1_000 + 1
            ),
        })
    }

    /// The partitions with records that the source has added, and the mirror has not found yet.
    fn uncopied_partitions(&self) -> impl Iterator<Item = i32> {
        let name = self.topic.name.to_string();
        let first = i32::try_from(self.topic.partitions.len()).unwrap_or(i32::MAX);
        let added = self
            .source_ends
            .range((name.clone(), first)..=(name, i32::MAX));
        added
            .filter(|(_, end)| **end > 0)
            .map(|((_, index), _)| *index)
    }

    fn leader(&self, index: i32) -> Option<&PartitionReport> {
        self.reports.leader(self.topic.name.as_str(), index)
    }

    fn source_end(&self, index: i32) -> Option<i64> {
        self.source_ends
            .get(&(self.topic.name.to_string(), index))
            .copied()
    }
}

#[cfg(test)]
mod tests {
    use klamm_metadata::MirrorPhase;

    use super::*;
    use crate::testing::{image, reports};

    /// Whether the source is in use, and the missing records.
    fn check(source_end: Option<i64>, change: fn(&mut PartitionReport)) -> (bool, String) {
        let image = image(MirrorPhase::Following, false);
        let forced = ForcedTopic {
            topic: image.topic("orders").unwrap(),
            reports: &reports(change),
            source_ends: &BTreeMap::from_iter(
                source_end.map(|end| (("orders".to_owned(), 0), end)),
            ),
        };
        (
            forced.is_source_in_use(),
            forced.missing_records(Timestamp(62_500)).join("; "),
        )
    }

    #[test]
    fn only_a_source_that_answers_is_in_use() {
        assert_eq!(check(Some(100), |_| ()), (false, String::new()));
        assert!(check(Some(100), |report| report.foreign = vec![(7, 50)]).0);
        assert!(check(Some(90), |report| report.is_stopped = true).0);
        assert!(!check(None, |report| report.foreign = vec![(7, 50)]).0);
    }

    #[test]
    fn missing_records_are_named_by_offset_or_by_time() {
        assert_eq!(
            check(Some(120), |_| ()),
            (true, "orders-0 lacks the offsets 100 to 119".to_owned())
        );
        assert_eq!(
            check(None, |report| report.source_end = Some(101)).1,
            "orders-0 lacks the offsets 100 to 100; orders may lack the records of the last 3 s"
        );
        assert!(
            check(None, |report| report.complete_at = None)
                .1
                .contains("any number of records")
        );
    }
}

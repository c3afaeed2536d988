//! What the leader of a mirror partition knows about its lag, and about the source's producers.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use klamm_model::record_batch::BatchHeader;
use klamm_model::{Instant, Offset, Timestamp};

use crate::fence::MARKER_BYTES;

/// How far a partition is behind its source.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    /// The source's log start in the last response.
    pub source_start: Option<Offset>,
    /// The source's high watermark in the last response.
    pub source_end: Option<Offset>,
    /// The latest time whose records are all here.
    pub complete_at: Option<Timestamp>,
    /// A high watermark that was not reached yet, and when the source had it.
    goal: Option<(Offset, Timestamp)>,
}

impl Progress {
    /// Notes a response that has moved the end of the log from `before` to `end`. Returns the share of its
    /// records by which the lag has shrunk; the rest only made up for the source's new records.
    pub fn note(
        &mut self,
        (before, end): (Offset, Offset),
        source_end: Offset,
        now: Timestamp,
    ) -> f64 {
        let grown = self
            .source_end
            .map_or(0, |known| source_end.since(known).max(0));
        self.source_end = Some(source_end);
        if let Some((_, time)) = self.goal.take_if(|(goal, _)| end >= *goal) {
            self.complete_at = Some(time);
        }
        match end >= source_end {
            true => (self.complete_at, self.goal) = (Some(now), None),
            false => drop(self.goal.get_or_insert((source_end, now))),
        }
        let copied = end.since(before).max(1);
        (copied - grown).max(0) as f64 / copied as f64
    }
}

/// The batches that may wait for the other half of their pair.
const UNMATCHED_MAX: usize = 4_096;
/// The producers that are remembered.
const PRODUCERS_MAX: usize = 16;

/// Tells the batches that this leader has forwarded from those that producers have written at the source. A
/// forwarded batch may be fetched before or after the response that names its offset.
#[derive(Debug, Default)]
pub struct WriterTracker {
    /// The source's end at the first response, and when that was. Earlier batches are not judged.
    watched_from: Option<(Offset, Instant)>,
    /// The number of batches that are being forwarded.
    pub forwarding: usize,
    /// The offsets of forwarded batches that were not fetched yet.
    expected: BTreeSet<Offset>,
    /// Fetched batches that a response may still explain.
    unexplained: VecDeque<BatchHeader>,
    /// The last batch of each of the latest foreign producers; -1 stands for all without an id.
    foreign: VecDeque<(i64, Instant)>,
    /// When a foreign batch was last so small that it would pass the size fence.
    pub tiny_batch_at: Option<Instant>,
    /// Records that were forwarded.
    pub forwarded_records: u64,
    /// Records that were written at the source.
    pub foreign_records: u64,
}

impl WriterTracker {
    /// Notes the source's high watermark.
    pub fn watch(&mut self, source_end: Offset, now: Instant) {
        self.watched_from.get_or_insert((source_end, now));
    }

    /// Notes a batch that was fetched. Returns the number of records that have turned out to be foreign.
    pub fn fetched(&mut self, header: &BatchHeader, now: Instant) -> u64 {
        let is_new = self
            .watched_from
            .is_some_and(|(from, _)| header.base_offset() >= from);
        if is_new
            && !header.is_control()
            && header.record_count() > 0
            && !self.expected.remove(&header.base_offset())
        {
            self.unexplained.push_back(*header);
        }
        self.judge(now)
    }

    /// Notes the end of a forwarded batch: its offset at the source, and its number of records.
    /// Returns the same as [`fetched`](Self::fetched).
    pub fn answered(&mut self, appended: Option<(Offset, i32)>, now: Instant) -> u64 {
        self.forwarding -= 1;
        if let Some((offset, records)) = appended {
            self.forwarded_records += u64::try_from(records).unwrap_or(0);
            match self
                .unexplained
                .iter()
                .rposition(|one| one.base_offset() == offset)
            {
                Some(at) => drop(self.unexplained.remove(at)),
                None => drop(self.expected.insert(offset)),
            }
            if self.expected.len() > UNMATCHED_MAX {
                self.expected.pop_first();
            }
        }
        self.judge(now)
    }

    /// Each batch in flight explains at most one.
    fn judge(&mut self, now: Instant) -> u64 {
        let before = self.foreign_records;
        while self.unexplained.len() > self.forwarding.min(UNMATCHED_MAX)
            && let Some(header) = self.unexplained.pop_front()
        {
            self.foreign_records += u64::try_from(header.record_count()).unwrap_or(0);
            self.foreign
                .retain(|(producer, _)| *producer != header.producer_id().0);
            self.foreign.push_front((header.producer_id().0, now));
            self.foreign.truncate(PRODUCERS_MAX);
            if header.size_bytes() <= MARKER_BYTES {
                self.tiny_batch_at = Some(now);
            }
        }
        self.foreign_records - before
    }

    /// For how long the source's producers have been watched.
    pub fn watched(&self, now: Instant) -> Duration {
        self.watched_from
            .map_or(Duration::ZERO, |(_, since)| now.since(since))
    }

    /// The latest foreign producers, with the time since their last batch.
    pub fn foreign(&self, now: Instant) -> impl Iterator<Item = (i64, Duration)> {
        self.foreign
            .iter()
            .map(move |(producer, at)| (*producer, now.since(*at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::batch;

    #[test]
    fn a_partition_that_never_catches_up_is_as_old_as_the_end_that_it_has_reached() {
        let (mut progress, at) = (Progress::default(), Offset::new);
        assert_eq!(progress.note((at(0), at(10)), at(30), Timestamp(1)), 1.0);
        assert_eq!(progress.complete_at, None);
        assert_eq!(progress.note((at(10), at(30)), at(35), Timestamp(2)), 0.75);
        assert_eq!(progress.complete_at, Some(Timestamp(1)));
        assert_eq!(progress.note((at(30), at(40)), at(50), Timestamp(3)), 0.0);
        assert_eq!(progress.complete_at, Some(Timestamp(2)));
        progress.note((at(40), at(50)), at(50), Timestamp(4));
        assert_eq!(progress.complete_at, Some(Timestamp(4)));
    }

    #[test]
    fn forwarded_batches_are_not_foreign_in_either_order() {
        let (mut writers, now) = (WriterTracker::default(), Instant::START);
        writers.watch(Offset::new(10), now);
        writers.fetched(batch(8..10, 0).header(), now);
        writers.forwarding = 2;
        writers.answered(Some((Offset::new(10), 1)), now);
        writers.fetched(batch(10..11, 0).header(), now);
        writers.fetched(batch(11..12, 0).header(), now);
        writers.answered(Some((Offset::new(11), 1)), now);
        assert_eq!((writers.forwarded_records, writers.foreign_records), (2, 0));
        writers.fetched(batch(12..15, 0).header(), now);
        assert_eq!(
            (writers.foreign_records, writers.foreign(now).count()),
            (3, 1)
        );
    }
}

//! Tracks a mirror partition's lag, and the producers that still write to the source. Each leader starts from nothing.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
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
    /// The copy has all records that the source had at this time.
    pub complete_at: Option<Timestamp>,
    /// An earlier end of the source that the copy has not reached yet. Reaching it advances `complete_at`, even if
    /// the copy never catches up with a busy source.
    goal: Option<EndSample>,
}

/// The source's high watermark at one moment.
#[derive(Clone, Copy, Debug)]
struct EndSample {
    offset: Offset,
    seen_at: Timestamp,
}

impl Progress {
    /// Records a response from which the offsets `copied` were appended.
    ///
    /// Returns the fraction of those records that has reduced the lag. The rest only made up for the source's new
    /// records, and does not count against the rate limit for backlogs.
    pub fn note(&mut self, copied: Range<Offset>, source_end: Offset, now: Timestamp) -> f64 {
        let source_growth = self
            .source_end
            .map_or(0, |previous| source_end.since(previous).max(0));
        self.source_end = Some(source_end);
        if let Some(reached) = self.goal.take_if(|goal| copied.end >= goal.offset) {
            self.complete_at = Some(reached.seen_at);
        }
        if copied.end >= source_end {
            self.complete_at = Some(now);
            self.goal = None;
        } else if self.goal.is_none() {
            self.goal = Some(EndSample {
                offset: source_end,
                seen_at: now,
            });
        }
        let copied_count = copied.end.since(copied.start).max(1);
        (copied_count - source_growth).max(0) as f64 / copied_count as f64
    }
}

/// The most batches that are remembered until their fetch or their Produce response arrives.
const UNMATCHED_MAX: usize = 4_096;
/// The most foreign producers that are remembered.
const PRODUCERS_MAX: usize = 16;

/// Distinguishes the batches that this leader has forwarded from *foreign* ones, which producers have written to
/// the source directly.
///
/// Batches are matched by offset. A forwarded batch may be fetched before or after its Produce response arrives.
#[derive(Debug, Default)]
pub struct WriterTracker {
    /// The source's end at the first response, and the time of that response. Earlier batches are ignored.
    watched_from: Option<(Offset, Instant)>,
    /// The number of batches that are being forwarded.
    pub forwarding: usize,
    /// The offsets of forwarded batches that were not fetched yet.
    awaiting_fetch: BTreeSet<Offset>,
    /// Fetched batches that an outstanding Produce response may still identify as forwarded.
    awaiting_response: VecDeque<BatchHeader>,
    /// The latest foreign producers: each one's id, and the time of its last batch. The id -1 stands for all
    /// producers without one.
    foreign: VecDeque<(i64, Instant)>,
    /// When a foreign batch was last so small that it would pass the size fence.
    pub tiny_batch_at: Option<Instant>,
    /// Records that were forwarded.
    pub forwarded_records: u64,
    /// Records that were written at the source.
    pub foreign_records: u64,
}

impl WriterTracker {
    /// Starts to classify batches from the source's high watermark on. Only the first call has an effect.
    pub fn start_watching(&mut self, source_end: Offset, now: Instant) {
        self.watched_from.get_or_insert((source_end, now));
    }

    /// Notes a batch that was fetched. Returns the number of records that have turned out to be foreign.
    pub fn note_fetched(&mut self, header: &BatchHeader, now: Instant) -> u64 {
        let is_new = self
            .watched_from
            .is_some_and(|(from, _)| header.base_offset() >= from);
        if is_new
            && !header.is_control()
            && header.record_count() > 0
            && !self.awaiting_fetch.remove(&header.base_offset())
        {
            self.awaiting_response.push_back(*header);
        }
        self.count_foreign(now)
    }

    /// Notes that a forwarded batch is answered. `appended` has its offset at the source and its number of records,
    /// if it was written. Returns the number of records that have turned out to be foreign.
    pub fn note_forward_result(&mut self, appended: Option<(Offset, i32)>, now: Instant) -> u64 {
        self.forwarding -= 1;
        if let Some((offset, records)) = appended {
            self.forwarded_records += u64::try_from(records).unwrap_or(0);
            match self
                .awaiting_response
                .iter()
                .rposition(|header| header.base_offset() == offset)
            {
                Some(at) => {
                    self.awaiting_response.remove(at);
                }
                None => {
                    self.awaiting_fetch.insert(offset);
                }
            }
            if self.awaiting_fetch.len() > UNMATCHED_MAX {
                self.awaiting_fetch.pop_first();
            }
        }
        self.count_foreign(now)
    }

    /// Counts the oldest unmatched batches as foreign, until no more are left than responses are outstanding: each
    /// response matches at most one batch. Returns the number of their records.
    fn count_foreign(&mut self, now: Instant) -> u64 {
        let before = self.foreign_records;
        while self.awaiting_response.len() > self.forwarding.min(UNMATCHED_MAX)
            && let Some(header) = self.awaiting_response.pop_front()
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
    pub fn watched_for(&self, now: Instant) -> Duration {
        self.watched_from
            .map_or(Duration::ZERO, |(_, since)| now.since(since))
    }

    /// The latest foreign producers, with the time since their last batch.
    pub fn foreign_producers(&self, now: Instant) -> impl Iterator<Item = (i64, Duration)> {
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
        let mut progress = Progress::default();
        let at = Offset::new;
        assert_eq!(progress.note(at(0)..at(10), at(30), Timestamp(1)), 1.0);
        assert_eq!(progress.complete_at, None);
        assert_eq!(progress.note(at(10)..at(30), at(35), Timestamp(2)), 0.75);
        assert_eq!(progress.complete_at, Some(Timestamp(1)));
        assert_eq!(progress.note(at(30)..at(40), at(50), Timestamp(3)), 0.0);
        assert_eq!(progress.complete_at, Some(Timestamp(2)));
        progress.note(at(40)..at(50), at(50), Timestamp(4));
        assert_eq!(progress.complete_at, Some(Timestamp(4)));
    }

    #[test]
    fn forwarded_batches_are_not_foreign_in_either_order() {
        let mut writers = WriterTracker::default();
        let now = Instant::START;
        writers.start_watching(Offset::new(10), now);
        writers.note_fetched(batch(8..10, 0).header(), now);
        writers.forwarding = 2;
        writers.note_forward_result(Some((Offset::new(10), 1)), now);
        writers.note_fetched(batch(10..11, 0).header(), now);
        writers.note_fetched(batch(11..12, 0).header(), now);
        writers.note_forward_result(Some((Offset::new(11), 1)), now);
        assert_eq!((writers.forwarded_records, writers.foreign_records), (2, 0));
        writers.note_fetched(batch(12..15, 0).header(), now);
        assert_eq!(
            (
                writers.foreign_records,
                writers.foreign_producers(now).count()
            ),
            (3, 1)
        );
    }
}

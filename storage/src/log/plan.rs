//! Decides which batches go to which segment. The leader decides once, and all replicas follow it.

use std::ops::Range;

use klamm_model::raft::{DataEntry, Placement};
use klamm_model::{LogIndex, Offset, Timestamp};

use super::Log;
use crate::disk::DiskError;
use crate::segment::{FillLevel, Segment};

/// Consecutive entries that go to the same segment.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) entries: Range<usize>,
    pub(super) bytes: u64,
    /// Whether a new segment begins with the run.
    pub(super) rolls: bool,
}

/// The planned end of the log: where it will be after all placed entries are appended.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedEnd {
    fill_level: FillLevel,
    last: LogIndex,
}

impl Log {
    /// Decides for each new entry whether a segment begins with it, and records that in the entry.
    /// Earlier decisions stay unchanged. The entries follow the last ones that were placed, which
    /// may not be appended yet. `now` determines the age of segments.
    pub fn place(&mut self, entries: &mut [DataEntry], now: Timestamp) {
        let Some(last) = entries.last().map(|entry| entry.index) else {
            return;
        };
        let placed = self.placed.map(|placed| placed.fill_level);
        let mut fill_level = placed.unwrap_or_else(|| self.fill_level());
        for entry in entries {
            let begins = self.advance(&mut fill_level, entry, now).begins;
            entry.placement = match begins {
                true => Placement::Begins,
                false => Placement::Continues,
            };
        }
        self.placed = Some(PlannedEnd { fill_level, last });
    }

    /// Whether entries are placed or being appended that the log does not contain yet.
    pub(super) fn has_pending_entries(&self) -> bool {
        self.appending || self.placed.is_some()
    }

    /// Called after an append. Clears the planned end once all placed entries are appended.
    pub(super) fn clear_placed(&mut self) {
        let next = self.next_index;
        self.placed.take_if(|placed| placed.last < next);
    }

    /// Whether a segment begins with the appended batch at this offset.
    pub fn placement_at(&self, base_offset: Offset) -> Placement {
        let found = self
            .segments
            .binary_search_by_key(&base_offset, Segment::base_offset);
        match found {
            Ok(_) => Placement::Begins,
            Err(_) => Placement::Continues,
        }
    }

    /// Splits entries into runs, of which at most one goes to the active segment. Reuses the memory
    /// of `runs`.
    pub(super) fn plan(
        &self,
        entries: &[DataEntry],
        now: Timestamp,
        mut runs: Vec<Run>,
    ) -> Vec<Run> {
        runs.clear();
        let mut fill_level = self.fill_level();
        for (at, entry) in entries.iter().enumerate() {
            let rolls = self.advance(&mut fill_level, entry, now).rolls;
            if rolls && entry.placement == Placement::Continues {
                self.report_lone_roll(entry);
            }
            let size = entry.batch.size_bytes() as u64;
            match runs.last_mut() {
                Some(run) if !rolls => {
                    run.entries.end = at + 1;
                    run.bytes += size;
                }
                _ => runs.push(Run {
                    entries: at..at + 1,
                    bytes: size,
                    rolls,
                }),
            }
        }
        runs
    }

    fn report_lone_roll(&self, entry: &DataEntry) {
        tracing::warn!(
            partition = %self.topic_partition,
            offset = entry.batch.base_offset().get(),
            "a segment begins here but not on the leader: the previous one is damaged or too large"
        );
    }

    /// The fill level of the active segment.
    fn fill_level(&self) -> FillLevel {
        let active = self.active();
        active.fill_level(self.jitter_ms(active.base_offset()))
    }

    /// Adds an entry to the planned segments.
    fn advance(&self, fill_level: &mut FillLevel, entry: &DataEntry, now: Timestamp) -> Step {
        let rolls = fill_level.must_roll_for(entry, &self.config, now);
        if rolls {
            let base_offset = entry.batch.base_offset();
            *fill_level = FillLevel::of_new(base_offset, now, self.jitter_ms(base_offset));
        }
        let begins = fill_level.is_empty();
        fill_level.add(entry);
        Step { rolls, begins }
    }

    /// Removes the active segment if it is empty, and reopens the previous one, unless that cannot
    /// be written. The placement of the next entry then decides where a segment begins.
    pub(super) fn reopen(&mut self) -> Result<(), DiskError> {
        let before = self.segments.len().checked_sub(2);
        let Some(before) = before.filter(|_| self.active().is_empty()) else {
            return Ok(());
        };
        let previous = &self.segments[before];
        let is_compacted = previous.is_sparse() || previous.base_offset() < self.cleaned_to;
        if is_compacted || self.swapping.is_some() || !previous.holes().is_empty() {
            return Ok(());
        }
        let place = self.place.clone();
        let mut empty = self.segments.pop().expect("two segments exist");
        empty.unmap(&place.mappings);
        Segment::remove_files(&*place.disk, &place.directory, empty.base_offset())?;
        self.durable.directory_changed();
        self.cursors.clear();
        self.tail.truncate();
        self.truncations += 1;
        let active = self.active_mut();
        active.unmap(&place.mappings);
        active.first_time(&*place.disk)?;
        self.reindex_end()
    }

    /// Spreads time-based rolls. Kafka uses a random number. A checksum of partition and offset
    /// does as well, and gives the same result after a restart.
    pub(super) fn jitter_ms(&self, base_offset: Offset) -> i64 {
        let jitter_ms = self.config.segment_jitter_ms.min(self.config.segment_ms);
        if jitter_ms <= 0 {
            return 0;
        }
        let mut sum = crc32fast::Hasher::new();
        sum.update(self.place.group.topic_id.as_bytes());
        sum.update(&self.place.group.partition.0.to_be_bytes());
        sum.update(&base_offset.get().to_be_bytes());
        i64::from(sum.finalize()) % jitter_ms
    }
}

/// How an entry affects the segments.
struct Step {
    /// A new segment must be created for the entry.
    rolls: bool,
    /// The entry is the first in its segment.
    begins: bool,
}

//! Saves the checksums of index files, and limits how many closed segments have open files. Every
//! reader of old records opens those of the segment that it reads, and a broker has far more
//! segments than file descriptors.

use std::sync::Arc;

use klamm_model::Offset;

use super::Log;
use crate::disk::{DiskError, DiskFile};
use crate::segment::Segment;

/// The closed segments whose index files were opened last.
#[derive(Debug, Default)]
pub(super) struct OpenIndexes {
    recent: [Option<Offset>; SEGMENTS],
    next: usize,
}

/// Enough for several consumers of old records, which open the `.log` file and one index each.
/// Together with the active segment they stay within the ten open files that setups reserve for a
/// partition.
const SEGMENTS: usize = 3;

impl OpenIndexes {
    /// Notes that the index files of `segment` are needed. Returns the segment whose files have to
    /// be closed instead, if any.
    fn open(&mut self, segment: Offset) -> Option<Offset> {
        if self.recent.contains(&Some(segment)) {
            return None;
        }
        let replaced = self.recent[self.next].replace(segment);
        self.next = (self.next + 1) % SEGMENTS;
        replaced
    }
}

impl Log {
    /// Saves the checksums of a segment's files. If the disk refuses that, the next start may have
    /// to read the segment.
    pub(super) fn save_checksums(&mut self, at: usize) -> Result<(), DiskError> {
        if self.segments[at].is_empty() {
            return Ok(());
        }
        let disk = self.disk();
        let saved = self
            .newest_snapshot_of(at)
            .and_then(|snapshot| self.segments[at].save_checksums(&*disk, snapshot));
        match saved {
            Err(error) if !error.is_refusal() => Err(error),
            _ => Ok(()),
        }
    }

    /// Passes on the result of writing a segment's indexes. On a full disk, those of the active
    /// segment stay in memory, so that the log can still be opened and read.
    pub(super) fn allow_refusal_if_active(
        &self,
        at: usize,
        written: Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        match written {
            Err(error) if error.is_refusal() && at + 1 == self.segments.len() => Ok(()),
            result => result,
        }
    }

    /// A segment, to read its indexes. May close those of another one.
    pub(super) fn indexed(&mut self, at: usize) -> &mut Segment {
        let is_closed = at + 1 < self.segments.len();
        if is_closed && let Some(oldest) = self.open_indexes.open(self.segments[at].base_offset()) {
            self.close_indexes(oldest);
        }
        &mut self.segments[at]
    }

    /// The `.log` file of a segment; `None` if it cannot be opened now. Its mapping works all the same.
    pub(super) fn open_for_reading(&mut self, at: usize) -> Option<Arc<dyn DiskFile>> {
        // During a swap, the name may already belong to the compacted copy.
        if self.is_being_replaced(self.segments[at].base_offset()) {
            return None;
        }
        let disk = self.disk();
        self.indexed(at).file(&*disk).ok()
    }

    /// Whether a compacted copy is replacing the segment with this base offset.
    pub(super) fn is_being_replaced(&self, base: Offset) -> bool {
        let swapping = self.swapping.as_ref();
        swapping.is_some_and(|range| range.contains(&base))
    }

    fn close_indexes(&mut self, base: Offset) {
        let found = self
            .segments
            .binary_search_by_key(&base, Segment::base_offset);
        let Some(at) = found.ok().filter(|at| at + 1 < self.segments.len()) else {
            return; // removed, or the active segment again after a truncation
        };
        // The next sync and the end of the swap close these files.
        if !self.is_being_replaced(base) && !self.segments[at].is_unsynced() {
            self.segments[at].close_files();
        }
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::{LogIndex, Timestamp};

    use super::*;
    use crate::testing::*;

    #[test]
    fn readers_of_old_records_leave_few_files_open() {
        let mut world = World::new(small_config());
        append_many(&mut world.log, 200);
        let mut world = world.reopen_clean();
        assert!(world.log.segment_count() > 4 * SEGMENTS);
        let before = world.disk.open_files();
        let end = world.log.log_end_offset();
        // Backwards, because readers that continue need no index.
        for number in (0..200).rev() {
            let log = &mut world.log;
            let read = log.read(Offset::new(number), end, 1, true).unwrap();
            assert_eq!(read.base_offset.get(), number);
            let found = log.offset_for_timestamp(Timestamp(1000 + number), end);
            assert_eq!(found.unwrap().unwrap().offset.get(), number);
            // The first entry is a no-op.
            let entries = log.entries(LogIndex(number as u64 + 2), 1).unwrap();
            assert_eq!(entries[0].base_offset.get(), number);
        }
        let opened = world.disk.open_files();
        let of_active = 4;
        assert!(opened <= before + of_active + 3 * SEGMENTS, "{opened}");
    }
}

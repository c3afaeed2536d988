//! Walks over the batches of a segment, and finds the next valid one after damage.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Offset, RecordBatch};

use super::file_name;
use super::residency::{ColdRange, TryLoadError, WaitPolicy};
use crate::disk::{DiskError, Mapping};

/// The written bytes of a segment. Ensures that bytes are in memory before they are read.
#[derive(Clone, Debug)]
pub(crate) struct WrittenBytes {
    mapping: Mapping,
    extent: Extent,
    waiting: WaitPolicy,
    /// The range that is known to be in memory.
    resident: Cell<(u64, u64)>,
    /// See [`may_be_reloaded`](Self::may_be_reloaded).
    reloaded_before: u64,
    directory: Arc<Path>,
}

/// The bounds of a segment. They decide whether a batch belongs at its position, because no checksum
/// covers its offsets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Extent {
    pub(crate) base_offset: Offset,
    pub(crate) length: u64,
    /// End offset of a compacted segment, in which all batches except the last may be missing.
    /// `None` for other segments.
    pub(crate) sparse_end: Option<Offset>,
}

impl Extent {
    /// Whether the segment can contain this batch. One that it cannot contain is damage, not a bug.
    fn holds(&self, position: u64, header: &BatchHeader) -> bool {
        let relative = header.last_offset().since(self.base_offset);
        position + header.size_bytes() as u64 <= self.length
            && (0..=i64::from(i32::MAX)).contains(&relative)
    }

    /// Whether this batch can follow one that ends before `expected`.
    pub(crate) fn continues(&self, position: u64, expected: Offset, header: &BatchHeader) -> bool {
        if !self.holds(position, header) {
            return false;
        }
        let Some(end) = self.sparse_end else {
            return header.base_offset() == expected;
        };
        let is_last = position + header.size_bytes() as u64 == self.length;
        let next = header.last_offset().plus(1);
        header.base_offset() >= expected && if is_last { next == end } else { next < end }
    }
}

/// Smallest number of bytes that is checked and loaded at once, so that readers do not check for
/// each batch.
const AHEAD_BYTES_MIN: u64 = 256 << 10;

/// Largest number of bytes that is checked and loaded at once. In between, the number equals what
/// was already read. This keeps both the amount loaded and the number of waits proportional to what
/// the reader needs.
const AHEAD_BYTES_MAX: u64 = 16 << 20;

/// Number of bytes that are searched at a time for the end of damage.
const SEARCH_BYTES: u64 = 64 << 10;

impl WrittenBytes {
    /// The first `length` bytes of a segment. Those from `resident_from` on are known to be in
    /// memory.
    pub(crate) fn new(
        mapping: Mapping,
        length: u64,
        resident_from: u64,
        waiting: WaitPolicy,
        (directory, base_offset): (Arc<Path>, Offset),
    ) -> Self {
        Self {
            mapping,
            extent: Extent {
                base_offset,
                length,
                sparse_end: None,
            },
            waiting,
            resident: Cell::new((resident_from.min(length), length)),
            reloaded_before: 0,
            directory,
        }
    }

    /// Allows batches before `end` to be missing, except the last.
    pub(crate) fn sparse(mut self, end: Offset) -> Self {
        self.extent.sparse_end = Some(end);
        self
    }

    /// Call before the first read, if the batches will leave the log.
    pub(crate) fn for_returning(mut self) -> Self {
        if self.waiting == WaitPolicy::Here {
            (self.reloaded_before, _) = self.resident.get();
        }
        self
    }

    /// Returns `true` if a batch has to be verified although that was done before. A reader that blocks
    /// does not learn which bytes have come from the disk.
    pub(crate) fn may_be_reloaded(&self, position: u64) -> bool {
        position < self.reloaded_before
    }

    /// Whether the reader may block.
    pub(crate) fn waiting(&self) -> WaitPolicy {
        self.waiting
    }

    /// Number of written bytes.
    pub(crate) fn length(&self) -> u64 {
        self.extent.length
    }

    pub(crate) fn extent(&self) -> Extent {
        self.extent
    }

    /// The position of a [`slice`](Self::slice) of these bytes; `None` for any others.
    pub(crate) fn position_of(&self, slice: &[u8]) -> Option<u64> {
        self.mapping.position_of(slice).map(|at| at as u64)
    }

    /// Removes a [`slice`](Self::slice) of these bytes from the resident memory, and ignores any others.
    pub(crate) fn release(&self, slice: &[u8]) {
        /// A page fault also maps neighbouring pages, which an earlier call may already have released.
        const NEIGHBOURS_BYTES: usize = 2 << 20;
        if let Some(start) = self.mapping.position_of(slice) {
            let end = start + slice.len();
            self.mapping
                .release(start.saturating_sub(NEIGHBOURS_BYTES)..end);
        }
    }

    /// Spares the check of a range that is known to be in memory.
    pub(crate) fn assume_resident(&self, start: u64, end: u64) {
        self.resident.set((start, end));
    }

    /// Ensures that a range is in memory. Ignores the part beyond the written bytes.
    pub(crate) fn ensure_resident(&self, start: u64, end: u64) -> Result<(), TryLoadError> {
        let (low, high) = self.resident.get();
        let end = end.min(self.extent.length);
        if start >= end || low <= start && end <= high {
            return Ok(());
        }
        let continues = low <= start && start <= high;
        let walked = if continues { high - low } else { 0 };
        let from = if continues { high } else { start };
        let ahead = walked.clamp(AHEAD_BYTES_MIN, AHEAD_BYTES_MAX);
        let to = (from + ahead).min(self.extent.length).max(end);
        self.try_load(from, to)?;
        let joins = continues || start < low && low <= to;
        self.resident.set(match joins {
            true => (low.min(from), high.max(to)),
            false => (from, to),
        });
        Ok(())
    }

    fn try_load(&self, start: u64, end: u64) -> Result<(), TryLoadError> {
        let range = start as usize..end as usize;
        match self.waiting {
            WaitPolicy::Here => self.mapping.populate(range).map_err(|error| {
                TryLoadError::Failed(DiskError::new("populate", &self.path(), error))
            }),
            WaitPolicy::Elsewhere if self.mapping.is_resident(range.clone()) => Ok(()),
            WaitPolicy::Elsewhere => {
                let cold =
                    ColdRange::mapped(self.path(), self.extent.base_offset, &self.mapping, range);
                Err(TryLoadError::Cold(cold))
            }
        }
    }

    fn path(&self) -> PathBuf {
        self.directory
            .join(file_name(self.extent.base_offset, "log"))
    }

    /// Shares a range of written bytes.
    pub(crate) fn slice(&self, start: u64, end: u64) -> Result<Bytes, TryLoadError> {
        self.ensure_resident(start, end)?;
        Ok(self.mapping.slice(start as usize..end as usize))
    }

    /// The header of the batch at `position`; `None` if there is no complete batch that starts at
    /// `expected`. In a compacted segment it may start later.
    pub(crate) fn header(
        &self,
        position: u64,
        expected: Offset,
    ) -> Result<Option<BatchHeader>, TryLoadError> {
        let header = self.any_header(position)?;
        Ok(header.filter(|header| self.extent.continues(position, expected, header)))
    }

    /// Like [`header`](Self::header), for any base offset.
    pub(crate) fn any_header(&self, position: u64) -> Result<Option<BatchHeader>, TryLoadError> {
        let left = self.extent.length.saturating_sub(position);
        if left < BatchHeader::SIZE_BYTES as u64 {
            return Ok(None);
        }
        let mut bytes = [0; BatchHeader::SIZE_BYTES];
        self.ensure_resident(position, position + bytes.len() as u64)?;
        self.mapping.read(&mut bytes, position as usize);
        let Ok(header) = BatchHeader::peek(&bytes) else {
            return Ok(None);
        };
        Ok(self.extent.holds(position, &header).then_some(header))
    }

    /// The batch at `position`; `None` if its checksum is wrong.
    pub(crate) fn batch(
        &self,
        position: u64,
        header: &BatchHeader,
    ) -> Result<Option<RecordBatch>, TryLoadError> {
        let mut bytes = self.slice(position, position + header.size_bytes() as u64)?;
        Ok(RecordBatch::parse(&mut bytes).ok())
    }

    /// Returns true if the bytes from `position` on are only the beginning of a batch, as an interrupted write leaves them.
    pub(crate) fn is_unfinished(
        &self,
        position: u64,
        expected: Offset,
    ) -> Result<bool, TryLoadError> {
        /// Where the bytes begin that a batch's checksum covers.
        const CHECKED_FROM: usize = 21;
        let tail = self.slice(position, self.extent.length)?;
        if tail.len() < BatchHeader::SIZE_BYTES {
            return Ok(true);
        }
        Ok(BatchHeader::peek(&tail).is_ok_and(|header| {
            // No checksum covers the length. If it is damaged, the bytes are a whole batch.
            header.base_offset() == expected
                && header.size_bytes() > tail.len()
                && header.checksum() != crc32c::crc32c(&tail[CHECKED_FROM..])
        }))
    }

    /// The first valid batch after `position` that starts after `expected` and ends before `end`.
    /// `valid` checks the header.
    pub(crate) fn resync(
        &self,
        position: u64,
        expected: Offset,
        end: Offset,
        valid: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Option<(u64, BatchHeader)>, TryLoadError> {
        let header_bytes = BatchHeader::SIZE_BYTES as u64;
        let mut start = position + 1;
        while start + header_bytes <= self.extent.length {
            let stop = (start + SEARCH_BYTES).min(self.extent.length - header_bytes + 1);
            let bytes = self.slice(start, stop + header_bytes - 1)?;
            // Compares the magic byte first, because parsing a header is slow.
            let magic = |at: &usize| bytes[at + 16] == BatchHeader::MAGIC as u8;
            for at in (0..(stop - start) as usize).filter(magic) {
                let at = start + at as u64;
                let Some(header) = self.any_header(at)? else {
                    continue;
                };
                let fits = header.base_offset() > expected && header.last_offset() < end;
                if fits && valid(&header) && self.batch(at, &header)?.is_some() {
                    return Ok(Some((at, header)));
                }
            }
            start = stop;
        }
        Ok(None)
    }
}

/// Byte ranges of a segment whose checksums were verified since they came into memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct VerifiedRanges {
    /// Disjoint ranges. The one that has grown most recently is the last.
    ranges: Vec<(u64, u64)>,
    /// Whether a verification on another thread has stopped at an invalid batch.
    pub(crate) has_failed: bool,
}

/// Number of ranges to remember, for readers at different positions.
const RANGES_MAX: usize = 32;

impl VerifiedRanges {
    pub(crate) fn contains(&self, start: u64, end: u64) -> bool {
        self.ranges
            .iter()
            .any(|range| range.0 <= start && end <= range.1)
    }

    /// The end of the verified bytes that follow `start`.
    pub(crate) fn end_from(&self, start: u64) -> u64 {
        let mut ranges = self.ranges.iter();
        let around = ranges.find(|range| (range.0..range.1).contains(&start));
        around.map_or(start, |range| range.1)
    }

    /// Adds a range. If there are too many, the one that has not grown for the longest is forgotten. It
    /// must not be the new one, whose reader would ask for the same verification again and again.
    pub(crate) fn add(&mut self, mut start: u64, mut end: u64) {
        self.ranges.retain(|range| {
            let touches = range.0 <= end && start <= range.1;
            if touches {
                start = start.min(range.0);
                end = end.max(range.1);
            }
            !touches
        });
        if self.ranges.len() == RANGES_MAX {
            self.ranges.remove(0);
        }
        self.ranges.push((start, end));
    }

    pub(crate) fn truncate(&mut self, length: u64) {
        self.ranges.retain(|range| range.0 < length);
        for range in &mut self.ranges {
            range.1 = range.1.min(length);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verified_ranges_join_where_they_touch() {
        let mut verified = VerifiedRanges::default();
        verified.add(0, 10);
        verified.add(20, 30);
        assert!(!verified.contains(5, 25));
        verified.add(10, 20);
        assert!(verified.contains(0, 30));
        assert_eq!(verified.ranges.len(), 1);
        verified.truncate(15);
        assert!(verified.contains(0, 15) && !verified.contains(0, 16));
    }

    #[test]
    fn the_ranges_that_have_grown_most_recently_are_kept() {
        let mut verified = VerifiedRanges::default();
        for step in 1..100 {
            verified.add(step - 1, step);
            verified.add(1_000 * step, 1_000 * step + 500);
        }
        assert_eq!(verified.ranges.len(), RANGES_MAX);
        assert!(verified.contains(0, 99) && verified.contains(99_000, 99_500));
        assert!(!verified.contains(1_000, 1_500));
    }
}

//! Appending to a segment, truncating it, and collecting its unsynced files.

use std::ops::Range;
use std::sync::Arc;

use klamm_model::record_batch::BatchHeader;
use klamm_model::{LogIndex, Offset, Timestamp};

use super::entry::{pair, parse_pair, parse_time};
use super::mappings::Mappings;
use super::{Segment, TimeMark};
use crate::deferred::DeferredWrite;
use crate::disk::{Disk, DiskError, DiskFile, OpenMode};

/// Smallest amount of space to allocate. It is small so that hundreds of little-used topics do not
/// fill the disk.
const ALLOCATE_BYTES_MIN: u64 = 64 << 10;

/// Largest step in which space is allocated.
const ALLOCATE_BYTES_MAX: u64 = 16 << 20;

/// Writeback is started for at least this many bytes.
const WRITEBACK_BYTES_MIN: u64 = 256 << 10;

/// Writeback ends at a multiple of this. It locks the pages that it writes, and the next append must not
/// wait for the last one. The kernel keeps the pages of a write together, in groups of up to its size.
const WRITEBACK_ALIGNMENT_BYTES: u64 = 64 << 10;

impl Segment {
    /// The open `.log` file.
    pub(crate) fn file(&mut self, disk: &dyn Disk) -> Result<Arc<dyn DiskFile>, DiskError> {
        match &self.file {
            Some(file) => Ok(Arc::clone(file)),
            None => {
                let file = disk.open(&self.path(), OpenMode::Existing)?;
                self.file = Some(Arc::clone(&file));
                Ok(file)
            }
        }
    }

    /// Opens the files that an append needs, because an append could not be undone if opening
    /// failed halfway.
    pub(crate) fn open_files(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        self.file(disk)?;
        self.time_index.keep_open(disk)
    }

    /// Allocates disk space up to `end`, in steps that grow with the segment. With `preallocate`,
    /// allocates all of `segment_bytes`.
    pub(crate) fn allocate(
        &mut self,
        disk: &dyn Disk,
        end: u64,
        segment_bytes: u64,
        preallocate: bool,
    ) -> Result<(), DiskError> {
        if end <= self.allocated {
            return Ok(());
        }
        let target = allocation_target(self.allocated, end, segment_bytes, preallocate);
        let file = self.file(disk)?;
        file.allocate(self.length, target - self.length)?;
        self.allocated = target;
        self.is_ahead_refused = false;
        Ok(())
    }

    /// The next step of space, if an append up to `end` leaves less than a quarter of the last one.
    pub(crate) fn space_ahead(&self, end: u64, segment_bytes: u64) -> Option<Range<u64>> {
        let left = self.allocated.saturating_sub(end);
        if left >= allocation_step(self.allocated) / 4 || self.is_ahead_refused {
            return None;
        }
        let target = allocation_target(self.allocated, end, segment_bytes, false);
        (target > self.allocated).then_some(self.allocated..target)
    }

    /// Takes in the result of allocating [`space_ahead`](Self::space_ahead): its end, or `None` after
    /// an error. Then [`allocate`](Self::allocate) tries again when the space is needed.
    pub(crate) fn note_allocated_ahead(&mut self, end: Option<u64>) {
        self.allocated = self.allocated.max(end.unwrap_or(0));
        self.is_ahead_refused = end.is_none();
    }

    /// The bytes whose writeback should start now, if there are enough. They are returned once.
    pub(crate) fn take_writeback(&mut self) -> Option<(Arc<dyn DiskFile>, Range<u64>)> {
        let end = self.length - self.length % WRITEBACK_ALIGNMENT_BYTES;
        if end < self.written_back + WRITEBACK_BYTES_MIN {
            return None;
        }
        let start = std::mem::replace(&mut self.written_back, end);
        Some((self.file.clone()?, start..end))
    }

    /// Updates length, end offset and indexes for a batch that was written at the end.
    pub(crate) fn register_batch(
        &mut self,
        disk: &dyn Disk,
        header: &BatchHeader,
        index: LogIndex,
        index_interval_bytes: u32,
    ) -> Result<(), DiskError> {
        let position = self.length;
        if !self.sparse {
            self.base_index.get_or_insert(index);
        }
        if position == 0 {
            self.first_timestamp = Some(header.max_timestamp());
        }
        if header.max_timestamp() > self.max_time.timestamp && header.record_count() > 0 {
            self.max_time = TimeMark {
                timestamp: header.max_timestamp(),
                offset: header.last_offset(),
            };
        }
        if self.bytes_since_index > u64::from(index_interval_bytes) {
            let relative = self.relative(header.last_offset());
            let place = position as u32;
            self.offset_index.push(pair(relative, place));
            if let Some(base) = self.base_index {
                let relative = (index.0 - base.0) as u32;
                self.raft_index.push(pair(relative, place));
            }
            self.index_max_time(disk)?;
            self.bytes_since_index = 0;
        }
        if let Some(sum) = &mut self.offsets_sum {
            *sum = sum.wrapping_add_signed(header.base_offset().get());
        }
        let size = header.size_bytes() as u64;
        self.bytes_since_index += size;
        self.length += size;
        self.end_offset = header.last_offset().plus(1);
        Ok(())
    }

    /// Adds the largest timestamp so far to the time index, unless it is already there.
    pub(crate) fn index_max_time(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        let time = self.max_time;
        let last = match self.time_index.last(disk)? {
            Some(entry) => parse_time(&entry).0,
            None => Timestamp::NONE,
        };
        if time.timestamp > last {
            let mut entry = [0; 12];
            entry[..8].copy_from_slice(&time.timestamp.millis().to_be_bytes());
            entry[8..].copy_from_slice(&self.relative(time.offset).to_be_bytes());
            self.time_index.push(entry);
        }
        Ok(())
    }

    fn relative(&self, offset: Offset) -> u32 {
        u32::try_from(offset.since(self.base_offset))
            .expect("the offset fits, as checked when the segment was chosen")
    }

    /// Marks the `.log` file as unsynced.
    pub(crate) fn set_unsynced(&mut self) {
        self.unsynced = true;
    }

    /// Like [`set_unsynced`](Self::set_unsynced), but also marks the indexes, because an earlier
    /// process may not have synced them.
    pub(crate) fn set_all_unsynced(&mut self) {
        self.unsynced = true;
        self.transactions.set_unsynced();
        self.offset_index.set_unsynced();
        self.time_index.set_unsynced();
        if !self.sparse {
            self.raft_index.set_unsynced();
        }
    }

    /// Collects the files that have to be synced. They count as synced from now on. Pending index
    /// entries are not included.
    pub(crate) fn take_unsynced(
        &mut self,
        disk: &dyn Disk,
        with_indexes: bool,
        files: &mut Vec<Arc<dyn DiskFile>>,
    ) -> Result<(), DiskError> {
        if self.unsynced {
            files.push(self.file(disk)?);
            self.unsynced = false;
            self.written_back = self.length;
        }
        files.extend(self.transactions.take_unsynced(disk)?);
        if with_indexes {
            files.extend(self.offset_index.take_unsynced(disk)?);
            files.extend(self.time_index.take_unsynced(disk)?);
            files.extend(self.raft_index.take_unsynced(disk)?);
        }
        Ok(())
    }

    pub(crate) fn is_unsynced(&self) -> bool {
        self.unsynced
    }

    /// Writes pending index entries.
    pub(crate) fn flush_indexes(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        self.transactions.flush(disk)?;
        self.offset_index.flush(disk)?;
        self.time_index.flush(disk)?;
        self.raft_index.flush(disk)
    }

    /// Like [`flush_indexes`](Self::flush_indexes), but leaves the three large indexes to a ticket.
    pub(crate) fn defer_indexes(
        &mut self,
        disk: &Arc<dyn Disk>,
        writes: &mut Vec<Box<dyn DeferredWrite>>,
    ) {
        self.offset_index.defer_flush(disk, writes);
        self.time_index.defer_flush(disk, writes);
        self.raft_index.defer_flush(disk, writes);
    }

    /// Takes in the results of [`defer_indexes`](Self::defer_indexes), or cancels the writes.
    pub(crate) fn settle_indexes(&mut self) -> Result<(), DiskError> {
        self.offset_index.settle()?;
        self.time_index.settle()?;
        self.raft_index.settle()
    }

    /// Closes the segment: adds the last entry of the time index and frees unused space.
    pub(crate) fn seal(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        self.index_max_time(disk)?;
        self.flush_indexes(disk)?;
        self.trim(disk)
    }

    /// Frees allocated space that is not used.
    pub(crate) fn trim(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        if self.allocated > self.length {
            let length = self.length;
            self.file(disk)?.truncate(length)?;
            self.allocated = length;
        }
        Ok(())
    }

    /// Moves the mapping to those of closed segments.
    pub(crate) fn retire_mapping(&mut self, mappings: &Mappings) {
        if let Some(mapping) = self.mapping.take() {
            mappings.put(self.mapping_key, mapping);
        }
    }

    /// Closes the files. Reads use mappings.
    pub(crate) fn close_files(&mut self) {
        self.file = None;
        self.offset_index.close();
        self.time_index.close();
        self.raft_index.close();
        self.transactions.close();
    }

    /// Removes a batch that was written only partly. If this fails, the content of the file is
    /// unknown.
    pub(crate) fn undo_write(&mut self) -> Result<(), DiskError> {
        if let Some(file) = &self.file {
            let something_written = file.length()? > self.length;
            file.truncate(self.length)?;
            self.allocated = self.length;
            if something_written {
                // Synced immediately, for the reason given in `truncate`.
                file.sync_data()?;
            }
        }
        Ok(())
    }

    /// Removes everything from the batch at `position` on, which starts at `offset`.
    pub(crate) fn truncate(
        &mut self,
        disk: &dyn Disk,
        position: u64,
        offset: Offset,
    ) -> Result<(), DiskError> {
        // Truncating an index gives it a new checksum, which would hide its damage. A damaged one
        // is rebuilt afterwards, because it has no resume point.
        self.are_indexes_intact(disk)?;
        self.remove_checksums(disk)?;
        self.truncate_indexes(disk, position, offset)?;
        self.transactions.truncate(disk, offset)?;
        let file = self.file(disk)?;
        file.truncate(position)?;
        // Synced immediately, not with the next sync. The next batch written here may reach the
        // disk only partly, and a batch's checksum does not cover its base offset and epoch. So the
        // first sector of the new batch and the rest of the old one could form a valid batch that
        // nobody wrote.
        file.sync_data()?;
        self.length = position;
        self.allocated = position;
        self.written_back = position;
        self.end_offset = offset;
        self.verified.truncate(position);
        self.offsets_sum = None;
        self.holes.retain(|hole| hole.position < position);
        self.unsynced = true;
        if position == 0 {
            self.base_index = None;
            self.first_timestamp = None;
            self.bytes_since_index = 0;
            self.max_time = self.no_time();
        }
        Ok(())
    }

    /// Keeps the index entries of batches that lie before `position` and end before `offset`. The
    /// distance to the next index entry and the largest timestamp are then unknown. They are
    /// restored by walking from [`find_resume_point`](Self::find_resume_point) on.
    pub(crate) fn truncate_indexes(
        &mut self,
        disk: &dyn Disk,
        position: u64,
        offset: Offset,
    ) -> Result<(), DiskError> {
        let before = |entry: &[u8; 8]| u64::from(parse_pair(entry).1) < position;
        let kept = self.offset_index.partition_point(disk, before)?;
        self.offset_index.truncate(disk, kept)?;
        let kept = self.raft_index.partition_point(disk, before)?;
        self.raft_index.truncate(disk, kept)?;
        let base = self.base_offset;
        let kept = self.time_index.partition_point(disk, |entry| {
            base.plus(i64::from(parse_time(entry).1)) < offset
        })?;
        self.time_index.truncate(disk, kept)
    }

    /// Empties the indexes.
    pub(crate) fn reset_indexes(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        self.offset_index.recreate(disk)?;
        self.time_index.recreate(disk)?;
        if !self.sparse {
            self.raft_index.recreate(disk)?;
        }
        self.bytes_since_index = 0;
        self.max_time = self.no_time();
        Ok(())
    }

    /// Goes back to `position`, so that the batches after it can be
    /// [registered](Self::register_batch) again.
    pub(crate) fn rewind(&mut self, position: u64, offset: Offset, max_time: Option<TimeMark>) {
        self.length = position;
        self.end_offset = offset;
        self.offsets_sum = (self.sparse && position == 0).then_some(0);
        self.bytes_since_index = 0;
        self.max_time = max_time.unwrap_or(self.no_time());
    }

    /// Sets the end of the segment, after a range without batches.
    pub(crate) fn skip_to(&mut self, position: u64, offset: Offset) {
        self.length = position;
        self.end_offset = offset;
        self.offsets_sum = None;
    }
}

/// The size to allocate in order to reach `end`. The steps double with the allocated space; with
/// `preallocate`, all of `segment_bytes` is allocated at once.
pub(crate) fn allocation_target(
    allocated: u64,
    end: u64,
    segment_bytes: u64,
    preallocate: bool,
) -> u64 {
    if preallocate {
        return segment_bytes.max(end);
    }
    // Limited to the size of a segment, unless a single batch is larger.
    (allocated + allocation_step(allocated))
        .min(segment_bytes)
        .max(end)
}

fn allocation_step(allocated: u64) -> u64 {
    allocated.clamp(ALLOCATE_BYTES_MIN, ALLOCATE_BYTES_MAX)
}

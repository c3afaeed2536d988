//! Reading a segment: its bytes, and its index entries.

use std::sync::Arc;

use klamm_model::{LogIndex, Offset, Timestamp};

use super::checksums::IndexKind;
use super::entry::{parse_pair, parse_time};
use super::mappings::Mappings;
use super::residency::{TryLoadError, WaitPolicy};
use super::transaction_index::TransactionIndex;
use super::walk::WrittenBytes;
use super::{FoundFiles, Segment, TimeMark};
use crate::disk::{Disk, DiskError, Mapping, OpenMode};

/// Extra length of an active segment's mapping, for the last batch.
const MAPPING_SLACK_BYTES: u64 = 4 << 20;

impl Segment {
    /// The mapping of the written bytes. An `active` segment has its own mapping, as large as the
    /// segment may become.
    pub(crate) fn mapping(
        &mut self,
        disk: &dyn Disk,
        mappings: &Mappings,
        active: bool,
        segment_bytes: u64,
    ) -> Result<Mapping, DiskError> {
        if let Some(mapping) = &self.mapping
            && mapping.len() as u64 >= self.length
        {
            return Ok(mapping.clone());
        }
        if !active {
            return self.closed_mapping(disk, mappings);
        }
        let target = active_mapping_bytes(segment_bytes, self.length);
        let mapping = self.file(disk)?.map_read_only(target as usize)?;
        self.mapping = Some(mapping.clone());
        Ok(mapping)
    }

    /// The written bytes. The last `tail_bytes` of them are known to be in memory.
    pub(crate) fn written(
        &self,
        mapping: Mapping,
        tail_bytes: u64,
        waiting: WaitPolicy,
    ) -> WrittenBytes {
        let resident_from = self.length.saturating_sub(tail_bytes);
        let place = (Arc::clone(&self.directory), self.base_offset);
        let written = WrittenBytes::new(mapping, self.length, resident_from, waiting, place);
        match self.sparse {
            true => written.sparse(self.end_offset),
            false => written,
        }
    }

    pub(super) fn closed_mapping(
        &mut self,
        disk: &dyn Disk,
        mappings: &Mappings,
    ) -> Result<Mapping, DiskError> {
        if let Some(mapping) = mappings.get(self.mapping_key)
            && mapping.len() as u64 >= self.length
        {
            return Ok(mapping);
        }
        let file = match &self.file {
            Some(file) => Arc::clone(file),
            // The file is not kept open, because the mapping does not need it.
            None => disk.open(&self.path(), OpenMode::Existing)?,
        };
        let mapping = file.map_read_only(self.length as usize)?;
        mappings.put(self.mapping_key, mapping.clone());
        Ok(mapping)
    }

    /// Drops the mapping of a closed segment.
    pub(crate) fn unmap(&mut self, mappings: &Mappings) {
        self.mapping = None;
        mappings.remove(self.mapping_key);
    }

    /// The start of a search for the batch that contains `offset`: the position of a batch at or
    /// before it, and that batch's last offset (`None` at the start of the segment).
    pub(crate) fn position_before(
        &mut self,
        disk: &dyn Disk,
        offset: Offset,
        waiting: WaitPolicy,
    ) -> Result<(u64, Option<Offset>), TryLoadError> {
        let base = self.base_offset;
        // A reader that continues from the previous segment needs no index.
        if offset <= base {
            return Ok((0, None));
        }
        // A damaged index is reported, but still used: readers compare its entries with the batches.
        self.is_intact(disk, IndexKind::Offset, waiting)?;
        let count = self
            .offset_index
            .try_partition_point(disk, waiting, |entry| {
                base.plus(i64::from(parse_pair(entry).0)) <= offset
            })?;
        self.index_entry(disk, count, waiting)
    }

    /// The last indexed batch that starts at or before a position, and its last offset (`None` at
    /// the start of the segment).
    pub(crate) fn last_entry_before(
        &mut self,
        disk: &dyn Disk,
        limit: u64,
        waiting: WaitPolicy,
    ) -> Result<(u64, Option<Offset>), TryLoadError> {
        let count = self
            .offset_index
            .try_partition_point(disk, waiting, |entry| {
                u64::from(parse_pair(entry).1) <= limit
            })?;
        self.index_entry(disk, count, waiting)
    }

    fn index_entry(
        &mut self,
        disk: &dyn Disk,
        count: usize,
        waiting: WaitPolicy,
    ) -> Result<(u64, Option<Offset>), TryLoadError> {
        let Some(at) = count.checked_sub(1) else {
            return Ok((0, None));
        };
        let (relative, position) = parse_pair(&self.offset_index.try_entry(disk, at, waiting)?);
        let ends_with = self.base_offset.plus(i64::from(relative));
        Ok((u64::from(position), Some(ends_with)))
    }

    /// A batch at or before a log index: its position, its log index, and its last offset (`None`
    /// at the start of the segment). `None` if the segment has no batch.
    pub(crate) fn position_before_index(
        &mut self,
        disk: &dyn Disk,
        index: LogIndex,
        waiting: WaitPolicy,
    ) -> Result<Option<(u64, LogIndex, Option<Offset>)>, TryLoadError> {
        let Some(base) = self.base_index else {
            return Ok(None);
        };
        if !self.is_intact(disk, IndexKind::Raft, waiting)? {
            return Ok(Some((0, base, None)));
        }
        let count = self
            .raft_index
            .try_partition_point(disk, waiting, |entry| {
                base.0 + u64::from(parse_pair(entry).0) <= index.0
            })?;
        self.raft_entry(disk, base, count, waiting).map(Some)
    }

    fn raft_entry(
        &mut self,
        disk: &dyn Disk,
        base: LogIndex,
        count: usize,
        waiting: WaitPolicy,
    ) -> Result<(u64, LogIndex, Option<Offset>), TryLoadError> {
        // Both indexes have entries for the same batches. If they differ, one of them is damaged,
        // and the search begins at the start of the segment.
        let Some(at) = count
            .checked_sub(1)
            .filter(|at| *at < self.offset_index.len())
        else {
            return Ok((0, base, None));
        };
        let (relative, position) = parse_pair(&self.raft_index.try_entry(disk, at, waiting)?);
        let (offset_position, ends_with) = self.index_entry(disk, at + 1, waiting)?;
        if offset_position != u64::from(position) {
            return Ok((0, base, None));
        }
        let index = LogIndex(base.0 + u64::from(relative));
        Ok((u64::from(position), index, ends_with))
    }

    /// The log index of each batch in `.raftindex`, by position.
    pub(crate) fn indexed_batches(
        &mut self,
        disk: &dyn Disk,
    ) -> Result<Vec<IndexedBatch>, DiskError> {
        let Some(base) = self.base_index else {
            return Ok(Vec::new());
        };
        let entries = self.raft_index.read_stored(disk)?;
        let batches = entries.iter().map(parse_pair);
        let batches = batches.map(|(relative, position)| IndexedBatch {
            position: u64::from(position),
            index: LogIndex(base.0 + u64::from(relative)),
        });
        Ok(batches.collect())
    }

    /// The last indexed batch that ends before `offset`. The indexes can be rebuilt from there on.
    /// Later entries are dropped.
    pub(crate) fn find_resume_point(
        &mut self,
        disk: &dyn Disk,
        offset: Offset,
    ) -> Result<Option<ResumePoint>, DiskError> {
        let (Some(base_index), Some(before)) = (self.base_index, Offset::checked(offset.get() - 1))
        else {
            return Ok(None);
        };
        if !self.are_indexes_intact(disk)? {
            return Ok(None);
        }
        let base = self.base_offset;
        let count = self.offset_index.partition_point(disk, |entry| {
            base.plus(i64::from(parse_pair(entry).0)) <= before
        })?;
        if self.raft_index.len() < count {
            return Ok(None);
        }
        let (position, index, Some(ends_with)) =
            self.raft_entry(disk, base_index, count, WaitPolicy::Here)?
        else {
            return Ok(None);
        };
        self.offset_index.truncate(disk, count)?;
        self.raft_index.truncate(disk, count)?;
        let kept = self.time_index.partition_point(disk, |entry| {
            base.plus(i64::from(parse_time(entry).1)) <= ends_with
        })?;
        self.time_index.truncate(disk, kept)?;
        let max_time = self
            .time_index
            .last(disk)?
            .map(|entry| self.time_mark(&entry));
        Ok(Some(ResumePoint {
            position,
            index,
            ends_with,
            max_time,
        }))
    }

    /// The approximate time of the segment's first record: the first timestamp in its time index.
    pub(crate) fn first_time(&mut self, disk: &dyn Disk) -> Result<Timestamp, DiskError> {
        if let Some(first) = self.first_timestamp {
            return Ok(first);
        }
        let is_intact = self.is_intact(disk, IndexKind::Time, WaitPolicy::Here)?;
        let first = match is_intact && self.time_index.len() > 0 {
            true => parse_time(&self.time_index.entry(disk, 0)?).0,
            false => self.created,
        };
        self.first_timestamp = Some(first);
        Ok(first)
    }

    fn time_mark(&self, entry: &[u8; 12]) -> TimeMark {
        let (timestamp, relative) = parse_time(entry);
        TimeMark {
            timestamp,
            offset: self.base_offset.plus(i64::from(relative)),
        }
    }

    /// The last entry of the time index whose batch is before `offset`.
    pub(crate) fn max_time_before(
        &mut self,
        disk: &dyn Disk,
        offset: Offset,
        waiting: WaitPolicy,
    ) -> Result<TimeMark, TryLoadError> {
        if !self.is_intact(disk, IndexKind::Time, waiting)? {
            return Ok(self.no_time());
        }
        let relative = offset.since(self.base_offset);
        let count = self
            .time_index
            .try_partition_point(disk, waiting, |entry| {
                i64::from(parse_time(entry).1) < relative
            })?;
        match count.checked_sub(1) {
            Some(at) => {
                let entry = self.time_index.try_entry(disk, at, waiting)?;
                Ok(self.time_mark(&entry))
            }
            None => Ok(self.no_time()),
        }
    }

    /// The start of a search for a record with `timestamp` or later. No record before the
    /// returned offset qualifies.
    pub(crate) fn offset_before_timestamp(
        &mut self,
        disk: &dyn Disk,
        timestamp: Timestamp,
        waiting: WaitPolicy,
    ) -> Result<Offset, TryLoadError> {
        if !self.is_intact(disk, IndexKind::Time, waiting)? {
            return Ok(self.base_offset);
        }
        // Strictly earlier, because records with the same timestamp may lie before the entry's
        // batch.
        let count = self
            .time_index
            .try_partition_point(disk, waiting, |entry| parse_time(entry).0 < timestamp)?;
        match count.checked_sub(1) {
            Some(at) => {
                let entry = self.time_index.try_entry(disk, at, waiting)?;
                Ok(self.time_mark(&entry).offset)
            }
            None => Ok(self.base_offset),
        }
    }

    pub(crate) fn transactions(&mut self) -> &mut TransactionIndex {
        &mut self.transactions
    }

    /// For a segment without checksums: whether the index files have valid sizes and their last
    /// entries point into the segment. Also remembers the largest timestamp.
    pub(crate) fn indexes_look_right(
        &mut self,
        disk: &dyn Disk,
        found: FoundFiles,
    ) -> Result<bool, DiskError> {
        let whole =
            |length: Option<u64>, entry: u64| length.is_some_and(|length| length % entry == 0);
        let raft_length = found.raft_index.unwrap_or(0);
        let raft_ok = self.sparse || Some(raft_length) == found.offset_index;
        if !whole(found.offset_index, 8) || !whole(found.time_index, 12) || !raft_ok {
            return Ok(false);
        }
        let offset_ok = match self.offset_index.last(disk)? {
            Some(entry) => {
                let (relative, position) = parse_pair(&entry);
                relative > 0 && position > 0 && u64::from(position) < self.length
            }
            None => true,
        };
        let time_ok = match self.time_index.last(disk)? {
            Some(entry) => {
                self.max_time = self.time_mark(&entry);
                self.max_time.timestamp.millis() >= 0
            }
            // When a segment is closed, its largest timestamp gets an entry.
            None => self.length == 0 || self.sparse,
        };
        Ok(offset_ok && time_ok && self.transactions.is_well_formed(disk)?)
    }
}

/// An entry of `.raftindex`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IndexedBatch {
    pub(crate) position: u64,
    pub(crate) index: LogIndex,
}

/// A position from which the indexes can be rebuilt.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResumePoint {
    pub(crate) position: u64,
    pub(crate) index: LogIndex,
    /// Last offset of the batch at `position`.
    pub(crate) ends_with: Offset,
    /// The largest timestamp before the position.
    pub(crate) max_time: Option<TimeMark>,
}

/// Size of the mapping of a segment that may still grow.
pub(crate) fn active_mapping_bytes(segment_bytes: u64, length: u64) -> u64 {
    segment_bytes.max(length) + MAPPING_SLACK_BYTES
}

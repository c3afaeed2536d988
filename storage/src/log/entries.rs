//! Finding Raft entries by their log index.

use bytes::Bytes;
use klamm_model::LogIndex;
use klamm_model::record_batch::BatchHeader;

use super::populate::TryReadError;
use super::read::{Content, LocatedBatch, SeekStart};
use super::verify::WantedBatches;
use super::{Attempt, EntryInfo, Log, ReadError, next_data_index};
use crate::segment::Segment;
use crate::segment::residency::WaitPolicy;
use crate::segment::walk::WrittenBytes;

/// How many bytes a ticket prepares for a follower beyond those that it needs now. Its leader has to find
/// out again where it stands after each ticket.
const AHEAD_BYTES: u64 = 8 << 20;

/// Collects the entries found, up to a limit.
struct Entries {
    entries: Vec<(EntryInfo, Bytes)>,
    count_max: usize,
    /// How many bytes may still be read; `None` if only the entries' metadata is wanted.
    bytes_left: Option<usize>,
    is_full: bool,
}

impl Entries {
    fn up_to(count_max: usize, bytes_max: Option<usize>) -> Self {
        Self {
            entries: Vec::new(),
            count_max,
            bytes_left: bytes_max,
            is_full: count_max == 0,
        }
    }

    fn push(&mut self, info: EntryInfo, bytes: Bytes) {
        if let Some(left) = &mut self.bytes_left {
            *left = left.saturating_sub(info.size_bytes as usize);
        }
        self.entries.push((info, bytes));
        self.is_full |= self.entries.len() == self.count_max;
    }

    /// Whether an entry of this size still fits. If not, the search ends.
    fn check_room(&mut self, size_bytes: usize) -> bool {
        let is_first = self.entries.is_empty();
        self.is_full |= !is_first && self.bytes_left.is_some_and(|left| size_bytes > left);
        !self.is_full
    }
}

impl Log {
    /// At most `count_max` Raft entries from `from` on, with and without records. Skips damaged
    /// batches. Blocks on the disk if batches are not in memory.
    pub fn entries(
        &mut self,
        from: LogIndex,
        count_max: usize,
    ) -> Result<Vec<EntryInfo>, ReadError> {
        let mut found = Entries::up_to(count_max, None);
        self.find_entries(from, &mut found, WaitPolicy::Here)?;
        Ok(found.entries.into_iter().map(|(info, _)| info).collect())
    }

    /// Like [`entries`](Self::entries), but also returns the bytes of the batches: at most
    /// `bytes_max` in total, and at least one batch. Includes existing records below the log start
    /// offset, because followers need them.
    ///
    /// The bytes are slices of the mapping. The caller has to copy those that a truncation may remove.
    pub fn read_entries(
        &mut self,
        from: LogIndex,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<(EntryInfo, Bytes)>, ReadError> {
        let mut found = Entries::up_to(count_max, Some(bytes_max));
        self.find_entries(from, &mut found, WaitPolicy::Here)?;
        Ok(found.entries)
    }

    /// Like [`read_entries`](Self::read_entries), but does not block on the disk. May return fewer entries.
    pub fn try_read_entries(
        &mut self,
        from: LogIndex,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Attempt<Vec<(EntryInfo, Bytes)>>, ReadError> {
        let mut found = Entries::up_to(count_max, Some(bytes_max));
        let result = match self.find_entries(from, &mut found, WaitPolicy::Elsewhere) {
            Err(TryReadError::Cold(_) | TryReadError::Unverified(_))
                if !found.entries.is_empty() =>
            {
                Ok(())
            }
            result => result,
        };
        self.attempt(result.map(|()| found.entries))
    }

    fn find_entries(
        &mut self,
        from: LogIndex,
        found: &mut Entries,
        waiting: WaitPolicy,
    ) -> Result<(), TryReadError> {
        self.check_readable(self.log_start)?;
        let mut expected = from.max(self.first_index());
        while !found.is_full && expected < self.next_index {
            if let Some(meta) = self.meta(expected) {
                found.push(meta, Bytes::new());
                expected = expected.next();
                continue;
            }
            let at = self.segment_of_index(expected);
            let reached = self.entries_of(at, expected, found, waiting)?;
            if found.is_full {
                break;
            }
            if reached == expected {
                // The end of the segment is damaged. Continue with the next segment.
                let next = self.segments.get(at + 1).and_then(Segment::base_index);
                let Some(next) = next.filter(|next| *next > expected) else {
                    break;
                };
                expected = next;
            } else {
                expected = reached;
            }
        }
        Ok(())
    }

    fn meta(&self, index: LogIndex) -> Option<EntryInfo> {
        let metas = &self.raft.metas;
        let at = metas.binary_search_by_key(&index, |meta| meta.index).ok()?;
        let meta = &metas[at];
        Some(EntryInfo {
            index,
            term: meta.term,
            base_offset: meta.at_offset,
            next_offset: meta.at_offset,
            size_bytes: 0,
        })
    }

    /// Collects consecutive entries with records from one segment. Returns the log index to
    /// continue with.
    fn entries_of(
        &mut self,
        at: usize,
        from: LogIndex,
        found: &mut Entries,
        waiting: WaitPolicy,
    ) -> Result<LogIndex, TryReadError> {
        let mut written = self.written(at, waiting)?;
        if found.bytes_left.is_some() {
            written = written.for_returning();
        }
        let mut next = from;
        let mut cursor = self.seek_index(at, &written, from, found.bytes_left)?;
        while let Some((index, batch)) = cursor {
            let info = info(index, &batch.header);
            let follows_meta = index > next && self.meta(next).is_some();
            if follows_meta || !found.check_room(batch.header.size_bytes()) {
                return Ok(next);
            }
            let bytes = match found.bytes_left {
                Some(_) => written.slice(batch.position, batch.end_position())?,
                None => Bytes::new(),
            };
            found.push(info, bytes);
            next = index.next();
            // Finding the next batch verifies it. If it does not fit, that is left to the next read's ticket.
            let header = written.header(batch.end_position(), batch.next_offset())?;
            if header.is_some_and(|header| !found.check_room(header.size_bytes())) {
                return Ok(next);
            }
            let following = next_data_index(&self.raft.metas, index);
            cursor = self
                .next_batch(at, &written, batch)?
                .map(|batch| (following, batch));
        }
        Ok(next)
    }

    /// The first batch of a segment at or after a log index. `wanted_bytes` from there on will be returned.
    pub(super) fn seek_index(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        target: LogIndex,
        wanted_bytes: Option<usize>,
    ) -> Result<Option<(LogIndex, LocatedBatch)>, TryReadError> {
        let is_batch = |content: &Content| matches!(content, Content::Batch(_));
        let found = self.seek_content(at, written, target, wanted_bytes, is_batch)?;
        Ok(found.and_then(|(index, content)| match content {
            Content::Batch(found) => Some((index, found)),
            Content::Hole(_) | Content::End => None,
        }))
    }

    /// The first batch or hole of a segment, at or after a log index, that the caller wants.
    pub(super) fn seek_content(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        target: LogIndex,
        wanted_bytes: Option<usize>,
        is_wanted: impl Fn(&Content) -> bool,
    ) -> Result<Option<(LogIndex, Content)>, TryReadError> {
        let disk = self.disk();
        let entry = self
            .indexed(at)
            .position_before_index(&*disk, target, written.waiting());
        let Some((position, index, ends_with)) = entry.map_err(|error| self.index_error(error))?
        else {
            return Ok(None);
        };
        let base = self.segments[at].base_offset();
        if let (Some(max_bytes), WaitPolicy::Elsewhere) = (wanted_bytes, written.waiting()) {
            let wanted = WantedBatches {
                start: SeekStart::of_index(position, ends_with, base),
                from: base,
                max_bytes: max_bytes as u64,
                touched_end: (position + self.margin_bytes()).saturating_add(max_bytes as u64),
                ahead_bytes: AHEAD_BYTES,
            };
            self.check_verified(at, written, wanted)?;
        }
        let checked = self.check_index_entry(at, written, position, ends_with)?;
        let base_index = self.segments[at].base_index().unwrap_or(index);
        let ((mut position, mut expected), mut index) = match checked {
            Some(place) => (place, index),
            None => ((0, base), base_index),
        };
        loop {
            match self.content_at(at, written, position, expected)? {
                Content::End => return Ok(None),
                content if index >= target && is_wanted(&content) => {
                    return Ok(Some((index, content)));
                }
                Content::Batch(found) => {
                    position = found.end_position();
                    expected = found.next_offset();
                    index = self.next_data_index(index);
                }
                // The number of entries in the damaged part is unknown; it is at least one.
                Content::Hole(hole) => {
                    position = hole.end_position;
                    expected = hole.next_offset;
                    index = self.next_data_index(index);
                }
            }
        }
    }

    /// The segment that contains an entry with records at this log index, or would contain it.
    pub(super) fn segment_of_index(&self, index: LogIndex) -> usize {
        let first = self.first_whole();
        let after = self.segments[first..]
            .partition_point(|segment| segment.base_index().is_some_and(|base| base <= index));
        first + after.saturating_sub(1)
    }

    /// The first segment without missing batches. Raft's entries begin there.
    pub(super) fn first_whole(&self) -> usize {
        self.segments.partition_point(Segment::is_sparse)
    }
}

fn info(index: LogIndex, header: &BatchHeader) -> EntryInfo {
    EntryInfo {
        index,
        term: header.leader_epoch().term().unwrap_or_default(),
        base_offset: header.base_offset(),
        next_offset: header.last_offset().plus(1),
        size_bytes: header.size_bytes() as u32,
    }
}

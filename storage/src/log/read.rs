//! Reading whole batches, and skipping damaged ones.
//!
//! A batch is verified when it is appended, and again for the first reader after it has come from the
//! disk. Damaged bytes become a *hole*, whose extent is determined once and remembered.
//! Readers of offsets in a hole get [`ReadError::Corrupt`]; other readers are not affected.

use std::ops::Range;

use klamm_model::Offset;
use klamm_model::record_batch::BatchHeader;

use super::populate::TryReadError;
use super::verify::WantedBatches;
use super::{Attempt, Damage, Log, OfflineError, ReadError, ReadResult};
use crate::disk::DiskError;
use crate::segment::residency::{TryLoadError, WaitPolicy};
use crate::segment::walk::WrittenBytes;
use crate::segment::{Hole, Segment};

/// A batch and its position.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocatedBatch {
    pub(super) position: u64,
    pub(super) header: BatchHeader,
}

impl LocatedBatch {
    pub(super) fn end_position(&self) -> u64 {
        self.position + self.header.size_bytes() as u64
    }

    pub(super) fn next_offset(&self) -> Offset {
        self.header.last_offset().plus(1)
    }
}

/// Where the search for a batch begins.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeekStart {
    pub(super) position: u64,
    batch: ExpectedBatch,
}

/// The batch that should be at a [`SeekStart`].
#[derive(Clone, Copy, Debug)]
enum ExpectedBatch {
    /// It is the next one from this offset on: a reader has stopped here, or the segment begins here.
    From(Offset),
    /// An index entry claims that it ends with this offset.
    EndsWith(Offset),
}

impl SeekStart {
    /// The start that an index gives: a position, and the last offset of the batch there. That is `None` at
    /// the beginning of the segment, whose first offset is `base`.
    pub(super) fn of_index(position: u64, ends_with: Option<Offset>, base: Offset) -> Self {
        let batch = ends_with.map_or(ExpectedBatch::From(base), ExpectedBatch::EndsWith);
        Self { position, batch }
    }

    /// The offset at which this batch has to begin; `None` if it contradicts the index.
    pub(super) fn base_offset_for(&self, header: &BatchHeader) -> Option<Offset> {
        match self.batch {
            ExpectedBatch::From(offset) => Some(offset),
            ExpectedBatch::EndsWith(last) => {
                (header.last_offset() == last).then(|| header.base_offset())
            }
        }
    }
}

/// The content of a segment at a position.
#[derive(Clone, Copy, Debug)]
pub(super) enum Content {
    Batch(LocatedBatch),
    Hole(Hole),
    /// The end of the segment.
    End,
}

/// Describes a hole for readers.
pub(super) fn damage(segment: &Segment, hole: &Hole) -> Damage {
    Damage {
        file: segment.path(),
        position: hole.position,
        first_offset: hole.first_offset,
        next_offset: hole.next_offset,
    }
}

/// Whether the batch with offset `target` is larger than `max_bytes`, according to headers that are not
/// verified. `false` if they cannot be read now. A damaged one is reported by a read that needs the batch.
fn first_batch_exceeds(
    written: &WrittenBytes,
    start: SeekStart,
    target: Offset,
    max_bytes: usize,
) -> bool {
    let mut position = start.position;
    while written.length().saturating_sub(position) > max_bytes as u64
        && let Ok(Some(header)) = written.any_header(position)
    {
        if header.last_offset() >= target {
            return header.size_bytes() > max_bytes;
        }
        position += header.size_bytes() as u64;
    }
    false
}

impl Log {
    /// Reads whole batches, beginning with the one that contains `from` and ending at or before
    /// `upper`. Returns at most `max_bytes`; with `at_least_one`, the first batch is returned even
    /// if it is larger. Never crosses the end of a segment. Returns nothing if `from` is at the log
    /// end offset, or at or beyond `upper`.
    ///
    /// Blocks on the disk if records are not in memory. The returned bytes are in memory, though
    /// the system may evict them later.
    pub fn read(
        &mut self,
        from: Offset,
        upper: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<ReadResult, ReadError> {
        Ok(self.read_some(from, upper, max_bytes, at_least_one, WaitPolicy::Here)?)
    }

    /// Like [`read`](Self::read), but does not block on the disk. Bytes that were just written are
    /// read without checking that they are in memory.
    pub fn try_read(
        &mut self,
        from: Offset,
        upper: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Attempt<ReadResult>, ReadError> {
        let result = self.read_some(from, upper, max_bytes, at_least_one, WaitPolicy::Elsewhere);
        self.attempt(result)
    }

    fn read_some(
        &mut self,
        from: Offset,
        upper: Offset,
        max_bytes: usize,
        at_least_one: bool,
        waiting: WaitPolicy,
    ) -> Result<ReadResult, TryReadError> {
        self.check_readable(from)?;
        let upper = upper.min(self.log_end_offset());
        let nothing = ReadResult {
            records: bytes::Bytes::new(),
            base_offset: from,
            next_offset: from,
        };
        if from >= upper {
            return Ok(nothing);
        }
        let at = self.segment_of(from);
        let written = self.written(at, waiting)?.for_returning();
        let start = self.start_of_seek(at, &written, from)?;
        // A full response asks each of its remaining partitions for a few bytes. Verifying their first
        // batches only to leave them out could take tens of milliseconds.
        if !at_least_one && first_batch_exceeds(&written, start, from, max_bytes) {
            return Ok(nothing);
        }
        let wanted = WantedBatches {
            start,
            from,
            max_bytes: max_bytes as u64,
            touched_end: (start.position + self.margin_bytes()).saturating_add(max_bytes as u64),
            ahead_bytes: 0,
        };
        // All of it at once, so that the reader waits for the disk once, and not again further on.
        match waiting {
            WaitPolicy::Here => written.ensure_resident(start.position, wanted.touched_end)?,
            WaitPolicy::Elsewhere => self.check_verified(at, &written, wanted)?,
        }
        let Some(first) = self.walk_to(at, &written, start, from)? else {
            // Only a hole at the end of a segment extends beyond its last batch.
            return Ok(nothing);
        };
        let fits = first.header.size_bytes() <= max_bytes || at_least_one;
        if !fits || first.next_offset() > upper {
            return Ok(nothing);
        }
        let (end_position, next_offset) = self.extend(at, &written, first, upper, max_bytes)?;
        let base = self.segments[at].base_offset();
        self.cursors.keep(base, next_offset, end_position);
        Ok(ReadResult {
            records: written.slice(first.position, end_position)?,
            base_offset: first.header.base_offset(),
            next_offset,
        })
    }

    /// How many bytes a read may touch besides those that it returns.
    pub(super) fn margin_bytes(&self) -> u64 {
        u64::from(self.config.index_interval_bytes) + MARGIN_BYTES
    }

    /// The end of the batches that can be read together with `first`.
    fn extend(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        first: LocatedBatch,
        upper: Offset,
        max_bytes: usize,
    ) -> Result<(u64, Offset), TryReadError> {
        let limit = first.position.saturating_add(max_bytes as u64);
        let mut position = first.end_position();
        let mut next = first.next_offset();
        let base = self.segments[at].base_offset();
        if let Some(cursor) = self.cursors.last_within(base, position..=limit, upper)
            && self.may_skip(at, written, position..cursor.0)
        {
            (position, next) = cursor;
        }
        if let Some(jump) = self.jump(at, written, position, limit, upper)? {
            (position, next) = jump;
        }
        while next < upper && position < limit {
            let Some(header) = written.header(position, next)? else {
                break;
            };
            let found = LocatedBatch { position, header };
            // A batch that does not fit is not verified, because most of it lies beyond the
            // requested range and may not be in memory.
            if found.end_position() > limit
                || found.next_offset() > upper
                || self.segments[at].hole_of(next).is_some()
                || !self.is_valid(at, written, position, &header)?
            {
                break;
            }
            position = found.end_position();
            next = found.next_offset();
        }
        Ok((position, next))
    }

    /// Whether these bytes are known to be valid batches.
    fn may_skip(&mut self, at: usize, written: &WrittenBytes, bytes: Range<u64>) -> bool {
        let segment = &mut self.segments[at];
        !written.may_be_reloaded(bytes.start)
            && segment.holes().is_empty()
            && segment.verified().contains(bytes.start, bytes.end)
    }

    /// Skips batches whose checksums have already been verified. Uses the last index entry before
    /// `limit`.
    fn jump(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        start: u64,
        limit: u64,
        upper: Offset,
    ) -> Result<Option<(u64, Offset)>, TryReadError> {
        // The size of the verified range decides, not the size of the read: near the end of the
        // log, or for the first reader of a range, an index lookup costs more than walking over the
        // batches.
        let worth_it = start.saturating_add(JUMP_BYTES_MIN);
        if limit < worth_it || !self.may_skip(at, written, start..worth_it) {
            return Ok(None);
        }
        let disk = self.disk();
        let segment = self.indexed(at);
        let (position, ends_with) =
            match segment.last_entry_before(&*disk, limit, written.waiting()) {
                Ok(entry) => entry,
                // Walking over the batches is faster than reading the index from the disk.
                Err(TryLoadError::Cold(_)) => return Ok(None),
                Err(TryLoadError::Failed(error)) => return Err(self.unreadable(error).into()),
            };
        if position <= start || !self.may_skip(at, written, start..position) {
            return Ok(None);
        }
        let header = written.any_header(position)?;
        let Some(header) = header.filter(|header| Some(header.last_offset()) == ends_with) else {
            return Ok(None);
        };
        let base = header.base_offset();
        let end = upper.min(self.segments[at].end_offset());
        Ok((base <= end).then_some((position, base)))
    }

    pub(super) fn check_readable(&self, from: Offset) -> Result<(), ReadError> {
        if let Some(offline) = &self.offline {
            return Err(offline.clone().into());
        }
        if from < self.log_start || from > self.log_end_offset() {
            return Err(ReadError::OffsetOutOfRange {
                offset: from,
                log_start: self.log_start,
                log_end: self.log_end_offset(),
            });
        }
        Ok(())
    }

    /// Whether compaction may have removed records from the segment that contains an offset.
    pub fn is_compacted_at(&self, offset: Offset) -> bool {
        self.segments[self.segment_of(offset)].is_sparse()
    }

    /// The end of the segment that contains an offset. No read goes beyond it.
    pub fn segment_end(&self, offset: Offset) -> Offset {
        self.segments[self.segment_of(offset)].end_offset()
    }

    /// The segment that contains an offset.
    pub(super) fn segment_of(&self, offset: Offset) -> usize {
        let after = self
            .segments
            .partition_point(|segment| segment.base_offset() <= offset);
        after.saturating_sub(1)
    }

    /// The written bytes of a segment.
    pub(super) fn written(
        &mut self,
        at: usize,
        waiting: WaitPolicy,
    ) -> Result<WrittenBytes, OfflineError> {
        let place = &self.place;
        let active = at + 1 == self.segments.len();
        let segment_bytes = u64::from(self.config.segment_bytes);
        let mapping =
            self.segments[at].mapping(&*place.disk, &place.mappings, active, segment_bytes);
        let mapping = mapping.map_err(|error: DiskError| self.unreadable(error))?;
        let tail_bytes = self.tail_bytes_of(at);
        Ok(self.segments[at].written(mapping, tail_bytes, waiting))
    }

    /// How many bytes at the end of a segment were written recently.
    fn tail_bytes_of(&self, at: usize) -> u64 {
        let mut bytes = self.tail.size_bytes();
        for later in self.segments[at + 1..].iter().rev() {
            bytes = bytes.saturating_sub(later.length());
            if bytes == 0 {
                break;
            }
        }
        bytes
    }

    /// The batch that contains `target`; `None` if the segment ends before it.
    pub(super) fn seek(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        target: Offset,
    ) -> Result<Option<LocatedBatch>, TryReadError> {
        let start = self.start_of_seek(at, written, target)?;
        self.walk_to(at, written, start, target)
    }

    /// Where to start searching for the batch that contains `target`.
    fn start_of_seek(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        target: Offset,
    ) -> Result<SeekStart, TryReadError> {
        let base = self.segments[at].base_offset();
        if let Some(position) = self.cursors.find(base, target) {
            let batch = ExpectedBatch::From(target);
            return Ok(SeekStart { position, batch });
        }
        let (position, ends_with) = self.entry_before(at, written, target)?;
        Ok(SeekStart::of_index(position, ends_with, base))
    }

    fn walk_to(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        start: SeekStart,
        target: Offset,
    ) -> Result<Option<LocatedBatch>, TryReadError> {
        let (mut position, mut expected) = match start.batch {
            ExpectedBatch::From(offset) => (start.position, offset),
            ExpectedBatch::EndsWith(last) => {
                let checked = self.check_index_entry(at, written, start.position, Some(last))?;
                checked.unwrap_or((0, self.segments[at].base_offset()))
            }
        };
        loop {
            match self.content_at(at, written, position, expected)? {
                Content::Batch(found) if found.header.last_offset() >= target => {
                    return Ok(Some(found));
                }
                Content::Batch(found) => {
                    position = found.end_position();
                    expected = found.next_offset();
                }
                Content::Hole(hole) if target < hole.next_offset => {
                    return Err(ReadError::Corrupt(damage(&self.segments[at], &hole)).into());
                }
                Content::Hole(hole) => (position, expected) = (hole.end_position, hole.next_offset),
                Content::End => return Ok(None),
            }
        }
    }

    /// The position and last offset of a batch at or before `target`, according to the index. The
    /// caller must check that the batch is there ([`check_index_entry`](Self::check_index_entry)).
    pub(super) fn entry_before(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        target: Offset,
    ) -> Result<(u64, Option<Offset>), TryReadError> {
        let disk = self.disk();
        let entry = self
            .indexed(at)
            .position_before(&*disk, target, written.waiting());
        entry.map_err(|error| self.index_error(error))
    }

    /// Like [`entry_before`](Self::entry_before), for the last batch that begins at or before
    /// `position`.
    pub(super) fn entry_before_position(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        position: u64,
    ) -> Result<(u64, Option<Offset>), TryReadError> {
        let disk = self.disk();
        let entry = self
            .indexed(at)
            .last_entry_before(&*disk, position, written.waiting());
        entry.map_err(|error| self.index_error(error))
    }

    /// Handles an index that cannot be read. It takes the log offline, because appends need the
    /// index too.
    pub(super) fn index_error(&mut self, error: TryLoadError) -> TryReadError {
        match error {
            TryLoadError::Cold(cold) => TryReadError::Cold(cold),
            TryLoadError::Failed(error) => self.unreadable(error).into(),
        }
    }

    /// Checks an index entry. Returns the position and offset of its batch; `None` if that batch is
    /// not there.
    pub(super) fn check_index_entry(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        position: u64,
        ends_with: Option<Offset>,
    ) -> Result<Option<(u64, Offset)>, TryLoadError> {
        if ends_with.is_none() {
            return Ok(None);
        }
        let Some(header) = written.any_header(position)? else {
            return Ok(None);
        };
        let checked = Some(header.last_offset()) == ends_with
            && self.is_valid(at, written, position, &header)?;
        Ok(checked.then_some((position, header.base_offset())))
    }

    /// The content of the segment at `position`, where the batch with offset `expected` should
    /// begin.
    pub(super) fn content_at(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        position: u64,
        expected: Offset,
    ) -> Result<Content, TryLoadError> {
        let segment = &self.segments[at];
        if let Some(hole) = segment.hole_of(expected) {
            return Ok(Content::Hole(hole));
        }
        // Truncated bytes may follow if the truncation was not durable. They do not belong to the
        // log.
        if expected >= segment.end_offset() {
            return Ok(Content::End);
        }
        if let Some(header) = written.header(position, expected)?
            && self.is_valid(at, written, position, &header)?
        {
            return Ok(Content::Batch(LocatedBatch { position, header }));
        }
        Ok(Content::Hole(
            self.measure_hole(at, written, position, expected)?,
        ))
    }

    /// Whether a batch is the one that was written. Checks the checksum, and the leader epoch,
    /// which the checksum does not cover.
    fn is_valid(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        position: u64,
        header: &BatchHeader,
    ) -> Result<bool, TryLoadError> {
        let end = position + header.size_bytes() as u64;
        if !written.may_be_reloaded(position)
            && self.segments[at].verified().contains(position, end)
        {
            return Ok(true);
        }
        let valid = self.has_expected_epoch(header) && written.batch(position, header)?.is_some();
        if valid {
            self.segments[at].verified().add(position, end);
        }
        Ok(valid)
    }

    /// Whether a batch has the leader epoch that the journal records for its offset.
    fn has_expected_epoch(&self, header: &BatchHeader) -> bool {
        has_expected_epoch(&self.epochs, self.log_start, header)
    }

    /// Determines how far a damaged range extends, and remembers it as a hole.
    fn measure_hole(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        position: u64,
        expected: Offset,
    ) -> Result<Hole, TryLoadError> {
        let end = self.segments[at].end_offset();
        let valid = |header: &BatchHeader| self.has_expected_epoch(header);
        let hole = find_hole(written, position, expected..end, valid)?;
        self.note_hole(at, hole);
        Ok(hole)
    }
}

/// The damaged range that begins at `position`. `offsets` are those from there to the end of the segment.
pub(super) fn find_hole(
    written: &WrittenBytes,
    position: u64,
    offsets: Range<Offset>,
    valid: impl Fn(&BatchHeader) -> bool,
) -> Result<Hole, TryLoadError> {
    let next = written.resync(position, offsets.start, offsets.end, valid)?;
    Ok(Hole {
        position,
        end_position: next.map_or(written.length(), |(position, _)| position),
        first_offset: offsets.start,
        next_offset: next.map_or(offsets.end, |(_, header)| header.base_offset()),
    })
}

/// Extra bytes requested with a read: the header of the first batch that is not returned, and a
/// batch of typical size before the first one.
const MARGIN_BYTES: u64 = 64 << 10;

/// Shorter reads do not use the index.
const JUMP_BYTES_MIN: u64 = 64 << 10;

/// See [`Log::has_expected_epoch`]. Epochs below the log start offset are not recorded.
pub(crate) fn has_expected_epoch(
    epochs: &crate::LeaderEpochs,
    log_start: Offset,
    header: &BatchHeader,
) -> bool {
    header.base_offset() < log_start
        || epochs.epoch_at(header.base_offset()) == Some(header.leader_epoch())
}

//! Reading a range of records for the archive. Their bytes are copied unchanged; the range may span
//! several segments.
//!
//! 1. An [`ExportTicket`] opens the files, so that they can be read even if the log deletes them
//!    meanwhile.
//! 2. An [`ExportReader`] reads and checks all batches of the range. Damaged records are not
//!    archived.
//! 3. An [`Export`] returns the bytes.
//!
//! Files are read, not mapped. Exports run at low priority and can be preempted while they hold the
//! kernel's lock on the process's memory mappings. The data plane would then stall as soon as it
//! touches a page of a mapped segment.

use std::convert::Infallible;
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{Limit, Offset, RecordBatch};

use super::populate::TryReadError;
use super::{Attempt, Damage, Log, LogLocation, OfflineError, ReadError, snapshots};
use crate::disk::{DiskError, DiskFile, OpenMode};
use crate::producer_state::AbortedTransaction;
use crate::segment::buffered::BufferedSegment;
use crate::segment::residency::WaitPolicy;
use crate::segment::{Segment, file_name};

/// Small segments are exported together if their newest records are at most this far apart. Retention treats an export as
/// a whole, so it is delayed by this much.
const JOINED_SPAN_MS: u64 = 60_000;
/// An export opens the files of all its segments.
const JOINED_SEGMENTS_MAX: Limit<usize> = Limit::new(64, 2);

/// Why records cannot be exported.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ExportError {
    /// The log does not hold the whole range: it starts later, or ends earlier.
    #[error("the log does not hold all records of the range start={start} end={end}")]
    NotThere {
        /// First offset of the range.
        start: Offset,
        /// The offset after the range.
        end: Offset,
    },
    /// Records are damaged.
    #[error("records are damaged file={} position={} first_offset={}", .0.file.display(), .0.position, .0.first_offset)]
    Damaged(Damage),
    /// The disk failed to read the records. A later attempt may succeed.
    #[error("records cannot be read from the disk: {0}")]
    Unreadable(DiskError),
    /// The log went offline.
    #[error(transparent)]
    Offline(#[from] OfflineError),
}

/// An export that has begun. Must be opened, on any thread, before the log deletes the files.
#[derive(Debug)]
#[must_use = "nothing is read until the ticket is opened"]
pub struct ExportTicket {
    place: LogLocation,
    range: Range<Offset>,
    pieces: Vec<SegmentPiece>,
    aborted: Vec<AbortedTransaction>,
}

/// The part of a segment that is exported.
#[derive(Clone, Copy, Debug)]
struct SegmentPiece {
    base_offset: Offset,
    /// Position and last offset of a batch at or before the range, according to the index.
    hint: Option<(u64, Offset)>,
    /// Written bytes of the segment.
    length: u64,
    end_offset: Offset,
    /// Whether compaction may have removed batches.
    may_have_gaps: bool,
}

/// Open files of an export, to be read on any thread.
#[derive(Debug)]
#[must_use = "nothing is read until it runs"]
pub struct ExportReader {
    range: Range<Offset>,
    files: Vec<OpenPiece>,
    aborted: Vec<AbortedTransaction>,
    producers: Bytes,
}

#[derive(Debug)]
struct OpenPiece {
    piece: SegmentPiece,
    path: PathBuf,
    file: Arc<dyn DiskFile>,
}

/// Verified records. Their bytes form one Kafka log segment.
#[derive(Debug)]
pub struct Export {
    range: Range<Offset>,
    files: Vec<FilePiece>,
    aborted: Vec<AbortedTransaction>,
    producers: Bytes,
}

#[derive(Debug)]
struct FilePiece {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    bytes: Range<u64>,
}

impl Log {
    /// Begins to export the records from `range.start` up to `range.end`, which must be committed, and
    /// their transactions decided.
    /// `range.end` must be the end of a batch. If records were deleted, `range.start` may lie
    /// within a batch, which is then exported completely. A compacted range may have no batch at all.
    pub fn begin_export(&mut self, range: Range<Offset>) -> Result<ExportTicket, ExportError> {
        self.online()?;
        let start = range.start;
        let end = range.end;
        let is_there = self.stored_from() <= start && start < end && end <= self.log_end_offset();
        if !is_there {
            return Err(ExportError::NotThere { start, end });
        }
        let mut aborted = self
            .aborted_transactions(start, end)
            .map_err(ExportError::of)?;
        aborted.sort_by_key(|aborted| aborted.last_offset);
        let first = self.segment_of(start);
        let segments = self.segments[first..].iter();
        let pieces = segments
            .take_while(|segment| segment.base_offset() < end)
            .map(|segment| SegmentPiece::of(segment, segment.base_offset() < self.whole_from()));
        let mut pieces: Vec<_> = pieces.collect();
        let disk = self.disk();
        // If the index is missing or not in memory, the segment is read from its beginning.
        let entry = self
            .indexed(first)
            .position_before(&*disk, start, WaitPolicy::Elsewhere);
        pieces[0].hint = entry
            .ok()
            .and_then(|(position, ends_with)| Some((position, ends_with?)));
        Ok(ExportTicket {
            place: self.place.clone(),
            pieces,
            range,
            aborted,
        })
    }

    /// The end of an export from `from` on with about `bytes_max` bytes: after a batch of the same segment or of
    /// [small ones](Self::joined_segments_end) behind it, and at most at `upper`, which is the end of a batch too. Does
    /// not block on the disk.
    pub fn try_export_end(
        &mut self,
        from: Offset,
        upper: Offset,
        bytes_max: u64,
    ) -> Result<Attempt<Offset>, ReadError> {
        let end = self.export_end(from, upper, bytes_max);
        self.attempt(end)
    }

    fn export_end(
        &mut self,
        from: Offset,
        upper: Offset,
        bytes_max: u64,
    ) -> Result<Offset, TryReadError> {
        self.check_readable(from)?;
        let at = self.segment_of(from);
        let end = self.segments[at].end_offset().min(upper);
        let written = self.written(at, WaitPolicy::Elsewhere)?;
        let (start, _) = self.entry_before(at, &written, from)?;
        if let Some(bytes_left) = start
            .saturating_add(bytes_max)
            .checked_sub(written.length())
        {
            return Ok(self.join_small_segments(at, upper, bytes_left).min(upper));
        }
        let (position, ends_with) = self.entry_before_position(at, &written, start + bytes_max)?;
        let checked = self.check_index_entry(at, &written, position, ends_with)?;
        let next = checked.and(ends_with).map(|last| last.plus(1));
        Ok(next
            .filter(|next| (from.plus(1)..end).contains(next))
            .unwrap_or(end))
    }

    /// The end of the first closed segment that ends after `after`; `None` if it ends after
    /// `bound`, or if there is none.
    pub fn closed_segment_end(&self, after: Offset, bound: Offset) -> Option<Offset> {
        let closed = &self.segments[..self.segments.len() - 1];
        let mut ends = closed.iter().map(Segment::end_offset);
        let end = ends.find(|end| *end > after)?;
        (end <= bound).then_some(end)
    }

    /// Like [`closed_segment_end`](Self::closed_segment_end), but continues over small segments that were filled at about
    /// the same time. With a short `segment.ms`, segments can be closed faster than they could be exported one by one.
    pub fn joined_segments_end(&self, after: Offset, bound: Offset) -> Option<Offset> {
        let first_end = self.closed_segment_end(after, bound)?;
        let first = self
            .segments
            .partition_point(|segment| segment.end_offset() < first_end);
        Some(self.join_small_segments(first, bound, u64::MAX))
    }

    /// The end of the segment at `first`, or of the last closed one that can be exported with it. Together they are no
    /// larger than one segment may be, and the added ones have at most `bytes_max` bytes.
    fn join_small_segments(&self, first: usize, bound: Offset, bytes_max: u64) -> Offset {
        let closed = &self.segments[..self.segments.len() - 1];
        let following = closed
            .iter()
            .take(first + JOINED_SEGMENTS_MAX.get())
            .skip(first + 1);
        let first = &self.segments[first];
        let time = |segment: &Segment| segment.max_time().timestamp.millis();
        let room = u64::from(self.config().segment_bytes).saturating_sub(first.length());
        let mut bytes = 0;
        let mut end = first.end_offset();
        for segment in following {
            bytes += segment.length();
            let is_close = time(segment).abs_diff(time(first)) <= JOINED_SPAN_MS;
            if !is_close || bytes > room.min(bytes_max) || segment.end_offset() > bound {
                break;
            }
            end = segment.end_offset();
        }
        end
    }
}

impl SegmentPiece {
    fn of(segment: &Segment, may_have_gaps: bool) -> Self {
        Self {
            may_have_gaps,
            base_offset: segment.base_offset(),
            hint: None,
            length: segment.length(),
            end_offset: segment.end_offset(),
        }
    }
}

impl ExportTicket {
    /// Opens the files. Blocks on the disk.
    pub fn open(self) -> Result<ExportReader, ExportError> {
        let files = self.pieces.iter().map(|piece| self.open_piece(*piece));
        let files: Result<_, _> = files.collect();
        Ok(ExportReader {
            files: files.map_err(ExportError::Unreadable)?,
            producers: self.producers().map_err(ExportError::Unreadable)?,
            range: self.range,
            aborted: self.aborted,
        })
    }

    fn open_piece(&self, piece: SegmentPiece) -> Result<OpenPiece, DiskError> {
        let LogLocation {
            directory, disk, ..
        } = &self.place;
        let path = directory.join(file_name(piece.base_offset, "log"));
        let file = disk.open(&path, OpenMode::Existing)?;
        Ok(OpenPiece { piece, path, file })
    }

    /// The producer snapshot at the end of the range; empty if there is none.
    fn producers(&self) -> Result<Bytes, DiskError> {
        match snapshots::read_whole(&self.place, self.range.end) {
            Ok(bytes) => Ok(bytes.map_or_else(Bytes::new, Bytes::from)),
            Err(DiskError::NotFound { .. }) => Ok(Bytes::new()),
            Err(error) => Err(error),
        }
    }
}

impl ExportReader {
    /// The aborted transactions with records in the range, in the order of their markers, which may
    /// be after it.
    pub fn aborted(&self) -> &[AbortedTransaction] {
        &self.aborted
    }

    /// Reads and checks the whole range, and calls `each` with every batch in order. Blocks on the
    /// disk.
    pub fn run(self, mut each: impl FnMut(RecordBatch)) -> Result<Export, ExportError> {
        let Range { start, end } = self.range;
        let mut next = start;
        let mut each = |batch| {
            each(batch);
            ControlFlow::<Infallible>::Continue(())
        };
        let mut files = Vec::new();
        for mut open in self.files {
            let ControlFlow::Continue(bytes) = open.walk(end, &mut next, &mut each)?;
            let OpenPiece { path, file, .. } = open;
            files.push(FilePiece { path, file, bytes });
        }
        if next != end {
            return Err(ExportError::NotThere { start, end });
        }
        Ok(Export {
            range: self.range,
            files,
            aborted: self.aborted,
            producers: self.producers,
        })
    }

    /// Like [`run`](Self::run), until `each` breaks. The range then begins with that batch, so the
    /// next call continues there.
    pub fn read_on<B>(
        &mut self,
        mut each: impl FnMut(RecordBatch) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>, ExportError> {
        let Range { start, end } = self.range;
        while let Some(open) = self.files.first_mut() {
            if let ControlFlow::Break(reason) = open.walk(end, &mut self.range.start, &mut each)? {
                return Ok(ControlFlow::Break(reason));
            }
            self.files.remove(0);
        }
        if self.range.start != end {
            return Err(ExportError::NotThere { start, end });
        }
        Ok(ControlFlow::Continue(()))
    }
}

impl OpenPiece {
    /// Calls `each` with the batches from `next` up to `range_end`. Returns where they are in the file.
    fn walk<B>(
        &mut self,
        range_end: Offset,
        next: &mut Offset,
        each: &mut impl FnMut(RecordBatch) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B, Range<u64>>, ExportError> {
        let Self { piece, path, file } = self;
        let mut written = BufferedSegment::new(&**file, piece.length);
        let (mut position, mut expected) =
            piece.begin(&mut written).map_err(ExportError::Unreadable)?;
        let mut begin = None;
        while expected < piece.end_offset.min(range_end) {
            let damaged = || damaged(path, position, expected, piece);
            let header = written.header(position).map_err(ExportError::Unreadable)?;
            let header = header.filter(|header| match piece.may_have_gaps {
                true => header.base_offset() >= expected && header.last_offset() < piece.end_offset,
                false => header.base_offset() == expected,
            });
            let header = header.ok_or_else(damaged)?;
            if header.base_offset() >= range_end {
                *next = range_end;
                break;
            }
            let end = position + header.size_bytes() as u64;
            if header.last_offset() >= *next {
                let batch = written.batch(position, &header);
                let batch = batch.map_err(ExportError::Unreadable)?;
                if let ControlFlow::Break(reason) = each(batch.ok_or_else(damaged)?) {
                    piece.hint = Some((position, header.last_offset()));
                    return Ok(ControlFlow::Break(reason));
                }
                begin = begin.or(Some(position));
                *next = header.last_offset().plus(1);
            }
            position = end;
            expected = header.last_offset().plus(1);
        }
        Ok(ControlFlow::Continue(begin.unwrap_or(position)..position))
    }
}

impl SegmentPiece {
    /// The position and offset to start at: those of the indexed batch, if the index is right, or
    /// the start of the segment.
    fn begin(&self, written: &mut BufferedSegment<'_>) -> Result<(u64, Offset), DiskError> {
        if let Some((position, ends_with)) = self.hint
            && let Some(header) = written.header(position)?
            && header.last_offset() == ends_with
        {
            return Ok((position, header.base_offset()));
        }
        Ok((0, self.base_offset))
    }
}

impl Export {
    /// The range of offsets.
    pub fn range(&self) -> Range<Offset> {
        self.range.clone()
    }

    /// The aborted transactions whose markers are in the range, in the order of the markers.
    pub fn aborted(&self) -> &[AbortedTransaction] {
        &self.aborted
    }

    /// The state of the producers at the end of the range, as a Kafka `.snapshot` file; empty if
    /// there is none.
    pub fn producers(&self) -> &Bytes {
        &self.producers
    }

    /// Total size of all batches.
    pub fn size_bytes(&self) -> u64 {
        let sizes = self.files.iter().map(FilePiece::size_bytes);
        sizes.sum()
    }

    /// The bytes from position `range.start` up to `range.end`. Blocks on the disk. Panics beyond
    /// the end.
    pub fn read(&self, range: Range<u64>) -> Result<Bytes, DiskError> {
        assert!(
            range.end <= self.size_bytes(),
            "reads stay within the export"
        );
        let mut bytes = vec![0; (range.end - range.start) as usize];
        let mut filled = 0;
        let mut skipped = 0;
        for piece in &self.files {
            let from = range.start.saturating_sub(skipped).min(piece.size_bytes());
            let left = (bytes.len() - filled) as u64;
            let length = (piece.size_bytes() - from).min(left) as usize;
            skipped += piece.size_bytes();
            if skipped <= range.start || length == 0 {
                continue;
            }
            piece.fill(&mut bytes[filled..filled + length], from)?;
            filled += length;
        }
        Ok(bytes.into())
    }
}

impl FilePiece {
    fn size_bytes(&self) -> u64 {
        self.bytes.end - self.bytes.start
    }

    fn fill(&self, buffer: &mut [u8], from: u64) -> Result<(), DiskError> {
        let read = self.file.read_at(buffer, self.bytes.start + from)?;
        match read == buffer.len() {
            true => Ok(()),
            false => Err(DiskError::NotFound {
                path: self.path.clone(),
            }),
        }
    }
}

impl ExportError {
    fn of(error: ReadError) -> Self {
        match error {
            ReadError::Corrupt(damage) => Self::Damaged(damage),
            ReadError::Unreadable(error) => Self::Unreadable(error),
            ReadError::Offline(offline) => Self::Offline(offline),
            ReadError::OffsetOutOfRange {
                log_start, log_end, ..
            } => Self::NotThere {
                start: log_start,
                end: log_end,
            },
        }
    }
}

fn damaged(
    path: &std::path::Path,
    position: u64,
    first_offset: Offset,
    piece: &SegmentPiece,
) -> ExportError {
    ExportError::Damaged(Damage {
        file: path.to_owned(),
        position,
        first_offset,
        next_offset: piece.end_offset,
    })
}

#[cfg(test)]
mod tests;

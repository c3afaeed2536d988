//! Walks through the batches in a part of an object. Pure: if it needs more bytes, its result says which.

use bytes::Bytes;
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Offset, RecordBatch};

use crate::segment_index::{PositionEntry, SegmentIndex};

const HEADER_BYTES: u64 = BatchHeader::SIZE_BYTES as u64;

/// The requested batches.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadRequest {
    /// The first requested offset. If its batch is missing, the next one counts.
    pub(super) from: Offset,
    /// The maximum total size of the batches in bytes. The first one may be larger.
    pub(super) bytes_max: usize,
}

/// A part of an object that starts with a batch.
#[derive(Debug)]
pub(super) struct Window<'a> {
    pub(super) index: &'a SegmentIndex,
    /// If set, a gap between the offsets of two batches counts as corruption.
    pub(super) is_dense: bool,
    pub(super) at: PositionEntry,
    pub(super) bytes: &'a Bytes,
}

/// The result of searching a window.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum WalkResult {
    /// Complete batches with valid checksums.
    Found(BatchRun),
    /// All batches in the window are earlier. Continue at this position.
    Earlier(PositionEntry),
    /// The first requested batch starts here, but is incomplete. This many bytes are needed from
    /// there.
    Incomplete(PositionEntry, u64),
    /// The object has no requested batch, since they were removed by compaction.
    Nothing,
    /// There is no valid batch of this object at this position.
    Corrupt(u64),
}

/// Consecutive batches.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct BatchRun {
    pub(super) records: Bytes,
    /// The start of the first batch.
    pub(super) at: PositionEntry,
    /// The offset after the last batch.
    pub(super) next_offset: Offset,
}

impl Window<'_> {
    pub(super) fn walk(&self, request: ReadRequest) -> WalkResult {
        let mut at = self.at;
        loop {
            let left = self.index.facts().bytes - at.position;
            if left == 0 {
                return WalkResult::Nothing;
            }
            if left < HEADER_BYTES {
                return WalkResult::Corrupt(at.position);
            }
            if (self.rest(at).len() as u64) < HEADER_BYTES {
                return match at == self.at {
                    true => WalkResult::Incomplete(at, HEADER_BYTES),
                    false => WalkResult::Earlier(at),
                };
            }
            let Some(header) = self.header(at) else {
                return WalkResult::Corrupt(at.position);
            };
            if header.last_offset() >= request.from {
                let at = PositionEntry {
                    offset: header.base_offset(),
                    ..at
                };
                return self.collect(at, request.bytes_max);
            }
            at = after(at, &header);
        }
    }

    /// The requested batches from `at` on that are complete.
    fn collect(&self, at: PositionEntry, bytes_max: usize) -> WalkResult {
        let mut next = at;
        while let Some(header) = self.header(next) {
            let taken = (next.position - at.position) as usize;
            let size = header.size_bytes();
            if taken > 0 && taken + size > bytes_max {
                break;
            }
            let rest = self.rest(next);
            if rest.len() < size {
                match taken {
                    0 => return WalkResult::Incomplete(at, size as u64),
                    _ => break,
                }
            }
            if RecordBatch::parse(&mut rest.slice(..size)).is_err() {
                break;
            }
            next = after(next, &header);
        }
        if next == at {
            return WalkResult::Corrupt(at.position);
        }
        let size = (next.position - at.position) as usize;
        WalkResult::Found(BatchRun {
            records: self.rest(at).slice(..size),
            at,
            next_offset: next.offset,
        })
    }

    /// The header of the batch at `at`, if it is plausible for this object. Offsets are not covered
    /// by the checksum, and the length is trusted only within the limits given by the index.
    fn header(&self, at: PositionEntry) -> Option<BatchHeader> {
        let header = BatchHeader::peek(&self.rest(at)).ok()?;
        let next = self.index.next_entry(at.position);
        let next_offset = header.last_offset().plus(1);
        let end = at.position + header.size_bytes() as u64;
        let is_offset_known = self.is_dense || self.index.position_of(at.offset) == at;
        let follows = match is_offset_known {
            _ if at.position == 0 && header.base_offset() < at.offset => {
                header.last_offset() >= at.offset
            }
            true => header.base_offset() == at.offset,
            false => header.base_offset() >= at.offset,
        };
        let fits = end <= next.position && next_offset <= next.offset;
        (follows && fits).then_some(header)
    }

    fn rest(&self, at: PositionEntry) -> Bytes {
        let before = (at.position - self.at.position) as usize;
        self.bytes.slice(before.min(self.bytes.len())..)
    }
}

fn after(at: PositionEntry, header: &BatchHeader) -> PositionEntry {
    PositionEntry {
        offset: header.last_offset().plus(1),
        position: at.position + header.size_bytes() as u64,
    }
}

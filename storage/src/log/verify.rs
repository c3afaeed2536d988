//! Loads and verifies old batches on another thread, for readers that must not block.
//!
//! Checksums cost as much as sending the bytes. So a read treats many unverified bytes like bytes that
//! are not in memory: it returns a ticket, and is repeated afterwards.

use std::ops::Range;
use std::sync::Arc;

use klamm_model::Offset;

use super::populate::TryReadError;
use super::read::SeekStart;
use super::{Log, has_expected_epoch};
use crate::LeaderEpochs;
use crate::disk::{DiskError, DiskFile};
use crate::segment::buffered::BufferedSegment;
use crate::segment::residency::TryLoadError;
use crate::segment::walk::{Extent, WrittenBytes};

/// Up to this many bytes, verifying costs less than the handover to another thread.
const INLINE_BYTES_MAX: u64 = 64 << 10;

/// The batches that a read is about to return.
#[derive(Clone, Copy, Debug)]
pub(super) struct WantedBatches {
    pub(super) start: SeekStart,
    /// Batches that end before this offset do not count towards `max_bytes`.
    pub(super) from: Offset,
    pub(super) max_bytes: u64,
    /// The read may touch the bytes before this position.
    pub(super) touched_end: u64,
    /// If a ticket is needed, it prepares this many more bytes for the next reads.
    pub(super) ahead_bytes: u64,
}

/// The bytes that the last ticket has loaded. The repeated read need not ask the kernel for each page.
#[derive(Debug)]
pub(super) struct JustLoaded {
    generation: u64,
    bytes: Range<u64>,
    /// See [`Tail::now`](super::tail::Tail::now).
    requested_at: u64,
}

/// The work of one ticket.
#[derive(Clone, Debug)]
pub(super) struct Verification {
    file: Arc<dyn DiskFile>,
    extent: Extent,
    generation: u64,
    wanted: WantedBatches,
    /// The checksums before this position need not be computed again.
    verified_end: u64,
    /// Bytes before this position have to be loaded, even if no wanted batch is among them.
    load_end: u64,
    epochs: LeaderEpochs,
    log_start: Offset,
    requested_at: u64,
}

/// The result of a [`Verification`].
#[derive(Debug)]
pub(super) struct VerifiedBatches {
    base_offset: Offset,
    generation: u64,
    bytes: Range<u64>,
    /// The bytes from the start of `bytes` up to here are in memory.
    loaded_end: u64,
    requested_at: u64,
    /// Where the read will end, unless it stops at an offset.
    read_end: Option<Boundary>,
    /// Whether an invalid batch follows `bytes`.
    has_failed: bool,
}

/// The place between two batches.
#[derive(Clone, Copy, Debug)]
struct Boundary {
    position: u64,
    offset: Offset,
}

impl Log {
    /// Fails with the work for another thread if the wanted batches are not in memory, or many are not
    /// verified.
    pub(super) fn check_verified(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        wanted: WantedBatches,
    ) -> Result<(), TryReadError> {
        let start = wanted.start.position;
        if let Some(loaded) = self.just_loaded.take()
            && loaded.generation == self.segments[at].generation()
            && loaded.bytes.start == start
            && self.tail.is_recent(loaded.requested_at)
        {
            written.assume_resident(start, loaded.bytes.end);
        }
        let cold = match written.ensure_resident(start, wanted.touched_end) {
            Ok(()) => None,
            Err(TryLoadError::Cold(cold)) => Some(cold),
            Err(failed) => return Err(failed.into()),
        };
        let segment = &mut self.segments[at];
        if cold.is_some() {
            segment.forget_verified();
        }
        let verified_end = segment.verified().end_from(start);
        let wanted_end = written.length().min(start.saturating_add(wanted.max_bytes));
        if cold.is_none() && wanted_end.saturating_sub(verified_end) <= INLINE_BYTES_MAX {
            return Ok(());
        }
        // Only the reader can measure damage and step over it. A ticket would stop there again and again.
        let is_damaged = segment.verified().has_failed || !segment.holes().is_empty();
        let generation = segment.generation();
        let Some(file) = (!is_damaged).then(|| self.open_for_reading(at)).flatten() else {
            return cold.map_or(Ok(()), |cold| Err(TryReadError::Cold(cold)));
        };
        let load_end = cold.map_or(wanted.touched_end, |cold| cold.end());
        Err(TryReadError::Unverified(Box::new(Verification {
            file,
            extent: written.extent(),
            generation,
            wanted,
            verified_end,
            load_end: written
                .length()
                .min(load_end.saturating_add(wanted.ahead_bytes)),
            epochs: self.epochs.clone(),
            log_start: self.log_start,
            requested_at: self.tail.now(),
        })))
    }

    /// Takes in the result of a ticket, unless its segment has changed meanwhile.
    pub(super) fn note_verified(&mut self, verified: VerifiedBatches) {
        let at = self.segment_of(verified.base_offset);
        let segment = &mut self.segments[at];
        if segment.generation() != verified.generation {
            return;
        }
        segment.verified().has_failed |= verified.has_failed;
        if !verified.bytes.is_empty() {
            let Range { start, end } = verified.bytes;
            segment.verified().add(start, end);
        }
        self.just_loaded = Some(JustLoaded {
            generation: verified.generation,
            bytes: verified.bytes.start..verified.loaded_end,
            requested_at: verified.requested_at,
        });
        // The repeated read jumps there, and so need not walk over the batches again.
        if let Some(Boundary { position, offset }) = verified.read_end {
            self.cursors.keep(verified.base_offset, offset, position);
        }
    }
}

impl Verification {
    /// Number of bytes to load.
    pub(super) fn size_bytes(&self) -> usize {
        (self.load_end - self.wanted.start.position) as usize
    }

    /// Verifies the batches that the read will return, and the one after them. Blocks on the disk.
    pub(super) fn run(&self) -> Result<VerifiedBatches, DiskError> {
        let WantedBatches { start, from, .. } = self.wanted;
        let max_bytes = self
            .wanted
            .max_bytes
            .saturating_add(self.wanted.ahead_bytes)
            .max(1);
        let mut written = BufferedSegment::new(&*self.file, self.extent.length);
        written.stop_reading_ahead_at(self.load_end);
        let mut verified = VerifiedBatches {
            base_offset: self.extent.base_offset,
            generation: self.generation,
            bytes: start.position..start.position,
            loaded_end: start.position,
            requested_at: self.requested_at,
            read_end: None,
            has_failed: false,
        };
        let mut limit = start.position.saturating_add(max_bytes);
        let mut expected = None;
        while verified.bytes.end < limit.min(self.extent.length) {
            let Some(end) = self.verify_batch(&mut written, verified.bytes.end, expected)? else {
                verified.has_failed = true;
                return Ok(verified);
            };
            if end.offset <= from {
                // The read skips this batch, so its bytes do not count.
                limit = end.position.saturating_add(max_bytes);
            } else if end.position <= limit {
                verified.read_end = Some(end);
            }
            verified.bytes.end = end.position;
            expected = Some(end.offset);
        }
        written.load(verified.bytes.end, self.load_end)?;
        // Of batches that were verified before, only the headers were read. The reader has found the
        // rest in memory.
        verified.loaded_end = self.load_end;
        Ok(verified)
    }

    /// The end of the batch at `position`; `None` if it is invalid. `expected` is the offset after the
    /// batch before it, or `None` for the first one.
    fn verify_batch(
        &self,
        written: &mut BufferedSegment<'_>,
        position: u64,
        expected: Option<Offset>,
    ) -> Result<Option<Boundary>, DiskError> {
        let Some(header) = written.header(position)? else {
            return Ok(None);
        };
        let end = Boundary {
            position: position + header.size_bytes() as u64,
            offset: header.last_offset().plus(1),
        };
        let expected = expected.or_else(|| self.wanted.start.base_offset_for(&header));
        let is_valid = expected
            .is_some_and(|offset| self.extent.continues(position, offset, &header))
            && has_expected_epoch(&self.epochs, self.log_start, &header)
            && (end.position <= self.verified_end || written.batch(position, &header)?.is_some());
        Ok(is_valid.then_some(end))
    }
}

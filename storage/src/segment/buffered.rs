//! Reads a segment through a buffer, for threads that may block. Unlike a mapping, this takes no lock
//! that the data plane needs, and adds nothing to the resident memory.

use bytes::{Bytes, BytesMut};
use klamm_model::RecordBatch;
use klamm_model::record_batch::BatchHeader;

use crate::disk::{DiskError, DiskFile};

/// The written bytes of a segment.
pub(crate) struct BufferedSegment<'a> {
    file: &'a dyn DiskFile,
    length: u64,
    /// Bytes from here on are only read if the caller asks for them.
    ahead_end: u64,
    /// Position of `bytes` in the file.
    position: u64,
    bytes: Bytes,
}

/// Usual number of bytes per read. They fit into the processor's cache, where the checksum finds them.
const PIECE_BYTES: u64 = 256 << 10;

impl<'a> BufferedSegment<'a> {
    /// The first `length` bytes of a file.
    pub(crate) fn new(file: &'a dyn DiskFile, length: u64) -> Self {
        Self {
            file,
            length,
            ahead_end: length,
            position: 0,
            bytes: Bytes::new(),
        }
    }

    /// Does not read ahead beyond `end`.
    pub(crate) fn stop_reading_ahead_at(&mut self, end: u64) {
        self.ahead_end = end.min(self.length);
    }

    /// The header at a position; `None` unless the written bytes contain the whole batch.
    pub(crate) fn header(&mut self, position: u64) -> Result<Option<BatchHeader>, DiskError> {
        let end = position + BatchHeader::SIZE_BYTES as u64;
        if end > self.length {
            return Ok(None);
        }
        let header = BatchHeader::peek(&self.slice(position, end)?).ok();
        Ok(header.filter(|header| position + header.size_bytes() as u64 <= self.length))
    }

    /// The batch with this header; `None` if its checksum is wrong.
    pub(crate) fn batch(
        &mut self,
        position: u64,
        header: &BatchHeader,
    ) -> Result<Option<RecordBatch>, DiskError> {
        let mut bytes = self.slice(position, position + header.size_bytes() as u64)?;
        Ok(RecordBatch::parse(&mut bytes).ok())
    }

    /// Reads a range only to bring it into the page cache.
    pub(crate) fn load(&mut self, start: u64, end: u64) -> Result<(), DiskError> {
        for position in (start..end).step_by(PIECE_BYTES as usize) {
            self.slice(position, end.min(position + PIECE_BYTES))?;
        }
        Ok(())
    }

    fn slice(&mut self, start: u64, end: u64) -> Result<Bytes, DiskError> {
        let held = self.position..self.position + self.bytes.len() as u64;
        if start < held.start || end > held.end {
            let ahead = PIECE_BYTES.min(self.ahead_end.saturating_sub(start));
            let length = (end - start).max(ahead);
            let mut bytes = reuse_buffer(std::mem::take(&mut self.bytes), length as usize);
            let read = self.file.read_at(&mut bytes, start)?;
            // If the file is shorter than it was, zeros are not a valid batch.
            bytes[read..].fill(0);
            self.position = start;
            self.bytes = bytes.freeze();
        }
        let from = (start - self.position) as usize;
        Ok(self.bytes.slice(from..from + (end - start) as usize))
    }
}

/// A buffer of `length` bytes. Reuses the previous one if nobody else refers to it, because a new
/// buffer would be zeroed twice, by the kernel and here.
fn reuse_buffer(spent: Bytes, length: usize) -> BytesMut {
    match spent.try_into_mut() {
        Ok(mut buffer) => {
            buffer.resize(length, 0);
            buffer
        }
        Err(_) => BytesMut::zeroed(length),
    }
}

//! The memory of sections.
//!
//! Frames are copied here, because a slice of a request would keep the request's whole buffer alive. They are kept in
//! chunks, because a single buffer would be copied again each time that it grows.

use bytes::{Bytes, BytesMut};
use klamm_replication::frame::Sink;

const CHUNK_BYTES: usize = 64 << 10;

/// The frames of one section. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frames {
    chunks: Vec<Bytes>,
    size_bytes: usize,
}

impl Frames {
    /// The content of a probe: zeros. The receiver discards it.
    pub(crate) fn padding(size_bytes: usize) -> Self {
        let zeros = Bytes::from(vec![0; CHUNK_BYTES.min(size_bytes)]);
        let starts = (0..size_bytes).step_by(CHUNK_BYTES);
        let chunks = starts.map(|start| zeros.slice(..CHUNK_BYTES.min(size_bytes - start)));
        Self {
            chunks: chunks.collect(),
            size_bytes,
        }
    }

    /// The bytes, in order. A frame may span several chunks.
    pub fn chunks(&self) -> &[Bytes] {
        &self.chunks
    }

    /// The size of all chunks together.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }
}

/// Collects the frames of a lane's next section.
#[derive(Debug, Default)]
pub struct FrameBuffer {
    finished: Frames,
    tail: BytesMut,
}

impl FrameBuffer {
    pub(crate) fn size_bytes(&self) -> usize {
        self.finished.size_bytes + self.tail.len()
    }

    /// Removes all frames. The next ones continue in the last chunk.
    pub fn take(&mut self) -> Frames {
        self.finish_tail();
        std::mem::take(&mut self.finished)
    }

    fn finish_tail(&mut self) {
        if !self.tail.is_empty() {
            self.finished.size_bytes += self.tail.len();
            self.finished.chunks.push(self.tail.split().freeze());
        }
    }
}

impl Sink for FrameBuffer {
    fn put_slice(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            if self.tail.len() == self.tail.capacity() {
                self.finish_tail();
                self.tail = BytesMut::with_capacity(CHUNK_BYTES);
            }
            let room = self.tail.capacity() - self.tail.len();
            let (fitting, rest) = bytes.split_at(room.min(bytes.len()));
            self.tail.extend_from_slice(fitting);
            bytes = rest;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_keep_their_bytes_across_the_ends_of_chunks() {
        let mut buffer = FrameBuffer::default();
        for size in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, 3 * CHUNK_BYTES + 7] {
            let bytes: Vec<u8> = (0..size).map(|position| (position % 251) as u8).collect();
            bytes
                .chunks(40_000)
                .for_each(|piece| buffer.put_slice(piece));
            assert_eq!(buffer.size_bytes(), size);
            let frames = buffer.take();
            assert_eq!(frames.size_bytes(), size);
            assert_eq!(frames.chunks().concat(), bytes);
        }
    }
}

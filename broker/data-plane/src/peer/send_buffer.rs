//! Bytes waiting to be written to a socket. Small messages are copied into one buffer, large ones
//! are kept as they are.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use klamm_replication::frame::Sink;

use crate::channel::{Piece, remove_front};

/// The buffer of one connection.
#[derive(Debug, Default)]
pub(super) struct SendBuffer {
    pieces: VecDeque<Piece>,
    /// The end of the buffer, to which small messages are still added.
    tail: BytesMut,
    bytes: usize,
}

/// Up to this size, copying is cheaper than writing another piece and keeping the piece's buffer in
/// memory.
const COPIED_BYTES_MAX: usize = 2 << 10;
const TAIL_BYTES: usize = 16 << 10;

impl SendBuffer {
    /// The number of waiting bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn push(&mut self, piece: &Bytes) {
        if piece.len() <= COPIED_BYTES_MAX {
            return self.put_slice(piece);
        }
        self.bytes += piece.len();
        self.seal();
        self.pieces.push_back(piece.clone().into());
    }

    /// Lets `write` add a few bytes.
    pub(super) fn push_with(&mut self, write: impl FnOnce(&mut BytesMut)) {
        let tail = self.room(64);
        let before = tail.len();
        write(tail);
        self.bytes += tail.len() - before;
    }

    fn room(&mut self, bytes: usize) -> &mut BytesMut {
        if self.tail.capacity() - self.tail.len() < bytes {
            self.seal();
            self.tail.reserve(TAIL_BYTES.max(bytes));
        }
        &mut self.tail
    }

    fn seal(&mut self) {
        if !self.tail.is_empty() {
            self.pieces.push_back(self.tail.split().freeze().into());
        }
    }

    /// All waiting bytes, in pieces.
    pub(super) fn pieces(&mut self) -> &VecDeque<Piece> {
        self.seal();
        &self.pieces
    }

    /// Removes bytes that were written.
    pub(super) fn advance(&mut self, written: usize) {
        self.bytes -= written;
        remove_front(&mut self.pieces, written);
    }
}

impl Sink for SendBuffer {
    #[inline]
    fn put_slice(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len();
        self.room(bytes.len()).extend_from_slice(bytes);
    }

    fn put_records(&mut self, records: &Bytes) {
        self.push(records);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_leave_in_order_whatever_the_sizes_of_pieces_and_writes() {
        let mut unsent = SendBuffer::default();
        let mut expected = Vec::new();
        for number in 0..200_usize {
            let piece = vec![number as u8; number * 97 % 5_000];
            expected.extend_from_slice(&piece);
            if number % 3 == 0 && piece.len() <= 64 {
                unsent.push_with(|out| out.extend_from_slice(&piece));
            } else {
                unsent.push(&piece.into());
            }
        }
        assert_eq!(unsent.bytes(), expected.len());
        let mut written = Vec::new();
        while unsent.bytes() > 0 {
            let first = unsent.pieces().iter().take(4);
            let all: Vec<u8> = first.flat_map(|piece| piece.bytes.to_vec()).collect();
            let part = all.len().min(1_000);
            written.extend_from_slice(&all[..part]);
            unsent.advance(part);
        }
        assert_eq!(written, expected);
    }
}

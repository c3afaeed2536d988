//! Bytes waiting to be written to a socket. Small messages are copied into one buffer, large ones
//! are kept as they are.

use std::collections::VecDeque;
use std::io;

use bytes::{Bytes, BytesMut};
use klamm_partition::OutgoingMessage;
use klamm_replication::frame::{self, Format, Sink};

use super::wire::{self, Group};
use crate::channel::{Piece, Writer, remove_front};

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

    /// Adds the frame of a replica's message.
    pub(super) fn push_message(&mut self, group: Group, message: &OutgoingMessage, format: Format) {
        let OutgoingMessage { envelope, entries } = message;
        let bytes = frame::size_bytes(envelope, entries, format);
        self.push_with(|out| wire::put_message_head(out, group, bytes));
        frame::encode(envelope, entries, format, self);
    }

    /// Whether bytes wait here, or in the TLS session of the connection's writer.
    pub(super) fn has_unsent(&self, writer: &Writer) -> bool {
        self.bytes > 0 || writer.has_unsent()
    }

    /// Writes as much as the socket accepts. Fails with `WouldBlock` if that is not everything.
    pub(super) fn write_to(&mut self, writer: &Writer) -> io::Result<()> {
        while let queued_bytes @ 1.. = self.bytes {
            let written = writer.try_write_front(self.pieces(), queued_bytes)?;
            self.advance(written);
        }
        writer.try_flush()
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
    fn pieces(&mut self) -> &VecDeque<Piece> {
        self.seal();
        &self.pieces
    }

    /// Removes bytes that were written.
    fn advance(&mut self, written: usize) {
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

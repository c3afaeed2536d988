//! Keeps a connection's responses in request order.
//!
//! Requests are answered in any order, but their responses are sent in the order of the requests.
//! Each request takes a slot when it arrives, and only completed slots at the front move on to the
//! bytes to be written.

use std::collections::VecDeque;

use crate::channel::{Piece, remove_front};

/// Number of a request on its connection, starting with 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SlotNumber(u64);

#[derive(Debug)]
enum Slot {
    Waiting,
    Done(Vec<Piece>),
    /// The connection ends instead of sending this response.
    End,
}

/// A connection's outstanding and unsent responses.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    first: u64,
    slots: VecDeque<Slot>,
    /// The slots before this one do not count against the limit of requests in flight.
    counted_from: u64,
    unsent: VecDeque<Piece>,
    unsent_bytes: usize,
    /// Bytes of completed responses that wait for an earlier one.
    held_bytes: usize,
    /// Bytes of stored responses that may be in memory. The rest are pages of mapped files.
    memory_bytes: usize,
    ended: bool,
}

impl Outbox {
    /// Takes the next slot.
    pub(crate) fn take_slot(&mut self) -> SlotNumber {
        let number = self.first + self.slots.len() as u64;
        self.slots.push_back(Slot::Waiting);
        SlotNumber(number)
    }

    /// Fills a slot with the pieces of its response, or with none if the request gets no response.
    pub(crate) fn complete(&mut self, number: SlotNumber, pieces: impl IntoIterator<Item = Piece>) {
        let Some(position) = self.position_of(number) else {
            return;
        };
        let before = self.stored_bytes();
        if position == 0 {
            self.release(pieces);
            self.release_completed();
        } else {
            let pieces = Vec::from_iter(pieces);
            self.held_bytes += pieces.iter().map(Piece::len).sum::<usize>();
            self.slots[position] = Slot::Done(pieces);
        }
        self.memory_bytes += self.stored_bytes().saturating_sub(before);
    }

    /// Ends the connection instead of sending a response. Earlier responses are still sent, later
    /// ones are not.
    pub(crate) fn end_at(&mut self, number: SlotNumber) {
        if let Some(position) = self.position_of(number) {
            self.slots[position] = Slot::End;
            self.release_completed();
        }
    }

    /// Where a request waits for its response; `None` if the connection has ended.
    fn position_of(&self, number: SlotNumber) -> Option<usize> {
        if self.ended {
            return None;
        }
        let position = usize::try_from(number.0 - self.first).expect("slots are few");
        let is_waiting = matches!(self.slots[position], Slot::Waiting);
        assert!(is_waiting, "a request is answered once");
        Some(position)
    }

    /// Removes the first slot, and queues its response for the socket.
    fn release(&mut self, pieces: impl IntoIterator<Item = Piece>) {
        self.slots.pop_front();
        self.first += 1;
        for piece in pieces.into_iter().filter(|piece| piece.len() > 0) {
            self.unsent_bytes += piece.len();
            self.unsent.push_back(piece);
        }
    }

    /// Releases the responses that no longer wait for an earlier one.
    fn release_completed(&mut self) {
        loop {
            match self.slots.front_mut() {
                None | Some(Slot::Waiting) => return,
                Some(Slot::Done(pieces)) => {
                    let pieces = std::mem::take(pieces);
                    self.held_bytes -= pieces.iter().map(Piece::len).sum::<usize>();
                    self.release(pieces);
                }
                Some(Slot::End) => {
                    self.ended = true;
                    self.slots.clear();
                    self.held_bytes = 0;
                }
            }
        }
    }

    /// Whether the connection has to end once all unsent bytes are written.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended
    }

    /// Number of requests without a response.
    pub(crate) fn in_flight(&self) -> usize {
        self.slots.len()
    }

    /// Number of requests without a response that count against the connection's limit.
    pub(crate) fn counted_in_flight(&self) -> usize {
        let uncounted = self.counted_from.saturating_sub(self.first);
        self.slots.len().saturating_sub(uncounted as usize)
    }

    /// Stops counting a request and all earlier ones against that limit.
    pub(crate) fn stop_counting(&mut self, number: SlotNumber) {
        self.counted_from = self.counted_from.max(number.0 + 1);
    }

    /// Bytes that can be written now.
    pub(crate) fn unsent_bytes(&self) -> usize {
        self.unsent_bytes
    }

    /// Bytes of all stored responses, including those that wait for an earlier one.
    pub(crate) fn stored_bytes(&self) -> usize {
        self.unsent_bytes + self.held_bytes
    }

    /// Notes that `bytes` of the last completed response are pages of mapped files, which the
    /// system can reclaim when it needs memory.
    pub(crate) fn exclude_pages(&mut self, bytes: usize) {
        self.memory_bytes = self.memory_bytes.saturating_sub(bytes);
    }

    /// Maximum memory used by the stored responses.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes.min(self.stored_bytes())
    }

    /// Discards all responses, including those that are completed later.
    pub(crate) fn discard_all(&mut self) {
        *self = Self {
            ended: true,
            ..Self::default()
        };
    }

    /// The pieces that can be written now.
    pub(crate) fn unsent(&self) -> &VecDeque<Piece> {
        &self.unsent
    }

    /// Removes the first `bytes` bytes after they have been written.
    pub(crate) fn advance(&mut self, bytes: usize) {
        self.unsent_bytes -= bytes;
        self.memory_bytes = self.memory_bytes();
        remove_front(&mut self.unsent, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(bytes: &'static [u8]) -> Piece {
        bytes::Bytes::from_static(bytes).into()
    }

    fn unsent(outbox: &Outbox) -> Vec<u8> {
        let pieces = outbox.unsent.iter();
        pieces.flat_map(|piece| piece.bytes.to_vec()).collect()
    }

    #[test]
    fn replies_leave_in_the_order_of_their_requests() {
        let mut outbox = Outbox::default();
        let slots: Vec<_> = (0..4).map(|_| outbox.take_slot()).collect();
        outbox.complete(slots[1], vec![piece(b"b")]);
        assert_eq!((outbox.unsent_bytes(), outbox.in_flight()), (0, 4));
        assert_eq!(outbox.stored_bytes(), 1, "it is held all the same");
        outbox.complete(slots[0], vec![piece(b"a1"), piece(b"a2")]);
        assert_eq!(unsent(&outbox), b"a1a2b");
        outbox.complete(slots[3], vec![piece(b"d")]);
        outbox.complete(slots[2], Vec::new());
        assert_eq!(
            (unsent(&outbox), outbox.in_flight()),
            (b"a1a2bd".to_vec(), 0)
        );
    }

    #[test]
    fn replies_before_the_end_are_sent_and_later_ones_are_not() {
        let mut outbox = Outbox::default();
        let slots: Vec<_> = (0..4).map(|_| outbox.take_slot()).collect();
        outbox.complete(slots[2], vec![piece(b"c")]);
        outbox.end_at(slots[1]);
        assert!(!outbox.has_ended());
        outbox.complete(slots[0], vec![piece(b"a")]);
        assert!(outbox.has_ended());
        outbox.complete(slots[3], vec![piece(b"d")]);
        assert_eq!((unsent(&outbox), outbox.in_flight()), (b"a".to_vec(), 0));
    }

    #[test]
    fn mapped_pages_and_written_bytes_do_not_count_as_memory() {
        let mut outbox = Outbox::default();
        let slots: Vec<_> = (0..2).map(|_| outbox.take_slot()).collect();
        outbox.complete(slots[1], vec![piece(b"held")]);
        assert_eq!(outbox.memory_bytes(), 4, "it waits for the first");
        let pieces = vec![piece(b"head"), piece(b"records")];
        outbox.complete(slots[0], pieces);
        outbox.exclude_pages(7);
        assert_eq!(outbox.memory_bytes(), 8);
        outbox.advance(12);
        assert_eq!(outbox.memory_bytes(), 3);
        outbox.advance(3);
        assert_eq!(outbox.memory_bytes(), 0);
        let slot = outbox.take_slot();
        outbox.discard_all();
        outbox.complete(slot, vec![piece(b"late")]);
        assert_eq!((outbox.memory_bytes(), outbox.stored_bytes()), (0, 0));
    }

    #[test]
    fn only_requests_behind_the_last_uncounted_one_count() {
        let mut outbox = Outbox::default();
        let slots: Vec<_> = (0..4).map(|_| outbox.take_slot()).collect();
        outbox.stop_counting(slots[1]);
        assert_eq!((outbox.in_flight(), outbox.counted_in_flight()), (4, 2));
        for (slot, expected) in slots.into_iter().zip([2, 2, 1, 0]) {
            outbox.complete(slot, []);
            assert_eq!(outbox.counted_in_flight(), expected);
        }
    }

    #[test]
    fn a_short_write_continues_where_it_stopped() {
        let mut outbox = Outbox::default();
        let slot = outbox.take_slot();
        outbox.complete(slot, vec![piece(b"abc"), piece(b"def")]);
        outbox.advance(4);
        assert_eq!(
            (unsent(&outbox), outbox.unsent_bytes()),
            (b"ef".to_vec(), 2)
        );
        assert_eq!(outbox.unsent().len(), 1);
    }
}

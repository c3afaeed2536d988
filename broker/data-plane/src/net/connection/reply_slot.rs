//! The slot through which one request is answered.

use std::rc::Rc;

use bytes::Bytes;
use klamm_model::Instant;

use super::{Connection, LENGTH_BYTES, Sender};
use crate::channel::Piece;
use crate::counters::RequestKind;
use crate::net::order::Order;
use crate::net::outbox::SlotNumber;

/// About the memory that a waiting request takes besides its own bytes.
const BOOKKEEPING_BYTES: usize = 1 << 10;

/// The place for one request's response. Dropping it without a response closes the connection,
/// because the client could no longer match later responses to requests.
#[derive(Debug)]
pub struct ReplySlot {
    connection: Rc<Connection>,
    number: SlotNumber,
    charged_bytes: usize,
    arrived: Instant,
    kind: RequestKind,
    /// Whether later requests may have to wait for this one.
    is_unfinished: bool,
    /// Whether `charged_bytes` includes [`BOOKKEEPING_BYTES`].
    counts_by_bytes: bool,
    answered: bool,
}

impl ReplySlot {
    /// Creates the slot for a request that has just been read. The slot releases `charged_bytes` of
    /// the budget when it is completed or dropped.
    pub(super) fn new(
        connection: Rc<Connection>,
        number: SlotNumber,
        charged_bytes: usize,
    ) -> Self {
        Self {
            arrived: connection.shared.meter.arrived(),
            connection,
            number,
            charged_bytes,
            kind: RequestKind::Other,
            is_unfinished: false,
            counts_by_bytes: false,
            answered: false,
        }
    }

    /// The connection that the request came from.
    pub fn connection(&self) -> &Rc<Connection> {
        &self.connection
    }

    /// When the request was read.
    pub fn arrived(&self) -> Instant {
        self.arrived
    }

    /// Sets the kind of the request, once it is known.
    pub fn set_kind(&mut self, kind: RequestKind) {
        self.kind = kind;
    }

    /// Begins the request, unless it has to wait for earlier ones of the connection: see
    /// [`order`](crate::net::order). Returns `false` if it has to wait.
    pub fn begin(&mut self, order: Order) -> bool {
        // The requests belong to different clients. The broker that forwards them keeps the order of
        // each client.
        if self.connection.sender != Sender::Client {
            return true;
        }
        let begins = self.connection.unfinished.begin(order);
        self.is_unfinished = begins && order != Order::Passable;
        begins
    }

    /// Lets later requests begin that wait for this one.
    fn end(&mut self) {
        if std::mem::take(&mut self.is_unfinished) {
            self.connection.unfinished.end();
        }
    }

    /// Size of the request in bytes, without its length field.
    pub fn request_bytes(&self) -> usize {
        let bookkeeping = usize::from(self.counts_by_bytes) * BOOKKEEPING_BYTES;
        self.charged_bytes
            .saturating_sub(LENGTH_BYTES + bookkeeping)
    }

    /// Counts the request only against the broker's budget of bytes, and not against the connection's limit of
    /// requests. For requests that wait so long that this limit would throttle an ordinary client.
    pub fn count_by_bytes(&mut self) {
        let connection = &self.connection;
        if std::mem::replace(&mut self.counts_by_bytes, true) {
            return;
        }
        // Otherwise the budget would admit millions of tiny requests.
        connection.shared.budget.charge(BOOKKEEPING_BYTES);
        self.charged_bytes += BOOKKEEPING_BYTES;
        connection.outbox.borrow_mut().stop_counting(self.number);
        if connection.paused.get() {
            connection.changed.set();
        }
    }

    /// Stops reading from the client until the given time. Responses are still sent.
    pub fn mute_until(&self, until: Instant) {
        self.connection.mute_until(until);
    }

    /// Sends a response: the pieces of one frame.
    pub fn send(mut self, pieces: impl IntoIterator<Item = Bytes>) {
        self.complete(pieces.into_iter().map(Piece::from), 0);
    }

    /// Like [`send`](Self::send). `page_bytes` of the response come from mapped files and do not
    /// count as memory.
    pub fn send_with_pages(mut self, pieces: impl IntoIterator<Item = Piece>, page_bytes: usize) {
        self.complete(pieces, page_bytes);
    }

    /// Completes a request that gets no response (Produce with acks=0).
    pub fn send_nothing(mut self) {
        self.complete([], 0);
    }

    /// Sends a response, and then closes the connection.
    pub fn send_last(self, pieces: impl IntoIterator<Item = Bytes>) {
        let connection = self.connection.clone();
        connection.ending.set(true);
        self.send(pieces);
        let end = connection.outbox.borrow_mut().take_slot();
        connection.end_at(end);
    }

    /// Closes the connection instead of sending a response.
    pub fn close(self) {
        drop(self);
    }

    fn complete(&mut self, pieces: impl IntoIterator<Item = Piece>, page_bytes: usize) {
        self.answered = true;
        self.end();
        let connection = &self.connection;
        connection.shared.budget.release(self.charged_bytes);
        let mut outbox = connection.outbox.borrow_mut();
        outbox.complete(self.number, pieces);
        outbox.exclude_pages(page_bytes);
        drop(outbox);
        connection.shared.meter.answered(self.kind, self.arrived);
        connection.shared.flush_soon(connection);
    }
}

impl Drop for ReplySlot {
    fn drop(&mut self) {
        if !self.answered {
            self.end();
            self.connection.shared.budget.release(self.charged_bytes);
            self.connection.end_at(self.number);
        }
    }
}

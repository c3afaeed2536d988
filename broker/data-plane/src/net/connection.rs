//! One client connection: reads frames, passes them to the handler in order, and writes the
//! responses that the outbox releases.

mod reply_slot;
mod shared;
mod task;

use std::cell::{Cell, RefCell};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_model::Instant;

use super::client::ClientInfo;
use super::order::UnfinishedRequests;
use super::outbox::{Outbox, SlotNumber};
use super::session::{Authentication, Session};
use super::zone::ClientZone;
use crate::channel::Writer;
use crate::counters::zones::Locality;
use crate::net::watchdog::WatchedConnection;
use crate::quota::client::CachedClient;
use crate::wakeup::Wakeup;

pub use reply_slot::ReplySlot;
pub use shared::NetShared;

/// Limits of one connection.
#[derive(Clone, Debug)]
pub struct ConnectionConfig {
    /// Maximum size of a request in bytes (`socket.request.max.bytes`).
    pub request_bytes_max: usize,
    /// Maximum number of requests without a response. When it is reached, the socket is not read.
    pub in_flight_max: usize,
    /// How long a connection may be idle (`connections.max.idle.ms`).
    pub idle_max: Duration,
    /// How long a request may take to arrive (`klamm.request.receive.timeout.ms`).
    pub receive_max: Duration,
    /// Maximum size of a request before the client is logged in (`sasl.server.max.receive.size`), for
    /// each listener.
    pub login_bytes_max: Vec<usize>,
}

/// Limit for the bytes of responses that are stored for a client, because it does not read them or
/// because they wait for an earlier response. Above it, no further requests are read.
const STORED_BYTES_MAX: usize = 1 << 20;
/// Size of the length field before each frame.
const LENGTH_BYTES: usize = 4;
/// How much is encrypted for one connection before others get their turn.
const ENCRYPTED_BYTES_MAX: usize = 256 << 10;

/// Where a connection comes from.
#[derive(Debug)]
pub struct Origin {
    /// The client's address.
    pub peer: SocketAddr,
    /// The process at the other end.
    pub sender: Sender,
    /// The listener that accepted the connection, as an index into the configured list.
    pub listener: usize,
    /// The client's identity; `None` if it has to log in first.
    pub session: Option<Session>,
}

/// The shared half of a connection, which is needed for responses.
#[derive(Debug)]
pub struct Connection {
    /// Higher than that of all connections that were served before.
    pub number: u64,
    /// The client's address.
    pub peer: SocketAddr,
    sender: Sender,
    /// The listener that accepted the connection, as an index into the configured list.
    pub listener: usize,
    /// The client's identity.
    pub authentication: Authentication,
    /// The client's quotas.
    pub quota_client: CachedClient,
    /// Information that the client has sent about itself.
    pub client: ClientInfo,
    /// The client's zone, for accounting.
    pub zone: ClientZone,
    /// Lets the watchdog close the connection.
    pub watched: Arc<WatchedConnection>,
    shared: Rc<NetShared>,
    writer: Writer,
    outbox: RefCell<Outbox>,
    queued_for_flush: Cell<bool>,
    /// Memory used by unread responses after the last write.
    held_bytes: Cell<usize>,
    /// When the client last read some data, or when responses began to wait.
    last_progress: Cell<Instant>,
    closing: Cell<bool>,
    /// Nothing more is read, and the connection ends once the outstanding responses have been sent.
    ending: Cell<bool>,
    /// The task does not read, because too many requests or responses are pending, or because a
    /// request waits for earlier ones.
    paused: Cell<bool>,
    /// The client is throttled until this time: nothing is read, and no received request is handled
    /// (KIP-219).
    muted_until: Cell<Option<Instant>>,
    unfinished: UnfinishedRequests,
    changed: Wakeup,
    /// Waiting requests, which are dropped if the client disconnects.
    parked: RefCell<Vec<Rc<dyn ParkedRequest>>>,
}

/// The process at the other end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// A client.
    Client,
    /// A broker that forwards the requests of all its clients, and where it is.
    Broker(Locality),
}

/// A request that waits for records or for its timeout.
pub trait ParkedRequest: std::fmt::Debug {
    /// Called when the client has disconnected, so the request no longer has to wait.
    fn abandoned(self: Rc<Self>);
}

/// Keeps the later requests of a connection from beginning, until it is dropped.
#[derive(Debug)]
#[must_use = "dropping it releases the connection"]
pub struct Hold(Rc<Connection>);

impl Drop for Hold {
    fn drop(&mut self) {
        let connection = &self.0;
        connection.unfinished.release();
        if connection.unfinished.admits_waiting() == Some(true) {
            connection.changed.set();
        }
    }
}

/// Receives complete requests.
pub trait FrameHandler {
    /// Handles one request. The response goes into `slot`, now or later. Returns both if the
    /// request [cannot begin](ReplySlot::begin) yet; it is then passed again.
    fn handle(&self, frame: Bytes, slot: ReplySlot) -> Option<(Bytes, ReplySlot)>;
}

impl Connection {
    /// Closes the connection as soon as its task runs. Later responses are discarded.
    pub(crate) fn close(&self) {
        self.closing.set(true);
        self.shared.unread.change(self.held_bytes.take(), 0);
        self.changed.set();
    }

    /// Makes later requests wait, because the current one has no place in its log yet.
    pub fn hold(self: &Rc<Self>) -> Hold {
        self.unfinished.hold();
        Hold(self.clone())
    }

    /// Notifies `parked` if the connection ends, until it is [removed](Self::unpark).
    pub fn park(&self, parked: Rc<dyn ParkedRequest>) {
        self.parked.borrow_mut().push(parked);
    }

    /// Removes a request that no longer waits.
    pub fn unpark(&self, parked: &Rc<dyn ParkedRequest>) {
        let mut all = self.parked.borrow_mut();
        if let Some(position) = all.iter().position(|other| Rc::ptr_eq(other, parked)) {
            all.swap_remove(position);
        }
    }

    /// Ends the connection instead of sending this response, after all earlier responses.
    fn end_at(self: &Rc<Self>, number: SlotNumber) {
        self.ending.set(true);
        self.outbox.borrow_mut().end_at(number);
        self.shared.flush_soon(self);
    }

    /// Mutes the connection until the given time, or longer if it is already muted for longer. One
    /// that many clients share is never muted, because most of them are not throttled.
    fn mute_until(&self, until: Instant) {
        if self.closing.get() || self.sender != Sender::Client {
            return;
        }
        match self.muted_until.get() {
            Some(already) if already >= until => return,
            Some(_) => {}
            None => self.shared.muted.set(self.shared.muted.get() + 1),
        }
        self.muted_until.set(Some(until));
        // The task may be reading at the moment.
        self.changed.set();
    }

    fn unmute(&self) {
        if self.muted_until.take().is_some() {
            self.shared.muted.set(self.shared.muted.get() - 1);
        }
    }

    /// Whether the next request can be handled.
    fn may_accept(&self) -> bool {
        let has_room = || {
            let outbox = self.outbox.borrow();
            let limit = self.shared.config.in_flight_max;
            (outbox.in_flight() < limit || outbox.counted_in_flight() < limit)
                && outbox.stored_bytes() < STORED_BYTES_MAX
        };
        !self.ending.get()
            && self.muted_until.get().is_none()
            && self.unfinished.admits_waiting().unwrap_or_else(has_room)
    }

    fn has_unsent(&self) -> bool {
        self.outbox.borrow().unsent_bytes() > 0 || self.writer.has_unsent()
    }

    /// Writes as much as the socket accepts without blocking. The connection's task writes the
    /// rest.
    fn flush(&self) {
        if self.closing.get() {
            return;
        }
        let unsent_bytes = self.outbox.borrow().unsent_bytes();
        match self.try_flush() {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.changed.set(),
            Err(_) => self.close(),
        }
        if self.outbox.borrow().has_ended() && !self.has_unsent() {
            self.close();
        }
        let made_progress = self.outbox.borrow().unsent_bytes() < unsent_bytes;
        self.note_unread(made_progress);
        if self.has_unsent() || (self.paused.get() && self.may_accept()) {
            self.changed.set();
        }
    }

    /// Updates the count of unread bytes. This costs nothing for responses that are sent at once,
    /// as nearly all are.
    fn note_unread(&self, made_progress: bool) {
        let before = self.held_bytes.get();
        let after = self.outbox.borrow().memory_bytes();
        if (before == 0 && after == 0) || self.closing.get() {
            return;
        }
        if before == 0 || made_progress {
            self.last_progress.set(self.shared.meter.clock().now());
        }
        self.held_bytes.set(after);
        self.shared.unread.change(before, after);
        if after > before && self.shared.unread.is_exceeded() {
            self.shared.close_unread();
        }
    }

    fn try_flush(&self) -> io::Result<()> {
        let mut outbox = self.outbox.borrow_mut();
        let mut encrypted_bytes = 0;
        while outbox.unsent_bytes() > 0 {
            if encrypted_bytes >= ENCRYPTED_BYTES_MAX {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            let written = self
                .writer
                .try_write_front(outbox.unsent(), outbox.unsent_bytes())?;
            outbox.advance(written);
            if self.writer.encrypts() {
                encrypted_bytes += written;
            }
        }
        self.writer.try_flush()
    }
}

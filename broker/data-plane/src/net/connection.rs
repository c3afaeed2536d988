//! One client connection: reads frames, passes them to the handler in order, and writes the
//! responses that the outbox releases.

mod reply_slot;

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use klamm_model::{Instant, Principal};
use klamm_protocol::frame::{FrameDecoder, FrameError};

use super::address_rates::AddressRates;
use super::budget::{OVERDRAFT_TIME, ReaderId, RequestBudget};
use super::client::ClientInfo;
use super::deadlines::Deadlines;
use super::handshakes::HandshakeError;
use super::order::UnfinishedRequests;
use super::outbox::{Outbox, SlotNumber};
use super::quota::ConnectionQuota;
use super::session::{Authentication, Session};
use super::unread::{self, UnreadReplies};
use crate::channel::{Arrival, Channel, Reader, Writer};
use crate::counters::Refusal;
use crate::counters::meter::Meter;
use crate::log_limit::LogLimit;
use crate::quota::client::CachedClient;
use crate::wakeup::{Alarm, Wakeup};
use crate::workers::Workers;

pub use reply_slot::ReplySlot;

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

/// How long a client may take to log in.
const LOGIN_TIME: Duration = Duration::from_secs(30);

/// Limit for the bytes of responses that are stored for a client, because it does not read them or
/// because they wait for an earlier response. Above it, no further requests are read.
const STORED_BYTES_MAX: usize = 1 << 20;
/// Size of the length field before each frame.
const LENGTH_BYTES: usize = 4;
/// How much is encrypted for one connection before others get their turn.
const ENCRYPTED_BYTES_MAX: usize = 256 << 10;

/// Maximum time for closing all connections.
const CLOSING_TIME: Duration = Duration::from_secs(1);

/// State that all connections share.
#[derive(Debug)]
pub struct NetShared {
    pub(crate) config: ConnectionConfig,
    /// Limits the memory for requests.
    pub budget: RequestBudget,
    /// Limits the memory for responses that clients do not read.
    pub unread: UnreadReplies,
    /// Limits the number of connections.
    pub quota: ConnectionQuota,
    /// Limits the new connections of each address.
    pub address_rates: AddressRates,
    /// The threads for work that grows with bytes.
    pub workers: Rc<Workers>,
    pub(crate) meter: Meter,
    open: RefCell<Vec<Weak<Connection>>>,
    /// Number of connections whose sockets are not closed yet.
    serving: Cell<usize>,
    flush_queue: RefCell<Vec<Rc<Connection>>>,
    batching: Cell<bool>,
    /// The buffer for the next connection that reads. Idle connections have none.
    spare_buffer: RefCell<BytesMut>,
    muted: Cell<usize>,
    failed_handshakes: LogLimit,
}

impl NetShared {
    /// Creates the state of a broker that has no connections yet.
    pub fn new(
        config: ConnectionConfig,
        budget: RequestBudget,
        unread: UnreadReplies,
        quota: ConnectionQuota,
        meter: Meter,
    ) -> Self {
        Self {
            config,
            budget,
            unread,
            quota,
            address_rates: AddressRates::default(),
            workers: Rc::default(),
            meter,
            open: RefCell::default(),
            serving: Cell::new(0),
            flush_queue: RefCell::default(),
            batching: Cell::new(false),
            spare_buffer: RefCell::default(),
            muted: Cell::new(0),
            failed_handshakes: LogLimit::default(),
        }
    }

    /// Number of connections that are muted because their clients are throttled.
    pub fn muted(&self) -> usize {
        self.muted.get()
    }

    /// Counts a failed TLS handshake, and logs some of them.
    pub(crate) fn report_handshake(&self, client: SocketAddr, error: &HandshakeError) {
        self.meter.counters().refused(Refusal::Handshake);
        if let Some(times) = self.failed_handshakes.count(self.meter.clock().now()) {
            tracing::warn!(%client, %error, times, "connection closed: no TLS handshake");
        }
    }

    /// Runs `work` and sends its responses together, with one write per connection at the end.
    pub fn batch<T>(&self, work: impl FnOnce() -> T) -> T {
        let outer = self.batching.replace(true);
        let result = work();
        self.batching.set(outer);
        if !outer {
            self.flush_all();
        }
        result
    }

    fn flush_all(&self) {
        let mut queue = self.flush_queue.take();
        for connection in queue.drain(..) {
            connection.queued_for_flush.set(false);
            connection.flush();
        }
        // Reuses the allocation. Nothing can have been queued meanwhile.
        self.flush_queue.replace(queue);
    }

    /// Closes every connection when the process stops, and waits until the sockets are closed. The
    /// logs are synced after that, which may block this thread, and clients should not have to wait
    /// for it.
    pub async fn close_all(&self) {
        for connection in self.open.take().iter().filter_map(Weak::upgrade) {
            connection.close();
        }
        let closed = async {
            while self.serving.get() > 0 {
                tokio::task::yield_now().await;
            }
        };
        // A connection that was just accepted may be missed.
        tokio::time::timeout(CLOSING_TIME, closed).await.ok();
    }

    /// Ends the sessions of all clients that have logged in as a user. Their next requests are refused.
    pub fn end_sessions(&self, user: &Principal) {
        let now = self.meter.clock().now();
        for connection in self.open.borrow().iter().filter_map(Weak::upgrade) {
            connection.authentication.end_login_of(user, now);
        }
    }

    fn opened(&self, connection: &Rc<Connection>) {
        self.serving.set(self.serving.get() + 1);
        let mut open = self.open.borrow_mut();
        if open.len() == open.capacity() {
            // Remove closed connections before the list would grow, which keeps the average cost
            // constant.
            open.retain(|connection| connection.strong_count() > 0);
        }
        open.push(Rc::downgrade(connection));
    }

    /// Closes the connections with the most unread data for the longest time, until the total is
    /// within the limit.
    fn close_unread(&self) {
        let now = self.meter.clock().now();
        while self.unread.is_exceeded() {
            let open = self.open.borrow();
            let holding = open.iter().filter_map(Weak::upgrade);
            let holding = holding.filter(|connection| connection.held_bytes.get() > 0);
            let worst = holding.max_by_key(|connection| {
                let stalled_for = now.since(connection.last_progress.get());
                unread::burden(connection.held_bytes.get(), stalled_for)
            });
            drop(open);
            let Some(worst) = worst else {
                return;
            };
            self.meter.counters().refused(Refusal::Unread);
            if let Some(times) = self.unread.closed.count(now) {
                tracing::warn!(client = %worst.peer, bytes = worst.held_bytes.get(), times,
                    "connection closed: the client does not read its responses, and all unread responses exceed klamm.queued.max.response.bytes");
            }
            worst.outbox.borrow_mut().discard_all();
            worst.close();
        }
    }

    fn flush_soon(&self, connection: &Rc<Connection>) {
        if !connection.queued_for_flush.replace(true) {
            self.flush_queue.borrow_mut().push(connection.clone());
        }
        if !self.batching.get() {
            self.flush_all();
        }
    }
}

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
    /// A broker that forwards the requests of all its clients.
    Broker,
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
    /// Serves the socket until the client disconnects, is idle for too long, or violates the
    /// protocol.
    pub async fn serve(
        channel: Channel,
        origin: Origin,
        shared: Rc<NetShared>,
        handler: Rc<dyn FrameHandler>,
    ) {
        let Channel { reader, writer } = channel.with_workers(&shared.workers);
        let connection = Rc::new(Connection {
            peer: origin.peer,
            sender: origin.sender,
            listener: origin.listener,
            authentication: Authentication::new(origin.session),
            quota_client: CachedClient::default(),
            client: ClientInfo::default(),
            shared,
            writer,
            outbox: RefCell::default(),
            queued_for_flush: Cell::new(false),
            held_bytes: Cell::new(0),
            last_progress: Cell::new(Instant::START),
            closing: Cell::new(false),
            ending: Cell::new(false),
            paused: Cell::new(false),
            muted_until: Cell::new(None),
            unfinished: UnfinishedRequests::default(),
            changed: Wakeup::default(),
            parked: RefCell::default(),
        });
        connection.shared.opened(&connection);
        let has_to_log_in = connection.authentication.session().is_none();
        let clock = connection.shared.meter.clock();
        let now = clock.now();
        let mut deadlines = Deadlines::new(&connection.shared.config, now);
        deadlines.set_login_deadline(has_to_log_in.then(|| now + LOGIN_TIME));
        let mut task = ConnectionTask {
            alarm: Alarm::new(clock, deadlines.next()),
            deadlines,
            decoder: FrameDecoder::new(match has_to_log_in {
                true => connection.shared.config.login_bytes_max[connection.listener],
                false => connection.shared.config.request_bytes_max,
            }),
            has_to_log_in,
            reader,
            connection: connection.clone(),
            handler,
            reader_id: connection.shared.budget.new_reader(),
            postponed: None,
            completed_request: false,
            frame_error: None,
        };
        let end = task.run().await;
        match end {
            End::Slow => {
                let counters = connection.shared.meter.counters();
                counters.refused(Refusal::Slow);
                tracing::debug!(client = %connection.peer, reason = %End::Slow, "connection closed");
            }
            End::Frame(reason) => {
                let counters = connection.shared.meter.counters();
                counters.refused(Refusal::Frame);
                tracing::warn!(client = %connection.peer, %reason, "connection closed: this is not a Kafka client, or its request is too large");
            }
            reason => {
                tracing::debug!(client = %connection.peer, %reason, "connection closed");
            }
        }
        let unread_bytes = task.decoder.pending_bytes();
        connection.shared.budget.release(unread_bytes);
        connection.unmute();
        connection.shared.budget.settle(task.reader_id);
        connection.close();
        // Free the memory of waiting requests now, not when they time out.
        for parked in connection.parked.take() {
            parked.abandoned();
        }
        // Responses in preparation hold the connection, so the socket is shut down explicitly: the
        // client should not wait for them.
        if let Err(error) = connection.writer.shut_down() {
            tracing::trace!(client = %connection.peer, %error, "the socket was already closed");
        }
        let serving = &connection.shared.serving;
        serving.set(serving.get() - 1);
    }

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
        if self.closing.get() || self.sender == Sender::Broker {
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

    /// Waits for an event, or until a connection that is muted or `starved` of memory may go on.
    async fn until_released(
        &self,
        starved: bool,
        event: impl Future<Output = io::Result<Event>>,
    ) -> io::Result<Event> {
        let muted_until = self.muted_until.get();
        let unmuted_at = self
            .shared
            .meter
            .clock()
            .at(muted_until.unwrap_or_default());
        tokio::select! {
            biased;
            event = event => return event,
            () = self.shared.budget.released(), if starved => {}
            () = tokio::time::sleep_until(unmuted_at), if muted_until.is_some() => {
                // The connection may have been muted for longer meanwhile.
                if self.muted_until.get() == muted_until {
                    self.unmute();
                }
            }
        }
        Ok(Event::Changed)
    }

    /// Whether the next request can be handled.
    fn may_accept(&self) -> bool {
        let has_room = || {
            let outbox = self.outbox.borrow();
            outbox.in_flight() < self.shared.config.in_flight_max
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

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error("the client closed it")]
    ByClient,
    #[error("idle")]
    Idle,
    #[error("its request took too long to arrive")]
    Slow,
    #[error("closed by the broker")]
    ByBroker,
    #[error("{0}")]
    Socket(#[from] io::Error),
    #[error("{0}")]
    Frame(#[from] FrameError),
}

/// The private half of a connection, which only its task needs.
struct ConnectionTask {
    decoder: FrameDecoder,
    /// The client is not logged in yet. Until then, its requests have to be small.
    has_to_log_in: bool,
    reader: Reader,
    connection: Rc<Connection>,
    handler: Rc<dyn FrameHandler>,
    reader_id: ReaderId,
    deadlines: Deadlines,
    alarm: Alarm,
    /// A request that waits for earlier ones.
    postponed: Option<(Bytes, ReplySlot)>,
    /// Whether a request was completed since the deadlines were last updated.
    completed_request: bool,
    /// Why the connection is no longer read.
    frame_error: Option<FrameError>,
}

/// Why the task of a connection has woken up.
enum Event {
    /// Something has changed that decides whether the connection is read.
    Changed,
    Writable,
    Received(Arrival),
    /// A deadline has passed.
    Due,
}

impl ConnectionTask {
    async fn run(&mut self) -> End {
        let connection = self.connection.clone();
        let shared = &connection.shared;
        loop {
            let drained = self.handle_frames();
            shared.meter.handled();
            if connection.closing.get() {
                return self.frame_error.take().map_or(End::ByBroker, End::Frame);
            }
            connection.paused.set(!connection.may_accept());
            if !drained && !connection.paused.get() {
                // The limit of requests was reached, but some have been answered meanwhile.
                continue;
            }
            if self.has_to_log_in && connection.authentication.session().is_some() {
                self.has_to_log_in = false;
                self.decoder.set_limit(shared.config.request_bytes_max);
                self.deadlines.set_login_deadline(None);
                continue;
            }
            let starved = self.is_starved();
            let may_read = !connection.paused.get() && !starved;
            let event = poll_fn(|context| self.poll_event(context, may_read));
            let event = match starved || connection.muted_until.get().is_some() {
                // Boxed, so that only these connections need the memory.
                true => Box::pin(connection.until_released(starved, event)).await,
                false => event.await,
            };
            match event {
                Ok(Event::Changed) => {}
                Ok(Event::Writable) => connection.flush(),
                Ok(Event::Received(Arrival::Read(0))) => return End::ByClient,
                Ok(Event::Received(arrival)) => {
                    if let Err(error) = self.receive(arrival).await {
                        return End::Socket(error);
                    }
                    self.deadlines.data_arrived(shared.meter.arrived());
                }
                Ok(Event::Due) => {
                    if let Some(end) = self.check_deadlines() {
                        return end;
                    }
                }
                Err(error) => return End::Socket(error),
            }
        }
    }

    fn poll_event(&mut self, context: &mut Context<'_>, may_read: bool) -> Poll<io::Result<Event>> {
        let connection = &self.connection;
        if connection.changed.poll(context).is_ready() {
            return Poll::Ready(Ok(Event::Changed));
        }
        if connection.has_unsent() && connection.writer.poll_writable(context)?.is_ready() {
            return Poll::Ready(Ok(Event::Writable));
        }
        let spare = &mut *connection.shared.spare_buffer.borrow_mut();
        if may_read {
            self.decoder.borrow_buffer(spare);
            if let Poll::Ready(arrival) = self.reader.poll_receive(context, &mut self.decoder)? {
                return Poll::Ready(Ok(Event::Received(arrival)));
            }
        }
        self.decoder.return_buffer(spare);
        let due = self.alarm.poll(context, self.deadlines.next());
        due.map(|()| Ok(Event::Due))
    }

    /// Why the connection has to end, if it has missed a deadline.
    fn check_deadlines(&mut self) -> Option<End> {
        let now = self.alarm.clock().now();
        if self.deadlines.is_slow(now) {
            return Some(End::Slow);
        }
        if self.deadlines.is_idle(now) {
            if self.connection.outbox.borrow().in_flight() == 0 {
                return Some(End::Idle);
            }
            self.deadlines.data_arrived(now);
        }
        None
    }

    /// Counts bytes that have arrived against the budget, and reads them if that is still to do.
    async fn receive(&mut self, arrival: Arrival) -> io::Result<()> {
        let budget = &self.connection.shared.budget;
        match arrival {
            Arrival::Read(bytes) => budget.charge(bytes),
            Arrival::Bulk(bytes) => {
                // In advance, or all connections could pass the budget at the same time.
                let before = self.decoder.pending_bytes();
                budget.charge(bytes);
                let read = self.reader.receive_bulk(&mut self.decoder, bytes).await;
                budget.charge(self.decoder.pending_bytes() - before);
                budget.release(bytes);
                read?;
            }
        }
        Ok(())
    }

    /// Whether reading has to stop because the memory for requests is used up. Also tells the
    /// deadlines whether a request is arriving, and how long it may take.
    fn is_starved(&mut self) -> bool {
        let (budget, deadlines) = (&self.connection.shared.budget, &mut self.deadlines);
        let is_arriving = self.decoder.pending_bytes() > 0 && !self.connection.paused.get();
        // The next request may have begun right after the one that was just completed.
        if std::mem::take(&mut self.completed_request) || !is_arriving {
            deadlines.request_completed();
            budget.settle(self.reader_id);
        }
        if !is_arriving {
            return budget.is_exhausted();
        }
        deadlines.request_is_arriving();
        if !budget.is_exhausted() {
            deadlines.clear_overdraft_deadline();
            budget.settle(self.reader_id);
            return false;
        }
        if budget.may_overdraw(self.reader_id) {
            deadlines.set_overdraft_deadline(self.alarm.clock().now(), OVERDRAFT_TIME);
            return false;
        }
        true
    }

    /// Passes every complete request to the handler, until the client has too many requests or
    /// responses pending, or a request has to wait for earlier ones. Returns `false` if complete
    /// requests may be left because of that.
    fn handle_frames(&mut self) -> bool {
        let shared = self.connection.shared.clone();
        shared.batch(|| {
            while !self.connection.closing.get() && self.connection.may_accept() {
                if let Some((frame, slot)) = self.postponed.take() {
                    self.postponed = self.handler.handle(frame, slot);
                    continue;
                }
                let before = self.decoder.pending_bytes();
                let next = self.decoder.next_frame();
                let charged_bytes = before - self.decoder.pending_bytes();
                if let Ok(None) = next {
                    return true;
                }
                let number = self.connection.outbox.borrow_mut().take_slot();
                let frame = match next {
                    Ok(frame) => frame.expect("`None` was handled above"),
                    Err(frame_error) => {
                        self.frame_error = Some(frame_error);
                        self.connection.end_at(number);
                        return true;
                    }
                };
                let slot = ReplySlot::new(self.connection.clone(), number, charged_bytes);
                self.completed_request = true;
                self.postponed = self.handler.handle(frame, slot);
            }
            false
        })
    }
}

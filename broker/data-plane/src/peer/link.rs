//! The connection over which this broker sends to one other broker: messages of its replicas, and
//! requests.
//!
//! Messages sent while there is no connection are lost, as Raft expects of any network. Only
//! [replies](super::replies) come back over this connection. Everything else that the other broker sends comes over
//! the connection that it makes.

use std::cell::{Cell, RefCell, RefMut};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_model::{BrokerId, Instant, TopicId};
use klamm_partition::OutgoingMessage;
use klamm_protocol::ErrorCode;
use klamm_relay::SectionNumber;
use klamm_replication::frame::Format;
use tokio::sync::Notify;
use tokio::time::MissedTickBehavior;

use super::credit::Credit;
use super::encryption::Encryption;
use super::fitness::UnfitReplicas;
use super::pending::{NoAnswer, PendingRequests};
use super::replies::Replies;
use super::request::{Answer, Request};
use super::send_buffer::SendBuffer;
use super::socket::{self, Frames, KEEPALIVE_INTERVAL, LinkError};
use super::wire::{
    self, Address, FRAME_BYTES_MAX, Frame, Greeting, GreetingAcceptance, Group, LeaderAnnouncement,
    Levels, RelayFrame, ReturnedCredit,
};
use crate::channel::{Channel, Writer};
use crate::clock::Clock;
use crate::log_limit::LogLimit;
use crate::workers::Workers;

/// The link to one broker. It lasts across lost connections.
#[derive(Debug)]
pub(crate) struct Link {
    broker: BrokerId,
    address: RefCell<Address>,
    up: RefCell<Option<OpenConnection>>,
    /// When the current connection was made, or the last one was lost.
    since: Cell<Instant>,
    state: RefCell<LinkState>,
    /// Wakes the link's task, to connect immediately, to write, or to close.
    woken: Notify,
    is_closed: Cell<bool>,
    /// Whether the last connection, or an attempt to connect since, has timed out. A later refusal does
    /// not reset this, because it may come from a firewall.
    has_timed_out: Cell<bool>,
    /// Whether the other machine has refused the last attempt to connect.
    is_refused: Cell<bool>,
    /// Why the connection must be replaced.
    broken: RefCell<Option<LinkError>>,
    pending_requests: PendingRequests,
    failures: LogLimit,
}

/// The state of a link, and its counters since the process started.
#[derive(Clone, Debug, Default)]
pub struct LinkState {
    /// Whether there is a connection.
    pub is_up: bool,
    /// How often a connection was made.
    pub connections: u64,
    /// The number of bytes written to all connections.
    pub sent_bytes: u64,
    /// The number of bytes that have reached the broker through the relay's store instead.
    pub relayed_bytes: u64,
}

/// A new connection, for [`Link::serve`].
pub(crate) struct NewConnection {
    replies: Frames,
    writer: Rc<Writer>,
}

/// Handles the replies of the other broker's replicas.
pub(crate) trait MessageHandler {
    /// Handles one message, which is encoded as in `klamm_replication::frame`.
    fn take_message(&self, from: BrokerId, group: Group, envelope: Bytes);

    /// Handles the answer to a pointer of the relay.
    fn take_receipt(&self, from: BrokerId, section: SectionNumber, result: Result<(), String>);

    /// Handles credit for further appends.
    fn take_credit(&self, from: BrokerId, returned: ReturnedCredit);

    /// Called after all messages that have arrived together.
    fn messages_taken(&self);
}

/// An open connection.
#[derive(Debug)]
struct OpenConnection {
    writer: Rc<Writer>,
    unsent: SendBuffer,
    /// `None` if the other broker's version gives no credit, so that appends have no limit.
    credit: Option<Credit>,
    incarnation: TopicId,
    /// How long the process at the other end had been up when the connection was made.
    uptime_at_connect: Duration,
    /// The protocol level.
    level: u8,
}

/// Minimum time between two log lines about the same unreachable broker.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// How many bytes may wait for a broker that does not read. Beyond that, the connection is
/// replaced, and replicas continue from where the other broker is by then.
const UNSENT_BYTES_MAX: usize = 256 << 20;

const NOT_A_REPLY: LinkError = LinkError::ClosedHere("it sent something other than a reply");

impl Link {
    pub(super) fn new(broker: BrokerId, address: Address, now: Instant) -> Self {
        Self {
            broker,
            address: RefCell::new(address),
            up: RefCell::default(),
            since: Cell::new(now),
            state: RefCell::default(),
            woken: Notify::new(),
            is_closed: Cell::new(false),
            has_timed_out: Cell::new(false),
            is_refused: Cell::new(false),
            broken: RefCell::default(),
            pending_requests: PendingRequests::default(),
            failures: LogLimit::once_per(REPORT_INTERVAL),
        }
    }

    pub(crate) fn broker(&self) -> BrokerId {
        self.broker
    }

    pub(super) fn address(&self) -> Address {
        self.address.borrow().clone()
    }

    /// Notes the broker's current address. If it is new, the next attempt to connect starts
    /// immediately.
    pub(super) fn set_address(&self, address: Address) {
        if *self.address.borrow() != address {
            self.address.replace(address);
            self.wake();
        }
    }

    /// Tries to connect at once, if there is no connection.
    pub(super) fn wake(&self) {
        self.woken.notify_one();
    }

    /// Whether the link was [closed](Self::close).
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.get()
    }

    /// Ends the connection for good.
    pub(super) fn close(&self) {
        self.is_closed.set(true);
        self.up.take();
        self.wake();
    }

    /// Whether there is a connection.
    pub(crate) fn is_up(&self) -> bool {
        self.up.borrow().is_some() && !self.is_broken()
    }

    /// See [`Peers::is_silent`](super::Peers::is_silent).
    pub(super) fn is_silent(&self) -> bool {
        !self.is_up() && self.has_timed_out.get()
    }

    /// See [`Peers::is_down`](super::Peers::is_down).
    pub(super) fn is_refused(&self) -> bool {
        self.is_refused.get()
    }

    fn is_broken(&self) -> bool {
        self.broken.borrow().is_some()
    }

    /// The message format for replicas on the other broker; `None` while there is no connection.
    pub(super) fn format(&self) -> Option<Format> {
        let up = self.up.borrow();
        let up = up.as_ref().filter(|_| !self.is_broken())?;
        Some(Levels::format(up.level))
    }

    /// How long there has been no connection; zero if there is one.
    pub(super) fn down_for(&self, now: Instant) -> Duration {
        match self.is_up() {
            true => Duration::ZERO,
            false => now.since(self.since.get()),
        }
    }

    /// How long the current connection has lasted; zero if there is none.
    pub(super) fn up_for(&self, now: Instant) -> Duration {
        match self.is_up() {
            true => now.since(self.since.get()),
            false => Duration::ZERO,
        }
    }

    pub(super) fn state(&self) -> LinkState {
        LinkState {
            is_up: self.is_up(),
            ..self.state.borrow().clone()
        }
    }

    /// How long the process at the other end has been up; `None` without a connection.
    pub(super) fn process_up_for(&self, now: Instant) -> Option<Duration> {
        let up = self.up.borrow();
        let uptime_at_connect = up.as_ref().filter(|_| self.is_up())?.uptime_at_connect;
        Some(uptime_at_connect + self.up_for(now))
    }

    /// Identifies the process at the other end; `None` without a connection.
    pub(crate) fn incarnation(&self) -> Option<TopicId> {
        self.up.borrow().as_ref().map(|up| up.incarnation)
    }

    // ---- Sending ----

    /// The credit of the current connection, if it has any. Nothing can be sent while it is borrowed.
    pub(crate) fn credit(&self) -> Option<RefMut<'_, Credit>> {
        RefMut::filter_map(self.up.borrow_mut(), |up| up.as_mut()?.credit.as_mut()).ok()
    }

    /// Queues a question for the credit of all appends so far.
    pub(crate) fn ask_for_credit(&self, sent_bytes: u64) {
        self.send(|unsent| unsent.push_with(|out| wire::put_credit_question(out, sent_bytes)));
    }

    /// Queues a message of a replica for the next [`flush`](Self::flush).
    pub(crate) fn send_message(&self, group: Group, message: &OutgoingMessage) {
        let Some(format) = self.format() else {
            return;
        };
        self.send(|unsent| unsent.push_message(group, message, format));
    }

    /// Like [`send_message`](Self::send_message), on the connection that the other broker has made. It
    /// depends on this link all the same, so that a broker is either reachable or not.
    pub(super) fn send_reply(&self, replies: &Replies, group: Group, message: &OutgoingMessage) {
        if let Some(format) = self.format() {
            let bytes = replies.send_message(group, message, format);
            self.state.borrow_mut().sent_bytes += bytes as u64;
        }
    }

    /// Queues a frame that consists of `head` and `rest`.
    pub(crate) fn send_frame(&self, head: &Bytes, rest: &[Bytes]) {
        self.send(|unsent| {
            unsent.push(head);
            rest.iter().for_each(|piece| unsent.push(piece));
        });
    }

    /// Counts bytes that have reached the broker through the relay's store.
    pub(crate) fn count_relayed(&self, bytes: usize) {
        self.state.borrow_mut().relayed_bytes += bytes as u64;
    }

    pub(super) fn send_leaders(&self, leaders: &[LeaderAnnouncement]) {
        self.send(|unsent| unsent.push(&wire::leaders(leaders)));
    }

    /// Tells the other broker which replicas here should not lead, if its version understands that.
    pub(super) fn send_unfit(&self, replicas: &UnfitReplicas) {
        let level = self.level();
        if level >= Levels::FITNESS {
            self.send(|unsent| unsent.push(&wire::unfit(replicas, level)));
        }
    }

    /// Shows the other broker that this one is alive. Sleeping replicas send no messages.
    fn send_keepalive(&self) {
        self.send_leaders(&[]);
        self.flush();
    }

    /// Ends the connection, so that it is replaced by a new one. The first reason is kept.
    pub(super) fn reset(&self, why: LinkError) {
        self.broken.borrow_mut().get_or_insert(why);
        self.wake();
    }

    fn send(&self, push: impl FnOnce(&mut SendBuffer)) {
        let mut up = self.up.borrow_mut();
        let Some(up) = up.as_mut().filter(|_| !self.is_broken()) else {
            return;
        };
        push(&mut up.unsent);
        if up.unsent.bytes() > UNSENT_BYTES_MAX {
            self.reset(LinkError::ClosedHere("the other broker reads too slowly"));
        }
    }

    /// Writes as much as the socket accepts without waiting; the link's task writes the rest.
    pub(super) fn flush(&self) {
        let mut up = self.up.borrow_mut();
        let Some(up) = up.as_mut().filter(|up| up.has_unsent()) else {
            return;
        };
        let before = up.unsent.bytes();
        let written = up.unsent.write_to(&up.writer);
        self.state.borrow_mut().sent_bytes += (before - up.unsent.bytes()) as u64;
        match written {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.wake(),
            Err(error) => self.reset(LinkError::WriteFailed(error)),
        }
    }

    /// Sends a request, and waits up to `timeout` for the answer.
    pub(super) async fn ask(
        &self,
        request: &Request,
        timeout: Duration,
    ) -> Result<Answer, NoAnswer> {
        if !self.is_up() {
            return Err(NoAnswer::NotSent);
        }
        if self.level() < request.level() {
            return Ok(self.unsupported_request());
        }
        let pending = self.pending_requests.begin();
        let frame = wire::request(pending.number, &request.encode());
        self.send(|unsent| unsent.push(&frame));
        self.flush();
        pending.answer(timeout).await
    }

    /// The protocol level that both brokers use.
    fn level(&self) -> u8 {
        let up = self.up.borrow();
        up.as_ref().map_or(Levels::FIRST, |up| up.level)
    }

    fn unsupported_request(&self) -> Answer {
        Answer::Refused {
            code: ErrorCode::UnsupportedVersion.code(),
            reason: format!(
                "broker {} runs a version of Klamm that does not support this request: update it",
                self.broker.0
            ),
        }
    }

    // ---- The connection ----

    /// Connects to the broker. The link can send as soon as this returns; [`serve`](Self::serve)
    /// then keeps the connection going.
    pub(crate) async fn connect(
        &self,
        greeting: &Greeting,
        encryption: &Encryption,
        workers: &Rc<Workers>,
        clock: Clock,
    ) -> Result<(NewConnection, GreetingAcceptance), LinkError> {
        let address = self.address();
        let (channel, welcome) = match socket::connect(&address, greeting, encryption).await {
            Ok(connected) => connected,
            Err(error) => {
                if error.is_silence() {
                    self.has_timed_out.set(true);
                }
                // Other errors, such as a name that cannot be resolved, may mean that this broker is cut off.
                let is_refused = matches!(&error, LinkError::Io(error) if error.kind() == std::io::ErrorKind::ConnectionRefused);
                self.is_refused.set(is_refused);
                self.report(&address, &error, clock.now());
                return Err(error);
            }
        };
        let Channel { reader, writer } = channel.with_workers(workers);
        let writer = Rc::new(writer);
        self.broken.take();
        self.has_timed_out.set(false);
        self.is_refused.set(false);
        self.since.set(clock.now());
        self.state.borrow_mut().connections += 1;
        self.up.replace(Some(OpenConnection {
            writer: writer.clone(),
            unsent: SendBuffer::default(),
            credit: (welcome.level >= Levels::SLOWNESS).then(|| Credit::new(clock.now())),
            incarnation: welcome.incarnation,
            uptime_at_connect: welcome.up_for,
            level: welcome.level,
        }));
        tracing::info!(broker = self.broker.0, address = %self.address(), "connected to a broker");
        let connected = NewConnection {
            replies: Frames::new(reader, FRAME_BYTES_MAX),
            writer,
        };
        Ok((connected, welcome))
    }

    /// Writes queued messages and receives replies until the connection ends.
    pub(crate) async fn serve(
        &self,
        connected: NewConnection,
        handler: &dyn MessageHandler,
        clock: Clock,
    ) {
        let end = self.run(connected, handler).await;
        self.has_timed_out.set(end.is_silence());
        self.up.take();
        self.since.set(clock.now());
        self.pending_requests.fail_all();
        // Failures to connect again are reported only if they last.
        self.failures.reported(clock.now());
        if !self.is_closed() {
            tracing::warn!(broker = self.broker.0, reason = %end, "lost the connection to a broker");
        }
    }

    async fn run(&self, connected: NewConnection, handler: &dyn MessageHandler) -> LinkError {
        let NewConnection {
            mut replies,
            writer,
        } = connected;
        self.flush();
        let mut keepalives = tokio::time::interval(KEEPALIVE_INTERVAL);
        keepalives.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if self.is_closed.get() {
                return LinkError::ClosedHere("the other broker has left the cluster");
            }
            if let Some(why) = self.broken.take() {
                return why;
            }
            let has_unsent = self.has_unsent();
            let woken = tokio::select! {
                biased;
                () = self.woken.notified() => continue,
                _ = keepalives.tick() => {
                    self.send_keepalive();
                    continue;
                }
                ready = writer.writable(), if has_unsent => match ready {
                    // The next write may lend the TLS session to a worker again. Without this read,
                    // replies would wait for as long as there is something to send.
                    Ok(()) => replies.read_arrived().await,
                    Err(error) => Err(error.into()),
                },
                read = replies.read() => read,
            };
            if let Err(error) = woken.and_then(|()| self.handle_replies(&mut replies, handler)) {
                return error;
            }
            handler.messages_taken();
            self.flush();
        }
    }

    /// Waits before connecting again, unless the link is [woken](Self::wake).
    pub(crate) async fn pause(&self, time: Duration) {
        tokio::select! {
            biased;
            () = tokio::time::sleep(time) => {}
            () = self.woken.notified() => {}
        }
    }

    fn has_unsent(&self) -> bool {
        let up = self.up.borrow();
        up.as_ref().is_some_and(OpenConnection::has_unsent)
    }

    fn handle_replies(
        &self,
        replies: &mut Frames,
        handler: &dyn MessageHandler,
    ) -> Result<(), LinkError> {
        while self.is_up()
            && let Some(frame) = replies.next_buffered()?
        {
            match Frame::decode(frame)? {
                Frame::Message { group, envelope } => {
                    handler.take_message(self.broker, group, envelope)
                }
                Frame::Reply { number, body } => {
                    self.pending_requests.pass_on(number, Answer::decode(body)?)
                }
                Frame::Relay(body) => match RelayFrame::decode(body)? {
                    RelayFrame::Receipt { section, result } => {
                        handler.take_receipt(self.broker, section, result)
                    }
                    _ => return Err(NOT_A_REPLY),
                },
                Frame::Credit(returned) => handler.take_credit(self.broker, returned),
                Frame::Leaders(_)
                | Frame::Request { .. }
                | Frame::Unfit(_)
                | Frame::CreditQuestion { .. } => {
                    return Err(NOT_A_REPLY);
                }
            }
        }
        Ok(())
    }

    fn report(&self, address: &Address, error: &LinkError, now: Instant) {
        let Some(times) = self.failures.count(now) else {
            return;
        };
        tracing::warn!(broker = self.broker.0, %address, %error, times, "cannot connect to a broker");
    }
}

impl OpenConnection {
    fn has_unsent(&self) -> bool {
        self.unsent.has_unsent(&self.writer)
    }
}

/// Sends one request over a connection of its own, and waits up to `timeout` for the answer. The caller need not be a
/// broker.
pub fn ask_once<'a>(
    address: &'a Address,
    greeting: &'a Greeting,
    encryption: &'a Encryption,
    request: &'a Request,
    timeout: Duration,
) -> LocalBoxFuture<'a, Result<Answer, LinkError>> {
    Box::pin(async move {
        let (Channel { reader, writer }, _) =
            socket::connect(address, greeting, encryption).await?;
        writer
            .write_all(&wire::request(0, &request.encode()))
            .await?;
        let mut replies = Frames::new(reader, FRAME_BYTES_MAX);
        let reply = tokio::time::timeout(timeout, replies.next()).await;
        match Frame::decode(reply.unwrap_or(Err(LinkError::NoAnswer))?)? {
            Frame::Reply { body, .. } => Ok(Answer::decode(body)?),
            _ => Err(NOT_A_REPLY),
        }
    })
}

//! The task of a connection: it waits for the socket, reads requests, and watches the deadlines.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use klamm_model::Instant;
use klamm_protocol::frame::{FrameDecoder, FrameError};

use super::{Connection, FrameHandler, NetShared, Origin, ReplySlot, Sender};
use crate::channel::{Arrival, Channel, Reader};
use crate::counters::Refusal;
use crate::net::budget::{OVERDRAFT_TIME, ReaderId};
use crate::net::client::ClientInfo;
use crate::net::deadlines::Deadlines;
use crate::net::order::UnfinishedRequests;
use crate::net::session::Authentication;
use crate::net::zone::ClientZone;
use crate::quota::client::CachedClient;
use crate::wakeup::{Alarm, Wakeup};

/// How long a client may take to log in.
const LOGIN_TIME: Duration = Duration::from_secs(30);

impl Connection {
    /// Serves the socket until the client disconnects, is idle for too long, or violates the
    /// protocol.
    pub async fn serve(
        channel: Channel,
        origin: Origin,
        shared: Rc<NetShared>,
        handler: Rc<dyn FrameHandler>,
    ) {
        let watched = match origin.sender {
            Sender::Client => shared.watchdog.watch_connection(&channel),
            // Other brokers notice by themselves that this one is stuck.
            Sender::Broker(_) => Arc::default(),
        };
        let Channel { reader, writer } = channel
            .with_workers(&shared.workers)
            .with_buffers(&shared.buffers);
        let connection = Rc::new(Connection {
            number: shared.served.replace(shared.served.get() + 1),
            peer: origin.peer,
            sender: origin.sender,
            listener: origin.listener,
            authentication: Authentication::new(origin.session),
            quota_client: CachedClient::default(),
            client: ClientInfo::default(),
            zone: match origin.sender {
                Sender::Client => ClientZone::default(),
                Sender::Broker(locality) => ClientZone::of_broker(locality),
            },
            watched,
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
            if connection.watched.is_disconnected() {
                return End::ByBroker;
            }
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
        let budget = &self.connection.shared.budget;
        let deadlines = &mut self.deadlines;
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

//! The packets of a client that has logged in.
//!
//! Invariant: messages are acknowledged in their order, as the standard demands, although their
//! partitions answer in any order.

use std::cell::Cell;
use std::collections::VecDeque;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_mqtt::{Connect, Delivery, Frame, Message, Packet, Reason, Reply, Violation};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::publication::Publication;
use super::refused::RefusedMessages;
use super::socket::MqttSocket;
use super::unreleased::{Fingerprint, UnreleasedMessages};
use super::{ConnectOptions, warn};
use crate::buffer::{Lease, RECORD_OVERHEAD};
use crate::intake::{Device, Intake, Receipt};
use crate::refusal::Refusal;
use crate::upload::{LeasedBytes, Upload};

/// Messages without an outcome, at which a connection is no longer read.
pub(super) const IN_FLIGHT_MAX: u16 = 64;
/// Other packets than PUBLISH need no part of the buffer up to this size, so that pings are answered
/// while it is full. An incomplete packet of this size needs none either.
const SMALL_BYTES: usize = 1 << 10;
/// The timer of a client without a keep-alive. It only wakes the connection.
const IDLE_CHECK: Duration = Duration::from_secs(60 * 60);
/// A connection that is replaced ends after this silence, or at the latest after [`DRAIN_TIME`].
const DRAINED_SILENCE: Duration = Duration::from_millis(20);
const DRAIN_TIME: Duration = Duration::from_secs(3);

/// Why a connection ends.
pub(super) enum CloseCause {
    /// The client has sent DISCONNECT.
    ClientDisconnect {
        keeps_will: bool,
        session_expiry: Option<u32>,
    },
    /// The socket has failed, or was closed.
    SocketClosed,
    ServerDisconnect(Reason, String),
}

pub(super) struct Connection {
    intake: Rc<Intake>,
    pub(super) device: Rc<Device>,
    refused: Rc<RefusedMessages>,
    socket: MqttSocket,
    wants_problems: bool,
    /// One and a half times the keep-alive.
    silence_max: Option<Duration>,
    heard_at: Instant,
    /// The end of the pause for an exceeded quota.
    muted_until: Option<Instant>,
    arriving: Option<Box<IncompletePacket>>,
    in_flight: VecDeque<MessageInFlight>,
    /// Whether the next packet has to wait until no message is in flight.
    is_held: bool,

    unreleased: UnreleasedMessages,
}

struct IncompletePacket {
    frame: Frame,
    upload: Upload,
}

/// A message that is not acknowledged yet.
struct MessageInFlight {
    delivery: Delivery,
    /// With QoS 2, until the client releases the identifier.
    fingerprint: Option<Fingerprint>,
    receipt: Rc<Receipt>,
}

impl Connection {
    pub(super) fn new(
        intake: &Rc<Intake>,
        mut socket: MqttSocket,
        device: Device,
        connect: &Connect<'_>,
    ) -> Self {
        socket.packet_bytes_max = connect.packet_bytes_max;
        let silence_max = Duration::from_millis(u64::from(connect.keep_alive) * 1_500);
        let device = Rc::new(device);
        Self {
            intake: intake.clone(),
            refused: Rc::new(RefusedMessages {
                intake: intake.clone(),
                device: device.clone(),
                version: socket.version,
            }),
            device,
            socket,
            wants_problems: connect.wants_problems,
            silence_max: Some(silence_max).filter(|time| !time.is_zero()),
            heard_at: Instant::now(),
            muted_until: None,
            arriving: None,
            in_flight: VecDeque::new(),
            is_held: false,
            unreleased: UnreleasedMessages::default(),
        }
    }

    /// Queues CONNACK. `earlier` is the session that the client continues.
    pub(super) fn accept(&mut self, earlier: Option<UnreleasedMessages>, options: &ConnectOptions) {
        let acceptance = options.acceptance(earlier.is_some(), &self.device, &self.intake);
        self.socket.queue(Reply::Accept(acceptance));
        self.unreleased = earlier.unwrap_or_default();
        self.heard_at = Instant::now();
    }

    /// Handles packets until the connection ends. Once it is `replaced`, it still reads what has arrived: a client
    /// that reconnects at once may have sent messages with QoS 0, and DISCONNECT.
    pub(super) async fn serve(&mut self, replaced: impl Future) -> CloseCause {
        let idle_since = Cell::new(None);
        let drained = async {
            replaced.await;
            Box::pin(timeout(DRAIN_TIME, async {
                sleep(DRAINED_SILENCE / 4).await;
                while idle_since
                    .get()
                    .is_none_or(|since: Instant| since.elapsed() < DRAINED_SILENCE)
                {
                    sleep(DRAINED_SILENCE).await;
                }
            }))
            .await
        };
        tokio::select! {
            biased;
            Err(end) = self.run(&idle_since) => end,
            _ = drained => CloseCause::ServerDisconnect(Reason::SessionTakenOver, "another connection has this client identifier".to_owned()),
        }
    }

    /// `idle_since` has the time of the last packet while nothing is there to be read. Cancelling this loses only a
    /// packet that is not written.
    async fn run(
        &mut self,
        idle_since: &Cell<Option<Instant>>,
    ) -> Result<std::convert::Infallible, CloseCause> {
        let mut timer = pin!(sleep_until(self.deadline()));
        loop {
            self.acknowledge()?;
            let is_reading = self.is_reading();
            if is_reading && let Some((frame, packet)) = self.next_packet().await? {
                self.handle(frame, &packet.bytes, packet.lease).await?;
                continue;
            }
            self.socket
                .flush()
                .await
                .map_err(|_| CloseCause::SocketClosed)?;
            // A timer that is early only repeats the loop, so most packets need not touch it.
            let deadline = self.deadline();
            if deadline < timer.deadline() || timer.is_elapsed() {
                timer.as_mut().reset(deadline);
            }
            let oldest = self
                .in_flight
                .front()
                .map(|message| message.receipt.completed());
            idle_since.set(is_reading.then_some(self.heard_at));
            let is_due = tokio::select! {
                biased;
                Some(()) = OptionFuture::from(oldest) => false,
                read = self.socket.read(), if is_reading => read.map(|()| false).map_err(|_| CloseCause::SocketClosed)?,
                () = &mut timer => true,
            };
            idle_since.set(None);
            if is_due {
                self.check_deadlines(is_reading)?;
            }
        }
    }

    fn is_reading(&self) -> bool {
        let in_flight_max = if self.is_held {
            1
        } else {
            IN_FLIGHT_MAX.into()
        };
        self.in_flight.len() < in_flight_max && self.muted_until.is_none()
    }

    fn deadline(&self) -> Instant {
        let silence = self.heard_at + self.silence_max.unwrap_or(IDLE_CHECK);
        let arrival = self
            .arriving
            .as_ref()
            .map(|packet| packet.upload.deadline.0);
        self.muted_until.or(arrival).unwrap_or(silence)
    }

    fn check_deadlines(&mut self, was_reading: bool) -> Result<(), CloseCause> {
        let now = Instant::now();
        self.muted_until = self.muted_until.filter(|until| now < *until);
        let has_deadline = self.silence_max.is_some() || self.arriving.is_some();
        if !was_reading || !has_deadline {
            self.heard_at = now;
        } else if self.deadline() <= now {
            let text = "no complete packet has arrived in time".to_owned();
            return Err(CloseCause::ServerDisconnect(Reason::KeepAliveTimeout, text));
        }
        Ok(())
    }

    /// The next packet if it is complete, with its part of the buffer. Waits for that part.
    async fn next_packet(&mut self) -> Result<Option<(Frame, LeasedBytes)>, CloseCause> {
        if self.socket.input().is_empty() {
            return Ok(None);
        }
        if let Some(packet) = self.arriving.take() {
            return Box::pin(self.continue_packet(packet)).await;
        }
        let frame = Frame::peek(
            self.socket.input(),
            self.intake.config.settings.packet_bytes_max,
        );
        let Some(frame) = frame.map_err(|violation| self.violated(violation))? else {
            return Ok(None);
        };
        if !self.socket.has_whole_packet(frame) {
            if frame.bytes <= SMALL_BYTES {
                return Ok(None);
            }
            let upload = self.intake.uploads.begin(frame.bytes);
            return Box::pin(self.continue_packet(Box::new(IncompletePacket { frame, upload })))
                .await;
        }
        let lease = match frame.is_publish() || frame.bytes > SMALL_BYTES {
            true => {
                self.intake
                    .buffer
                    .reserve(frame.bytes + RECORD_OVERHEAD)
                    .await
            }
            false => self.intake.buffer.lease(),
        };
        self.heard_at = Instant::now();
        let bytes = self.socket.take(frame.bytes);
        Ok(Some((frame, LeasedBytes { bytes, lease })))
    }

    /// Adds the input to a packet that has not arrived at once.
    async fn continue_packet(
        &mut self,
        mut packet: Box<IncompletePacket>,
    ) -> Result<Option<(Frame, LeasedBytes)>, CloseCause> {
        let busy = |refusal: Refusal| {
            self.intake.count_refusal(Protocol::Mqtt, &refusal);
            CloseCause::ServerDisconnect(Reason::ServerBusy, refusal.to_string())
        };
        let chunk = self.socket.take(packet.upload.remaining_bytes());
        packet.upload.append(chunk).await.map_err(busy)?;
        if packet.upload.remaining_bytes() > 0 {
            self.arriving = Some(packet);
            return Ok(None);
        }
        let complete = packet.upload.finish().await.map_err(busy)?;
        self.heard_at = Instant::now();
        Ok(Some((packet.frame, complete)))
    }

    async fn handle(
        &mut self,
        frame: Frame,
        packet: &Bytes,
        lease: Lease,
    ) -> Result<(), CloseCause> {
        let decoded = Packet::decode(frame, packet, self.socket.version);
        let reply = match decoded.map_err(|violation| self.violated(violation))? {
            Packet::Publish(message, delivery) => {
                let fingerprint = match delivery {
                    Delivery::ExactlyOnce(id) => Some(Fingerprint::of(id, &message)),
                    Delivery::AtMostOnce | Delivery::AtLeastOnce(_) => None,
                };
                let receipt = match fingerprint
                    .and_then(|fingerprint| self.receipt_of_original(fingerprint))
                {
                    Some(receipt) => receipt,
                    // Boxed, so that idle connections do not hold its state.
                    None => Box::pin(self.publish(&message, packet, lease)).await,
                };
                // If the connection has to end, later messages would be written and then repeated.
                self.is_held |= receipt.refusal().is_some();
                self.in_flight.push_back(MessageInFlight {
                    delivery,
                    fingerprint,
                    receipt,
                });
                return Ok(());
            }
            Packet::Release(id) => {
                self.unreleased.release(id);
                // A repetition that still waits for its turn must not reserve the identifier again.
                for message in &mut self.in_flight {
                    message
                        .fingerprint
                        .take_if(|fingerprint| fingerprint.id == id);
                }
                Reply::Complete(id)
            }
            Packet::Subscribe(id, filters) => {
                const TEXT: &str = "a subscription is refused: this broker takes only publishers";
                warn(&self.intake, &self.device, "subscribe", &TEXT);
                Reply::RefuseFilters(id, filters, self.problem(TEXT))
            }
            Packet::Unsubscribe(id, filters) => Reply::Unsubscribe(id, filters),
            Packet::Ping => Reply::Pong,
            Packet::Disconnect {
                keeps_will,
                session_expiry,
            } => {
                return Err(CloseCause::ClientDisconnect {
                    keeps_will,
                    session_expiry,
                });
            }
        };
        self.socket.queue(reply);
        Ok(())
    }

    /// `None` unless the message is a repetition.
    fn receipt_of_original(&self, fingerprint: Fingerprint) -> Option<Rc<Receipt>> {
        if self.unreleased.contains(fingerprint) {
            return Some(Receipt::new(
                &self.intake,
                Protocol::Mqtt,
                0,
                self.intake.buffer.lease(),
            ));
        }
        let original = self
            .in_flight
            .iter()
            .find(|message| message.fingerprint == Some(fingerprint))?;
        Some(original.receipt.clone())
    }

    async fn publish(
        &mut self,
        message: &Message<'_>,
        packet: &Bytes,
        lease: Lease,
    ) -> Rc<Receipt> {
        let intake = &self.intake;
        let pause = intake.charge_quota(&self.device, packet.len());
        self.muted_until = pause.map(|pause| Instant::now() + pause);
        let receipt = Receipt::new(intake, Protocol::Mqtt, 1, lease);
        receipt.set_fallback(self.refused.clone(), packet.clone());
        match Publication::of(message, intake, &self.device, |part| packet.slice_ref(part)) {
            Ok(publication) => {
                self.is_held = publication.has_sequence();
                publication.write(intake, &self.device, &receipt).await;
            }
            Err(refusal) => receipt.set_outcome(0, Err(refusal)),
        }
        receipt
    }

    /// Queues the acknowledgements of the oldest messages, as far as they have their outcomes.
    fn acknowledge(&mut self) -> Result<(), CloseCause> {
        while let Some(oldest) = self.in_flight.front()
            && oldest.receipt.is_complete()
        {
            // A message that ends the connection stays in the queue, where `end` needs it.
            let problem = self.refused.problem_of(&oldest.receipt, oldest.delivery)?;
            let MessageInFlight {
                delivery,
                fingerprint,
                ..
            } = self.in_flight.pop_front().expect("it has an oldest one");
            let problem = problem
                .as_ref()
                .map(|(reason, text)| (*reason, self.problem(text)));
            match delivery {
                Delivery::AtMostOnce => {}
                Delivery::AtLeastOnce(id) => self.socket.queue(Reply::Acknowledge(id, problem)),
                Delivery::ExactlyOnce(id) => {
                    if let Some(fingerprint) = fingerprint.filter(|_| problem.is_none()) {
                        self.unreleased.insert(fingerprint);
                    }
                    self.socket.queue(Reply::Receive(id, problem));
                }
            }
        }
        if self.in_flight.is_empty() {
            self.is_held = false;
            self.in_flight.shrink_to(4);
        }
        Ok(())
    }

    fn problem<'a>(&self, text: &'a str) -> &'a str {
        if self.wants_problems { text } else { "" }
    }

    fn violated(&self, violation: Violation) -> CloseCause {
        self.intake
            .count_refusal(Protocol::Mqtt, &Refusal::malformed(violation));
        CloseCause::ServerDisconnect(violation.reason, violation.text.to_owned())
    }

    /// Returns the socket with its last replies, and a future that waits for the messages in flight
    /// and returns the unreleased identifiers.
    pub(super) fn end(
        mut self,
        end: &CloseCause,
    ) -> (
        MqttSocket,
        impl Future<Output = (Rc<Device>, UnreleasedMessages)> + use<>,
    ) {
        self.arriving = None;
        if let CloseCause::ServerDisconnect(reason, text) = end {
            // Devices vanish and return all the time.
            if ![Reason::KeepAliveTimeout, Reason::SessionTakenOver].contains(reason) {
                let problem = format_args!("the connection is closed: {text}");
                warn(&self.intake, &self.device, &format!("{reason:?}"), &problem);
            }
            self.socket.queue(Reply::Disconnect((*reason, text)));
        }
        let Self {
            socket,
            device,
            in_flight,
            mut unreleased,
            ..
        } = self;
        let outcomes = async move {
            for message in &in_flight {
                message.receipt.completed().await;
            }
            unreleased.insert_unacknowledged(in_flight.iter().filter_map(|message| {
                let fingerprint = message.fingerprint?;
                Some(message.receipt.refusal().map_or(Ok(fingerprint), Err))
            }));
            (device, unreleased)
        };
        (socket, outcomes)
    }
}

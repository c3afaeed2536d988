//! Reads and answers the packets of a client that has logged in.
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

/// A connection is not read while this many of its messages are unacknowledged.
const IN_FLIGHT_MAX: u16 = 64;
/// The same in a cluster with topics that wait for the relay. There, 64 would allow only 120 messages a second.
const RELAYED_IN_FLIGHT_MAX: u16 = 4_096;
/// Up to this size, packets other than PUBLISH need no lease, so that pings are answered while the buffer is full.
/// An incomplete packet up to this size waits in the socket's input, also without a lease.
const SMALL_PACKET_BYTES: usize = 1 << 10;
/// The timer interval for a client without a keep-alive. The timer never closes such an idle connection.
const IDLE_CHECK: Duration = Duration::from_secs(60 * 60);
/// A replaced connection is closed once no packet has arrived for this long.
const DRAIN_IDLE_TIME: Duration = Duration::from_millis(20);
/// A replaced connection is closed after this time even if packets keep arriving.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(3);

/// Why a connection ends.
pub(super) enum CloseCause {
    /// The client has sent DISCONNECT.
    ClientDisconnect {
        keeps_will: bool,
        session_expiry: Option<u32>,
    },
    /// The socket has failed, or was closed.
    SocketClosed,
    /// The broker closes the connection, with this reason code and text.
    ServerDisconnect(Reason, String),
}

pub(super) struct Connection {
    intake: Rc<Intake>,
    pub(super) device: Rc<Device>,
    refused_messages: Rc<RefusedMessages>,
    socket: MqttSocket,
    wants_reason_strings: bool,
    /// One and a half times the keep-alive.
    silence_max: Option<Duration>,
    /// The start of the keep-alive period. Also reset after time in which the broker has not read the socket.
    last_packet_at: Instant,
    /// The end of the pause for an exceeded quota.
    muted_until: Option<Instant>,
    incomplete_packet: Option<Box<IncompletePacket>>,
    in_flight: VecDeque<MessageInFlight>,
    /// If set, the next packet is not read until all messages in flight are acknowledged.
    waits_for_in_flight: bool,
    /// The session's state.
    unreleased: UnreleasedMessages,
}

/// The state that outlives a connection's socket, while its last messages are being written.
pub(super) struct ClosedConnection {
    pub(super) device: Rc<Device>,
    in_flight: VecDeque<MessageInFlight>,
    unreleased: UnreleasedMessages,
}

struct IncompletePacket {
    frame: Frame,
    upload: Upload,
}

/// A message that is not acknowledged yet.
struct MessageInFlight {
    delivery: Delivery,
    /// Set for QoS 2, until the client releases the packet identifier with PUBREL.
    fingerprint: Option<Fingerprint>,
    receipt: Rc<Receipt>,
}

/// How many messages of a connection may be unacknowledged. A client is told this before its topics are known.
pub(super) fn in_flight_max(intake: &Intake) -> u16 {
    match intake.has_relayed_topics() {
        true => RELAYED_IN_FLIGHT_MAX,
        false => IN_FLIGHT_MAX,
    }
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
            refused_messages: Rc::new(RefusedMessages {
                intake: intake.clone(),
                device: device.clone(),
                version: socket.version,
            }),
            device,
            socket,
            wants_reason_strings: connect.wants_reason_strings,
            silence_max: Some(silence_max).filter(|time| !time.is_zero()),
            last_packet_at: Instant::now(),
            muted_until: None,
            incomplete_packet: None,
            in_flight: VecDeque::new(),
            waits_for_in_flight: false,
            unreleased: UnreleasedMessages::default(),
        }
    }

    /// Queues CONNACK.
    pub(super) fn accept(
        &mut self,
        continued_session: Option<UnreleasedMessages>,
        options: &ConnectOptions,
    ) {
        let acceptance =
            options.acceptance(continued_session.is_some(), &self.device, &self.intake);
        self.socket.queue(Reply::Accept(acceptance));
        self.unreleased = continued_session.unwrap_or_default();
        self.last_packet_at = Instant::now();
    }

    /// Handles packets until the connection ends.
    ///
    /// `replaced` completes when a newer connection takes over. This connection then still reads the packets that
    /// have arrived: a client that reconnects at once may have sent messages with QoS 0, which it never resends,
    /// and a DISCONNECT that cancels its will.
    pub(super) async fn serve(&mut self, replaced: impl Future) -> CloseCause {
        let idle_since = Cell::new(None);
        let drained = async {
            replaced.await;
            Box::pin(timeout(DRAIN_TIME_MAX, wait_until_idle(&idle_since))).await
        };
        tokio::select! {
            biased;
            Err(cause) = self.run(&idle_since) => cause,
            _ = drained => {
                let text = "another connection has this client identifier";
                CloseCause::ServerDisconnect(Reason::SessionTakenOver, text.to_owned())
            }
        }
    }

    /// The connection's event loop. While the loop waits for input, `idle_since` holds the time of the last packet;
    /// otherwise it is `None`.
    ///
    /// Cancelling the loop can lose one packet, but only one that has not reached the producer and is not acknowledged.
    async fn run(
        &mut self,
        idle_since: &Cell<Option<Instant>>,
    ) -> Result<std::convert::Infallible, CloseCause> {
        let mut timer = pin!(sleep_until(self.deadline()));
        loop {
            // 1. Queue acknowledgements first, which makes room for more messages in flight.
            self.acknowledge()?;
            // 2. Handle the packets that have already been read.
            let is_reading = self.is_reading();
            if is_reading && let Some((frame, packet)) = self.next_packet().await? {
                self.handle(frame, &packet.bytes, packet.lease).await?;
                continue;
            }
            // 3. Send all replies in one write.
            self.socket
                .flush()
                .await
                .map_err(|_| CloseCause::SocketClosed)?;
            // 4. Wait for the oldest message's outcome, for input, or for the timer. A timer that fires too early
            //    only repeats the loop, so it is not reset when a packet postpones the deadline.
            let deadline = self.deadline();
            if deadline < timer.deadline() || timer.is_elapsed() {
                timer.as_mut().reset(deadline);
            }
            let oldest = self
                .in_flight
                .front()
                .map(|message| message.receipt.completed());
            idle_since.set(is_reading.then_some(self.last_packet_at));
            let has_timer_fired = tokio::select! {
                biased;
                Some(()) = OptionFuture::from(oldest) => false,
                read = self.socket.read(), if is_reading => read.map(|()| false).map_err(|_| CloseCause::SocketClosed)?,
                () = &mut timer => true,
            };
            idle_since.set(None);
            if has_timer_fired {
                self.check_deadlines(is_reading)?;
            }
        }
    }

    fn is_reading(&self) -> bool {
        let in_flight_max = if self.waits_for_in_flight {
            1
        } else {
            in_flight_max(&self.intake).into()
        };
        self.in_flight.len() < in_flight_max && self.muted_until.is_none()
    }

    /// When the timer has to fire. While a large packet arrives, its upload deadline replaces the keep-alive,
    /// because the client cannot send a ping in the middle of a packet.
    fn deadline(&self) -> Instant {
        let keep_alive = self.last_packet_at + self.silence_max.unwrap_or(IDLE_CHECK);
        let upload_deadline = self
            .incomplete_packet
            .as_ref()
            .map(|packet| packet.upload.deadline.0);
        self.muted_until.or(upload_deadline).unwrap_or(keep_alive)
    }

    fn check_deadlines(&mut self, was_reading: bool) -> Result<(), CloseCause> {
        let now = Instant::now();
        self.muted_until = self.muted_until.filter(|until| now < *until);
        let has_deadline = self.silence_max.is_some() || self.incomplete_packet.is_some();
        // The client is not to blame for silence while the broker was not reading.
        if !was_reading || !has_deadline {
            self.last_packet_at = now;
        } else if self.deadline() <= now {
            let text = "no complete packet has arrived in time".to_owned();
            return Err(CloseCause::ServerDisconnect(Reason::KeepAliveTimeout, text));
        }
        Ok(())
    }

    /// Takes the next packet from the socket's input, and waits for its lease. Returns `None` if the packet is
    /// incomplete.
    async fn next_packet(&mut self) -> Result<Option<(Frame, LeasedBytes)>, CloseCause> {
        if self.socket.input().is_empty() {
            return Ok(None);
        }
        if let Some(packet) = self.incomplete_packet.take() {
            return Box::pin(self.continue_packet(packet)).await;
        }
        let frame = Frame::peek(
            self.socket.input(),
            self.intake.config.settings.packet_bytes_max,
        );
        let Some(frame) = frame.map_err(|violation| self.report_violation(violation))? else {
            return Ok(None);
        };
        if !self.socket.has_whole_packet(frame) {
            if frame.bytes <= SMALL_PACKET_BYTES {
                return Ok(None);
            }
            let upload = self.intake.uploads.begin(frame.bytes);
            return Box::pin(self.continue_packet(Box::new(IncompletePacket { frame, upload })))
                .await;
        }
        let buffer = &self.intake.buffer;
        let lease = if frame.is_publish() || frame.bytes > SMALL_PACKET_BYTES {
            buffer.reserve(frame.bytes + RECORD_OVERHEAD).await
        } else {
            buffer.lease()
        };
        self.last_packet_at = Instant::now();
        let bytes = self.socket.take(frame.bytes);
        Ok(Some((frame, LeasedBytes { bytes, lease })))
    }

    /// Appends the socket's input to an incomplete packet. Returns the packet once it is complete.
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
            self.incomplete_packet = Some(packet);
            return Ok(None);
        }
        let complete = packet.upload.finish().await.map_err(busy)?;
        self.last_packet_at = Instant::now();
        Ok(Some((packet.frame, complete)))
    }

    async fn handle(
        &mut self,
        frame: Frame,
        packet: &Bytes,
        lease: Lease,
    ) -> Result<(), CloseCause> {
        let decoded = Packet::decode(frame, packet, self.socket.version);
        let reply = match decoded.map_err(|violation| self.report_violation(violation))? {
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
                self.add_in_flight(MessageInFlight {
                    delivery,
                    fingerprint,
                    receipt,
                });
                return Ok(());
            }
            Packet::PubRel(id) => {
                self.release(id);
                Reply::PubComp(id)
            }
            Packet::Subscribe(id, filters) => {
                const TEXT: &str = "a subscription is refused: this broker takes only publishers";
                warn(&self.intake, &self.device, "subscribe", &TEXT);
                Reply::RefuseFilters(id, filters, self.reason_string(TEXT))
            }
            Packet::Unsubscribe(id, filters) => Reply::Unsubscribe(id, filters),
            Packet::PingReq => Reply::PingResp,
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

    fn add_in_flight(&mut self, message: MessageInFlight) {
        assert!(
            self.in_flight.len() < RELAYED_IN_FLIGHT_MAX.into(),
            "a packet was read beyond the limit"
        );
        // A refusal may close the connection. Later messages would then be written but not acknowledged, and the
        // client would send them again.
        self.waits_for_in_flight |= message.receipt.refusal().is_some();
        self.in_flight.push_back(message);
    }

    /// Handles PUBREL, after which the client may use the packet identifier for a new message.
    fn release(&mut self, id: u16) {
        self.unreleased.release(id);
        // A duplicate may still be in flight. Its acknowledgement must not mark the identifier as unreleased again.
        for message in &mut self.in_flight {
            message
                .fingerprint
                .take_if(|fingerprint| fingerprint.id == id);
        }
    }

    /// If a message with QoS 2 is a duplicate, returns a receipt with the outcome of the original.
    fn receipt_of_original(&self, fingerprint: Fingerprint) -> Option<Rc<Receipt>> {
        if self.unreleased.contains(fingerprint) {
            // The original is in the log. A receipt without records is complete at once.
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

    /// Charges the quota, and starts to write a message.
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
        // Set the fallback before anything can refuse the message and thereby complete the receipt.
        receipt.set_fallback(self.refused_messages.clone(), packet.clone());
        match Publication::new(message, intake, &self.device, |part| packet.slice_ref(part)) {
            Ok(publication) => {
                // A sequenced message bypasses the producer's queue, so the next message could overtake it.
                self.waits_for_in_flight = publication.has_sequence();
                publication.write(intake, &self.device, &receipt).await;
            }
            Err(refusal) => receipt.set_outcome(0, Err(refusal)),
        }
        receipt
    }

    /// Queues acknowledgements in message order, up to the first message that has no outcome yet.
    fn acknowledge(&mut self) -> Result<(), CloseCause> {
        while let Some(oldest) = self.in_flight.front()
            && oldest.receipt.is_complete()
        {
            // Check before popping: a message that closes the connection has to stay in the queue for
            // `ClosedConnection::wait_for_messages`.
            let problem = self
                .refused_messages
                .problem_of(&oldest.receipt, oldest.delivery)?;
            let MessageInFlight {
                delivery,
                fingerprint,
                ..
            } = self.in_flight.pop_front().expect("the queue is not empty");
            let problem = problem
                .as_ref()
                .map(|(reason, text)| (*reason, self.reason_string(text)));
            match delivery {
                Delivery::AtMostOnce => {}
                Delivery::AtLeastOnce(id) => self.socket.queue(Reply::PubAck(id, problem)),
                Delivery::ExactlyOnce(id) => {
                    // A PUBREC with an error ends the exchange, so no PUBREL would remove the entry.
                    if let Some(fingerprint) = fingerprint.filter(|_| problem.is_none()) {
                        self.unreleased.insert(fingerprint);
                    }
                    self.socket.queue(Reply::PubRec(id, problem));
                }
            }
        }
        if self.in_flight.is_empty() {
            self.waits_for_in_flight = false;
            self.in_flight.shrink_to(4);
        }
        Ok(())
    }

    /// The text for an acknowledgement; empty if the client has declined such texts.
    fn reason_string<'a>(&self, text: &'a str) -> &'a str {
        if self.wants_reason_strings { text } else { "" }
    }

    fn report_violation(&self, violation: Violation) -> CloseCause {
        self.intake
            .count_refusal(Protocol::Mqtt, &Refusal::malformed(violation));
        CloseCause::ServerDisconnect(violation.reason, violation.text.to_owned())
    }

    /// Queues DISCONNECT if the broker ends the connection. Returns the socket, which the caller has to close, and
    /// the remaining state.
    pub(super) fn close(mut self, cause: &CloseCause) -> (MqttSocket, ClosedConnection) {
        self.incomplete_packet = None;
        if let CloseCause::ServerDisconnect(reason, text) = cause {
            // Timeouts and takeovers are routine for devices, and not worth a warning.
            if ![Reason::KeepAliveTimeout, Reason::SessionTakenOver].contains(reason) {
                let problem = format_args!("the connection is closed: {text}");
                warn(&self.intake, &self.device, &format!("{reason:?}"), &problem);
            }
            self.socket.queue(Reply::Disconnect((*reason, text)));
        }
        let closed = ClosedConnection {
            device: self.device,
            in_flight: self.in_flight,
            unreleased: self.unreleased,
        };
        (self.socket, closed)
    }
}

impl ClosedConnection {
    /// Waits for the outcomes of the messages in flight, and returns the session's final state.
    pub(super) async fn wait_for_messages(mut self) -> UnreleasedMessages {
        for message in &self.in_flight {
            message.receipt.completed().await;
        }
        let outcomes = self.in_flight.iter().filter_map(|message| {
            let fingerprint = message.fingerprint?;
            Some(message.receipt.refusal().map_or(Ok(fingerprint), Err))
        });
        self.unreleased.insert_unacknowledged(outcomes);
        self.unreleased
    }
}

/// Returns once [`Connection::run`] waits for input, and its last packet is [`DRAIN_IDLE_TIME`] old.
async fn wait_until_idle(idle_since: &Cell<Option<Instant>>) {
    sleep(DRAIN_IDLE_TIME / 4).await;
    while idle_since
        .get()
        .is_none_or(|since| since.elapsed() < DRAIN_IDLE_TIME)
    {
        sleep(DRAIN_IDLE_TIME).await;
    }
}

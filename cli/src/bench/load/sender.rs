//! Sends messages when they are due, and handles their acknowledgements.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{Header, Message as _, OwnedHeaders};
use rdkafka::producer::{BaseRecord, DeliveryResult, Producer as _, ProducerContext};

use super::Producer;
use super::run::Run;
use crate::bench::latencies::Latencies;
use crate::bench::observer::AcknowledgedMessage;
use crate::bench::payload::{Body, Payload};
use crate::bench::stamp::{HEADER, Stamp};
use crate::clock;
use crate::interrupt::Interrupt;

/// Pause before retrying when the client's queue is full.
const QUEUE_FULL: Duration = Duration::from_millis(1);
/// Longest wait before checking for Ctrl-C.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The messages that a producer sends: with three producers, the first one sends 0, 3, 6, …
#[derive(Clone, Copy, Debug)]
pub(super) struct MessageStride {
    pub(super) first: u64,
    pub(super) every: u64,
    /// How long the thread keeps sleeping after a message is due, in order to send several messages
    /// at once. At 70,000 messages per second, waking for each one would take a third of a core
    /// away from the system under test.
    pub(super) wake_delay: Duration,
    /// The number of partitions, if messages go to them in turn instead of having keys.
    pub(super) partitions: Option<u64>,
}

/// The results of one producer.
#[derive(Debug, Default)]
pub(super) struct ProducerResults {
    /// Number of measured messages that this producer had to send.
    pub(super) due: u64,
    /// How late each message was handed to the client.
    pub(super) latencies: Latencies,
}

/// Sends this producer's messages when they are due, and waits for their acknowledgements.
pub(super) fn send(
    run: &Run,
    producer: &Producer,
    topic: &str,
    payload: &Payload,
    stride: MessageStride,
    interrupt: &Interrupt,
) -> ProducerResults {
    let mut sent = ProducerResults::default();
    let mut sequence = stride.first;
    while sequence < run.schedule.total() && wait(run, sequence, stride.wake_delay, interrupt) {
        let measured = run.schedule.is_measured(sequence);
        sent.due += u64::from(measured);
        if let Some(late) = send_one(
            run,
            producer,
            topic,
            payload.of(sequence),
            sequence,
            stride.partitions,
            interrupt,
        ) {
            run.counters().sent.fetch_add(1, Ordering::Relaxed);
            if measured {
                sent.latencies.record(late);
            }
        }
        sequence += stride.every;
    }
    // Ignore a timeout: it shows in the result as messages without acknowledgement.
    let _ = producer.flush(run.drain());
    run.producer_ended();
    sent
}

/// Waits until the message is due; if it has to wait, then `wake_delay` longer. Returns `false` if the
/// user interrupts.
fn wait(run: &Run, sequence: u64, wake_delay: Duration, interrupt: &Interrupt) -> bool {
    loop {
        let left = run.until_due(sequence);
        if left.is_zero() || interrupt.is_requested() {
            return !interrupt.is_requested();
        }
        clock::sleep((left + wake_delay).min(INTERRUPT_CHECK_INTERVAL));
    }
}

/// Hands a message to the client. Returns how late that was, or `None` if the client refused it.
fn send_one(
    run: &Run,
    producer: &Producer,
    topic: &str,
    body: &Body,
    sequence: u64,
    partitions: Option<u64>,
    interrupt: &Interrupt,
) -> Option<Duration> {
    loop {
        let late = run.elapsed().saturating_sub(run.schedule.due(sequence));
        let stamp = Stamp {
            run: run.id,
            sequence,
            late_us: u32::try_from(late.as_micros()).unwrap_or(u32::MAX),
        };
        let stamp = stamp.encode();
        let mut record = BaseRecord::<[u8], [u8]>::to(topic)
            .payload(&body.value)
            .headers(OwnedHeaders::new_with_capacity(1).insert(Header {
                key: HEADER,
                value: Some(&stamp),
            }));
        match partitions {
            Some(count) => record.partition = i32::try_from(sequence % count).ok(),
            None => record.key = body.key.as_deref(),
        }
        match producer.send(record) {
            Ok(()) => return Some(late),
            // The queue is full because the cluster is too slow. The message remains due.
            Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), _))
                if run.may_send() && !interrupt.is_requested() =>
            {
                clock::sleep(QUEUE_FULL);
            }
            Err((error, _)) => {
                run.counters().failed.fetch_add(1, Ordering::Relaxed);
                run.count_error(&error);
                return None;
            }
        }
    }
}

/// The context of a producer, which receives the outcome of each message.
pub(super) struct Acknowledgements(Arc<Run>);

impl Acknowledgements {
    pub(super) fn new(run: Arc<Run>) -> Self {
        Self(run)
    }
}

impl ClientContext for Acknowledgements {
    fn log(&self, _: RDKafkaLogLevel, _: &str, _: &str) {}

    fn error(&self, error: KafkaError, _: &str) {
        self.0.count_error(&error);
    }
}

impl ProducerContext for Acknowledgements {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let run = &self.0;
        match result {
            Ok(message) => {
                let elapsed = run.elapsed();
                if let Some(stamp) = Stamp::of(message) {
                    let took = run.acknowledged().record(run.schedule, stamp, elapsed);
                    if let Some(observer) = run.observer() {
                        observer.acknowledged(AcknowledgedMessage {
                            sequence: stamp.sequence,
                            partition: message.partition(),
                            at: elapsed,
                            took,
                        });
                    }
                }
                run.counters().acknowledged.fetch_add(1, Ordering::Release);
            }
            Err((error, _)) => {
                run.counters().failed.fetch_add(1, Ordering::Relaxed);
                run.count_error(error);
            }
        }
    }
}

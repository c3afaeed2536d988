//! Writes copies to the target, in order and without gaps in each partition, even if leaders
//! change.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use klamm_admin_api::replay::ReplayProgress;
use klamm_replay::{EarlierCopies, Lineage, Record as _, TopicSettings};
use parking_lot::Mutex;
use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, DeliveryResult, Producer as _, ProducerContext};

use super::client::ConsumedRecord;
use super::options::Options;
use crate::cluster::{self, Cluster};
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::record::sent_timestamp;
use crate::{clock, error, isolation};

/// Longest wait for room in the client's queue before checking for an interrupt.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The highest limits that librdkafka accepts for a request, and uses by default for a batch.
const REQUEST_BYTES_MAX: u64 = 1_000_000_000;
const BATCH_BYTES_MAX: u64 = 1_000_000;

/// Limits for the speed of copying.
#[derive(Debug, Args)]
pub(super) struct RateLimits {
    /// Copy at most this many records per second
    #[arg(long, value_name = "RECORDS", value_parser = clap::value_parser!(u64).range(1..))]
    rate: Option<u64>,
    /// Copy at most this many bytes per second
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    byte_rate: Option<u64>,
}

/// See the [module](self).
pub(super) struct Target {
    cluster: Cluster,
    producer: BaseProducer<Deliveries>,
    started: Instant,
    records: Cell<u64>,
    bytes: Cell<u64>,
    earlier: EarlierCopies,
}

impl Target {
    /// The rate limits count from now on.
    pub(super) fn open(
        cluster: Cluster,
        settings: &TopicSettings,
        earlier: EarlierCopies,
    ) -> Result<Self, CliError> {
        Ok(Self {
            producer: gapless_producer(&cluster, settings)?,
            cluster,
            started: clock::now(),
            records: Cell::default(),
            bytes: Cell::default(),
            earlier,
        })
    }

    /// Counts the delivered copies of this process and of earlier ones.
    pub(super) fn copy_count(&self) -> ReplayProgress {
        let delivered = self.producer.context().delivered.load(Ordering::Relaxed);
        ReplayProgress {
            copied: Some(self.earlier.count + delivered),
            is_lower_bound: self.earlier.is_lower_bound,
            ..ReplayProgress::default()
        }
    }

    /// Hands a copy to the client when the rate limits allow it and there is room in its queue.
    pub(super) fn send(
        &self,
        options: &Options,
        original: &ConsumedRecord<'_>,
        lineage: &Lineage,
        interrupt: &Interrupt,
    ) -> Result<(), CliError> {
        let mut copy: BaseRecord<'_, [u8], [u8]> =
            BaseRecord::to(&options.to).partition(original.partition());
        copy.key = original.key();
        copy.payload = original.value();
        copy.headers = Some(headers_of_copy(original, lineage));
        copy.timestamp = original
            .timestamp()
            .filter(|_| !options.timestamps_now)
            .map(sent_timestamp);
        self.throttle(&options.rate_limits, original.size(), interrupt);
        while !interrupt.is_requested() {
            self.producer.poll(Duration::ZERO);
            self.check_no_refusal()?;
            match self.producer.send(copy) {
                Ok(()) => return Ok(()),
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), unsent)) => {
                    self.producer.poll(INTERRUPT_CHECK_INTERVAL);
                    copy = unsent;
                }
                Err((error, _)) => return Err(self.cluster.failed("the copy of a record", &error)),
            }
        }
        Ok(())
    }

    fn throttle(&self, rate_limits: &RateLimits, bytes: u64, interrupt: &Interrupt) {
        self.records.set(self.records.get() + 1);
        self.bytes.set(self.bytes.get() + bytes);
        let allowed_at = |count: u64, rate: Option<u64>| {
            let seconds = rate.map_or(0.0, |rate| count as f64 / rate as f64);
            self.started + Duration::from_secs_f64(seconds)
        };
        let due = allowed_at(self.records.get(), rate_limits.rate)
            .max(allowed_at(self.bytes.get(), rate_limits.byte_rate));
        while !interrupt.is_requested() {
            let left = due.saturating_duration_since(clock::now());
            if left.is_zero() {
                break;
            }
            self.producer.poll(left.min(INTERRUPT_CHECK_INTERVAL));
        }
    }

    /// Waits until all copies are delivered, and returns their number.
    pub(super) fn finish(&self) -> Result<u64, CliError> {
        while self.producer.in_flight_count() > 0 {
            self.check_no_refusal()?;
            self.producer.poll(INTERRUPT_CHECK_INTERVAL);
        }
        self.check_no_refusal()?;
        match self.producer.client().fatal_error() {
            Some((_, why)) => Err(refusal_error(why)),
            None => Ok(self.producer.context().delivered.load(Ordering::Relaxed)),
        }
    }

    /// # Errors
    /// A record was refused. The records after it must not be written either.
    fn check_no_refusal(&self) -> Result<(), CliError> {
        let refused = self.producer.context().refused.lock();
        refused
            .clone()
            .map_or(Ok(()), |why| Err(refusal_error(why)))
    }
}

fn headers_of_copy(original: &ConsumedRecord<'_>, lineage: &Lineage) -> OwnedHeaders {
    let mut headers = OwnedHeaders::new();
    for header in original.headers() {
        headers = headers.insert(Header {
            key: header.name,
            value: header.value,
        });
    }
    for (key, value) in lineage.headers() {
        let value = Some(&value);
        headers = headers.insert(Header { key, value });
    }
    headers
}

/// A producer that never skips or reorders a record. Resuming after the last copy depends on that.
fn gapless_producer(
    cluster: &Cluster,
    target: &TopicSettings,
) -> Result<BaseProducer<Deliveries>, CliError> {
    let mut config = cluster.config();
    config.remove(isolation::PROPERTY);
    // Only the target decides whether a record is too large. Batches of several records have to fit, too.
    let batch_bytes = target.batch_bytes_max().unwrap_or(u64::MAX);
    for (key, bytes) in [
        ("message.max.bytes", REQUEST_BYTES_MAX),
        ("batch.size", batch_bytes.clamp(1, BATCH_BYTES_MAX)),
    ] {
        if config.get(key).is_none() {
            config.set(key, bytes.to_string());
        }
    }
    // The source may have accepted a large record only because it was compressed.
    if ["compression.type", "compression.codec"]
        .iter()
        .all(|key| config.get(key).is_none())
    {
        config.set("compression.type", "lz4");
    }
    for (key, value) in [
        ("enable.idempotence", "true"),
        ("acks", "all"),
        // After a refused record, the client must not write those behind it.
        ("enable.gapless.guarantee", "true"),
        // No timeout: a record that is given up would leave a gap, and the replay could not
        // continue after it.
        ("message.timeout.ms", "0"),
        ("linger.ms", "20"),
    ] {
        config.set(key, value);
    }
    cluster::client_with(&config, Deliveries::default())
}

fn refusal_error(why: String) -> CliError {
    CliError::Refused {
        what: "a record was refused, and copying has stopped there".to_owned(),
        why,
    }
}

/// Counts delivered copies, and remembers the first refusal.
#[derive(Debug, Default)]
struct Deliveries {
    delivered: AtomicU64,
    refused: Mutex<Option<String>>,
}

impl ClientContext for Deliveries {
    fn log(&self, _: RDKafkaLogLevel, _: &str, _: &str) {}
    fn error(&self, _: KafkaError, _: &str) {}
}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        match result {
            Ok(_) => {
                self.delivered.fetch_add(1, Ordering::Relaxed);
            }
            // The client drops the records that follow a refused one. Their error would hide the real cause.
            Err((error, _)) if error::code(error) == Some(RDKafkaErrorCode::PurgeQueue) => {}
            Err((error, _)) => {
                self.refused
                    .lock()
                    .get_or_insert_with(|| error::error_text(error));
            }
        }
    }
}

//! Writes copies to the target, in order and without gaps in each partition, even if leaders
//! change.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use klamm_admin_api::replay::ReplayProgress;
use klamm_model::wording::counted;
use parking_lot::Mutex;
use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{BorrowedMessage, Message as _};
use rdkafka::producer::{BaseProducer, BaseRecord, DeliveryResult, Producer as _, ProducerContext};

use super::lineage::Lineage;
use super::options::Options;
use super::run::size;
use super::scope::Scope;
use super::topic_settings::TopicSettings;
use crate::cluster::{self, Cluster};
use crate::connection::Connection;
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::native::topics::{self, NewTopic};
use crate::record::sent_timestamp;
use crate::{clock, error};

/// Longest wait for room in the client's queue before checking for an interrupt.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The most that the headers of a replay add to a record: two names of 249 bytes, and some numbers.
const HEADER_BYTES_MAX: u64 = 1024;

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
    pub(super) cluster: Cluster,
    producer: BaseProducer<Deliveries>,
    started: Instant,
    records: Cell<u64>,
    bytes: Cell<u64>,
    /// The number of copies in each partition that has any. `None` if its last copy has no count in its headers.
    counts: RefCell<BTreeMap<i32, Option<u64>>>,
    /// The known copies of earlier processes.
    copied_before: u64,
}

impl Target {
    /// # Errors
    /// The topic cannot receive the copies.
    pub(super) fn open(
        connection: &Connection,
        options: &Options,
        source: &TopicSettings,
        partitions: usize,
    ) -> Result<Self, CliError> {
        let mut cluster = Cluster::connect(connection)?;
        if options.create_target && cluster.topic(&options.to).is_err() {
            create(&cluster, &options.to, source, partitions)?;
            cluster = Cluster::connect(connection)?;
        }
        let target_partitions = Cluster::partitions(cluster.topic(&options.to)?).len();
        if target_partitions < partitions {
            return Err(CliError::Refused {
                what: format!("topic {}", options.to),
                why: format!(
                    "it has {}, and the source {partitions}: each needs a partition of the same number",
                    counted(target_partitions, "partition")
                ),
            });
        }
        let settings = TopicSettings::read(&cluster, &options.to)?;
        if !options.timestamps_now {
            check_settings(&settings, options)?;
        }
        Ok(Self {
            producer: gapless_producer(&cluster, &settings)?,
            cluster,
            started: clock::now(),
            records: Cell::default(),
            bytes: Cell::default(),
            counts: RefCell::default(),
            copied_before: 0,
        })
    }

    /// Continues counting after the last copies that earlier processes have made.
    pub(super) fn continue_after(&mut self, last: &BTreeMap<i32, Lineage>) {
        // The time of the search must not count towards the rate, or the copies would begin with a burst.
        self.started = clock::now();
        self.copied_before = last.values().map(|copy| copy.count.unwrap_or(1)).sum();
        let counts = last
            .iter()
            .map(|(partition, copy)| (*partition, copy.count));
        self.counts = RefCell::new(counts.collect());
    }

    /// Counts the delivered copies of this process and of earlier ones.
    pub(super) fn copy_count(&self) -> ReplayProgress {
        let delivered = self.producer.context().delivered.load(Ordering::Relaxed);
        let is_lower_bound = self.counts.borrow().values().any(Option::is_none);
        ReplayProgress {
            copied: Some(self.copied_before + delivered),
            is_lower_bound,
            ..ReplayProgress::default()
        }
    }

    /// Counts the next copy in a partition.
    fn count_next_copy(&self, partition: i32) -> Option<u64> {
        let mut counts = self.counts.borrow_mut();
        let count = counts.entry(partition).or_insert(Some(0));
        *count = count.map(|count| count + 1);
        *count
    }

    /// Hands a copy to the client when the rate limits allow it and there is room in its queue.
    pub(super) fn send(
        &self,
        options: &Options,
        scope: &Scope,
        message: &BorrowedMessage<'_>,
        interrupt: &Interrupt,
    ) -> Result<(), CliError> {
        let lineage = Lineage {
            replay: options.name.clone(),
            topic: options.topic.clone(),
            partition: message.partition(),
            offset: message.offset(),
            count: self.count_next_copy(message.partition()),
            scope: Some(scope.clone()),
        };
        let mut copy: BaseRecord<'_, [u8], [u8]> =
            BaseRecord::to(&options.to).partition(message.partition());
        copy.key = message.key();
        copy.payload = message.payload();
        copy.headers = Some(lineage.append_to_headers(message));
        copy.timestamp = message
            .timestamp()
            .to_millis()
            .filter(|_| !options.timestamps_now)
            .map(sent_timestamp);
        self.throttle(&options.rate_limits, size(message), interrupt);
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

/// A producer that never skips or reorders a record. Resuming after the last copy depends on that.
fn gapless_producer(
    cluster: &Cluster,
    target: &TopicSettings,
) -> Result<BaseProducer<Deliveries>, CliError> {
    let mut config = cluster.config();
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

fn create(
    cluster: &Cluster,
    topic: &str,
    source: &TopicSettings,
    partitions: usize,
) -> Result<(), CliError> {
    // The copies keep their timestamps, so a time limit would soon delete those of old records.
    let mut settings = vec![("retention.ms".to_owned(), "-1".to_owned())];
    if let Some(source_bytes) = source.batch_bytes_max() {
        let bytes = (source_bytes + HEADER_BYTES_MAX).min(i32::MAX as u64);
        settings.push(("max.message.bytes".to_owned(), bytes.to_string()));
    }
    let new = NewTopic {
        name: topic,
        partitions: Some(i32::try_from(partitions).unwrap_or(i32::MAX)),
        replicas: None,
        settings: &settings,
    };
    match topics::create(cluster, &[new])?.into_iter().next() {
        Some(Err(refusal)) if refusal.code != RDKafkaErrorCode::TopicAlreadyExists => {
            Err(refusal.of("topic"))
        }
        _ => Ok(()),
    }
}

/// Fails if the topic would replace the original timestamps of the copies, or soon delete copies
/// because of them.
fn check_settings(settings: &TopicSettings, options: &Options) -> Result<(), CliError> {
    let age = options.selection.age();
    let why = if settings.has_append_times() {
        "it replaces the timestamps of records: add --timestamps-now if this is acceptable"
    } else if age
        .zip(settings.retention_ms())
        .is_some_and(|(age, kept)| age > kept)
    {
        "its retention.ms is shorter than the age of the records, so it would soon delete the \
         copies: raise it, or add --timestamps-now"
    } else {
        return Ok(());
    };
    Err(CliError::Refused {
        what: format!("topic {}", options.to),
        why: why.to_owned(),
    })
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

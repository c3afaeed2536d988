//! `klamm produce`: writes lines or JSON objects to a topic as records.

mod encoding;

use std::cell::Cell;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use clap::{Args, ValueEnum};
use klamm_model::wording::{counted, counted_were};
use klamm_view::record::Input;
use klamm_view::timestamp_unit;
use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::metadata::Metadata;
use rdkafka::producer::{BaseProducer, BaseRecord, DeliveryResult, Producer as _, ProducerContext};
use serde_json::json;

use self::encoding::{EncodeOptions, Encoders};
use crate::clock::Deadline;
use crate::cluster::{self, Cluster};
use crate::connection::{Connection, pair};
use crate::error::{CliError, error_text, reason};
use crate::interrupt::Interrupt;
use crate::lines::{LineEvent, Lines};
use crate::output::{Printer, note};
use crate::record::{self, sent_timestamp};

/// `klamm produce`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Produce {
    /// The topic to write to
    #[arg(
        default_value = "",
        hide_default_value = true,
        required_unless_present = "named_topic"
    )]
    topic: String,
    #[arg(short = 't', long = "topic", hide = true, conflicts_with = "topic")]
    named_topic: Option<String>,
    /// Read from this file instead of standard input
    #[arg(short, long, short_alias = 'l')]
    file: Option<PathBuf>,
    /// Format of each line: a value (line), or a JSON object as printed by `klamm consume --output
    /// json` (json)
    #[arg(long, value_enum, default_value = "line")]
    format: Format,
    /// The separator between key and value in a line, such as :
    #[arg(short = 'k', long, short_alias = 'K', value_name = "TEXT")]
    key_separator: Option<String>,
    /// A header to add to every record; repeatable
    #[arg(short = 'H', long = "header", value_name = "KEY=VALUE", value_parser = pair)]
    headers: Vec<(String, String)>,
    /// Send all records to this partition
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Compression of record batches
    #[arg(
        short = 'z',
        long,
        alias = "compression-codec",
        value_enum,
        default_value = "none"
    )]
    compression: Compression,
    /// Replicas that must have a record before it counts as delivered: all in-sync replicas (all),
    /// the leader (1), or none (0)
    #[arg(
        long,
        alias = "request-required-acks",
        value_enum,
        default_value = "all",
        allow_negative_numbers = true
    )]
    acks: Acks,
    /// Whether an unknown field has been reported.
    #[arg(skip)]
    has_warned: Cell<bool>,
    #[command(flatten)]
    encoding: EncodeOptions,
    // Must come last: its help heading applies to all arguments after it.
    #[command(flatten)]
    connection: Connection,
}

const EXAMPLES: &str = "Examples:\n  \
    echo hello | klamm produce greetings\n  \
    klamm produce orders --key-separator : < orders.txt\n  \
    klamm produce orders --format json --file orders.jsonl --compression zstd\n  \
    echo '{\"id\": 1}' | klamm produce orders --encode\n  \
    klamm topic create copy --partitions 6\n  \
    klamm consume orders --exit-at-end --output json | klamm produce copy --format json\n\n\
    JSON fields: key, value, headers [{key, value}], partition, timestamp (ms). Records keep their\n\
    partition, so a copy needs as many as the original. Binary data goes into key_base64 and\n\
    value_base64. A null value is a tombstone.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Line,
    Json,
}

/// Kafka's compression codecs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Compression {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Compression {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }
}

/// Replicas that must have a record before it counts as delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Acks {
    #[value(alias = "-1")]
    All,
    #[value(name = "1")]
    Leader,
    #[value(name = "0")]
    Nobody,
}

impl Acks {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Leader => "1",
            Self::Nobody => "0",
        }
    }
}

/// Longest wait for a line, or for room in the client's queue, before checking for an interrupt.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long a missing topic may take to appear, in case the cluster creates it on first use.
const TOPIC_CREATION_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of failed records that are reported one by one.
const REFUSAL_NOTES_MAX: u64 = 5;

impl Produce {
    pub(crate) fn run(mut self) -> Result<(), CliError> {
        self.topic = self.named_topic.take().unwrap_or(self.topic);
        if self.format == Format::Json && self.key_separator.is_some() {
            return Err(CliError::Usage(
                "--key-separator applies to --format line only; JSON objects have a key field"
                    .to_owned(),
            ));
        }
        if self.format == Format::Line
            && self.key_separator.is_none()
            && self.encoding.encodes_keys()
        {
            return Err(CliError::Usage(
                "there are no keys to encode: add --key-separator or --format json".to_owned(),
            ));
        }
        let cluster = Cluster::connect(&self.connection)?;
        // Before the topic is looked up, which may create it.
        let encoders = self.encoding.fetch(&self.topic, &self.connection)?;
        let producer = self.producer(&cluster)?;
        self.check_topic_exists(&cluster, &producer)?;
        // Without a second answer, librdkafka waits for half a second before it requests the id of
        // an idempotent producer. The answer itself is not needed.
        let _ = producer
            .client()
            .fetch_metadata(Some(&self.topic), cluster.timeout());
        let interrupt = Interrupt::catch()?;
        let lines = Lines::of(self.file.as_deref())?;
        let sent = self.send(&producer, &lines, &encoders, &interrupt);
        let deliveries = producer.context();
        // Records already sent still count, whatever ended the input.
        let flushed = producer.flush(self.connection.timeout);
        let delivered = deliveries.delivered.load(Ordering::Relaxed);
        let failed = deliveries.failed.load(Ordering::Relaxed);
        let unknown = u64::try_from(producer.in_flight_count()).unwrap_or(0);
        self.print_summary(delivered, failed + unknown)?;
        if unknown > 0 || deliveries.has_timed_out.load(Ordering::Relaxed) {
            note("records without an answer count as not delivered, but may have been written");
        }
        sent?;
        if interrupt.is_requested() {
            return Err(CliError::Interrupted(format!(
                "{} delivered",
                counted_were(delivered, "record")
            )));
        }
        if let Some((_, why)) = producer.client().fatal_error() {
            // Old brokers and strict permissions do not allow idempotent producers.
            return Err(CliError::Refused {
                what: "the idempotent producer has stopped".to_owned(),
                why: format!("{why}; -X enable.idempotence=false does without it"),
            });
        }
        if unknown > 0
            && let Err(error) = flushed
        {
            return Err(cluster.failed(counted(unknown, "record"), &error));
        }
        check_all_delivered(delivered, failed)
    }

    fn producer(&self, cluster: &Cluster) -> Result<BaseProducer<Deliveries>, CliError> {
        let mut config = cluster.config();
        if config.get("transactional.id").is_some() {
            let text = "this command writes no transactions: remove transactional.id";
            return Err(CliError::Usage(text.to_owned()));
        }
        for (key, value) in [
            ("acks", self.acks.name()),
            ("compression.type", self.compression.name()),
        ] {
            config.set(key, value);
        }
        let given = ["message.timeout.ms", "delivery.timeout.ms"];
        if given.iter().all(|key| config.get(key).is_none()) {
            let timeout = self.connection.timeout.as_millis().max(1);
            config.set("message.timeout.ms", timeout.to_string());
        }
        if self.acks == Acks::All && config.get("enable.idempotence").is_none() {
            // Otherwise a change of leaders could duplicate or reorder records.
            let mut idempotent = config.clone();
            idempotent.set("enable.idempotence", "true");
            // Other properties of the user may contradict it, such as retries=0. As in Kafka's
            // producer, they win.
            if let Ok(producer) = cluster::client_with(&idempotent, Deliveries::default()) {
                return Ok(producer);
            }
        }
        cluster::client_with(&config, Deliveries::default())
    }

    /// Fails early if the topic does not exist; otherwise each record would wait until it times
    /// out.
    fn check_topic_exists(
        &self,
        cluster: &Cluster,
        producer: &BaseProducer<Deliveries>,
    ) -> Result<(), CliError> {
        let deadline = Deadline::after(TOPIC_CREATION_TIMEOUT.min(self.connection.timeout));
        loop {
            let metadata = producer
                .client()
                .fetch_metadata(Some(&self.topic), cluster.timeout())
                .map_err(|error| cluster.failed(format!("topic {}", self.topic), &error))?;
            match partitions(&metadata) {
                Ok(count) => {
                    // The name may be a typing error.
                    if cluster.topic(&self.topic).is_err() {
                        note(&format!(
                            "topic {} did not exist, and the cluster has created it with its defaults; \
                             -X allow.auto.create.topics=false prevents that",
                            self.topic
                        ));
                    }
                    return self.check_partition_exists(count);
                }
                Err(why) if why == reason(RDKafkaErrorCode::TopicAuthorizationFailed) => {
                    let what = format!("topic {}", self.topic);
                    return Err(CliError::Refused { what, why });
                }
                Err(error) if deadline.has_passed() => {
                    return Err(CliError::Refused {
                        what: format!("topic {}", self.topic),
                        why: format!(
                            "{error}; create it with `klamm topic create {}`",
                            self.topic
                        ),
                    });
                }
                // The cluster may be creating it right now.
                Err(_) => producer.poll(INTERRUPT_CHECK_INTERVAL),
            }
        }
    }

    fn check_partition_exists(&self, count: usize) -> Result<(), CliError> {
        match self.partition.map(usize::try_from) {
            Some(Ok(partition)) if partition >= count => Err(CliError::Refused {
                what: format!("topic {}", self.topic),
                why: format!(
                    "it has no partition {partition}, only {}",
                    counted(count, "partition")
                ),
            }),
            _ => Ok(()),
        }
    }

    fn send(
        &self,
        producer: &BaseProducer<Deliveries>,
        lines: &Lines,
        encoders: &Encoders,
        interrupt: &Interrupt,
    ) -> Result<(), CliError> {
        let mut number = 0_u64;
        while !interrupt.is_requested() && producer.client().fatal_error().is_none() {
            producer.poll(Duration::ZERO);
            let line = match lines.next(INTERRUPT_CHECK_INTERVAL)? {
                LineEvent::Line(line) => line,
                LineEvent::Nothing => continue,
                LineEvent::End => break,
            };
            number += 1;
            let record = self
                .record(&line, encoders)
                .map_err(|problem| CliError::Refused {
                    what: format!("line {number}"),
                    why: problem,
                })?;
            if let Some(record) = record {
                self.enqueue(producer, &record, interrupt)?;
            }
        }
        Ok(())
    }

    /// The record in a line; `None` for an empty line between JSON objects.
    fn record(&self, line: &[u8], encoders: &Encoders) -> Result<Option<Input>, String> {
        let is_json = self.format == Format::Json || self.encoding.encodes_values();
        if is_json && line.trim_ascii().is_empty() {
            return Ok(None);
        }
        let mut record = match self.format {
            Format::Line => record::of_line(line, self.key_separator.as_deref())?,
            Format::Json => {
                let fields = klamm_view::json::fields(line)?;
                let (mut record, unknown) = Input::of_fields(&fields)?;
                timestamp_unit::check(&fields, record.timestamp)?;
                encoders.take_decoded(&fields, &mut record)?;
                if let Some(name) = unknown.filter(|_| !self.has_warned.replace(true)) {
                    note(&format!(
                        "the unknown field {name:?} is not sent, nor are any others"
                    ));
                }
                record
            }
        };
        encoders.encode(&mut record)?;
        record.partition = self.partition.or(record.partition);
        let ours = self.headers.iter();
        record
            .headers
            .extend(ours.map(|(key, value)| (key.clone(), Some(value.clone().into_bytes()))));
        Ok(Some(record))
    }

    /// Hands a record to the client. Waits while the client's queue is full.
    fn enqueue(
        &self,
        producer: &BaseProducer<Deliveries>,
        record: &Input,
        interrupt: &Interrupt,
    ) -> Result<(), CliError> {
        let mut waiting = base_record(&self.topic, record);
        loop {
            match producer.send(waiting) {
                Ok(()) => return Ok(()),
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), record)) => {
                    producer.poll(INTERRUPT_CHECK_INTERVAL);
                    if interrupt.is_requested() {
                        return Ok(());
                    }
                    waiting = record;
                }
                Err((error, _)) => {
                    producer
                        .context()
                        .refused(&crate::error::error_text(&error));
                    return Ok(());
                }
            }
        }
    }

    fn print_summary(&self, delivered: u64, failed: u64) -> Result<(), CliError> {
        let topic = &self.topic;
        let object = json!({"topic": topic, "delivered": delivered, "failed": failed});
        let mut sentence = match self.acks {
            Acks::Nobody => format!(
                "{} sent to {topic}, without confirmation",
                counted(delivered, "record")
            ),
            Acks::All | Acks::Leader => {
                format!("{} delivered to {topic}", counted(delivered, "record"))
            }
        };
        if failed > 0 {
            sentence.push_str(&format!(", {failed} not"));
        }
        Printer::new(self.connection.output).say(&object, &sentence)
    }
}

fn check_all_delivered(delivered: u64, failed: u64) -> Result<(), CliError> {
    match (delivered, failed) {
        (_, 0) => Ok(()),
        (0, failed) => Err(CliError::Refused {
            what: counted(failed, "record"),
            why: "none was delivered".to_owned(),
        }),
        (delivered, failed) => Err(CliError::Partly {
            failed,
            total: delivered + failed,
            what: "records were not delivered",
        }),
    }
}

/// Number of partitions of the only topic in `metadata`.
fn partitions(metadata: &Metadata) -> Result<usize, String> {
    let topic = metadata
        .topics()
        .first()
        .ok_or("the cluster does not know it")?;
    match topic.error() {
        Some(error) => Err(reason(error.into())),
        None if topic.partitions().is_empty() => Err("it has no partitions".to_owned()),
        None => Ok(topic.partitions().len()),
    }
}

fn base_record<'a>(topic: &'a str, record: &'a Input) -> BaseRecord<'a, [u8], [u8]> {
    let mut base = BaseRecord::to(topic);
    base.key = record.key.as_deref();
    base.payload = record.value.as_deref();
    base.partition = record.partition;
    base.timestamp = record.timestamp.map(sent_timestamp);
    if !record.headers.is_empty() {
        let headers = OwnedHeaders::new_with_capacity(record.headers.len());
        base.headers = Some(
            record
                .headers
                .iter()
                .fold(headers, |headers, (key, value)| {
                    headers.insert(Header {
                        key,
                        value: value.as_deref(),
                    })
                }),
        );
    }
    base
}

/// Counts delivered and failed records.
#[derive(Debug, Default)]
struct Deliveries {
    delivered: AtomicU64,
    failed: AtomicU64,
    has_timed_out: AtomicBool,
}

impl Deliveries {
    fn refused(&self, why: &str) {
        let before = self.failed.fetch_add(1, Ordering::Relaxed);
        if before < REFUSAL_NOTES_MAX {
            note(&format!("a record was not delivered: {why}"));
        }
    }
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
            Err((error, _)) => {
                if error.rdkafka_error_code() == Some(RDKafkaErrorCode::MessageTimedOut) {
                    self.has_timed_out.store(true, Ordering::Relaxed);
                }
                self.refused(&error_text(error));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::types::RDKafkaApiKey::InitProducerId;

    use super::*;
    use crate::mock::{Mock, NOT_ALLOWED, TOPIC};

    #[test]
    fn a_cluster_that_refuses_idempotent_producers_ends_the_command() {
        let mock = Mock::start();
        mock.0.request_errors(InitProducerId, &[NOT_ALLOWED]);
        let produce: Produce = mock.arguments(&[TOPIC, "--file=Cargo.toml"]);
        let refused = produce.run().expect_err("nothing is delivered");
        let refused = refused.to_string();
        let texts = ["authorization", "-X enable.idempotence=false"];
        assert!(texts.iter().all(|text| refused.contains(text)), "{refused}");
        let anyway = [TOPIC, "--file=Cargo.toml", "-Xenable.idempotence=false"];
        let produce: Produce = mock.arguments(&anyway);
        produce.run().expect("it is allowed");
    }
}

//! `klamm consume`: prints the records of a topic as text or JSON.

mod decoding;
mod template;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use klamm_model::SeekPosition;
use klamm_view::time::Window;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::error::KafkaError;
use rdkafka::message::BorrowedMessage;
use rdkafka::{Message as _, Offset, TopicPartitionList};

pub(crate) use self::decoding::GlueLookup;
use self::decoding::{DecodeOptions, DecodingPrinter};
pub(crate) use self::template::Template;
use crate::cluster::{self, Cluster, ErrorRecorder, Partition};
use crate::connection::Connection;
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::isolation::{self, Isolation};
use crate::output::Printer;
use crate::position;
use crate::record;

/// `klamm consume`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Consume {
    /// The topic to read from
    #[arg(
        default_value = "",
        hide_default_value = true,
        required_unless_present = "named_topic"
    )]
    topic: String,
    #[arg(short = 't', long = "topic", hide = true, conflicts_with = "topic")]
    named_topic: Option<String>,
    /// Where to start: beginning, end, an offset, -N for the last N offsets of each partition, a time
    /// such as 2026-11-25T10:00:00Z, or 10m for ten minutes ago. With a time, records with earlier
    /// timestamps are left out
    #[arg(
        long,
        alias = "offset",
        value_name = "POSITION",
        default_value = "beginning",
        allow_hyphen_values = true, value_parser = position::parse)]
    from: SeekPosition,
    /// The default; Kafka's tool needs this option for it
    #[arg(long = "from-beginning", hide = true, conflicts_with = "from")]
    _from_beginning: bool,
    /// Read only these partitions, such as 0,2
    #[arg(short, long, value_delimiter = ',', conflicts_with = "group")]
    partition: Vec<i32>,
    /// Read as a member of this consumer group: start at its committed offsets, and commit what was
    /// printed
    #[arg(short, long, short_alias = 'G')]
    group: Option<String>,
    /// Stop after this many records
    #[arg(short = 'n', long, short_alias = 'c', alias = "max-messages")]
    count: Option<u64>,
    /// Stop at the end of the partitions instead of waiting for new records
    #[arg(short, long)]
    exit_at_end: bool,
    /// Whether to include the records of open and aborted transactions (read_uncommitted) [default:
    /// read_committed]
    #[arg(long, alias = "isolation-level", value_enum)]
    isolation: Option<Isolation>,
    /// Format of a printed record: %s value, %k key, %h headers, %t topic, %p partition, %o offset,
    /// %T timestamp in ms, %D date, %% a percent sign; \n \t \0
    #[arg(short, long, default_value = r"%s\n")]
    format: Template,
    #[command(flatten)]
    decode: DecodeOptions,
    // Must come last: its help heading applies to all arguments after it.
    #[command(flatten)]
    connection: Connection,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm consume orders\n  \
    klamm consume orders --from end --format '%D %p:%o %k %s\\n'\n  \
    klamm consume orders --from 2026-11-25T10:00:00Z --count 10 --output json\n  \
    klamm consume orders --decode --format '%k %s\\n'\n  \
    klamm consume orders --group billing --exit-at-end\n\n\
    Without --exit-at-end or --count it runs until Ctrl-C. With --group, --from must be beginning\n\
    or end, and applies only to partitions without a committed offset.";

/// Longest wait for a record before checking for an interrupt.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl Consume {
    pub(crate) fn run(mut self, glue: GlueLookup) -> Result<(), CliError> {
        self.topic = self.named_topic.take().unwrap_or(self.topic);
        if let Some(isolation) = self.isolation {
            self.connection = isolation.apply(&self.connection);
        }
        let cluster = Cluster::connect(&self.connection)?;
        let topic = cluster.topic(&self.topic)?;
        let existing = Cluster::partitions(topic);
        let interrupt = Interrupt::catch()?;
        let consumer = match &self.group {
            Some(group) => self.member(&cluster, group)?,
            None => self.reader(&cluster, &existing)?,
        };
        let mut reading = ReadProgress {
            consumer: &consumer,
            cluster: &cluster,
            group: self.group.is_some(),
            at_end: BTreeSet::new(),
            printed: 0,
            decoding: self.decode.start(&self.topic, &self.connection, glue),
        };
        let read = self.read(&mut reading, &interrupt);
        if let Some(decoding) = reading.decoding.take() {
            decoding.finish();
        }
        if self.exit_at_end && read.is_ok() {
            self.note_open_transactions(&reading);
        }
        if self.group.is_some() {
            reading.commit(&self)?;
            consumer.unsubscribe();
        }
        read
    }

    /// Warns if reading has ended at an open transaction, before the real end of a partition.
    fn note_open_transactions(&self, reading: &ReadProgress<'_>) {
        let config = reading.cluster.config();
        if config.get(isolation::PROPERTY) != Some("read_uncommitted") {
            let partitions = reading.at_end.iter().map(|id| (self.topic.clone(), *id));
            let effect = "--isolation read_uncommitted shows them";
            isolation::note_open_transactions(
                &self.connection,
                &partitions.collect::<Vec<_>>(),
                effect,
            );
        }
    }

    /// A consumer of the chosen partitions that belongs to no group.
    fn reader(
        &self,
        cluster: &Cluster,
        existing: &[i32],
    ) -> Result<BaseConsumer<ErrorRecorder>, CliError> {
        let chosen = match self.partition.as_slice() {
            [] => existing,
            chosen => chosen,
        };
        if let Some(unknown) = chosen.iter().find(|id| !existing.contains(id)) {
            return Err(CliError::Refused {
                what: format!("topic {}", self.topic),
                why: format!("it has no partition {unknown}"),
            });
        }
        reader(cluster, &self.topic, chosen, &self.from)
    }

    /// A consumer that joins the group.
    fn member(
        &self,
        cluster: &Cluster,
        group: &str,
    ) -> Result<BaseConsumer<ErrorRecorder>, CliError> {
        let offset_reset = match self.from {
            SeekPosition::Beginning => "earliest",
            SeekPosition::End => "latest",
            SeekPosition::Offset(_) | SeekPosition::BeforeEnd(_) | SeekPosition::Time(_) => {
                return Err(CliError::Usage(format!(
                    "a group starts at its committed offsets: change them with `klamm group reset {group}`"
                )));
            }
        };
        let mut config = properties(cluster);
        for (key, value) in [
            ("group.id", group),
            ("auto.offset.reset", offset_reset),
            // Records that were read but not printed must be delivered again.
            ("enable.auto.offset.store", "false"),
            ("enable.auto.commit", "true"),
        ] {
            config.set(key, value);
        }
        let consumer: BaseConsumer<ErrorRecorder> = cluster::client(&config)?;
        consumer
            .subscribe(&[&self.topic])
            .map_err(|error| cluster.failed(format!("group {group}"), &error))?;
        Ok(consumer)
    }

    fn read(&self, reading: &mut ReadProgress<'_>, interrupt: &Interrupt) -> Result<(), CliError> {
        let mut printer = Printer::new(self.connection.output);
        let from = match self.from {
            SeekPosition::Time(millis) => Some(millis),
            _ => None,
        };
        let window = Window { from, until: None };
        while !interrupt.is_requested() && self.count.is_none_or(|count| reading.printed < count) {
            let Some(next) = reading.next(&mut printer)? else {
                continue;
            };
            match next {
                Ok(message) if !window.contains(message.timestamp().to_millis()) => {}
                Ok(message) => self.print(&mut printer, reading, &message)?,
                Err(KafkaError::PartitionEOF(partition)) => {
                    reading.at_end.insert(partition);
                    if self.exit_at_end && reading.is_at_end()? {
                        break;
                    }
                }
                Err(error) => reading.ignore_if_transient(self, &error)?,
            }
        }
        printer.flush()
    }

    fn print(
        &self,
        printer: &mut Printer,
        reading: &mut ReadProgress<'_>,
        message: &BorrowedMessage<'_>,
    ) -> Result<(), CliError> {
        if let Some(decoding) = &mut reading.decoding {
            decoding.print(printer, &self.format, message)?;
        } else if printer.is_json() {
            printer.raw(&record::json_line(message))?;
        } else {
            printer.raw(&self.format.fill(message))?;
        }
        reading.printed += 1;
        if reading.group {
            // Fails only if the partition has just moved to another member, which will read the
            // record again.
            let _ = reading.consumer.store_offset_from_message(message);
        }
        Ok(())
    }
}

/// A consumer of some partitions that belongs to no group. It reports the end of each.
pub(crate) fn reader(
    cluster: &Cluster,
    topic: &str,
    chosen: &[i32],
    from: &SeekPosition,
) -> Result<BaseConsumer<ErrorRecorder>, CliError> {
    let chosen: Vec<Partition> = chosen.iter().map(|id| (topic.to_owned(), *id)).collect();
    let mut begin_at = TopicPartitionList::new();
    for ((topic, id), offset) in chosen
        .iter()
        .zip(position::offsets(from, cluster, &chosen)?)
    {
        begin_at
            .add_partition_offset(topic, *id, Offset::Offset(offset))
            .map_err(|error| cluster.failed("offsets", &error))?;
    }
    let consumer: BaseConsumer<ErrorRecorder> = cluster::client(&properties(cluster))?;
    consumer
        .assign(&begin_at)
        .map_err(|error| cluster.failed(format!("topic {topic}"), &error))?;
    Ok(consumer)
}

fn properties(cluster: &Cluster) -> rdkafka::ClientConfig {
    let mut config = cluster.config();
    config.set("enable.partition.eof", "true");
    config.set("enable.auto.commit", "false");
    config.set("allow.auto.create.topics", "false");
    let defaults = [
        // librdkafka requires a group id even of a consumer that joins no group.
        ("group.id", "klamm-consume"),
        // Continue with the oldest record if retention has deleted the next one.
        ("auto.offset.reset", "earliest"),
    ];
    for (key, value) in defaults {
        if config.get(key).is_none() {
            config.set(key, value);
        }
    }
    config
}

/// Progress of reading.
struct ReadProgress<'a> {
    consumer: &'a BaseConsumer<ErrorRecorder>,
    cluster: &'a Cluster,
    group: bool,
    /// Partitions whose end was reached. Records written to them after that are not waited for.
    at_end: BTreeSet<i32>,
    printed: u64,
    /// `None` if records are printed as they are.
    decoding: Option<DecodingPrinter>,
}

impl<'a> ReadProgress<'a> {
    /// The next record or error from the client. Flushes the output before waiting for one.
    fn next(
        &self,
        printer: &mut Printer,
    ) -> Result<Option<Result<BorrowedMessage<'a>, KafkaError>>, CliError> {
        if let Some(next) = self.consumer.poll(Duration::ZERO) {
            return Ok(Some(next));
        }
        printer.flush()?;
        Ok(self.consumer.poll(INTERRUPT_CHECK_INTERVAL))
    }

    fn is_at_end(&self) -> Result<bool, CliError> {
        let assigned = self
            .consumer
            .assignment()
            .map_err(|error| self.cluster.failed("partitions", &error))?;
        let assigned = assigned.elements();
        let at_end = |partition| self.at_end.contains(&partition);
        Ok(!assigned.is_empty() && assigned.iter().all(|element| at_end(element.partition())))
    }

    /// Ignores errors that the client recovers from, such as an unreachable broker. Returns all
    /// others.
    fn ignore_if_transient(&self, consume: &Consume, error: &KafkaError) -> Result<(), CliError> {
        let recorder = self.consumer.client().context();
        match error {
            KafkaError::MessageConsumption(_) if !recorder.is_refused() => {
                // librdkafka also looks for the coordinator of a group that it does not join.
                let denied = Some(rdkafka::error::RDKafkaErrorCode::GroupAuthorizationFailed);
                if is_permanent(error) || self.group && error.rdkafka_error_code() == denied {
                    let what = format!("topic {}", consume.topic);
                    return Err(self.cluster.failed(what, error));
                }
                Ok(())
            }
            error => Err(CliError::Refused {
                what: format!("topic {}", consume.topic),
                why: recorder.last_error().unwrap_or_else(|| error.to_string()),
            }),
        }
    }

    /// Commits the offsets of the printed records, if there are any.
    fn commit(&self, consume: &Consume) -> Result<(), CliError> {
        if self.printed == 0 {
            return Ok(());
        }
        let what = || format!("group {}", consume.group.as_deref().unwrap_or_default());
        self.consumer
            .commit_consumer_state(CommitMode::Sync)
            .or_else(|error| match error.rdkafka_error_code() {
                // The automatic commit has already committed them.
                Some(rdkafka::error::RDKafkaErrorCode::NoOffset) => Ok(()),
                _ => Err(self.cluster.failed(what(), &error)),
            })
    }
}

/// Whether the error is permanent, so that waiting does not help.
pub(crate) fn is_permanent(error: &KafkaError) -> bool {
    use rdkafka::error::RDKafkaErrorCode as Code;
    matches!(
        error.rdkafka_error_code(),
        Some(
            Code::UnknownTopicOrPartition
                | Code::UnknownTopic
                | Code::UnknownPartition
                | Code::TopicAuthorizationFailed
                | Code::InvalidGroupId
        )
    )
}

#[cfg(test)]
mod tests {
    use rdkafka::types::RDKafkaApiKey::Fetch;

    use super::*;
    use crate::mock::{Mock, OUT_OF_RANGE, TOPIC};

    #[test]
    fn the_oldest_record_follows_those_that_retention_has_deleted() {
        let mock = Mock::start();
        mock.fill(1);
        mock.0.request_errors(Fetch, &[OUT_OF_RANGE]);
        let consume: Consume = mock.arguments(&[TOPIC]);
        let consumer = consume.reader(&mock.connect(), &[0]).expect("it exists");
        let first = std::iter::repeat_with(|| consumer.poll(INTERRUPT_CHECK_INTERVAL))
            .flatten()
            .next();
        let first = first
            .expect("it is endless")
            .expect("not the end of the partition");
        assert_eq!(first.offset(), 0);
    }
}

//! Reads ranges of offsets from partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{BorrowedMessage, Message as _};
use rdkafka::{Offset, TopicPartitionList};

use super::gaps::{Gaps, log_starts, partitions};
use super::lineage::Lineage;
use super::progress::Progress;
use super::selection::Selection;
use crate::cluster::{self, Cluster, END, ErrorRecorder};
use crate::connection::Connection;
use crate::consume::is_permanent;
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::isolation;

/// Longest wait for a record before checking for an interrupt.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A range of offsets of a partition; `to` is not included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) partition: i32,
    pub(super) from: i64,
    pub(super) to: i64,
}

/// Returns a warning if one of the ranges ends early, at an open transaction.
pub(super) fn open_transaction_warning(
    connection: &Connection,
    topic: &str,
    spans: &[Span],
) -> Option<String> {
    let partitions = partitions(topic, spans);
    let unstable = match isolation::unstable_offsets(connection, &partitions) {
        Ok(unstable) => unstable,
        Err(error) => return Some(format!("cannot check for open transactions: {error}")),
    };
    let mut ranges = spans.iter().zip(&partitions);
    let (span, _) = ranges.find(|(span, partition)| {
        unstable
            .get(partition)
            .is_some_and(|unstable| unstable.start == span.to)
    })?;
    Some(format!(
        "{topic}-{} has an open transaction at offset {}, and later records were not looked at",
        span.partition, span.to
    ))
}

/// The records to read.
pub(super) struct ReadPlan<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) topic: &'a str,
    pub(super) selection: &'a Selection,
    pub(super) spans: &'a [Span],
    /// Whether to skip copies made by earlier replays.
    pub(super) skips_copies: bool,
}

impl ReadPlan<'_> {
    /// Calls `handle` for each selected record, with the index of its partition in `spans`. Returns the partitions
    /// in which retention was faster.
    pub(super) fn for_each_record(
        &self,
        mut progress: Progress<'_>,
        interrupt: &Interrupt,
        mut handle: impl FnMut(usize, &BorrowedMessage<'_>) -> Result<(), CliError>,
    ) -> Result<Gaps, CliError> {
        let mut source = Source::open(self.cluster, self.topic, self.spans)?;
        while !interrupt.is_requested() {
            match source.next()? {
                ReadOutcome::Record(index, message) => {
                    let is_copy = self.skips_copies && Lineage::of(&message).is_some();
                    if !is_copy && self.selection.matches(&message) {
                        handle(index, &message)?;
                    }
                }
                ReadOutcome::Nothing => {}
                ReadOutcome::End => break,
            }
            progress.update(source.passed())?;
        }
        progress.finish();
        Ok(source.gaps)
    }
}

/// See the [module](self).
pub(super) struct Source<'a> {
    cluster: &'a Cluster,
    topic: String,
    consumer: BaseConsumer<ErrorRecorder>,
    spans: &'a [Span],
    /// The partitions that are not read to the end yet.
    unfinished: BTreeMap<i32, Cursor>,
    /// The records that were deleted before they could be read.
    gaps: Gaps,
    /// Whether the client has stopped reading a partition, because it lacks the next offset.
    is_out_of_range: bool,
}

/// The read position in one partition.
struct Cursor {
    span_index: usize,
    next_offset: i64,
}

/// The result of reading.
pub(super) enum ReadOutcome<'a> {
    /// A record, with the index of its partition in `spans`.
    Record(usize, BorrowedMessage<'a>),
    /// No record yet.
    Nothing,
    /// All partitions are read to the end.
    End,
}

impl<'a> Source<'a> {
    pub(super) fn open(
        cluster: &'a Cluster,
        topic: &str,
        spans: &'a [Span],
    ) -> Result<Self, CliError> {
        let mut config = cluster.config();
        config.set("enable.partition.eof", "true");
        // A follower may report its end before it has all records of the span.
        config.remove("client.rack");
        config.set("enable.auto.commit", "false");
        // The client must not skip deleted records by itself, because they have to be reported.
        config.set("auto.offset.reset", "error");
        // librdkafka requires a group id even of a consumer that joins no group.
        config.set("group.id", "klamm-replay");
        let consumer: BaseConsumer<ErrorRecorder> = cluster::client(&config)?;
        let spans_left = spans
            .iter()
            .enumerate()
            .filter(|(_, span)| span.from < span.to);
        let unfinished: BTreeMap<_, _> = spans_left
            .map(|(span_index, span)| {
                let cursor = Cursor {
                    span_index,
                    next_offset: span.from,
                };
                (span.partition, cursor)
            })
            .collect();
        let source = Self {
            cluster,
            topic: topic.to_owned(),
            consumer,
            spans,
            unfinished,
            gaps: Gaps::default(),
            is_out_of_range: false,
        };
        source.assign()?;
        Ok(source)
    }

    /// Lets the client read from the cursors on.
    fn assign(&self) -> Result<(), CliError> {
        let mut begin_at = TopicPartitionList::new();
        let topic = &self.topic;
        let failed = |error: KafkaError| self.cluster.failed(format!("topic {topic}"), &error);
        for (partition, cursor) in &self.unfinished {
            let from = Offset::Offset(cursor.next_offset);
            begin_at
                .add_partition_offset(topic, *partition, from)
                .map_err(failed)?;
        }
        self.consumer.assign(&begin_at).map_err(failed)
    }

    /// Continues after an offset was out of range. The error does not say in which partition.
    fn skip_deleted(&mut self) -> Result<(), CliError> {
        let log_starts = log_starts(self.cluster, &self.topic, self.spans)?;
        let log_ends = self
            .cluster
            .offsets(&partitions(&self.topic, self.spans), END)?;
        for (partition, cursor) in &mut self.unfinished {
            let log_start = log_starts[cursor.span_index];
            if cursor.next_offset < log_start {
                self.gaps.note(*partition, log_start);
                cursor.next_offset = log_start;
            }
            // Waiting for the offset would end with other records, or never.
            if cursor.next_offset > log_ends[cursor.span_index] {
                return Err(CliError::Refused {
                    what: format!("{}-{partition}", self.topic),
                    why: format!(
                        "it no longer has offset {}: it was truncated or created again",
                        cursor.next_offset
                    ),
                });
            }
        }
        let spans = self.spans;
        self.unfinished
            .retain(|_, cursor| cursor.next_offset < spans[cursor.span_index].to);
        self.assign()
    }

    /// The number of offsets that have been passed.
    pub(super) fn passed(&self) -> u64 {
        let passed = self.spans.iter().map(|span| {
            let position = self
                .unfinished
                .get(&span.partition)
                .map_or(span.to, |cursor| cursor.next_offset);
            u64::try_from(position - span.from).unwrap_or(0)
        });
        passed.sum()
    }

    /// # Errors
    /// The error is permanent. Unreachable brokers are waited for instead.
    pub(super) fn next(&mut self) -> Result<ReadOutcome<'_>, CliError> {
        if self.unfinished.is_empty() {
            return Ok(ReadOutcome::End);
        }
        if std::mem::take(&mut self.is_out_of_range) {
            self.skip_deleted()?;
            return Ok(ReadOutcome::Nothing);
        }
        let message = match self.consumer.poll(INTERRUPT_CHECK_INTERVAL) {
            None => return Ok(ReadOutcome::Nothing),
            Some(Err(KafkaError::PartitionEOF(partition))) => {
                // The last offsets of a partition may have no records, so the end is reached here.
                self.unfinished.remove(&partition);
                return Ok(ReadOutcome::Nothing);
            }
            Some(Err(KafkaError::MessageConsumption(RDKafkaErrorCode::AutoOffsetReset))) => {
                self.is_out_of_range = true;
                return Ok(ReadOutcome::Nothing);
            }
            Some(Err(error)) if is_permanent(&error) => {
                let what = format!("topic {}", self.topic);
                return Err(self.cluster.failed(what, &error));
            }
            Some(Err(_)) => return Ok(ReadOutcome::Nothing),
            Some(Ok(message)) => message,
        };
        let Some(cursor) = self.unfinished.get_mut(&message.partition()) else {
            return Ok(ReadOutcome::Nothing);
        };
        // After a new assignment, the client may still return records of the old one.
        if message.offset() < cursor.next_offset {
            return Ok(ReadOutcome::Nothing);
        }
        let index = cursor.span_index;
        let to = self.spans[index].to;
        cursor.next_offset = message.offset() + 1;
        if cursor.next_offset >= to {
            self.unfinished.remove(&message.partition());
        }
        match message.offset() < to {
            true => Ok(ReadOutcome::Record(index, message)),
            false => Ok(ReadOutcome::Nothing),
        }
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::types::RDKafkaApiKey::Fetch;

    use super::*;
    use crate::mock::{Mock, NO_ERROR, OUT_OF_RANGE, TOPIC};

    #[test]
    fn each_record_is_read_once_although_an_offset_is_out_of_range_for_a_moment() {
        let mock = Mock::start();
        mock.fill(3);
        let cluster = mock.connect();
        let spans = [Span {
            partition: 0,
            from: 0,
            to: 6,
        }];
        // The first batch is read. Then the client stops, and is assigned again.
        mock.0.request_errors(Fetch, &[NO_ERROR, OUT_OF_RANGE]);
        let mut source = Source::open(&cluster, TOPIC, &spans).expect("it opens");
        let mut read = Vec::new();
        loop {
            match source.next().expect("it continues") {
                ReadOutcome::Record(_, message) => read.push(message.offset()),
                ReadOutcome::Nothing => {}
                ReadOutcome::End => break,
            }
        }
        assert_eq!(read, [0, 1, 2, 3, 4, 5]);
    }
}

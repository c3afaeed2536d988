//! Why a produced batch is refused, with Kafka's error codes and messages.

use klamm_model::compression::{InflateError, UnreadableFrame};
use klamm_model::record_batch::{BatchError, LegacyError, RecordError};
use klamm_model::{Offset, Timestamp, TopicPartition};

use crate::ErrorCode;

/// Why the records of a partition were refused. [`Display`](std::fmt::Display) gives the reason
/// without the partition; [`message`](Self::message) is the text for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProduceError {
    /// There is no complete batch.
    #[error(
        "Produce requests with version {version} must have at least one record batch per partition"
    )]
    NoBatch {
        /// The request's version.
        version: i16,
    },
    /// There is more than one batch.
    #[error(
        "Produce requests with version {version} are only allowed to contain exactly one record \
         batch per partition"
    )]
    SeveralBatches {
        /// The request's version.
        version: i16,
    },
    /// The batch has a format older than v2.
    #[error(
        "Produce requests with version {version} are only allowed to contain record batches with \
         magic version 2"
    )]
    OldFormat {
        /// The request's version.
        version: i16,
    },
    /// The entries of an old producer cannot be converted.
    #[error("Records cannot be read: {0}")]
    Legacy(LegacyError),
    /// The client's protocol version does not support zstd (KIP-110).
    #[error("Produce requests with version {version} are not allowed to use ZStandard compression")]
    ZstdTooEarly {
        /// The request's version.
        version: i16,
    },
    /// The bytes are not a batch, or the checksum is wrong.
    #[error("Record is corrupt: {0}")]
    Corrupt(BatchError),
    /// The batch exceeds `max.message.bytes`.
    #[error(
        "The record batch size is {size_bytes} bytes which exceeds the maximum configured value \
         of {max_bytes}"
    )]
    TooLarge {
        /// Size of the batch, including its header.
        size_bytes: usize,
        /// `max.message.bytes`.
        max_bytes: usize,
    },
    /// The base offset is not 0.
    #[error("The baseOffset of the record batch should be 0, but it is {0}")]
    BaseOffset(Offset),
    /// The offsets are out of range.
    #[error("Batch has an invalid offset range: {0}")]
    OffsetRange(BatchError),
    /// The record count is not positive.
    #[error("Invalid reported count for record batch: {0}")]
    Count(i32),
    /// The offsets and the record count do not match.
    #[error(
        "Inconsistent batch offset range [0, {last_offset_delta}] and count of records {count}"
    )]
    CountMismatch {
        /// The batch's last offset delta.
        last_offset_delta: i32,
        /// The batch's record count.
        count: i32,
    },
    /// The control bit is set.
    #[error("Clients are not allowed to write control records")]
    Control,
    /// The batch has a producer id, but no sequence number.
    #[error("Invalid sequence number {sequence} in record batch with producerId {producer_id}")]
    Sequence {
        /// The batch's producer id.
        producer_id: i64,
        /// The batch's base sequence.
        sequence: i32,
    },
    /// Kafka has not defined this codec number.
    #[error("Unknown compression type")]
    UnknownCodec,
    /// The records cannot be decompressed, or are malformed.
    #[error("Records cannot be read: {0}")]
    Records(RecordError),
    /// Java consumers could not decompress the records.
    #[error("{0}")]
    Frame(UnreadableFrame),
    /// A record exceeds `max.decompressed.message.bytes`.
    #[error(
        "Record {index} has {size_bytes} bytes when decompressed, which exceeds \
         max.decompressed.message.bytes={max_bytes}"
    )]
    RecordTooLarge {
        /// Position of the record in the batch, from 0.
        index: i32,
        /// Decompressed size of the record, without its length field.
        size_bytes: usize,
        /// `max.decompressed.message.bytes`.
        max_bytes: usize,
    },
    /// The producer has set the timestamp type to `LogAppendTime`, which only the broker may do.
    #[error(
        "Invalid timestamp type in record batch. Producer should not set timestamp type to \
         LogAppendTime."
    )]
    TimestampType,
    /// Some records are invalid, so the whole batch is refused.
    #[error("{}", summary(.0))]
    Faulty(Vec<RecordFault>),
    /// Some records lack a schema id that the topic accepts.
    #[error("{}", schema_summary(.0))]
    WrongSchemas(Vec<SchemaFault>),
    /// The schema ids of some records cannot be checked at the moment.
    #[error("{}", schema_summary(.0))]
    UncheckedSchemas(Vec<SchemaFault>),
}

/// A record whose schema id is not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaFault {
    /// Position of the record in the batch, from 0.
    pub index: i32,
    /// The text for the client.
    pub reason: String,
}

/// An invalid record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordFault {
    /// Position of the record in the batch, from 0.
    pub index: i32,
    /// The reason.
    pub kind: RecordFaultKind,
}

/// Why a record is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordFaultKind {
    /// The record has no key, but the topic is compacted.
    #[error("Compacted topic cannot accept message without key")]
    NoKey,
    /// The timestamp is too far in the past or future.
    #[error(
        "Timestamp {timestamp} of message is out of range. The timestamp should be within \
         [{earliest}, {latest}]"
    )]
    Timestamp {
        /// The record's timestamp.
        timestamp: Timestamp,
        /// The earliest timestamp that the topic accepts.
        earliest: Timestamp,
        /// The latest timestamp that the topic accepts.
        latest: Timestamp,
    },
}

impl ProduceError {
    /// Classifies an error of parsing the first batch as Kafka does. Kafka ignores an incomplete
    /// batch, so the result for one is `no_batch`.
    pub(super) fn of_first_batch(error: BatchError, no_batch: Self, version: i16) -> Self {
        match error {
            BatchError::Truncated { .. } => no_batch,
            BatchError::Magic(0 | 1) => Self::OldFormat { version },
            BatchError::Offsets { .. } => Self::OffsetRange(error),
            error => Self::Corrupt(error),
        }
    }

    /// Kafka's error code.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::NoBatch { .. }
            | Self::SeveralBatches { .. }
            | Self::OldFormat { .. }
            | Self::BaseOffset(_)
            | Self::OffsetRange(_)
            | Self::Count(_)
            | Self::CountMismatch { .. }
            | Self::Control
            | Self::Sequence { .. }
            | Self::UnknownCodec
            | Self::Frame(_)
            | Self::Legacy(LegacyError::Truncated | LegacyError::Malformed(_))
            | Self::RecordTooLarge { .. } => ErrorCode::InvalidRecord,
            Self::ZstdTooEarly { .. } => ErrorCode::UnsupportedCompressionType,
            Self::Corrupt(_) | Self::Legacy(LegacyError::Checksum) => ErrorCode::CorruptMessage,
            Self::TooLarge { .. } | Self::Legacy(LegacyError::TooLarge(_)) => {
                ErrorCode::MessageTooLarge
            }
            Self::Records(error) => code_of_records(error),
            Self::TimestampType => ErrorCode::InvalidTimestamp,
            Self::Faulty(faults) if faults.iter().any(RecordFault::is_of_time) => {
                ErrorCode::InvalidTimestamp
            }
            Self::Faulty(_) | Self::WrongSchemas(_) => ErrorCode::InvalidRecord,
            // All clients retry after this error, and know that nothing was written.
            Self::UncheckedSchemas(_) => ErrorCode::NotEnoughReplicas,
        }
    }

    /// The message for the client, sent from version 8 on.
    pub fn message(&self, partition: &TopicPartition) -> String {
        match self {
            Self::Faulty(_)
            | Self::WrongSchemas(_)
            | Self::UncheckedSchemas(_)
            | Self::NoBatch { .. }
            | Self::SeveralBatches { .. }
            | Self::Frame(_)
            | Self::RecordTooLarge { .. } => self.to_string(),
            _ => format!("{self} in topic partition {partition}"),
        }
    }

    /// The position and the reason of each refused record, sent from version 8 on (KIP-467).
    pub fn record_errors(&self) -> Vec<(i32, String)> {
        if let Self::WrongSchemas(faults) | Self::UncheckedSchemas(faults) = self {
            return faults
                .iter()
                .map(|fault| (fault.index, fault.reason.clone()))
                .collect();
        }
        let faults = self.record_faults().iter();
        faults
            .map(|fault| (fault.index, fault.kind.to_string()))
            .collect()
    }

    /// The records that break Kafka's own rules.
    pub fn record_faults(&self) -> &[RecordFault] {
        match self {
            Self::Faulty(faults) => faults,
            _ => &[],
        }
    }
}

impl RecordFault {
    fn is_of_time(&self) -> bool {
        matches!(self.kind, RecordFaultKind::Timestamp { .. })
    }
}

/// The error code for unreadable records. Their checksum is valid, so repeating the request is
/// useless, but clients would retry after `CorruptMessage`.
fn code_of_records(error: &RecordError) -> ErrorCode {
    match error {
        RecordError::UnknownCodec
        | RecordError::Malformed { .. }
        | RecordError::Inflate(InflateError::Damaged { .. }) => ErrorCode::InvalidRecord,
        RecordError::Inflate(InflateError::TooLarge(_)) => ErrorCode::MessageTooLarge,
    }
}

fn summary(faults: &[RecordFault]) -> String {
    if faults.iter().any(RecordFault::is_of_time) {
        return "One or more records have been rejected due to invalid timestamp".to_owned();
    }
    format!(
        "One or more records have been rejected due to {} record errors in total",
        faults.len()
    )
}

/// Quotes the first reason, since many clients do not show those of single records.
fn schema_summary(faults: &[SchemaFault]) -> String {
    let summary = |fault: &SchemaFault| {
        format!(
            "Record {} of the batch is refused: {}",
            fault.index, fault.reason
        )
    };
    faults.first().map(summary).unwrap_or_default()
}

//! A record on its way into a log, and its outcome.

use std::borrow::Cow;

use bytes::Bytes;
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{Offset, PartitionIndex, ProducerEpoch, ProducerId, Timestamp};
use klamm_protocol::ErrorCode;

/// A record to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Not negative.
    pub timestamp: Timestamp,
    /// The key.
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// The names and values of the headers.
    pub headers: Vec<(Cow<'static, str>, Option<Bytes>)>,
}

/// The fields of an idempotent producer's batch by which a log recognises a duplicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The producer.
    pub id: ProducerId,
    /// A newer epoch fences the batches of older ones.
    pub epoch: ProducerEpoch,
    /// The number of records that the partition has received in this epoch.
    pub sequence: i32,
}

/// The place and time at which a record was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset.
    pub offset: Offset,
    /// The time in the log, which differs from the record's if the topic has `LogAppendTime`.
    pub timestamp: Timestamp,
}

/// Why a record was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}{}", if *.may_be_written { "; the record may have been written" } else { "" })]
pub struct ProduceError {
    /// The last error.
    pub code: ErrorCode,
    /// The broker's message, or else the standard text for `code`.
    pub message: String,
    /// Whether the outcome of an attempt is unknown.
    pub may_be_written: bool,
}

impl Record {
    /// An upper bound of the record's size in a batch.
    pub fn size_bytes(&self) -> usize {
        /// The largest encoding of a record's lengths, attributes and deltas.
        const RECORD_OVERHEAD: usize = 36;
        /// The largest encoding of a header's two lengths.
        const HEADER_OVERHEAD: usize = 10;
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers = self.headers.iter();
        let headers = headers.map(|(name, value)| HEADER_OVERHEAD + name.len() + length(value));
        RECORD_OVERHEAD + length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }
}

impl ProduceError {
    pub(crate) fn new(code: ErrorCode, message: Option<&str>) -> Self {
        let message = message.filter(|text| !text.is_empty());
        Self {
            code,
            message: message.unwrap_or(code.message()).to_owned(),
            may_be_written: false,
        }
    }

    /// The sequence that the log expects instead of the one that it has refused. Kafka's protocol
    /// has no field for it, so it is read from the message of our own broker.
    pub fn expected_sequence(&self) -> Option<i32> {
        let (_, last) = self.message.rsplit_once("last_sequence=")?;
        Some(last.parse::<i32>().ok()?.checked_add(1).unwrap_or(0))
    }
}

/// Encodes at least one record.
pub(crate) fn batch_of<'a>(
    records: impl Iterator<Item = &'a Record> + Clone,
    stamp: Stamp,
) -> Bytes {
    let mut builder = BatchBuilder::new().producer(stamp.id, stamp.epoch, stamp.sequence);
    builder.reserve(records.clone().map(Record::size_bytes).sum());
    let mut headers = Vec::new();
    for record in records {
        headers.clear();
        let record_headers = record.headers.iter();
        headers.extend(record_headers.map(|(name, value)| (&**name, value.as_deref())));
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        builder.append(record.timestamp, key, value, &headers);
    }
    builder.build().to_bytes()
}

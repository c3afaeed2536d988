//! The records of `__transaction_state`, identical to those of Kafka 4.4.
//!
//! There is one kind of key, with the number 0 (`TransactionLogKey`). Values
//! (`TransactionLogValue`) are written in version 1, the flexible format. Versions 0 and 1 can be
//! read.

use std::collections::BTreeSet;
use std::fmt;

use bytes::Bytes;
use klamm_model::{
    PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicName, TopicPartition,
};

use super::RecordError;
use super::wire::{Reader, Writer};
use crate::LogRecord;

/// A decoded record of `__transaction_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionRecord {
    /// The transactional id.
    pub transactional_id: String,
    /// The new state of the id; `None` deletes the id.
    pub value: Option<Transaction>,
}

impl TransactionRecord {
    /// Decodes a record; `None` if it is of a kind that this broker does not support.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, RecordError> {
        let mut reader = Reader::new(key);
        if reader.i16()? != TRANSACTION_KEY {
            return Ok(None);
        }
        Ok(Some(Self {
            transactional_id: reader.string()?,
            value: value.map(Transaction::decode).transpose()?,
        }))
    }
}

const TRANSACTION_KEY: i16 = 0;

/// The record that stores the state of a transactional id; `None` deletes it.
///
/// Panics if the id exceeds [`STRING_LENGTH_MAX`](super::STRING_LENGTH_MAX).
pub fn transaction_record(transactional_id: &str, value: Option<&Transaction>) -> LogRecord {
    let mut key = Writer::new(TRANSACTION_KEY);
    key.string(transactional_id);
    LogRecord {
        key: key.finish(),
        value: value.map(Transaction::encode),
    }
}

/// The state of a transactional id, with its current or last transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The producer id.
    pub producer_id: ProducerId,
    /// The producer epoch. While a transaction of [`TransactionVersion::V2`] ends, this is already
    /// the epoch of the next one.
    pub epoch: ProducerEpoch,
    /// The producer id before the last change of the state.
    pub previous_producer_id: Option<ProducerId>,
    /// The producer id of the next transaction, while the last one with the current producer id is
    /// ending.
    pub next_producer_id: Option<ProducerId>,
    /// Whether a producer received the current epoch in exchange for the previous one. If the
    /// response was lost, the producer asks again with the previous epoch. Kafka 4.4 forgets this
    /// when the coordinator moves, and then fences the producer.
    pub renewed: bool,
    /// How long a transaction may take, in ms.
    pub timeout_ms: i32,
    /// The state.
    pub state: TransactionState,
    /// The partitions of the transaction.
    pub partitions: BTreeSet<TopicPartition>,
    /// The time of the last change.
    pub changed: Timestamp,
    /// The start of the last transaction; `None` if there was none since the producer was
    /// initialized.
    pub started: Option<Timestamp>,
    /// The protocol of the last transaction.
    pub version: TransactionVersion,
}

/// The state of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransactionState {
    /// The producer was initialized, and has no transaction yet.
    Empty,
    /// The transaction has partitions.
    Ongoing,
    /// The commit is decided, but not marked in all partitions.
    PrepareCommit,
    /// The abort is decided, but not marked in all partitions.
    PrepareAbort,
    /// The transaction is committed.
    CompleteCommit,
    /// The transaction is aborted.
    CompleteAbort,
}

impl TransactionState {
    /// All states, in the order of their numbers in records.
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// Kafka's name of the state, which tools use as a filter.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    fn decode(status: i8) -> Result<Self, RecordError> {
        usize::try_from(status)
            .ok()
            .and_then(|index| Self::ALL.get(index).copied())
            .ok_or(RecordError::Malformed)
    }
}

impl fmt::Display for TransactionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The protocol of a transaction (`transaction.version`), which depends on the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransactionVersion {
    /// A producer keeps its epoch until it is initialized again.
    V1,
    /// The epoch increases with each transaction, so that late requests are recognized (KIP-890).
    V2,
}

// The tags of TransactionLogValue.
const PREVIOUS_PRODUCER_ID_TAG: u32 = 0;
const NEXT_PRODUCER_ID_TAG: u32 = 1;
const VERSION_TAG: u32 = 2;
/// Our own tag for [`Transaction::renewed`], far above those of Kafka. Kafka skips it.
const RENEWED_TAG: u32 = 1_000;

/// The number of [`TransactionVersion::V2`] in records. Kafka stores the other version as 0.
const VERSION_2: i16 = 2;

impl Transaction {
    fn decode(value: &[u8]) -> Result<Self, RecordError> {
        let mut reader = Reader::new(value);
        let version = reader.i16()?;
        if !(0..=1).contains(&version) {
            return Err(RecordError::UnknownVersion(version));
        }
        let is_flexible = version >= 1;
        let mut transaction = Self {
            producer_id: ProducerId(reader.i64()?),
            epoch: ProducerEpoch(reader.i16()?),
            previous_producer_id: None,
            next_producer_id: None,
            renewed: false,
            timeout_ms: reader.i32()?,
            state: TransactionState::decode(reader.i8()?)?,
            partitions: decode_partitions(&mut reader, is_flexible)?,
            changed: Timestamp(reader.i64()?),
            started: Some(Timestamp(reader.i64()?)).filter(|started| *started != Timestamp::NONE),
            version: TransactionVersion::V1,
        };
        if is_flexible {
            reader.tagged_fields(|tag, bytes| transaction.decode_tagged(tag, bytes))?;
        }
        Ok(transaction)
    }

    fn decode_tagged(&mut self, tag: u32, bytes: &[u8]) -> Result<(), RecordError> {
        let mut reader = Reader::new(bytes);
        match tag {
            PREVIOUS_PRODUCER_ID_TAG => self.previous_producer_id = producer_id(reader.i64()?),
            NEXT_PRODUCER_ID_TAG => self.next_producer_id = producer_id(reader.i64()?),
            VERSION_TAG => {
                self.version = match reader.i16()? {
                    ..VERSION_2 => TransactionVersion::V1,
                    VERSION_2.. => TransactionVersion::V2,
                }
            }
            RENEWED_TAG => self.renewed = reader.i8()? != 0,
            _ => {}
        }
        Ok(())
    }

    fn encode(&self) -> Bytes {
        let mut writer = Writer::new(1);
        writer.i64(self.producer_id.0);
        writer.i16(self.epoch.0);
        writer.i32(self.timeout_ms);
        writer.i8(self.state as i8);
        self.encode_partitions(&mut writer);
        writer.i64(self.changed.millis());
        writer.i64(self.started.unwrap_or(Timestamp::NONE).millis());
        let previous = self.previous_producer_id.map(|id| id.0.to_be_bytes());
        let next = self.next_producer_id.map(|id| id.0.to_be_bytes());
        let version = match self.version {
            TransactionVersion::V1 => None,
            TransactionVersion::V2 => Some(VERSION_2.to_be_bytes()),
        };
        writer.tagged_fields(&[
            (
                PREVIOUS_PRODUCER_ID_TAG,
                previous.as_ref().map(|id| &id[..]),
            ),
            (NEXT_PRODUCER_ID_TAG, next.as_ref().map(|id| &id[..])),
            (VERSION_TAG, version.as_ref().map(|version| &version[..])),
            (RENEWED_TAG, self.renewed.then_some(&[1][..])),
        ]);
        writer.finish()
    }

    /// Writes the partitions by topic. As in Kafka, the state `Empty` has null instead of an empty
    /// list.
    fn encode_partitions(&self, writer: &mut Writer) {
        if self.state == TransactionState::Empty {
            return writer.compact_length(None);
        }
        let mut topics: Vec<(&TopicName, Vec<PartitionIndex>)> = Vec::new();
        for TopicPartition { topic, partition } in &self.partitions {
            match topics.last_mut() {
                Some((last, partitions)) if *last == topic => partitions.push(*partition),
                _ => topics.push((topic, vec![*partition])),
            }
        }
        writer.compact_length(Some(topics.len()));
        for (topic, partitions) in topics {
            writer.compact_string(topic.as_str());
            writer.compact_length(Some(partitions.len()));
            for partition in partitions {
                writer.i32(partition.0);
            }
            writer.no_tagged_fields();
        }
    }
}

fn decode_partitions(
    reader: &mut Reader<'_>,
    is_flexible: bool,
) -> Result<BTreeSet<TopicPartition>, RecordError> {
    let mut partitions = BTreeSet::new();
    // Counts may be wrong, so no capacity is reserved. The loops end at the first missing element.
    for _ in 0..array_length(reader, is_flexible)? {
        let name = if is_flexible {
            reader.compact_string()?
        } else {
            reader.string()?
        };
        let topic = TopicName::new(&name).map_err(|_| RecordError::Malformed)?;
        for _ in 0..array_length(reader, is_flexible)? {
            let partition = PartitionIndex(reader.i32()?);
            partitions.insert(TopicPartition::new(topic.clone(), partition));
        }
        if is_flexible {
            reader.tagged_fields(|_, _| Ok(()))?;
        }
    }
    Ok(partitions)
}

/// Reads the length of an array. Null counts as empty.
fn array_length(reader: &mut Reader<'_>, is_flexible: bool) -> Result<i64, RecordError> {
    if is_flexible {
        Ok(reader.compact_length()?.unwrap_or(0))
    } else {
        Ok(reader.i32()?.into())
    }
}

fn producer_id(number: i64) -> Option<ProducerId> {
    Some(ProducerId(number)).filter(|id| *id != ProducerId::NONE)
}

#[cfg(test)]
mod tests;

//! The records of `__consumer_offsets`, in Kafka's formats.
//!
//! A key starts with two bytes that determine its kind: 0 and 1 for offsets
//! (`LegacyOffsetCommitKey`, `OffsetCommitKey`), 2 for classic groups (`GroupMetadataKey`), and higher
//! numbers for [`modern`] groups. Other kinds are skipped. A value starts with a version of two
//! bytes.
//!
//! Offsets are written in version 3 with the topic's id appended, or in version 1 if the client chose a retention time.
//! Classic groups are written in version 3. Versions 0 to 4 of both can be read.
//!
//! The records of `__transaction_state` are in [`transaction`].

mod consumer;
pub mod embedded;
mod group_metadata;
pub mod modern;
mod offset_commit;
mod share;
mod streams;
pub mod transaction;
mod wire;

use bytes::Bytes;

pub use group_metadata::{GroupMetadata, MemberMetadata};
pub use offset_commit::CommittedOffset;
pub use wire::STRING_LENGTH_MAX;

use crate::{GroupType, LogRecord};
use modern::{Part, PartValue};
use wire::{Reader, Writer};

/// The reason why a record cannot be read. All records were written by this broker or by Kafka, so
/// it is either damaged or from a later version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The record ends too early.
    #[error("record of an internal topic is cut short")]
    Truncated,
    /// A text or name is not valid, a length is negative, or a number stands for nothing.
    #[error("record of an internal topic is malformed")]
    Malformed,
    /// The version of the value is unknown in Kafka 4.4.
    #[error("record of an internal topic has an unknown version version={0}")]
    UnknownVersion(i16),
    /// The record has no key, which all records of Kafka have.
    #[error("record of an internal topic has no key")]
    NoKey,
}

/// A decoded record. The value `None` means that the object was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// A committed offset.
    Offset {
        /// The group that committed the offset.
        group_id: String,
        /// The name of the topic.
        topic: String,
        /// The partition number.
        partition: i32,
        /// The committed offset.
        value: Option<CommittedOffset>,
    },
    /// A generation of a classic group.
    Group {
        /// The id of the group.
        group_id: String,
        /// The generation.
        value: Option<GroupMetadata>,
    },
    /// A part of a modern group.
    Part {
        /// The type of the group.
        group_type: GroupType,
        /// The id of the group.
        group_id: String,
        /// The part.
        part: Part,
        /// Its value.
        value: Option<PartValue>,
    },
    /// A record of a kind that this broker does not support.
    Unknown,
}

impl Record {
    /// Decodes a record.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Self, RecordError> {
        let mut reader = Reader::new(key);
        match reader.i16()? {
            OFFSET_KEY_LEGACY | OFFSET_KEY => {
                let group_id = reader.string()?;
                let topic = reader.string()?;
                let partition = reader.i32()?;
                let value = value.map(CommittedOffset::decode).transpose()?;
                Ok(Self::Offset {
                    group_id,
                    topic,
                    partition,
                    value,
                })
            }
            GROUP_KEY => {
                let group_id = reader.string()?;
                let value = value.map(GroupMetadata::decode).transpose()?;
                Ok(Self::Group { group_id, value })
            }
            kind => match Part::decode(kind, &mut reader)? {
                Some((group_type, group_id, part)) => Ok(Self::Part {
                    group_type,
                    group_id,
                    value: value
                        .map(|value| part.decode_value(group_type, value))
                        .transpose()?,
                    part,
                }),
                None => Ok(Self::Unknown),
            },
        }
    }
}

const OFFSET_KEY_LEGACY: i16 = 0;
const OFFSET_KEY: i16 = 1;
const GROUP_KEY: i16 = 2;

/// The record that stores an offset; `None` deletes it.
///
/// Panics if a text exceeds [`STRING_LENGTH_MAX`].
pub fn offset_record(
    group_id: &str,
    topic: &str,
    partition: i32,
    value: Option<&CommittedOffset>,
) -> LogRecord {
    let mut key = Writer::new(OFFSET_KEY);
    key.string(group_id);
    key.string(topic);
    key.i32(partition);
    LogRecord {
        key: key.finish(),
        value: value.map(CommittedOffset::encode),
    }
}

/// The record that stores a group; `None` deletes it.
///
/// Panics if a text exceeds [`STRING_LENGTH_MAX`].
pub fn group_record(group_id: &str, value: Option<&GroupMetadata>) -> LogRecord {
    let mut key = Writer::new(GROUP_KEY);
    key.string(group_id);
    LogRecord {
        key: key.finish(),
        value: value.map(GroupMetadata::encode),
    }
}

/// Copies the bytes, so that they do not keep the buffer of their request in memory. Members and
/// assignments can outlive that request by days.
pub(crate) fn detached(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

#[cfg(test)]
mod tests;

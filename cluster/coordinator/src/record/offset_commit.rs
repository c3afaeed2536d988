//! `OffsetCommitValue`: the offset that a group has committed for a partition.

use bytes::Bytes;
use klamm_model::{Timestamp, TopicId};

use super::RecordError;
use super::wire::{Reader, Writer};

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset to read. Any number is possible, since clients send it unchecked.
    pub offset: i64,
    /// The leader epoch of the last record read; -1 if unknown. Not stored in versions below 3.
    pub leader_epoch: i32,
    /// A text chosen by the client.
    pub metadata: String,
    /// The time of the commit.
    pub commit_timestamp: Timestamp,
    /// The expiry time, if the client chose one. Otherwise the retention settings apply.
    pub expire_timestamp: Option<Timestamp>,
    /// The topic id; zero if unknown. Kafka has it only in version 4.
    pub topic_id: TopicId,
}

impl CommittedOffset {
    pub(super) fn decode(value: &[u8]) -> Result<Self, RecordError> {
        let mut reader = Reader::new(value);
        let version = reader.i16()?;
        if !(0..=4).contains(&version) {
            return Err(RecordError::UnknownVersion(version));
        }
        let offset = reader.i64()?;
        let leader_epoch = if version >= 3 { reader.i32()? } else { -1 };
        let metadata = if version >= 4 {
            reader.compact_string()?
        } else {
            reader.string()?
        };
        let commit_timestamp = Timestamp(reader.i64()?);
        let expire_timestamp = if version == 1 {
            reader.i64()?
        } else {
            NO_EXPIRY
        };
        let topic_id = match version {
            4 => reader.first_tag(Reader::uuid)?.unwrap_or(TopicId::ZERO),
            3 => reader.uuid().unwrap_or(TopicId::ZERO),
            _ => TopicId::ZERO,
        };
        Ok(Self {
            offset,
            leader_epoch,
            metadata,
            commit_timestamp,
            expire_timestamp: (expire_timestamp != NO_EXPIRY)
                .then_some(Timestamp(expire_timestamp)),
            topic_id,
        })
    }

    /// Encodes the offset in the version that Kafka 3 uses, because lag monitors such as Burrow skip newer ones. Only version
    /// 1 can store an expiry time, and only version 4 a very long text.
    pub(super) fn encode(&self) -> Bytes {
        match self.expire_timestamp {
            Some(expire_timestamp) => {
                let mut writer = Writer::new(1);
                writer.i64(self.offset);
                writer.string(&self.metadata);
                writer.i64(self.commit_timestamp.millis());
                writer.i64(expire_timestamp.millis());
                writer.finish()
            }
            None if self.metadata.len() <= i16::MAX as usize => {
                let mut writer = Writer::new(3);
                writer.i64(self.offset);
                writer.i32(self.leader_epoch);
                writer.string(&self.metadata);
                writer.i64(self.commit_timestamp.millis());
                // Version 3 ends here, and other readers ignore further bytes.
                if !self.topic_id.is_zero() {
                    writer.uuid(self.topic_id);
                }
                writer.finish()
            }
            None => {
                let mut writer = Writer::new(4);
                writer.i64(self.offset);
                writer.i32(self.leader_epoch);
                writer.compact_string(&self.metadata);
                writer.i64(self.commit_timestamp.millis());
                let topic_id = Some(self.topic_id).filter(|id| !id.is_zero());
                writer.first_tag(topic_id, Writer::uuid);
                writer.finish()
            }
        }
    }
}

const NO_EXPIRY: i64 = -1;

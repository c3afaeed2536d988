//! The Fetch request, versions 0 to 18.

use kafka_protocol::protocol::StrBytes;
use klamm_model::TopicId;

use crate::wire::{Fault, Reader};

/// The Fetch request of a consumer or a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchRequest {
    /// The cluster that the sender expects, if it sends one (from version 12 on).
    pub cluster_id: Option<StrBytes>,
    /// The requesting follower, or -1 for a consumer. In a tagged field from version 15 on.
    pub replica_id: i32,
    /// The follower's broker epoch, or -1 (from version 15 on).
    pub replica_epoch: i64,
    /// How long to wait for `min_bytes`, in milliseconds.
    pub max_wait_ms: i32,
    /// The minimum number of bytes for an answer before `max_wait_ms` has passed.
    pub min_bytes: i32,
    /// The maximum number of bytes to return. The first batch is returned even if it is larger.
    pub max_bytes: i32,
    /// 0: read uncommitted, 1: read committed.
    pub isolation_level: i8,
    /// The fetch session, or 0 (from version 7 on; KIP-227).
    pub session_id: i32,
    /// The session's epoch; -1 for a request without session.
    pub session_epoch: i32,
    /// The requested topics. In a session, only those that have changed since the last request.
    pub topics: Vec<FetchTopic>,
    /// Partitions that the session should no longer contain.
    pub forgotten_topics: Vec<ForgottenTopic>,
    /// The sender's rack, or empty (from version 11 on; KIP-392).
    pub rack_id: StrBytes,
}

/// The requested partitions of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchTopic {
    /// The name; empty from version 13 on.
    pub name: StrBytes,
    /// The id; zero before version 13.
    pub topic_id: TopicId,
    /// The partitions.
    pub partitions: Vec<FetchPartition>,
}

/// The request for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPartition {
    /// The partition's number.
    pub partition: i32,
    /// The leader epoch that the sender knows, or -1 (from version 9 on).
    pub current_leader_epoch: i32,
    /// The first offset to return.
    pub fetch_offset: i64,
    /// The epoch of the sender's last record, or -1 (from version 12 on).
    pub last_fetched_epoch: i32,
    /// The follower's log start offset, or -1.
    pub log_start_offset: i64,
    /// The maximum number of bytes to return for this partition.
    pub partition_max_bytes: i32,
}

/// Partitions of a topic that a fetch session should no longer contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForgottenTopic {
    /// The name; empty from version 13 on.
    pub name: StrBytes,
    /// The id; zero before version 13.
    pub topic_id: TopicId,
    /// The partitions' numbers.
    pub partitions: Vec<i32>,
}

const TOPIC_IDS_FROM: i16 = 13;
const REPLICA_STATE_FROM: i16 = 15;

impl FetchRequest {
    /// The first version that limits the whole response, and whose clients vary the order of their partitions (KIP-74).
    pub const MAX_BYTES_FROM: i16 = 3;
    /// The first version with record batches and transactions. Earlier ones need the record formats 0 and 1.
    pub const BATCHES_FROM: i16 = 4;

    pub(crate) fn decode(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        let replica_id = if version < REPLICA_STATE_FROM {
            reader.int32()?
        } else {
            -1
        };
        let mut request = Self {
            cluster_id: None,
            replica_id,
            replica_epoch: -1,
            max_wait_ms: reader.int32()?,
            min_bytes: reader.int32()?,
            max_bytes: if version >= Self::MAX_BYTES_FROM {
                reader.int32()?
            } else {
                i32::MAX
            },
            isolation_level: if version >= Self::BATCHES_FROM {
                reader.int8()?
            } else {
                0
            },
            session_id: if version >= 7 { reader.int32()? } else { 0 },
            session_epoch: if version >= 7 { reader.int32()? } else { -1 },
            topics: reader.array(3, |reader| FetchTopic::decode(reader, version))?,
            forgotten_topics: Vec::new(),
            rack_id: StrBytes::new(),
        };
        if version >= 7 {
            request.forgotten_topics =
                reader.array(3, |reader| ForgottenTopic::decode(reader, version))?;
        }
        if version >= 11 {
            request.rack_id = reader.text()?;
        }
        reader.tags(|tag, field| request.decode_tag(field, tag, version))?;
        Ok(request)
    }

    fn decode_tag(&mut self, field: &mut Reader, tag: u32, version: i16) -> Result<(), Fault> {
        match tag {
            0 => self.cluster_id = field.nullable_text()?,
            1 if version >= REPLICA_STATE_FROM => {
                self.replica_id = field.int32()?;
                self.replica_epoch = field.int64()?;
                field.skip_tags()?;
            }
            _ => {}
        }
        Ok(())
    }
}

impl FetchTopic {
    fn decode(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        let (name, topic_id) = topic(reader, version)?;
        let topic = Self {
            name,
            topic_id,
            partitions: reader.array(16, |reader| FetchPartition::decode(reader, version))?,
        };
        reader.skip_tags()?;
        Ok(topic)
    }
}

impl FetchPartition {
    fn decode(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        let partition = Self {
            partition: reader.int32()?,
            current_leader_epoch: if version >= 9 { reader.int32()? } else { -1 },
            fetch_offset: reader.int64()?,
            last_fetched_epoch: if version >= 12 { reader.int32()? } else { -1 },
            log_start_offset: if version >= 5 { reader.int64()? } else { -1 },
            partition_max_bytes: reader.int32()?,
        };
        reader.skip_tags()?;
        Ok(partition)
    }
}

impl ForgottenTopic {
    fn decode(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        let (name, topic_id) = topic(reader, version)?;
        let topic = Self {
            name,
            topic_id,
            partitions: reader.array(4, Reader::int32)?,
        };
        reader.skip_tags()?;
        Ok(topic)
    }
}

fn topic(reader: &mut Reader, version: i16) -> Result<(StrBytes, TopicId), Fault> {
    if version >= TOPIC_IDS_FROM {
        Ok((StrBytes::new(), reader.topic_id()?))
    } else {
        Ok((reader.text()?, TopicId::ZERO))
    }
}

//! The Produce request, versions 0 to 13. Record bytes are shared with the receive buffer.

use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use klamm_model::TopicId;

use crate::wire::{Fault, Reader};

/// A request to append batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProduceRequest {
    /// Set by a transactional producer.
    pub transactional_id: Option<StrBytes>,
    /// 0: no answer. 1 or -1 ("all"): answer when that many replicas have the batches. Other values
    /// are passed on, and have to be answered with `INVALID_REQUIRED_ACKS`.
    pub acks: i16,
    /// How long to wait for the replicas, in milliseconds.
    pub timeout_ms: i32,
    /// The topics.
    pub topics: Vec<ProduceTopic>,
}

/// The batches for a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProduceTopic {
    /// The name; empty from version 13 on.
    pub name: StrBytes,
    /// The id; zero before version 13.
    pub topic_id: TopicId,
    /// The partitions.
    pub partitions: Vec<ProducePartition>,
}

/// The batches for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducePartition {
    /// The partition's number.
    pub index: i32,
    /// Consecutive record batches, not validated.
    pub records: Option<Bytes>,
}

const TOPIC_IDS_FROM: i16 = 13;

impl ProduceRequest {
    /// The first version with record batches and transactions. Earlier ones have the record formats 0 and 1.
    pub const BATCHES_FROM: i16 = 3;

    /// The number of partitions of all topics.
    pub fn partition_count(&self) -> usize {
        self.topics.iter().map(|topic| topic.partitions.len()).sum()
    }

    pub(crate) fn decode(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        let request = Self {
            transactional_id: match version >= Self::BATCHES_FROM {
                true => reader.nullable_text()?,
                false => None,
            },
            acks: reader.int16()?,
            timeout_ms: reader.int32()?,
            topics: reader.array(3, |reader| ProduceTopic::decode(reader, version))?,
        };
        reader.skip_tags()?;
        Ok(request)
    }
}

impl ProduceTopic {
    fn decode(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        let (name, topic_id) = if version >= TOPIC_IDS_FROM {
            (StrBytes::new(), reader.topic_id()?)
        } else {
            (reader.text()?, TopicId::ZERO)
        };
        let topic = Self {
            name,
            topic_id,
            partitions: reader.array(6, ProducePartition::decode)?,
        };
        reader.skip_tags()?;
        Ok(topic)
    }
}

impl ProducePartition {
    fn decode(reader: &mut Reader) -> Result<Self, Fault> {
        let partition = Self {
            index: reader.int32()?,
            records: reader.nullable_blob()?,
        };
        reader.skip_tags()?;
        Ok(partition)
    }
}

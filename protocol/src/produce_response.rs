//! The Produce response, versions 0 to 13.

use kafka_protocol::protocol::StrBytes;
use klamm_model::TopicId;

use crate::ErrorCode;
use crate::fetch_response::{LeaderIdAndEpoch, NodeEndpoint};
use crate::produce_request::ProduceRequest;
use crate::wire::Writer;

/// The answer to a Produce request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProduceResponse {
    /// The topics in the order of the request.
    pub topics: Vec<ProducedTopic>,
    /// The partitions of the first topic, then those of the second, and so on.
    pub partitions: Vec<ProducedPartition>,
    /// How long the client should wait before its next request, in milliseconds.
    pub throttle_time_ms: i32,
    /// Addresses of the leaders in `current_leader`; sent from version 10 on (KIP-951).
    pub node_endpoints: Vec<NodeEndpoint>,
}

/// A topic of the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducedTopic {
    /// The name; sent before version 13.
    pub name: StrBytes,
    /// The id; sent from version 13 on.
    pub topic_id: TopicId,
    /// How many of the answer's partitions belong to this topic.
    pub partition_count: usize,
}

/// The answer for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducedPartition {
    /// The partition's number.
    pub index: i32,
    /// Kafka's error code.
    pub error: ErrorCode,
    /// The offset of the batch's first record, or -1 on an error.
    pub base_offset: i64,
    /// The time that the broker has given the records, or -1 if they keep their own.
    pub log_append_time_ms: i64,
    /// The first offset of the log, or -1; sent from version 5 on.
    pub log_start_offset: i64,
    /// Position and error text of each invalid record; sent from version 8 on (KIP-467).
    pub record_errors: Vec<(i32, String)>,
    /// The reason for the error; sent from version 8 on.
    pub message: Option<String>,
    /// The current leader, if the client does not know it yet; sent from version 10 on.
    pub current_leader: Option<LeaderIdAndEpoch>,
}

impl ProduceResponse {
    /// The first version that names the current leader.
    pub const LEADER_HINTS_FROM: i16 = 10;

    pub(crate) fn encode(&self, writer: &mut Writer, version: i16) {
        let mut rest = &self.partitions[..];
        writer.array(&self.topics, |writer, topic| {
            if version >= 13 {
                writer.topic_id(topic.topic_id);
            } else {
                writer.text(&topic.name);
            }
            let partitions;
            (partitions, rest) = rest.split_at(topic.partition_count);
            writer.array(partitions, |writer, partition| {
                partition.encode(writer, version)
            });
            writer.no_tags();
        });
        if version >= 1 {
            writer.int32(self.throttle_time_ms);
        }
        if version >= Self::LEADER_HINTS_FROM && !self.node_endpoints.is_empty() {
            writer.unsigned(1);
            writer.tag(0, |field| {
                field.array(&self.node_endpoints, NodeEndpoint::encode);
            });
        } else {
            writer.no_tags();
        }
    }
}

impl ProducedPartition {
    fn encode(&self, writer: &mut Writer, version: i16) {
        writer.int32(self.index);
        let error = match self.error {
            // Such old clients would give up, instead of trying again.
            ErrorCode::KafkaStorageError if version < ProduceRequest::BATCHES_FROM => {
                ErrorCode::NotLeaderOrFollower
            }
            error => error,
        };
        writer.int16(error.code());
        writer.int64(self.base_offset);
        if version >= 2 {
            writer.int64(self.log_append_time_ms);
        }
        if version >= 5 {
            writer.int64(self.log_start_offset);
        }
        if version >= 8 {
            writer.array(&self.record_errors, |writer, (position, text)| {
                writer.int32(*position);
                writer.text(text);
                writer.no_tags();
            });
            writer.nullable_text(self.message.as_deref());
        }
        match self.current_leader {
            Some(leader) if version >= ProduceResponse::LEADER_HINTS_FROM => {
                writer.unsigned(1);
                writer.tag(0, |field| leader.encode(field));
            }
            _ => writer.no_tags(),
        }
    }
}

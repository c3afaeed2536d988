//! The Fetch response, versions 0 to 18. Record bytes are inserted between the encoded fields, and
//! copied only if they are few.

use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use klamm_model::TopicId;

use crate::ErrorCode;
use crate::wire::Writer;

/// The answer to a Fetch request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchResponse {
    /// How long the client should wait before its next request, in milliseconds.
    pub throttle_time_ms: i32,
    /// An error of the whole request; sent from version 7 on.
    pub error_code: i16,
    /// The fetch session, or 0 for none (KIP-227).
    pub session_id: i32,
    /// The topics in the order of the request.
    pub topics: Vec<FetchableTopic>,
    /// Addresses of the leaders in `current_leader`; sent from version 16 on (KIP-951).
    pub node_endpoints: Vec<NodeEndpoint>,
}

/// The answer for a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchableTopic {
    /// The name; sent before version 13.
    pub name: StrBytes,
    /// The id; sent from version 13 on.
    pub topic_id: TopicId,
    /// The partitions.
    pub partitions: Vec<FetchablePartition>,
}

/// The answer for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchablePartition {
    /// The partition's number.
    pub index: i32,
    /// Kafka's error code, 0 for success.
    pub error_code: i16,
    /// The offset below which records are visible, or -1 on an error.
    pub high_watermark: i64,
    /// The first offset of an open transaction, or the high watermark, or -1.
    pub last_stable_offset: i64,
    /// The first offset of the log, or -1.
    pub log_start_offset: i64,
    /// The point at which the follower's log diverges from this one; sent from version 12 on.
    pub diverging_epoch: Option<EpochEndOffset>,
    /// The current leader, if the client does not know it yet; sent from version 12 on.
    pub current_leader: Option<LeaderIdAndEpoch>,
    /// For read-committed requests, the aborted transactions in the range, by first offset;
    /// otherwise `None`.
    pub aborted_transactions: Option<Vec<AbortedTransaction>>,
    /// The replica that the client should read from instead, or -1; sent from version 11 on.
    pub preferred_read_replica: i32,
    /// Whole batches, in pieces. Empty if there are none.
    pub records: Vec<Bytes>,
}

/// An aborted transaction, whose records consumers skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The transaction's producer.
    pub producer_id: i64,
    /// The transaction's first offset.
    pub first_offset: i64,
}

/// The end of an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEndOffset {
    /// The epoch.
    pub epoch: i32,
    /// The offset after the last record of the epoch.
    pub end_offset: i64,
}

/// The leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderIdAndEpoch {
    /// The broker, or -1 if there is no known leader.
    pub leader_id: i32,
    /// The leader's epoch, or -1.
    pub leader_epoch: i32,
}

/// The address of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEndpoint {
    /// The broker.
    pub node_id: i32,
    /// Its host name or address.
    pub host: StrBytes,
    /// Its port.
    pub port: i32,
    /// Its rack, if it has one.
    pub rack: Option<StrBytes>,
}

impl FetchResponse {
    /// The answer if the whole request fails.
    pub fn error(code: ErrorCode) -> Self {
        Self {
            error_code: code.code(),
            ..Self::default()
        }
    }

    /// Number of record bytes in the answer.
    pub fn record_bytes(&self) -> usize {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(FetchablePartition::record_bytes).sum()
    }

    pub(crate) fn encode(&self, writer: &mut Writer, version: i16) {
        if version >= 1 {
            writer.int32(self.throttle_time_ms);
        }
        if version >= 7 {
            writer.int16(self.error_code);
            writer.int32(self.session_id);
        }
        writer.array(&self.topics, |writer, topic| topic.encode(writer, version));
        if version >= 16 && !self.node_endpoints.is_empty() {
            writer.unsigned(1);
            writer.tag(0, |field| {
                field.array(&self.node_endpoints, NodeEndpoint::encode)
            });
        } else {
            writer.no_tags();
        }
    }
}

impl FetchableTopic {
    fn encode(&self, writer: &mut Writer, version: i16) {
        if version >= 13 {
            writer.topic_id(self.topic_id);
        } else {
            writer.text(&self.name);
        }
        writer.array(&self.partitions, |writer, partition| {
            partition.encode(writer, version);
        });
        writer.no_tags();
    }
}

impl FetchablePartition {
    /// The answer for a partition that cannot be read.
    pub fn error(index: i32, code: ErrorCode) -> Self {
        Self {
            index,
            error_code: code.code(),
            high_watermark: -1,
            last_stable_offset: -1,
            log_start_offset: -1,
            diverging_epoch: None,
            current_leader: None,
            aborted_transactions: None,
            preferred_read_replica: -1,
            records: Vec::new(),
        }
    }

    /// Number of record bytes in the answer.
    pub fn record_bytes(&self) -> usize {
        self.records.iter().map(Bytes::len).sum()
    }

    fn encode(&self, writer: &mut Writer, version: i16) {
        writer.int32(self.index);
        writer.int16(self.error_code);
        writer.int64(self.high_watermark);
        if version >= 4 {
            writer.int64(self.last_stable_offset);
            if version >= 5 {
                writer.int64(self.log_start_offset);
            }
            self.encode_aborted(writer);
        }
        if version >= 11 {
            writer.int32(self.preferred_read_replica);
        }
        writer.count(self.record_bytes());
        for piece in self.records.iter().filter(|piece| !piece.is_empty()) {
            writer.shared(piece);
        }
        if version >= 12 {
            self.encode_tags(writer);
        }
    }

    fn encode_aborted(&self, writer: &mut Writer) {
        match &self.aborted_transactions {
            None => writer.null(),
            Some(aborted) => writer.array(aborted, |writer, transaction| {
                writer.int64(transaction.producer_id);
                writer.int64(transaction.first_offset);
                writer.no_tags();
            }),
        }
    }

    fn encode_tags(&self, writer: &mut Writer) {
        let count =
            u32::from(self.diverging_epoch.is_some()) + u32::from(self.current_leader.is_some());
        writer.unsigned(count);
        if let Some(diverging) = self.diverging_epoch {
            writer.tag(0, |field| {
                field.int32(diverging.epoch);
                field.int64(diverging.end_offset);
                field.no_tags();
            });
        }
        if let Some(leader) = self.current_leader {
            writer.tag(1, |field| leader.encode(field));
        }
    }
}

impl LeaderIdAndEpoch {
    pub(crate) fn encode(self, writer: &mut Writer) {
        writer.int32(self.leader_id);
        writer.int32(self.leader_epoch);
        writer.no_tags();
    }
}

impl NodeEndpoint {
    pub(crate) fn encode(writer: &mut Writer, endpoint: &Self) {
        writer.int32(endpoint.node_id);
        writer.text(&endpoint.host);
        writer.int32(endpoint.port);
        writer.nullable_text(endpoint.rack.as_deref());
        writer.no_tags();
    }
}

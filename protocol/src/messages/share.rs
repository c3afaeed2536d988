//! The messages of share groups in versions that the `kafka-protocol` crate lacks.

use kafka_protocol::protocol::StrBytes;
use klamm_model::TopicId;

pub use crate::wire::field::Records;
use crate::wire::field::structs;

structs! {
    /// ShareFetch, versions 1 and 2.
    ShareFetchRequest {
        group_id: Option<StrBytes>,
        member_id: Option<StrBytes>,
        share_session_epoch: i32,
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32,
        max_records: i32,
        batch_size: i32,
        share_acquire_mode: i8 => 2..,
        is_renew_ack: bool => 2..,
        topics: Vec<AcknowledgedTopic>,
        forgotten_topics_data: Vec<ForgottenTopic>,
    }
    /// ShareAcknowledge, versions 1 and 2.
    ShareAcknowledgeRequest {
        group_id: Option<StrBytes>,
        member_id: Option<StrBytes>,
        share_session_epoch: i32,
        is_renew_ack: bool => 2..,
        topics: Vec<AcknowledgedTopic>,
    }
    /// A topic of a request.
    AcknowledgedTopic {
        topic_id: TopicId,
        partitions: Vec<AcknowledgedPartition>,
    }
    /// A partition of a request.
    AcknowledgedPartition {
        partition_index: i32,
        acknowledgement_batches: Vec<AcknowledgementBatch>,
    }
    /// Consecutive records, with one type for all or one for each.
    AcknowledgementBatch {
        first_offset: i64,
        last_offset: i64,
        acknowledge_types: Vec<i8>,
    }
    /// Partitions that leave the session.
    ForgottenTopic {
        topic_id: TopicId,
        partitions: Vec<i32>,
    }

    /// The response to ShareFetch.
    ShareFetchResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        acquisition_lock_timeout_ms: i32,
        responses: Vec<FetchedTopic>,
        node_endpoints: Vec<NodeEndpoint>,
    }
    /// A topic of that response.
    FetchedTopic {
        topic_id: TopicId,
        partitions: Vec<FetchedPartition>,
    }
    /// A partition of that response.
    FetchedPartition {
        partition_index: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        acknowledge_error_code: i16,
        acknowledge_error_message: Option<StrBytes>,
        current_leader: CurrentLeader,
        records: Records,
        acquired_records: Vec<AcquiredRecords>,
    }
    /// Records that the member has received.
    AcquiredRecords {
        first_offset: i64,
        last_offset: i64,
        delivery_count: i16,
    }
    /// The leader of a partition, for a client that has asked another broker.
    CurrentLeader {
        leader_id: i32,
        leader_epoch: i32,
    }
    /// The address of such a leader.
    NodeEndpoint {
        node_id: i32,
        host: StrBytes,
        port: i32,
        rack: Option<StrBytes>,
    }

    /// The response to ShareAcknowledge.
    ShareAcknowledgeResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        acquisition_lock_timeout_ms: i32 => 2..,
        responses: Vec<TopicOutcome>,
        node_endpoints: Vec<NodeEndpoint>,
    }
    /// A topic of that response.
    TopicOutcome {
        topic_id: TopicId,
        partitions: Vec<PartitionOutcome>,
    }
    /// A partition of that response.
    PartitionOutcome {
        partition_index: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        current_leader: CurrentLeader,
    }

    /// The response to DescribeShareGroupOffsets, versions 0 and 1.
    DescribeShareGroupOffsetsResponse {
        throttle_time_ms: i32,
        groups: Vec<GroupOffsets>,
    }
    /// A group of that response.
    GroupOffsets {
        group_id: StrBytes,
        topics: Vec<TopicOffsets>,
        error_code: i16,
        error_message: Option<StrBytes>,
    }
    /// A topic of that response.
    TopicOffsets {
        topic_name: StrBytes,
        topic_id: TopicId,
        partitions: Vec<PartitionOffsets>,
    }
    /// A partition of that response.
    PartitionOffsets {
        partition_index: i32,
        start_offset: i64,
        leader_epoch: i32,
        lag: i64 => 1..,
        error_code: i16,
        error_message: Option<StrBytes>,
    }
}

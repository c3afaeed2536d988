//! Kafka's messages: those of the `kafka-protocol` crate, and Klamm's own.
//!
//! There is one module per message, such as [`metadata_response`], because structs of different
//! messages have the same names. Klamm has its own Produce and Fetch messages
//! (for speed), and its own ApiVersions and WriteTxnMarkers requests, DeleteGroups response and
//! TxnOffsetCommit messages, and those in [`share`] and [`streams`] (with fields that the crate does
//! not know). Versions that Kafka 4 has removed use the crate's structs, too.
//!
//! The crate's structs are `#[non_exhaustive]`: start with `default()` and set fields. Fields that
//! a version lacks are left out when the answer is encoded. Only where versions differ in structure
//! (OffsetFetch before 8, FindCoordinator before 4) does the handler have to fill in one or the
//! other.

pub mod share;
pub mod streams;

pub use kafka_protocol::messages::{
    BrokerId, GroupId, ProducerId, TopicName, TransactionalId, add_offsets_to_txn_request,
    add_offsets_to_txn_response, add_partitions_to_txn_request, add_partitions_to_txn_response,
    alter_client_quotas_request, alter_client_quotas_response, alter_configs_request,
    alter_configs_response, alter_partition_reassignments_request,
    alter_partition_reassignments_response, alter_replica_log_dirs_request,
    alter_replica_log_dirs_response, alter_share_group_offsets_request,
    alter_share_group_offsets_response, alter_user_scram_credentials_request,
    alter_user_scram_credentials_response, api_versions_response, consumer_group_describe_request,
    consumer_group_describe_response, consumer_group_heartbeat_request,
    consumer_group_heartbeat_response, create_acls_request, create_acls_response,
    create_delegation_token_request, create_delegation_token_response, create_partitions_request,
    create_partitions_response, create_topics_request, create_topics_response, delete_acls_request,
    delete_acls_response, delete_groups_request, delete_records_request, delete_records_response,
    delete_share_group_offsets_request, delete_share_group_offsets_response, delete_topics_request,
    delete_topics_response, describe_acls_request, describe_acls_response,
    describe_client_quotas_request, describe_client_quotas_response, describe_cluster_request,
    describe_cluster_response, describe_configs_request, describe_configs_response,
    describe_delegation_token_request, describe_delegation_token_response, describe_groups_request,
    describe_groups_response, describe_log_dirs_request, describe_log_dirs_response,
    describe_producers_request, describe_producers_response, describe_quorum_request,
    describe_quorum_response, describe_share_group_offsets_request,
    describe_topic_partitions_request, describe_topic_partitions_response,
    describe_transactions_request, describe_transactions_response,
    describe_user_scram_credentials_request, describe_user_scram_credentials_response,
    elect_leaders_request, elect_leaders_response, end_txn_request, end_txn_response,
    expire_delegation_token_request, expire_delegation_token_response, find_coordinator_request,
    find_coordinator_response, get_telemetry_subscriptions_request,
    get_telemetry_subscriptions_response, heartbeat_request, heartbeat_response,
    incremental_alter_configs_request, incremental_alter_configs_response,
    init_producer_id_request, init_producer_id_response, join_group_request, join_group_response,
    leave_group_request, leave_group_response, list_config_resources_request,
    list_config_resources_response, list_groups_request, list_groups_response,
    list_offsets_request, list_offsets_response, list_partition_reassignments_request,
    list_partition_reassignments_response, list_transactions_request, list_transactions_response,
    metadata_request, metadata_response, offset_commit_request, offset_commit_response,
    offset_delete_request, offset_delete_response, offset_fetch_request, offset_fetch_response,
    offset_for_leader_epoch_request, offset_for_leader_epoch_response, push_telemetry_request,
    push_telemetry_response, renew_delegation_token_request, renew_delegation_token_response,
    sasl_authenticate_request, sasl_authenticate_response, sasl_handshake_request,
    sasl_handshake_response, share_group_describe_request, share_group_describe_response,
    share_group_heartbeat_request, share_group_heartbeat_response, sync_group_request,
    sync_group_response, unregister_broker_request, unregister_broker_response,
    update_features_request, update_features_response, write_txn_markers_response,
};
pub use kafka_protocol::protocol::StrBytes;
pub use uuid::Uuid;

pub use crate::api_versions::ApiVersionsRequest;
pub use crate::delete_groups_response::{DeletableGroupResult, DeleteGroupsResponse};
pub use crate::fetch_request::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic};
pub use crate::fetch_response::{
    AbortedTransaction, EpochEndOffset, FetchResponse, FetchablePartition, FetchableTopic,
    LeaderIdAndEpoch, NodeEndpoint,
};
pub use crate::produce_request::{ProducePartition, ProduceRequest, ProduceTopic};
pub use crate::produce_response::{ProduceResponse, ProducedPartition, ProducedTopic};
pub use crate::txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
pub use crate::write_txn_markers_request::{WritableMarker, WriteTxnMarkersRequest};

use klamm_model::TopicId;

/// Converts a topic id to the type used in messages.
pub fn uuid_of(id: TopicId) -> Uuid {
    Uuid::from_bytes(*id.as_bytes())
}

/// Converts a topic id from the type used in messages.
pub fn topic_id_of(uuid: Uuid) -> TopicId {
    TopicId::from_bytes(uuid.into_bytes())
}

/// Converts a string to the type used in messages. Copies it.
pub fn text_of(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

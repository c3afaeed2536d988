//! Encodes responses as pieces, ready for one vectored write.

mod downgrade;
mod errors;
mod log_dirs;
mod offsets;
mod old_versions;
mod throttle;

use bytes::Bytes;
use kafka_protocol::messages as kafka;
use kafka_protocol::protocol::Encodable;

use crate::api::ApiKey;
use crate::messages::{
    DeleteGroupsResponse, FetchResponse, ProduceResponse, TxnOffsetCommitResponse, share, streams,
};
use crate::request::{RequestHeader, version_in_crate};
use crate::wire::Writer;
use crate::wire::field::Field as _;

/// An encoded response: pieces that together are the frame, including its length field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedResponse {
    /// Most responses have only this piece.
    first: Bytes,
    rest: Vec<Bytes>,
    shared_bytes: usize,
}

/// Initial buffer size, sufficient for most responses.
const INITIAL_BYTES: usize = 256;

/// Klamm has set a field that the version of the message does not have. This is a bug.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("response cannot be encoded: {reason} api={api} version={version}")]
pub struct EncodeError {
    /// The API.
    pub api: ApiKey,
    /// The requested version.
    pub version: i16,
    /// The encoder's message.
    pub reason: String,
}

macro_rules! responses {
    (own { $($own:ident($own_message:ty),)+ } crate { $($api:ident($message:ty),)+ }) => {
        /// A response of a served API.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Response {
            $(#[doc = concat!("Kafka's `", stringify!($own), "`.")] $own($own_message),)+
            $(#[doc = concat!("Kafka's `", stringify!($api), "`.")] $api($message),)+
        }

        impl Response {
            /// The response's API.
            pub fn api_key(&self) -> ApiKey {
                match self {
                    $(Self::$own(_) => ApiKey::$own,)+
                    $(Self::$api(_) => ApiKey::$api,)+
                }
            }

            /// Encodes messages that the `kafka-protocol` crate supports. Does nothing for others.
            fn encode_by_crate(&self, body: &mut Vec<u8>, version: i16) -> Result<(), String> {
                match self {
                    $(Self::$own(_) => Ok(()),)+
                    $(Self::$api(message) => message
                        .encode(body, version)
                        .map_err(|error| error.to_string()),)+
                }
            }
        }

        $(impl From<$own_message> for Response {
            fn from(message: $own_message) -> Self {
                Self::$own(message)
            }
        })+

        $(impl From<$message> for Response {
            fn from(message: $message) -> Self {
                Self::$api(message)
            }
        })+
    };
}

responses! {
    own {
        Produce(ProduceResponse),
        Fetch(FetchResponse),
        DeleteGroups(DeleteGroupsResponse),
        TxnOffsetCommit(TxnOffsetCommitResponse),
        ShareFetch(share::ShareFetchResponse),
        ShareAcknowledge(share::ShareAcknowledgeResponse),
        StreamsGroupHeartbeat(streams::StreamsGroupHeartbeatResponse),
        StreamsGroupDescribe(streams::StreamsGroupDescribeResponse),
        DescribeShareGroupOffsets(share::DescribeShareGroupOffsetsResponse),
    }
    crate {
        ListOffsets(kafka::ListOffsetsResponse),
        Metadata(kafka::MetadataResponse),
        OffsetCommit(kafka::OffsetCommitResponse),
        OffsetFetch(kafka::OffsetFetchResponse),
        FindCoordinator(kafka::FindCoordinatorResponse),
        JoinGroup(kafka::JoinGroupResponse),
        Heartbeat(kafka::HeartbeatResponse),
        LeaveGroup(kafka::LeaveGroupResponse),
        SyncGroup(kafka::SyncGroupResponse),
        DescribeGroups(kafka::DescribeGroupsResponse),
        ListGroups(kafka::ListGroupsResponse),
        SaslHandshake(kafka::SaslHandshakeResponse),
        ApiVersions(kafka::ApiVersionsResponse),
        CreateTopics(kafka::CreateTopicsResponse),
        DeleteTopics(kafka::DeleteTopicsResponse),
        DeleteRecords(kafka::DeleteRecordsResponse),
        InitProducerId(kafka::InitProducerIdResponse),
        OffsetForLeaderEpoch(kafka::OffsetForLeaderEpochResponse),
        AddPartitionsToTxn(kafka::AddPartitionsToTxnResponse),
        AddOffsetsToTxn(kafka::AddOffsetsToTxnResponse),
        EndTxn(kafka::EndTxnResponse),
        WriteTxnMarkers(kafka::WriteTxnMarkersResponse),
        DescribeAcls(kafka::DescribeAclsResponse),
        CreateAcls(kafka::CreateAclsResponse),
        DeleteAcls(kafka::DeleteAclsResponse),
        DescribeConfigs(kafka::DescribeConfigsResponse),
        AlterConfigs(kafka::AlterConfigsResponse),
        AlterReplicaLogDirs(kafka::AlterReplicaLogDirsResponse),
        DescribeLogDirs(kafka::DescribeLogDirsResponse),
        SaslAuthenticate(kafka::SaslAuthenticateResponse),
        CreatePartitions(kafka::CreatePartitionsResponse),
        CreateDelegationToken(kafka::CreateDelegationTokenResponse),
        RenewDelegationToken(kafka::RenewDelegationTokenResponse),
        ExpireDelegationToken(kafka::ExpireDelegationTokenResponse),
        DescribeDelegationToken(kafka::DescribeDelegationTokenResponse),
        ElectLeaders(kafka::ElectLeadersResponse),
        IncrementalAlterConfigs(kafka::IncrementalAlterConfigsResponse),
        AlterPartitionReassignments(kafka::AlterPartitionReassignmentsResponse),
        ListPartitionReassignments(kafka::ListPartitionReassignmentsResponse),
        OffsetDelete(kafka::OffsetDeleteResponse),
        DescribeClientQuotas(kafka::DescribeClientQuotasResponse),
        AlterClientQuotas(kafka::AlterClientQuotasResponse),
        DescribeUserScramCredentials(kafka::DescribeUserScramCredentialsResponse),
        AlterUserScramCredentials(kafka::AlterUserScramCredentialsResponse),
        DescribeQuorum(kafka::DescribeQuorumResponse),
        UpdateFeatures(kafka::UpdateFeaturesResponse),
        DescribeCluster(kafka::DescribeClusterResponse),
        DescribeProducers(kafka::DescribeProducersResponse),
        UnregisterBroker(kafka::UnregisterBrokerResponse),
        DescribeTransactions(kafka::DescribeTransactionsResponse),
        ListTransactions(kafka::ListTransactionsResponse),
        ConsumerGroupHeartbeat(kafka::ConsumerGroupHeartbeatResponse),
        ConsumerGroupDescribe(kafka::ConsumerGroupDescribeResponse),
        GetTelemetrySubscriptions(kafka::GetTelemetrySubscriptionsResponse),
        PushTelemetry(kafka::PushTelemetryResponse),
        ListConfigResources(kafka::ListConfigResourcesResponse),
        DescribeTopicPartitions(kafka::DescribeTopicPartitionsResponse),
        ShareGroupHeartbeat(kafka::ShareGroupHeartbeatResponse),
        ShareGroupDescribe(kafka::ShareGroupDescribeResponse),
        AlterShareGroupOffsets(kafka::AlterShareGroupOffsetsResponse),
        DeleteShareGroupOffsets(kafka::DeleteShareGroupOffsetsResponse),
    }
}

impl Response {
    /// Encodes the response to the request with this header. Panics if it belongs to another API.
    pub fn encode(self, to: &RequestHeader) -> Result<EncodedResponse, EncodeError> {
        assert_eq!(
            self.api_key(),
            to.api_key,
            "request and response have the same API"
        );
        self.encode_as(to.api_version, to.correlation_id)
    }

    /// Like [`encode`](Self::encode), for callers without a request header.
    pub fn encode_as(
        mut self,
        version: i16,
        correlation_id: i32,
    ) -> Result<EncodedResponse, EncodeError> {
        downgrade::to_version(&mut self, version);
        let api = self.api_key().api();
        let flexible = api.is_flexible(version);
        let record_bytes = match &self {
            Self::Fetch(message) => message.record_bytes().min(Writer::COPIED_BYTES_MAX),
            _ => 0,
        };
        let mut writer = Writer::new(INITIAL_BYTES + record_bytes, flexible);
        writer.int32(0); // the length, written last
        writer.int32(correlation_id);
        if api.has_flexible_response_header(version) {
            writer.no_tags();
        }
        match (&self, version) {
            (Self::Produce(message), _) => message.encode(&mut writer, version),
            (Self::Fetch(message), _) => message.encode(&mut writer, version),
            (Self::DeleteGroups(message), _) => message.encode(&mut writer, version),
            (Self::TxnOffsetCommit(message), _) => message.encode(&mut writer, version),
            (Self::ShareFetch(message), _) => message.write(&mut writer, version),
            (Self::ShareAcknowledge(message), _) => message.write(&mut writer, version),
            (Self::StreamsGroupHeartbeat(message), _) => message.write(&mut writer, version),
            (Self::StreamsGroupDescribe(message), _) => message.write(&mut writer, version),
            (Self::DescribeShareGroupOffsets(message), _) => message.write(&mut writer, version),
            (Self::OffsetCommit(message), 10..) => offsets::encode_commit(message, &mut writer),
            (Self::OffsetFetch(message), 10..) => offsets::encode_fetch(message, &mut writer),
            (Self::DescribeLogDirs(message), 5..) => log_dirs::encode(message, &mut writer),
            (Self::ListOffsets(message), 0) => old_versions::list_offsets(message, &mut writer),
            (Self::CreateTopics(message), ..2) => {
                old_versions::create_topics(message, &mut writer, version)
            }
            (Self::DeleteTopics(message), 0) => old_versions::delete_topics(message, &mut writer),
            (Self::OffsetForLeaderEpoch(message), ..2) => {
                old_versions::offset_for_leader_epoch(message, &mut writer, version)
            }
            (Self::WriteTxnMarkers(message), 0) => {
                old_versions::write_txn_markers(message, &mut writer)
            }
            (Self::DescribeAcls(message), 0) => old_versions::describe_acls(message, &mut writer),
            (Self::DeleteAcls(message), 0) => old_versions::delete_acls(message, &mut writer),
            (Self::DescribeConfigs(message), 0) => {
                old_versions::describe_configs(message, &mut writer)
            }
            _ => self
                .encode_by_crate(writer.buffer(), version_in_crate(api.key, version))
                .map_err(|reason| EncodeError {
                    api: api.key,
                    version,
                    reason,
                })?,
        }
        Ok(EncodedResponse::of_writer(writer))
    }
}

impl EncodedResponse {
    pub(crate) fn of_writer(writer: Writer) -> Self {
        let shared_bytes = writer.shared_bytes();
        let (first, rest) = writer.into_frame();
        Self {
            first,
            rest,
            shared_bytes,
        }
    }

    /// The pieces in order. None is empty, and the first one begins with the length field.
    pub fn into_pieces(self) -> impl Iterator<Item = Bytes> {
        std::iter::once(self.first).chain(self.rest)
    }

    /// How many bytes of records the pieces refer to, instead of holding a copy.
    pub fn shared_bytes(&self) -> usize {
        self.shared_bytes
    }
}

#[cfg(test)]
mod tests;

//! Decodes the requests of served APIs.
//!
//! Some APIs have their own decoders: see [`messages`](crate::messages). All others are decoded by the
//! `kafka-protocol` crate, which reserves memory for arrays based on their count. So a first pass
//! over the frame (`shape`) checks that there are enough bytes for every count and length, and that
//! the decoded message fits its memory budget.
//!
//! Decoding never panics, whatever a frame contains. It allocates at most [`DECODE_SLACK_BYTES`]
//! plus [`DECODE_BYTES_PER_FRAME_BYTE`] times the size of the frame.
//!
//! [`DECODE_SLACK_BYTES`]: crate::wire::DECODE_SLACK_BYTES
//! [`DECODE_BYTES_PER_FRAME_BYTE`]: crate::wire::DECODE_BYTES_PER_FRAME_BYTE

mod offsets;
mod old_versions;
pub(crate) mod shape;

#[cfg(any(test, feature = "sample"))]
pub use shape::sample::sample_frame;

use bytes::Bytes;
use kafka_protocol::messages as kafka;
use kafka_protocol::protocol::{Decodable, StrBytes};

use crate::api::{Api, ApiKey};
use crate::messages::{
    ApiVersionsRequest, FetchRequest, ProduceRequest, TxnOffsetCommitRequest,
    WriteTxnMarkersRequest, share, streams,
};
use crate::wire::field::Field;
use crate::wire::{Fault, Reader};

/// The header of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API.
    pub api_key: ApiKey,
    /// The version, which is within the accepted range.
    pub api_version: i16,
    /// Chosen by the client, and returned in the answer.
    pub correlation_id: i32,
    /// The client's name for itself (`client.id`).
    pub client_id: Option<StrBytes>,
}

/// Why a frame is not a valid request. Each variant requires a different reaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// ApiVersions with an unknown version. Answer with
    /// [`unsupported_api_versions_response`](crate::api_versions::unsupported_api_versions_response)
    /// and keep the connection open.
    #[error("unsupported version of ApiVersions version={version}")]
    UnsupportedApiVersions {
        /// The requested version.
        version: i16,
        /// The request's correlation id, for the answer.
        correlation_id: i32,
    },
    /// The API or version is not served. Close the connection, as Kafka does.
    #[error("unsupported api or version {} version={version}{}", api_of(*key), versions_of(*key))]
    Unsupported {
        /// The API's number.
        key: i16,
        /// Its version.
        version: i16,
    },
    /// The bytes are not a valid request. Close the connection, as Kafka does.
    #[error("malformed request: {fault} {} version={version}", api_of(*key))]
    Malformed {
        /// The API's number, or -1 if the frame is too short to contain it.
        key: i16,
        /// The API's version, or -1.
        version: i16,
        /// The reason.
        fault: Fault,
    },
}

/// The name of an API for a log line, or its number if it is not served.
fn api_of(key: i16) -> String {
    ApiKey::from_code(key).map_or_else(|| format!("key={key}"), |api| format!("api={}", api.name()))
}

fn versions_of(key: i16) -> String {
    let api = ApiKey::from_code(key).map(ApiKey::api);
    let versions = api.map(|api| format!(" supported={}-{}", api.min, api.max));
    versions.unwrap_or_default()
}

/// The start of the client id in a frame that cannot be decoded, if it has one. All versions of the
/// header have it in the same place.
pub fn client_id_of(frame: Bytes) -> Option<String> {
    /// The client chooses the id, and must not fill the log with it.
    const CHARACTERS_MAX: usize = 100;
    let mut reader = Reader::new(frame);
    // Key and version, and the correlation id.
    reader.int32().and_then(|_| reader.int32()).ok()?;
    let id = reader.nullable_text_of_16_bits().ok()??;
    Some(id.chars().take(CHARACTERS_MAX).collect())
}

macro_rules! requests {
    (own { $($own:ident($own_message:ty),)+ } crate { $($api:ident($message:ty),)+ }) => {
        /// A request of a served API.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Request {
            $(#[doc = concat!("Kafka's `", stringify!($own), "`.")] $own($own_message),)+
            $(#[doc = concat!("Kafka's `", stringify!($api), "`.")] $api($message),)+
        }

        impl Request {
            /// The request's API.
            pub fn api_key(&self) -> ApiKey {
                match self {
                    $(Self::$own(_) => ApiKey::$own,)+
                    $(Self::$api(_) => ApiKey::$api,)+
                }
            }
        }

        $(impl From<$own_message> for Request {
            fn from(message: $own_message) -> Self {
                Self::$own(message)
            }
        })+

        $(impl From<$message> for Request {
            fn from(message: $message) -> Self {
                Self::$api(message)
            }
        })+

        /// Decodes a body after its shape was checked.
        fn decode_shaped(
            api: &Api,
            version: i16,
            mut body: Bytes,
        ) -> Result<Request, Fault> {
            match api.key {
                $(ApiKey::$own => Err(Fault::Value),)+
                $(ApiKey::$api => <$message>::decode(&mut body, version)
                    .map(Request::$api)
                    .map_err(|_| Fault::Value),)+
            }
        }
    };
}

requests! {
    own {
        Produce(ProduceRequest),
        Fetch(FetchRequest),
        ApiVersions(ApiVersionsRequest),
        WriteTxnMarkers(WriteTxnMarkersRequest),
        TxnOffsetCommit(TxnOffsetCommitRequest),
        ShareFetch(share::ShareFetchRequest),
        ShareAcknowledge(share::ShareAcknowledgeRequest),
        StreamsGroupHeartbeat(streams::StreamsGroupHeartbeatRequest),
        StreamsGroupDescribe(streams::StreamsGroupDescribeRequest),
    }
    crate {
        ListOffsets(kafka::ListOffsetsRequest),
        Metadata(kafka::MetadataRequest),
        OffsetCommit(kafka::OffsetCommitRequest),
        OffsetFetch(kafka::OffsetFetchRequest),
        FindCoordinator(kafka::FindCoordinatorRequest),
        JoinGroup(kafka::JoinGroupRequest),
        Heartbeat(kafka::HeartbeatRequest),
        LeaveGroup(kafka::LeaveGroupRequest),
        SyncGroup(kafka::SyncGroupRequest),
        DescribeGroups(kafka::DescribeGroupsRequest),
        ListGroups(kafka::ListGroupsRequest),
        SaslHandshake(kafka::SaslHandshakeRequest),
        CreateTopics(kafka::CreateTopicsRequest),
        DeleteTopics(kafka::DeleteTopicsRequest),
        DeleteRecords(kafka::DeleteRecordsRequest),
        InitProducerId(kafka::InitProducerIdRequest),
        OffsetForLeaderEpoch(kafka::OffsetForLeaderEpochRequest),
        AddPartitionsToTxn(kafka::AddPartitionsToTxnRequest),
        AddOffsetsToTxn(kafka::AddOffsetsToTxnRequest),
        EndTxn(kafka::EndTxnRequest),
        DescribeAcls(kafka::DescribeAclsRequest),
        CreateAcls(kafka::CreateAclsRequest),
        DeleteAcls(kafka::DeleteAclsRequest),
        DescribeConfigs(kafka::DescribeConfigsRequest),
        AlterConfigs(kafka::AlterConfigsRequest),
        AlterReplicaLogDirs(kafka::AlterReplicaLogDirsRequest),
        DescribeLogDirs(kafka::DescribeLogDirsRequest),
        SaslAuthenticate(kafka::SaslAuthenticateRequest),
        CreatePartitions(kafka::CreatePartitionsRequest),
        CreateDelegationToken(kafka::CreateDelegationTokenRequest),
        RenewDelegationToken(kafka::RenewDelegationTokenRequest),
        ExpireDelegationToken(kafka::ExpireDelegationTokenRequest),
        DescribeDelegationToken(kafka::DescribeDelegationTokenRequest),
        DeleteGroups(kafka::DeleteGroupsRequest),
        ElectLeaders(kafka::ElectLeadersRequest),
        IncrementalAlterConfigs(kafka::IncrementalAlterConfigsRequest),
        AlterPartitionReassignments(kafka::AlterPartitionReassignmentsRequest),
        ListPartitionReassignments(kafka::ListPartitionReassignmentsRequest),
        OffsetDelete(kafka::OffsetDeleteRequest),
        DescribeClientQuotas(kafka::DescribeClientQuotasRequest),
        AlterClientQuotas(kafka::AlterClientQuotasRequest),
        DescribeUserScramCredentials(kafka::DescribeUserScramCredentialsRequest),
        AlterUserScramCredentials(kafka::AlterUserScramCredentialsRequest),
        DescribeQuorum(kafka::DescribeQuorumRequest),
        UpdateFeatures(kafka::UpdateFeaturesRequest),
        DescribeCluster(kafka::DescribeClusterRequest),
        DescribeProducers(kafka::DescribeProducersRequest),
        UnregisterBroker(kafka::UnregisterBrokerRequest),
        DescribeTransactions(kafka::DescribeTransactionsRequest),
        ListTransactions(kafka::ListTransactionsRequest),
        ConsumerGroupHeartbeat(kafka::ConsumerGroupHeartbeatRequest),
        ConsumerGroupDescribe(kafka::ConsumerGroupDescribeRequest),
        GetTelemetrySubscriptions(kafka::GetTelemetrySubscriptionsRequest),
        PushTelemetry(kafka::PushTelemetryRequest),
        ListConfigResources(kafka::ListConfigResourcesRequest),
        DescribeTopicPartitions(kafka::DescribeTopicPartitionsRequest),
        ShareGroupHeartbeat(kafka::ShareGroupHeartbeatRequest),
        ShareGroupDescribe(kafka::ShareGroupDescribeRequest),
        AlterShareGroupOffsets(kafka::AlterShareGroupOffsetsRequest),
        DeleteShareGroupOffsets(kafka::DeleteShareGroupOffsetsRequest),
        DescribeShareGroupOffsets(kafka::DescribeShareGroupOffsetsRequest),
    }
}

impl Request {
    /// Decodes the frame of a request. Ignores bytes after the request, as Kafka does.
    pub fn decode(frame: Bytes) -> Result<(RequestHeader, Self), DecodeError> {
        let mut reader = Reader::new(frame);
        let (header, api) = RequestHeader::decode(&mut reader)?;
        let version = header.api_version;
        let body = decode_body(api, version, reader)
            .map_err(|fault| malformed(header.api_key.code(), version, fault))?;
        Ok((header, body))
    }
}

impl RequestHeader {
    fn decode(reader: &mut Reader) -> Result<(Self, &'static Api), DecodeError> {
        let unnamed = |fault| malformed(-1, -1, fault);
        let key = reader.int16().map_err(unnamed)?;
        let version = reader.int16().map_err(unnamed)?;
        let correlation_id = reader.int32().map_err(unnamed)?;
        let Some(api_key) = ApiKey::from_code(key) else {
            return Err(DecodeError::Unsupported { key, version });
        };
        let api = api_key.api();
        if !api.accepts(version) {
            return Err(match api_key {
                ApiKey::ApiVersions => DecodeError::UnsupportedApiVersions {
                    version,
                    correlation_id,
                },
                _ => DecodeError::Unsupported { key, version },
            });
        }
        let named = |fault| malformed(key, version, fault);
        let client_id = reader.nullable_text_of_16_bits().map_err(named)?;
        reader.set_flexible(api.is_flexible(version));
        reader.skip_tags().map_err(named)?;
        let header = Self {
            api_key,
            api_version: version,
            correlation_id,
            client_id,
        };
        Ok((header, api))
    }
}

fn decode_body(api: &Api, version: i16, mut reader: Reader) -> Result<Request, Fault> {
    let reader = &mut reader;
    Ok(match (api.key, version) {
        (ApiKey::Produce, _) => ProduceRequest::decode(reader, version)?.into(),
        (ApiKey::Fetch, _) => FetchRequest::decode(reader, version)?.into(),
        (ApiKey::ApiVersions, _) => ApiVersionsRequest::decode(reader, version)?.into(),
        (ApiKey::WriteTxnMarkers, _) => WriteTxnMarkersRequest::decode(reader, version)?.into(),
        (ApiKey::TxnOffsetCommit, _) => TxnOffsetCommitRequest::decode(reader, version)?.into(),
        (ApiKey::ShareFetch, _) => Request::ShareFetch(Field::read(reader, version)?),
        (ApiKey::ShareAcknowledge, _) => Request::ShareAcknowledge(Field::read(reader, version)?),
        (ApiKey::StreamsGroupHeartbeat, _) => {
            Request::StreamsGroupHeartbeat(Field::read(reader, version)?)
        }
        (ApiKey::StreamsGroupDescribe, _) => {
            Request::StreamsGroupDescribe(Field::read(reader, version)?)
        }
        (ApiKey::OffsetCommit, 10..) => offsets::decode_commit(reader)?.into(),
        (ApiKey::OffsetFetch, 10..) => offsets::decode_fetch(reader)?.into(),
        (ApiKey::ListOffsets, 0) => old_versions::list_offsets(reader)?.into(),
        (ApiKey::OffsetCommit, 1) => old_versions::offset_commit(reader)?.into(),
        (ApiKey::CreateTopics, 0) => old_versions::create_topics(reader)?.into(),
        (ApiKey::OffsetForLeaderEpoch, ..2) => {
            old_versions::offset_for_leader_epoch(reader)?.into()
        }
        (ApiKey::DescribeAcls, 0) => old_versions::describe_acls(reader)?.into(),
        (ApiKey::CreateAcls, 0) => old_versions::create_acls(reader)?.into(),
        (ApiKey::DeleteAcls, 0) => old_versions::delete_acls(reader)?.into(),
        (ApiKey::DescribeConfigs, 0) => old_versions::describe_configs(reader)?.into(),
        (key, _) => {
            let body = reader.clone().into_rest();
            shape::check(reader, key, version)?;
            decode_shaped(api, version_in_crate(key, version), body)?
        }
    })
}

/// The version that the crate should use for a message. If the crate does not know the version,
/// this is its nearest one: either the message is the same in both, or our own code handles the
/// difference.
pub(crate) fn version_in_crate(key: ApiKey, version: i16) -> i16 {
    let version = version.max(key.api().kafka_4_min);
    match key {
        ApiKey::ListOffsets => version.min(10),
        ApiKey::ApiVersions | ApiKey::DescribeLogDirs => version.min(4),
        ApiKey::DeleteGroups => version.min(2),
        ApiKey::WriteTxnMarkers => version.min(1),
        ApiKey::DescribeShareGroupOffsets => 0,
        _ => version,
    }
}

fn malformed(key: i16, version: i16, fault: Fault) -> DecodeError {
    DecodeError::Malformed {
        key,
        version,
        fault,
    }
}

#[cfg(test)]
mod tests;

//! Tests every served API in every version, and responses as Kafka's Java client reads and writes
//! them.

use kafka_protocol::protocol::{Decodable, StrBytes};
use klamm_model::TopicId;

use super::*;
use crate::ErrorCode;
use crate::api::APIS;
use crate::api_versions::{Feature, api_versions_response};
use crate::messages::{
    AbortedTransaction, DeletableGroupResult, EpochEndOffset, FetchablePartition, FetchableTopic,
    LeaderIdAndEpoch, NodeEndpoint, ProducedPartition, ProducedTopic, uuid_of,
};

const CORRELATION_ID: i32 = 0x0102_0304;

fn topic_id() -> TopicId {
    TopicId::from_bytes(std::array::from_fn(|index| index as u8 + 1))
}

/// Encodes a response, checks length and header, and returns the body.
fn body_of(response: Response, version: i16) -> Bytes {
    let api = response.api_key().api();
    let encoded = response.encode_as(version, CORRELATION_ID).unwrap();
    let pieces = Vec::from_iter(encoded.into_pieces());
    let frame = pieces.concat();
    assert!(pieces.iter().all(|piece| !piece.is_empty()));
    let length = i32::from_be_bytes(*frame.first_chunk().unwrap());
    assert_eq!(length as usize, frame.len() - 4);
    assert_eq!(frame[4..8], CORRELATION_ID.to_be_bytes());
    if !api.has_flexible_response_header(version) {
        return frame[8..].to_vec().into();
    }
    assert_eq!(frame[8], 0, "no tagged fields");
    frame[9..].to_vec().into()
}

fn blank_responses() -> Vec<Response> {
    macro_rules! blank {
        ($($api:ident($message:ty),)+) => {
            vec![$(Response::$api(<$message>::default()),)+]
        };
    }
    blank! {
        Produce(ProduceResponse),
        Fetch(FetchResponse),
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
        TxnOffsetCommit(TxnOffsetCommitResponse),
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
        DeleteGroups(DeleteGroupsResponse),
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
        ShareFetch(share::ShareFetchResponse),
        ShareAcknowledge(share::ShareAcknowledgeResponse),
        StreamsGroupHeartbeat(streams::StreamsGroupHeartbeatResponse),
        StreamsGroupDescribe(streams::StreamsGroupDescribeResponse),
        DescribeShareGroupOffsets(share::DescribeShareGroupOffsetsResponse),
        AlterShareGroupOffsets(kafka::AlterShareGroupOffsetsResponse),
        DeleteShareGroupOffsets(kafka::DeleteShareGroupOffsetsResponse),
    }
}

/// Whether a client that uses the schema crate reads all of `body` as a response of this version.
fn is_read_whole(key: ApiKey, version: i16, mut body: Bytes) -> bool {
    // The crate lacks these. The comparison with Kafka decodes them with Java's client.
    if matches!(
        key,
        ApiKey::StreamsGroupHeartbeat | ApiKey::StreamsGroupDescribe
    ) || (key, version) == (ApiKey::ShareAcknowledge, 2)
    {
        return true;
    }
    let version = version_in_crate(key, version);
    let key = kafka::ApiKey::try_from(key.code()).unwrap();
    let kind = match key {
        kafka::ApiKey::OffsetCommit | kafka::ApiKey::OffsetFetch => version.min(9),
        kafka::ApiKey::TxnOffsetCommit => version.min(5),
        kafka::ApiKey::ShareFetch => 1,
        _ => version,
    };
    macro_rules! read {
        ($($api:ident $message:ident),+ $(,)?) => {
            match key {
                $(kafka::ApiKey::$api => kafka::$message::decode(&mut body, kind).is_ok(),)+
                _ => panic!("{key:?} is not served"),
            }
        };
    }
    let is_read = read!(
        Produce ProduceResponse, Fetch FetchResponse, ListOffsets ListOffsetsResponse,
        Metadata MetadataResponse, OffsetCommit OffsetCommitResponse,
        OffsetFetch OffsetFetchResponse, FindCoordinator FindCoordinatorResponse,
        JoinGroup JoinGroupResponse, Heartbeat HeartbeatResponse, LeaveGroup LeaveGroupResponse,
        SyncGroup SyncGroupResponse, DescribeGroups DescribeGroupsResponse,
        ListGroups ListGroupsResponse, SaslHandshake SaslHandshakeResponse,
        ApiVersions ApiVersionsResponse, SaslAuthenticate SaslAuthenticateResponse,
        CreateDelegationToken CreateDelegationTokenResponse,
        RenewDelegationToken RenewDelegationTokenResponse,
        ExpireDelegationToken ExpireDelegationTokenResponse,
        DescribeDelegationToken DescribeDelegationTokenResponse,
        CreateTopics CreateTopicsResponse, DeleteTopics DeleteTopicsResponse,
        DeleteRecords DeleteRecordsResponse, InitProducerId InitProducerIdResponse,
        OffsetForLeaderEpoch OffsetForLeaderEpochResponse,
        AddPartitionsToTxn AddPartitionsToTxnResponse, AddOffsetsToTxn AddOffsetsToTxnResponse, EndTxn EndTxnResponse, WriteTxnMarkers WriteTxnMarkersResponse, TxnOffsetCommit TxnOffsetCommitResponse, DescribeTransactions DescribeTransactionsResponse, ListTransactions ListTransactionsResponse,
        DescribeAcls DescribeAclsResponse, CreateAcls CreateAclsResponse,
        DeleteAcls DeleteAclsResponse, DescribeConfigs DescribeConfigsResponse, AlterConfigs AlterConfigsResponse,
        AlterReplicaLogDirs AlterReplicaLogDirsResponse,
        DescribeLogDirs DescribeLogDirsResponse, CreatePartitions CreatePartitionsResponse,
        DeleteGroups DeleteGroupsResponse, ElectLeaders ElectLeadersResponse,
        IncrementalAlterConfigs IncrementalAlterConfigsResponse,
        AlterPartitionReassignments AlterPartitionReassignmentsResponse,
        ListPartitionReassignments ListPartitionReassignmentsResponse,
        OffsetDelete OffsetDeleteResponse,
        DescribeClientQuotas DescribeClientQuotasResponse,
        AlterClientQuotas AlterClientQuotasResponse,
        DescribeUserScramCredentials DescribeUserScramCredentialsResponse,
        AlterUserScramCredentials AlterUserScramCredentialsResponse,
        DescribeQuorum DescribeQuorumResponse,
        UpdateFeatures UpdateFeaturesResponse, DescribeCluster DescribeClusterResponse, DescribeProducers DescribeProducersResponse,
        UnregisterBroker UnregisterBrokerResponse,
        GetTelemetrySubscriptions GetTelemetrySubscriptionsResponse,
        PushTelemetry PushTelemetryResponse,
        ListConfigResources ListConfigResourcesResponse,
        DescribeTopicPartitions DescribeTopicPartitionsResponse,
        ConsumerGroupHeartbeat ConsumerGroupHeartbeatResponse,
        ConsumerGroupDescribe ConsumerGroupDescribeResponse,
        ShareGroupHeartbeat ShareGroupHeartbeatResponse,
        ShareGroupDescribe ShareGroupDescribeResponse,
        ShareFetch ShareFetchResponse,
        ShareAcknowledge ShareAcknowledgeResponse,
        DescribeShareGroupOffsets DescribeShareGroupOffsetsResponse,
        AlterShareGroupOffsets AlterShareGroupOffsetsResponse,
        DeleteShareGroupOffsets DeleteShareGroupOffsetsResponse,
    );
    is_read && body.is_empty()
}

#[test]
fn clients_can_read_responses_of_every_served_version_completely() {
    let responses = blank_responses();
    assert_eq!(responses.len(), APIS.len());
    for (response, api) in responses.iter().zip(APIS) {
        assert_eq!(response.api_key(), api.key);
        for version in api.kafka_4_min..=api.max {
            let body = body_of(response.clone(), version);
            assert!(
                is_read_whole(api.key, version, body),
                "{} v{version}",
                api.key
            );
        }
    }
}

#[test]
fn every_served_version_contains_or_omits_the_throttle_time() {
    const MILLIS: i32 = 0x0a0b_0c0d;
    for (blank, api) in blank_responses().into_iter().zip(APIS) {
        let mut told = 0;
        for version in api.kafka_4_min..=api.max {
            let mut response = blank.clone();
            response.set_throttle_time_ms(MILLIS);
            let body = body_of(response, version);
            let millis = MILLIS.to_be_bytes();
            told += i16::from(body.windows(4).any(|bytes| bytes == millis));
            assert!(
                is_read_whole(api.key, version, body),
                "{} v{version}",
                api.key
            );
        }
        let untold = match api.key {
            ApiKey::DescribeQuorum | ApiKey::SaslAuthenticate => 3,
            ApiKey::SaslHandshake => 2,
            ApiKey::WriteTxnMarkers => 2,
            ApiKey::ApiVersions | ApiKey::FindCoordinator | ApiKey::Heartbeat => 1,
            ApiKey::ListOffsets | ApiKey::LeaveGroup | ApiKey::SyncGroup => 1,
            ApiKey::DescribeGroups | ApiKey::ListGroups => 1,
            ApiKey::Metadata => 3,
            ApiKey::JoinGroup => 2,
            ApiKey::OffsetCommit => 1,
            ApiKey::OffsetFetch => 2,
            _ => 0,
        };
        assert_eq!(
            api.max - api.kafka_4_min + 1 - told,
            untold,
            "{} does not tell",
            api.key
        );
    }
}

#[test]
fn quirk_2_the_response_to_api_versions_has_header_0_in_every_version() {
    for version in 0..=5 {
        let response = api_versions_response(version, ErrorCode::None, &[], -1);
        let frame = Response::from(response)
            .encode_as(version, CORRELATION_ID)
            .unwrap()
            .into_pieces()
            .flatten()
            .collect::<Vec<_>>();
        assert_eq!(
            frame[8..10],
            [0, 0],
            "the error code follows the correlation id"
        );
        let count = APIS.len() as u8;
        if version >= 3 {
            assert_eq!(frame[10], count + 1);
        } else {
            assert_eq!(frame[10..14], [0, 0, 0, count]);
        }
    }
}

#[test]
fn quirk_5_features_with_minimum_0_are_left_out_until_version_4() {
    let feature = |name, supported_min| Feature {
        name,
        supported_min,
        supported_max: 2,
        finalized: 1,
    };
    let features = [feature("group.version", 0), feature("metadata.version", 1)];
    let check = |version: i16, supported: &[&str], finalized: usize| {
        let response = api_versions_response(version, ErrorCode::None, &features, 9);
        let names: Vec<&str> = response
            .supported_features
            .iter()
            .map(|feature| feature.name.as_str())
            .collect();
        assert_eq!(names, supported);
        assert_eq!(response.finalized_features.len(), finalized);
        body_of(response.into(), version);
    };
    check(2, &[], 0);
    check(3, &["metadata.version"], 2);
    check(4, &["group.version", "metadata.version"], 2);
    check(5, &["group.version", "metadata.version"], 2);
}

#[test]
fn quirk_6_the_versions_from_which_librdkafka_derives_features_are_advertised() {
    let response = api_versions_response(0, ErrorCode::None, &[], -1);
    let offers = |key: i16, version: i16| {
        response
            .api_keys
            .iter()
            .any(|api| api.api_key == key && (api.min_version..=api.max_version).contains(&version))
    };
    assert!(
        offers(0, 0) && offers(0, 2),
        "Produce is listed from 0 (KAFKA-18659)"
    );
    assert!(offers(0, 3) && offers(1, 4), "message format 2");
    assert!(offers(0, 7) && offers(1, 10), "zstd");
    assert!((8..=14).all(|key| offers(key, 2)), "groups");
    assert!(offers(22, 0), "idempotence");
    assert!(offers(10, 0), "LZ4");
}

fn full_fetch_response() -> FetchResponse {
    let read = FetchablePartition {
        index: 3,
        error_code: 0,
        high_watermark: 100,
        last_stable_offset: 90,
        log_start_offset: 10,
        diverging_epoch: None,
        current_leader: None,
        aborted_transactions: Some(vec![AbortedTransaction {
            producer_id: 7,
            first_offset: 42,
        }]),
        preferred_read_replica: -1,
        records: vec![
            Bytes::from_static(b"first "),
            Bytes::new(),
            Bytes::from_static(b"second"),
        ],
    };
    let moved = FetchablePartition {
        diverging_epoch: Some(EpochEndOffset {
            epoch: 4,
            end_offset: 55,
        }),
        current_leader: Some(LeaderIdAndEpoch {
            leader_id: 2,
            leader_epoch: 6,
        }),
        ..FetchablePartition::error(4, ErrorCode::NotLeaderOrFollower)
    };
    FetchResponse {
        throttle_time_ms: 11,
        error_code: 0,
        session_id: 77,
        topics: vec![FetchableTopic {
            name: StrBytes::from_static_str("t"),
            topic_id: topic_id(),
            partitions: vec![read, moved],
        }],
        node_endpoints: vec![NodeEndpoint {
            node_id: 2,
            host: StrBytes::from_static_str("host"),
            port: 9092,
            rack: None,
        }],
    }
}

#[test]
fn the_schema_crate_reads_fetch_responses_of_every_version() {
    for version in 4..=18 {
        let ours = full_fetch_response();
        let mut body = body_of(ours.into(), version);
        let theirs = kafka::FetchResponse::decode(&mut body, version).unwrap();
        assert!(body.is_empty());
        assert_eq!(theirs.throttle_time_ms, 11);
        assert_eq!(theirs.session_id, if version >= 7 { 77 } else { 0 });
        let topic = &theirs.responses[0];
        if version >= 13 {
            assert_eq!(topic.topic_id, uuid_of(topic_id()));
        } else {
            assert_eq!(topic.topic.0.as_str(), "t");
        }
        let [read, moved] = &topic.partitions[..] else {
            panic!("two partitions");
        };
        check_read(read, version);
        assert_eq!(moved.error_code, ErrorCode::NotLeaderOrFollower.code());
        assert_eq!(
            moved.records.as_deref(),
            Some(&b""[..]),
            "empty, never null"
        );
        assert_eq!(moved.aborted_transactions, None);
        if version >= 12 {
            assert_eq!(moved.current_leader.leader_epoch, 6);
            assert_eq!(moved.diverging_epoch.end_offset, 55);
        }
        assert_eq!(theirs.node_endpoints.len(), usize::from(version >= 16));
    }
}

fn check_read(read: &kafka::fetch_response::PartitionData, version: i16) {
    assert_eq!((read.partition_index, read.error_code), (3, 0));
    assert_eq!((read.high_watermark, read.last_stable_offset), (100, 90));
    assert_eq!(read.log_start_offset, if version >= 5 { 10 } else { -1 });
    assert_eq!(read.records.as_deref(), Some(&b"first second"[..]));
    assert_eq!(read.preferred_read_replica.0, -1);
    let aborted = read.aborted_transactions.as_ref().unwrap();
    assert_eq!((aborted[0].producer_id.0, aborted[0].first_offset), (7, 42));
}

#[test]
fn only_a_few_record_bytes_are_copied() {
    let records = [100, 5_000, 6_000, 10].map(|bytes| Bytes::from(vec![bytes as u8; bytes]));
    let mut response = full_fetch_response();
    response.topics[0].partitions[0].records = records.to_vec();
    let mut body = body_of(response.clone().into(), 18);
    let theirs = kafka::FetchResponse::decode(&mut body, 18).unwrap();
    let read = &theirs.responses[0].partitions[0].records;
    assert_eq!(read.as_deref(), Some(&records.concat()[..]));

    let encoded = Response::from(response).encode_as(18, 1).unwrap();
    assert_eq!(encoded.shared_bytes(), 11_000);
    let pieces = Vec::from_iter(encoded.into_pieces());
    assert_eq!(pieces.len(), 4, "fields, two pieces of records, fields");
    assert_eq!(pieces[1].as_ptr(), records[1].as_ptr());
    assert_eq!(pieces[2].as_ptr(), records[2].as_ptr());
}

#[test]
fn quirk_9_fields_of_later_versions_and_unset_tagged_fields_are_not_sent() {
    let quiet = FetchResponse {
        topics: vec![FetchableTopic {
            name: StrBytes::new(),
            topic_id: topic_id(),
            partitions: vec![FetchablePartition::error(0, ErrorCode::None)],
        }],
        ..FetchResponse::default()
    };
    let body = body_of(quiet.into(), 18);
    assert!(
        body.ends_with(&[1, 0, 0, 0]),
        "no records, and three structs without tags"
    );
    // The schema crate refuses to encode a field that its version lacks.
    let response = kafka::OffsetFetchResponse::default().with_groups(vec![
        kafka::offset_fetch_response::OffsetFetchResponseGroup::default(),
    ]);
    let error = Response::from(response).encode_as(7, 1).unwrap_err();
    assert_eq!((error.api, error.version), (ApiKey::OffsetFetch, 7));
}

/// Compares a response with the body that kafka-clients 4.4.0 writes.
fn check_java(response: impl Into<Response>, version: i16, expected: &str) {
    let body = body_of(response.into(), version);
    let hex: String = body.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, expected);
}

#[test]
fn offset_responses_of_version_10_equal_those_of_the_java_client() {
    use kafka::offset_commit_response as commit;
    use kafka::offset_fetch_response as fetch;
    let committed = commit::OffsetCommitResponsePartition::default()
        .with_partition_index(3)
        .with_error_code(100);
    let topic = commit::OffsetCommitResponseTopic::default()
        .with_topic_id(uuid_of(topic_id()))
        .with_partitions(vec![committed]);
    check_java(
        kafka::OffsetCommitResponse::default()
            .with_throttle_time_ms(1)
            .with_topics(vec![topic]),
        10,
        "00000001020102030405060708090a0b0c0d0e0f1002000000030064000000",
    );
    let fetched = fetch::OffsetFetchResponsePartitions::default()
        .with_partition_index(1)
        .with_committed_offset(42)
        .with_committed_leader_epoch(5)
        .with_metadata(Some(StrBytes::from_static_str("meta")));
    let topic = fetch::OffsetFetchResponseTopics::default()
        .with_topic_id(uuid_of(topic_id()))
        .with_partitions(vec![fetched]);
    let group = fetch::OffsetFetchResponseGroup::default()
        .with_group_id(StrBytes::from_static_str("g").into())
        .with_topics(vec![topic]);
    check_java(
        kafka::OffsetFetchResponse::default()
            .with_throttle_time_ms(1)
            .with_groups(vec![group]),
        10,
        "00000001020267020102030405060708090a0b0c0d0e0f100200000001000000000000002a00000005\
         056d6574610000000000000000",
    );
}

#[test]
fn delete_groups_responses_equal_those_of_the_java_client() {
    let response = || DeleteGroupsResponse {
        throttle_time_ms: 1,
        results: vec![DeletableGroupResult {
            group_id: StrBytes::from_static_str("g"),
            error_code: 68,
            error_message: Some(StrBytes::from_static_str("no")),
        }],
    };
    check_java(response(), 0, "00000001000000010001670044");
    check_java(response(), 1, "00000001000000010001670044");
    check_java(response(), 2, "0000000102026700440000");
    check_java(response(), 3, "000000010202670044036e6f0000");
}

#[test]
fn describe_log_dirs_5_equals_that_of_the_java_client() {
    use kafka::describe_log_dirs_response as dirs;
    let partition = dirs::DescribeLogDirsPartition::default()
        .with_partition_index(2)
        .with_partition_size(77);
    let topic = dirs::DescribeLogDirsTopic::default()
        .with_name(StrBytes::from_static_str("t").into())
        .with_partitions(vec![partition]);
    let directory = dirs::DescribeLogDirsResult::default()
        .with_log_dir(StrBytes::from_static_str("/d"))
        .with_total_bytes(1_000)
        .with_usable_bytes(900)
        .with_topics(vec![topic]);
    check_java(
        kafka::DescribeLogDirsResponse::default()
            .with_throttle_time_ms(1)
            .with_results(vec![directory]),
        5,
        "000000010000020000032f640202740200000002000000000000004d0000000000000000000000000000\
         00000003e80000000000000384000000",
    );
}

/// A response with both name and id of a topic, errors with messages, and leaders with addresses.
fn full_produce_response() -> ProduceResponse {
    let partition = ProducedPartition {
        index: 3,
        error: ErrorCode::NotLeaderOrFollower,
        base_offset: 7,
        log_append_time_ms: 8,
        log_start_offset: 10,
        record_errors: vec![(1, "no key".to_owned())],
        message: Some("why".to_owned()),
        current_leader: Some(LeaderIdAndEpoch {
            leader_id: 2,
            leader_epoch: 6,
        }),
    };
    let topic = |partition_count| ProducedTopic {
        name: StrBytes::from_static_str("t"),
        topic_id: topic_id(),
        partition_count,
    };
    ProduceResponse {
        topics: vec![topic(1), topic(0), topic(2)],
        partitions: vec![partition; 3],
        throttle_time_ms: 5,
        node_endpoints: vec![NodeEndpoint {
            node_id: 2,
            host: StrBytes::from_static_str("host"),
            port: 9092,
            rack: None,
        }],
    }
}

/// The same response for the schema crate, which refuses leaders in versions without them.
fn their_produce_response(version: i16) -> kafka::ProduceResponse {
    use kafka::produce_response as produce;
    let leader = produce::LeaderIdAndEpoch::default()
        .with_leader_id(2.into())
        .with_leader_epoch(6);
    let fault = produce::BatchIndexAndErrorMessage::default()
        .with_batch_index(1)
        .with_batch_index_error_message(Some(StrBytes::from_static_str("no key")));
    let partition = produce::PartitionProduceResponse::default()
        .with_index(3)
        .with_error_code(ErrorCode::NotLeaderOrFollower.code())
        .with_base_offset(7)
        .with_log_append_time_ms(8)
        .with_log_start_offset(10)
        .with_record_errors(vec![fault])
        .with_error_message(Some(StrBytes::from_static_str("why")))
        .with_current_leader(if version >= 10 {
            leader
        } else {
            Default::default()
        });
    let topic = |partitions| {
        produce::TopicProduceResponse::default()
            .with_name(StrBytes::from_static_str("t").into())
            .with_topic_id(uuid_of(topic_id()))
            .with_partition_responses(vec![partition.clone(); partitions])
    };
    let endpoint = produce::NodeEndpoint::default()
        .with_node_id(2.into())
        .with_host(StrBytes::from_static_str("host"))
        .with_port(9092);
    kafka::ProduceResponse::default()
        .with_responses(vec![topic(1), topic(0), topic(2)])
        .with_throttle_time_ms(5)
        .with_node_endpoints(vec![endpoint; usize::from(version >= 10)])
}

#[test]
fn the_errors_of_all_produced_partitions_are_found_and_success_is_none() {
    let mut response = full_produce_response();
    response.partitions[0].error = ErrorCode::UnknownServerError;
    response.partitions[1].error = ErrorCode::None;
    let mut codes = Vec::new();
    Response::from(response).for_each_error(&mut |code| codes.push(code));
    assert_eq!(codes, [-1, 6]);
}

#[test]
fn a_produce_response_has_the_bytes_that_the_schema_crate_writes() {
    for version in 3..=13 {
        let mut theirs = Vec::new();
        let response = their_produce_response(version);
        response.encode(&mut theirs, version).unwrap();
        let ours = body_of(full_produce_response().into(), version);
        assert_eq!(ours, theirs, "version {version}");
    }
}

#[test]
fn quirk_28_leader_hints_are_sent_since_produce_version_10() {
    for version in 3..=13 {
        let mut body = body_of(full_produce_response().into(), version);
        let theirs = kafka::ProduceResponse::decode(&mut body, version).unwrap();
        let topic = &theirs.responses[0];
        let partition = &topic.partition_responses[0];
        assert_eq!(topic.topic_id == uuid_of(topic_id()), version >= 13);
        assert_eq!(topic.name.0.as_str() == "t", version < 13);
        assert_eq!(partition.error_message.is_some(), version >= 8);
        assert_eq!(partition.record_errors.len(), usize::from(version >= 8));
        assert_eq!(
            partition.current_leader.leader_epoch,
            if version >= 10 { 6 } else { -1 }
        );
        assert_eq!(theirs.node_endpoints.len(), usize::from(version >= 10));
    }
}

#[test]
fn metadata_is_sent_without_fields_that_the_version_lacks() {
    use kafka::metadata_response as metadata;
    let broker = metadata::MetadataResponseBroker::default()
        .with_node_id(1.into())
        .with_host(StrBytes::from_static_str("h"))
        .with_port(9092)
        .with_rack(Some(StrBytes::from_static_str("r")));
    let partition = metadata::MetadataResponsePartition::default()
        .with_leader_id(1.into())
        .with_leader_epoch(3)
        .with_replica_nodes(vec![1.into()])
        .with_isr_nodes(vec![1.into()])
        .with_offline_replicas(vec![2.into()]);
    let topic = metadata::MetadataResponseTopic::default()
        .with_name(Some(StrBytes::from_static_str("t").into()))
        .with_topic_id(uuid_of(topic_id()))
        .with_is_internal(true)
        .with_partitions(vec![partition])
        .with_topic_authorized_operations(7);
    for version in 0..=13 {
        let response = kafka::MetadataResponse::default()
            .with_brokers(vec![broker.clone()])
            .with_cluster_id(Some(StrBytes::from_static_str("c")))
            .with_controller_id(1.into())
            .with_cluster_authorized_operations(9)
            .with_topics(vec![topic.clone()]);
        let mut body = body_of(response.into(), version);
        let theirs = kafka::MetadataResponse::decode(&mut body, version).unwrap();
        assert_eq!(theirs.cluster_id.is_some(), version >= 2);
        let topic = &theirs.topics[0];
        assert_eq!(topic.is_internal, version >= 1);
        assert_eq!(topic.topic_id == uuid_of(topic_id()), version >= 10);
        assert_eq!(
            topic.partitions[0].leader_epoch,
            if version >= 7 { 3 } else { -1 }
        );
    }
}

#[test]
fn fields_that_a_version_lacks_are_left_out_without_an_error() {
    use kafka as k;
    let responses: Vec<Response> = vec![
        k::ListOffsetsResponse::default()
            .with_topics(vec![
                k::list_offsets_response::ListOffsetsTopicResponse::default().with_partitions(
                    vec![
                        k::list_offsets_response::ListOffsetsPartitionResponse::default()
                            .with_leader_epoch(3),
                    ],
                ),
            ])
            .into(),
        k::JoinGroupResponse::default()
            .with_skip_assignment(true)
            .into(),
        k::LeaveGroupResponse::default()
            .with_members(vec![k::leave_group_response::MemberResponse::default()])
            .into(),
        k::DescribeGroupsResponse::default()
            .with_groups(vec![
                k::describe_groups_response::DescribedGroup::default()
                    .with_error_message(Some(StrBytes::from_static_str("why")))
                    .with_authorized_operations(3),
            ])
            .into(),
        k::ElectLeadersResponse::default().with_error_code(3).into(),
        k::DescribeQuorumResponse::default()
            .with_nodes(vec![k::describe_quorum_response::Node::default()])
            .into(),
        k::DescribeClusterResponse::default()
            .with_endpoint_type(2)
            .with_brokers(vec![
                k::describe_cluster_response::DescribeClusterBroker::default().with_is_fenced(true),
            ])
            .into(),
    ];
    for response in responses {
        let api = response.api_key().api();
        for version in api.kafka_4_min..=api.max {
            let body = body_of(response.clone(), version);
            assert!(
                is_read_whole(api.key, version, body),
                "{} v{version}",
                api.key
            );
        }
    }
}

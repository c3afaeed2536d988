//! Sends each API in each version. Every well-formed request must get a response that the client
//! library can decode completely, and that it encodes to the same bytes.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{self as kafka, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};
use klamm_protocol::request::sample_frame;
use klamm_protocol::{APIS, ApiKey, Request as Served};

use crate::wire::member::Member;
use crate::wire::raw::{correlation_id, framed};
use crate::wire::world::World;

/// Number of sample requests for each version.
pub(crate) const SEEDS: u64 = 12;

#[test]
fn every_api_and_version_gets_a_response_that_clients_can_decode() {
    // Strings in samples are prefixes of this text, so that some of them name an existing topic or
    // group.
    let names: Vec<_> = (1..12).map(|length| &"sampled-text"[..length]).collect();
    let world = World::new();
    for name in &names {
        world.client().create_topic(name, &[]);
    }
    for name in &names {
        Member::alone(&world, name);
    }
    let mut client = world.client();
    let mut answered = 0;
    for api in APIS {
        for version in api.kafka_4_min..=api.max {
            for seed in 0..SEEDS {
                let Some(frame) = sample(api.key, version, seed) else {
                    continue;
                };
                let asked = correlation_id(&frame[4..]);
                client
                    .send_bytes(&framed(&frame))
                    .expect("the connection is open");
                let answer = client.receive_frame();
                let answer = answer
                    .unwrap_or_else(|error| panic!("{} v{version} seed={seed} {error}", api.key));
                assert_eq!(correlation_id(&answer), asked, "{} v{version}", api.key);
                if let Err(error) = check(api.key, version, answer.clone()) {
                    panic!("{} v{version} seed={seed} {error} {answer:?}", api.key);
                }
                answered += 1;
            }
        }
    }
    assert!(answered > 1_000, "only {answered} requests were answered");
}

/// Creates a request from the seed, and changes it so that the broker responds soon: `acks` is
/// never 0, and no request waits long. `None` if this sample cannot be changed like that.
pub(crate) fn sample(key: ApiKey, version: i16, seed: u64) -> Option<Bytes> {
    let frame = sample_frame(key, version, seed);
    match Served::decode(frame.clone())
        .expect("samples are well-formed")
        .1
    {
        Served::Produce(request) => (request.acks != 0).then_some(frame),
        Served::Fetch(request) => (request.max_wait_ms < 1_000).then_some(frame),
        Served::ShareFetch(request) => (request.share_session_epoch != 0).then_some(frame),
        _ => Some(frame),
    }
}

/// Decodes the whole response, encodes it again, and checks that the bytes are equal. Returns its
/// fields as text, except for those that the client library does not support yet.
pub(crate) fn check(key: ApiKey, version: i16, answer: Bytes) -> Result<String, String> {
    macro_rules! as_client {
        ($($key:ident => $request:ident,)+) => {
            match key {
                $(ApiKey::$key => again::<kafka::$request>(version, answer),)+
                ApiKey::StreamsGroupHeartbeat => first_error(answer, 0),
                ApiKey::StreamsGroupDescribe => first_error(answer, 1),
            }
        };
    }
    as_client! {
        Produce => ProduceRequest,
        Fetch => FetchRequest,
        ListOffsets => ListOffsetsRequest,
        Metadata => MetadataRequest,
        OffsetCommit => OffsetCommitRequest,
        OffsetFetch => OffsetFetchRequest,
        FindCoordinator => FindCoordinatorRequest,
        JoinGroup => JoinGroupRequest,
        Heartbeat => HeartbeatRequest,
        LeaveGroup => LeaveGroupRequest,
        SyncGroup => SyncGroupRequest,
        DescribeGroups => DescribeGroupsRequest,
        ListGroups => ListGroupsRequest,
        ApiVersions => ApiVersionsRequest,
        CreateTopics => CreateTopicsRequest,
        DeleteTopics => DeleteTopicsRequest,
        DeleteRecords => DeleteRecordsRequest,
        InitProducerId => InitProducerIdRequest,
        OffsetForLeaderEpoch => OffsetForLeaderEpochRequest,
        DescribeAcls => DescribeAclsRequest,
        CreateAcls => CreateAclsRequest,
        DeleteAcls => DeleteAclsRequest,
        DescribeConfigs => DescribeConfigsRequest,
        AlterConfigs => AlterConfigsRequest,
        AlterReplicaLogDirs => AlterReplicaLogDirsRequest,
        DescribeLogDirs => DescribeLogDirsRequest,
        CreatePartitions => CreatePartitionsRequest,
        DeleteGroups => DeleteGroupsRequest,
        ElectLeaders => ElectLeadersRequest,
        IncrementalAlterConfigs => IncrementalAlterConfigsRequest,
        AlterPartitionReassignments => AlterPartitionReassignmentsRequest,
        ListPartitionReassignments => ListPartitionReassignmentsRequest,
        OffsetDelete => OffsetDeleteRequest,
        DescribeClientQuotas => DescribeClientQuotasRequest,
        AlterClientQuotas => AlterClientQuotasRequest,
        DescribeUserScramCredentials => DescribeUserScramCredentialsRequest,
        AlterUserScramCredentials => AlterUserScramCredentialsRequest,
        DescribeQuorum => DescribeQuorumRequest,
        UpdateFeatures => UpdateFeaturesRequest,
        DescribeCluster => DescribeClusterRequest,
        DescribeProducers => DescribeProducersRequest,
        UnregisterBroker => UnregisterBrokerRequest,
        GetTelemetrySubscriptions => GetTelemetrySubscriptionsRequest,
        PushTelemetry => PushTelemetryRequest,
        ListConfigResources => ListConfigResourcesRequest,
        DescribeTopicPartitions => DescribeTopicPartitionsRequest,
        ConsumerGroupHeartbeat => ConsumerGroupHeartbeatRequest,
        ConsumerGroupDescribe => ConsumerGroupDescribeRequest,
        ShareGroupHeartbeat => ShareGroupHeartbeatRequest,
        ShareGroupDescribe => ShareGroupDescribeRequest,
        ShareFetch => ShareFetchRequest,
        ShareAcknowledge => ShareAcknowledgeRequest,
        DescribeShareGroupOffsets => DescribeShareGroupOffsetsRequest,
        AlterShareGroupOffsets => AlterShareGroupOffsetsRequest,
        DeleteShareGroupOffsets => DeleteShareGroupOffsetsRequest,
        SaslHandshake => SaslHandshakeRequest,
        SaslAuthenticate => SaslAuthenticateRequest,
        CreateDelegationToken => CreateDelegationTokenRequest,
        RenewDelegationToken => RenewDelegationTokenRequest,
        ExpireDelegationToken => ExpireDelegationTokenRequest,
        AddPartitionsToTxn => AddPartitionsToTxnRequest,
        AddOffsetsToTxn => AddOffsetsToTxnRequest,
        EndTxn => EndTxnRequest,
        WriteTxnMarkers => WriteTxnMarkersRequest,
        TxnOffsetCommit => TxnOffsetCommitRequest,
        DescribeTransactions => DescribeTransactionsRequest,
        ListTransactions => ListTransactionsRequest,
        DescribeDelegationToken => DescribeDelegationTokenRequest,
    }
}

fn again<R: Request>(version: i16, answer: Bytes) -> Result<String, String>
where
    R::Response: std::fmt::Debug,
{
    let header_version = R::Response::header_version(version);
    let body_version = match (R::KEY, version) {
        // These versions are newer than the client library, but their responses have not changed.
        (2, 11) => 10,
        (18, 5) => 4,
        (27, 2) | (78, 2) => 1,
        // These responses have changed.
        (35, 5) => return log_dirs(answer).map(|()| String::new()),
        (42, 3) => return deleted_groups(answer).map(|()| String::new()),
        (28, 6) => return committed_offsets(answer).map(|()| String::new()),
        (79, 2) => return first_error(answer, 0),
        (90, 1) => return Ok(String::new()),
        _ => version,
    };
    let mut rest = answer.clone();
    let header = ResponseHeader::decode(&mut rest, header_version);
    let header = header.map_err(|error| error.to_string())?;
    let body = R::Response::decode(&mut rest, body_version);
    let body = body.map_err(|error| error.to_string())?;
    if !rest.is_empty() {
        return Err(format!("{} bytes are left over", rest.len()));
    }
    // Clients show each message that is not null. In versions without such a field the library
    // returns empty strings, so only the newest version is checked. FindCoordinator is an
    // exception: its newest version lacks a field of an older one.
    let is_newest = APIS
        .iter()
        .any(|api| api.key.code() == R::KEY && api.max == version);
    let is_complete = is_newest && R::KEY != ApiKey::FindCoordinator.code();
    if is_complete && format!("{body:?}").contains("error_message: Some(\"\")") {
        return Err("an error message is empty, not null".to_owned());
    }
    let mut encoded = BytesMut::new();
    header
        .encode(&mut encoded, header_version)
        .and_then(|()| body.encode(&mut encoded, body_version))
        .map_err(|error| error.to_string())?;
    if encoded != answer {
        return Err(format!("the client would have said {:?}", encoded.freeze()));
    }
    Ok(format!("{body:?}"))
}

/// The error code that follows the throttle time after `skipped` bytes. The client library lacks these
/// responses; the comparison with Kafka decodes them completely.
fn first_error(answer: Bytes, skipped: usize) -> Result<String, String> {
    let code = answer
        .get(9 + skipped..)
        .and_then(|rest| rest.first_chunk());
    Ok(format!(
        "error_code: {},",
        code.map_or(0, |code| i16::from_be_bytes(*code))
    ))
}

/// Reads fields one by one, for responses that the client library does not support yet.
struct Fields(Bytes);

impl Fields {
    fn skip(&mut self, bytes: usize) -> Result<(), String> {
        if self.0.len() < bytes {
            return Err(format!("{bytes} bytes are missing"));
        }
        self.0 = self.0.slice(bytes..);
        Ok(())
    }

    /// Reads the length of a compact string or array. Only supports lengths below 127.
    fn length(&mut self) -> Result<usize, String> {
        let length = *self.0.first().ok_or("a length is missing")?;
        self.skip(1)?;
        Ok(usize::from(length).saturating_sub(1))
    }

    fn text(&mut self) -> Result<(), String> {
        let length = self.length()?;
        self.skip(length)
    }

    fn array(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        for _ in 0..self.length()? {
            element(self)?;
        }
        Ok(())
    }

    fn no_tags(&mut self) -> Result<(), String> {
        match self.0.first() {
            Some(0) => self.skip(1),
            other => Err(format!("tagged fields begin with {other:?}")),
        }
    }

    fn end(self) -> Result<(), String> {
        if self.0.is_empty() {
            return Ok(());
        }
        Err(format!("{} bytes are left over", self.0.len()))
    }
}

/// DescribeLogDirs version 5, which reports for each directory whether it is cordoned.
fn log_dirs(answer: Bytes) -> Result<(), String> {
    let mut fields = Fields(answer);
    fields.skip(4)?; // the correlation id
    fields.no_tags()?;
    fields.skip(4 + 2)?; // throttle time, error code
    fields.array(|directory| {
        directory.skip(2)?;
        directory.text()?;
        directory.array(|topic| {
            topic.text()?;
            topic.array(|partition| {
                partition.skip(4 + 8 + 8 + 1)?;
                partition.no_tags()
            })?;
            topic.no_tags()
        })?;
        directory.skip(8 + 8 + 1)?; // total, usable, cordoned
        directory.no_tags()
    })?;
    fields.no_tags()?;
    fields.end()
}

/// TxnOffsetCommit version 6, which names topics by id.
fn committed_offsets(answer: Bytes) -> Result<(), String> {
    let mut fields = Fields(answer);
    fields.skip(4)?; // the correlation id
    fields.no_tags()?;
    fields.skip(4)?; // throttle time
    fields.array(|topic| {
        topic.skip(16)?;
        topic.array(|partition| {
            partition.skip(4 + 2)?;
            partition.no_tags()
        })?;
        topic.no_tags()
    })?;
    fields.no_tags()?;
    fields.end()
}

/// DeleteGroups version 3, which has a message for each group.
fn deleted_groups(answer: Bytes) -> Result<(), String> {
    let mut fields = Fields(answer);
    fields.skip(4)?; // the correlation id
    fields.no_tags()?;
    fields.skip(4)?; // throttle time
    fields.array(|group| {
        group.text()?;
        group.skip(2)?;
        group.text()?;
        group.no_tags()
    })?;
    fields.no_tags()?;
    fields.end()
}

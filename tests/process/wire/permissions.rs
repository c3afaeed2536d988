//! What users without permissions are refused, and what the audit log says about it.

use std::collections::BTreeSet;

use kafka_protocol::messages::alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    AlterConfigsRequest, CreateAclsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeAclsRequest, DescribeClientQuotasRequest, DescribeConfigsRequest,
    DescribeUserScramCredentialsRequest, ListGroupsRequest, MetadataRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest, SyncGroupRequest,
};
use klamm_metadata::acl::{Operation, PatternType, Permission, ResourceType};
use klamm_protocol::{APIS, ApiKey, ErrorCode};

use crate::client::Client;
use crate::requests::text;
use crate::support::eventually;
use crate::wire::ask::{group_id, topic_name};
use crate::wire::every_api::{SEEDS, check, sample};
use crate::wire::raw::framed;
use crate::wire::world::World;

const AUDIT_LOG: &str = "audit.log";

/// Starts a broker with ACLs. `admin` may do everything, `alice` and `nobody` may do nothing.
fn restricted(settings: &[(&str, &str)]) -> World {
    const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
        user_admin=\"of-admin\" user_alice=\"of-alice\" user_nobody=\"of-nobody\";";
    let mut all = vec![
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.sasl_plaintext.plain.sasl.jaas.config", USERS),
        ("authorizer.class.name", AUTHORIZER),
        ("super.users", "User:admin"),
        ("klamm.audit.log", AUDIT_LOG),
    ];
    all.extend(settings);
    World::with(&all)
}

fn login(world: &World, user: &str) -> Client {
    let (client, error) = try_login(world, user, &format!("of-{user}"));
    assert_eq!(error, 0);
    client
}

fn try_login(world: &World, user: &str, password: &str) -> (Client, i16) {
    let mut client = world.client();
    let handshake = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
    assert_eq!(client.call(1, &handshake).error_code, 0);
    let message = format!("\0{user}\0{password}");
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    let error = client.call(2, &request).error_code;
    (client, error)
}

/// The errors that tell a client that it lacks a permission; none if it needs none, or if the
/// response leaves out what it may not know.
fn refusals(api: ApiKey) -> &'static [ErrorCode] {
    use ErrorCode::{
        ClusterAuthorizationFailed as Cluster, GroupAuthorizationFailed as Group,
        TopicAuthorizationFailed as Topic, TransactionalIdAuthorizationFailed as TransactionalId,
    };
    match api {
        ApiKey::ApiVersions
        | ApiKey::SaslHandshake
        | ApiKey::SaslAuthenticate
        | ApiKey::DescribeCluster
        | ApiKey::GetTelemetrySubscriptions
        | ApiKey::PushTelemetry
        | ApiKey::ListGroups
        | ApiKey::ListTransactions => &[],
        ApiKey::Produce => &[Topic, TransactionalId],
        ApiKey::Fetch
        | ApiKey::ListOffsets
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::DeleteRecords
        | ApiKey::DescribeProducers
        | ApiKey::Metadata
        | ApiKey::DescribeTopicPartitions
        | ApiKey::CreateTopics
        | ApiKey::DeleteTopics
        | ApiKey::CreatePartitions => &[Topic],
        ApiKey::JoinGroup
        | ApiKey::SyncGroup
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::OffsetCommit
        | ApiKey::OffsetFetch
        | ApiKey::OffsetDelete
        | ApiKey::DescribeGroups
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::ShareGroupHeartbeat
        | ApiKey::ShareGroupDescribe
        | ApiKey::ShareFetch
        | ApiKey::ShareAcknowledge
        | ApiKey::StreamsGroupHeartbeat
        | ApiKey::StreamsGroupDescribe
        | ApiKey::DescribeShareGroupOffsets
        | ApiKey::AlterShareGroupOffsets
        | ApiKey::DeleteShareGroupOffsets
        | ApiKey::DeleteGroups => &[Group],
        ApiKey::FindCoordinator => &[Group, TransactionalId],
        ApiKey::CreateDelegationToken
        | ApiKey::RenewDelegationToken
        | ApiKey::ExpireDelegationToken
        | ApiKey::DescribeDelegationToken => &[
            ErrorCode::DelegationTokenAuthDisabled,
            ErrorCode::DelegationTokenAuthorizationFailed,
        ],
        ApiKey::InitProducerId => &[Cluster, TransactionalId],
        ApiKey::AddPartitionsToTxn | ApiKey::WriteTxnMarkers => &[Cluster, TransactionalId],
        ApiKey::AddOffsetsToTxn
        | ApiKey::EndTxn
        | ApiKey::TxnOffsetCommit
        | ApiKey::DescribeTransactions => &[TransactionalId],
        ApiKey::DescribeConfigs | ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs => {
            &[Cluster, Topic, Group]
        }
        ApiKey::DescribeAcls
        | ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::AlterReplicaLogDirs
        | ApiKey::DescribeLogDirs
        | ApiKey::ElectLeaders
        | ApiKey::AlterPartitionReassignments
        | ApiKey::ListPartitionReassignments
        | ApiKey::DescribeClientQuotas
        | ApiKey::AlterClientQuotas
        | ApiKey::DescribeUserScramCredentials
        | ApiKey::AlterUserScramCredentials
        | ApiKey::DescribeQuorum
        | ApiKey::UpdateFeatures
        | ApiKey::UnregisterBroker
        | ApiKey::ListConfigResources => &[Cluster],
    }
}

/// Whether samples of this version cannot show a refusal: they name topics by ids or continue
/// sessions that do not exist, or the client library cannot decode the response.
fn is_exempt(api: ApiKey, version: i16) -> bool {
    match api {
        ApiKey::Metadata => version >= 10,
        ApiKey::Produce => version >= 13,
        ApiKey::Fetch => version >= 7,
        ApiKey::DeleteTopics => version >= 6,
        // Responses have no error code before version 3: they are empty.
        ApiKey::DescribeLogDirs => !(3..5).contains(&version),
        ApiKey::DeleteGroups => version >= 3,
        ApiKey::TxnOffsetCommit => version >= 6,
        ApiKey::DescribeShareGroupOffsets => version >= 1,
        _ => false,
    }
}

#[test]
fn every_api_and_version_is_refused_without_permission_and_changes_nothing() {
    let world = restricted(&[]);
    let mut admin = login(&world, "admin");
    for length in 1..12 {
        admin.create_topic(&"sampled-text"[..length], &[]);
    }
    let resource = (ResourceType::Topic, PatternType::Literal, "sampled");
    allow(&mut admin, "somebody", Operation::Read, resource);
    admin.limit_default("producer_byte_rate", 1e9);
    let before = state(&mut admin);

    let mut nobody = login(&world, "nobody");
    for api in APIS {
        for version in api.kafka_4_min..=api.max {
            let mut found = String::new();
            for seed in 0..SEEDS {
                let Some(frame) = sample(api.key, version, seed) else {
                    continue;
                };
                nobody
                    .send_bytes(&framed(&frame))
                    .expect("the connection is open");
                let answer = nobody.receive_frame();
                let answer =
                    answer.unwrap_or_else(|error| panic!("{} v{version} {error}", api.key));
                match check(api.key, version, answer) {
                    Ok(answer) => found.push_str(&answer),
                    Err(error) => panic!("{} v{version} seed={seed} {error}", api.key),
                }
            }
            let expected = refusals(api.key);
            let is_refused = expected
                .iter()
                .any(|error| found.contains(&format!("error_code: {},", error.code())));
            assert!(
                is_refused || expected.is_empty() || is_exempt(api.key, version),
                "{} v{version} {found}",
                api.key
            );
        }
    }
    assert_eq!(state(&mut admin), before);
}

/// Everything that a request could have changed, as text.
fn state(admin: &mut Client) -> Vec<String> {
    let topics = admin.call(12, &MetadataRequest::default().with_topics(None));
    let acls = DescribeAclsRequest::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1);
    let resource = |kind, name| {
        DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configuration_keys(None)
    };
    let resources = vec![resource(2, "sampled"), resource(4, "0"), resource(4, "")];
    let configs = DescribeConfigsRequest::default().with_resources(resources);
    let users = DescribeUserScramCredentialsRequest::default().with_users(None);
    vec![
        format!("{:?}", topics.topics),
        format!("{:?}", admin.call(3, &acls)),
        format!("{:?}", admin.call(4, &configs)),
        format!("{:?}", admin.call(0, &users)),
        format!("{:?}", admin.call(4, &ListGroupsRequest::default())),
        format!(
            "{:?}",
            admin.call(1, &DescribeClientQuotasRequest::default())
        ),
    ]
}

/// Creates an ACL.
fn allow(
    admin: &mut Client,
    user: &str,
    operation: Operation,
    (resource_type, pattern_type, name): (ResourceType, PatternType, &str),
) {
    let acl = AclCreation::default()
        .with_resource_type(resource_type as i8)
        .with_resource_name(text(name))
        .with_resource_pattern_type(pattern_type as i8)
        .with_principal(text(&format!("User:{user}")))
        .with_host(text("*"))
        .with_operation(operation as i8)
        .with_permission_type(Permission::Allow as i8);
    let created = admin.call(3, &CreateAclsRequest::default().with_creations(vec![acl]));
    assert_eq!(created.results[0].error_code, 0, "{created:?}");
}

fn create(client: &mut Client, names: &[&str]) -> Vec<(String, i16, i16, i32)> {
    let topics = names.iter().map(|name| {
        CreatableTopic::default()
            .with_name(topic_name(name))
            .with_num_partitions(1)
            .with_replication_factor(1)
    });
    let request = CreateTopicsRequest::default()
        .with_topics(topics.collect())
        .with_timeout_ms(10_000);
    let created = client.call(7, &request).topics.into_iter().map(|topic| {
        let error = topic.error_code;
        let of_settings = topic.topic_config_error_code;
        (
            topic.name.to_string(),
            error,
            of_settings,
            topic.num_partitions,
        )
    });
    created.collect()
}

#[test]
fn a_sync_without_the_groups_protocol_is_refused_before_permissions_are_checked() {
    let world = restricted(&[]);
    let mut nobody = login(&world, "nobody");
    let mut sync = |version| {
        let request = SyncGroupRequest::default().with_group_id(group_id("g"));
        nobody.call(version, &request).error_code
    };
    assert_eq!(sync(4), ErrorCode::GroupAuthorizationFailed.code());
    assert_eq!(sync(5), ErrorCode::InconsistentGroupProtocol.code());
}

#[test]
fn alter_configs_refuses_loggers_before_permissions_are_checked() {
    let world = restricted(&[]);
    let mut nobody = login(&world, "nobody");
    let mut alter = |resource_type| {
        let resource = AlterConfigsResource::default()
            .with_resource_type(resource_type)
            .with_resource_name(text("0"));
        let request = AlterConfigsRequest::default().with_resources(vec![resource]);
        nobody.call(2, &request).responses[0].error_code
    };
    assert_eq!(alter(4), ErrorCode::ClusterAuthorizationFailed.code());
    assert_eq!(alter(8), ErrorCode::InvalidRequest.code());
}

#[test]
fn topics_are_created_with_permission_and_their_settings_shown_with_another() {
    let world = restricted(&[]);
    let mut admin = login(&world, "admin");
    let mut alice = login(&world, "alice");
    let of_alice = (ResourceType::Topic, PatternType::Prefixed, "a-");
    allow(&mut admin, "alice", Operation::Create, of_alice);
    let denied = ErrorCode::TopicAuthorizationFailed.code();
    let row = |name: &str, error, of_settings, partitions| {
        (name.to_owned(), error, of_settings, partitions)
    };
    assert_eq!(
        create(&mut alice, &["a-1", "b-1"]),
        [row("a-1", 0, denied, -1), row("b-1", denied, 0, -1)]
    );
    allow(&mut admin, "alice", Operation::DescribeConfigs, of_alice);
    assert_eq!(create(&mut alice, &["a-2"]), [row("a-2", 0, 0, 1)]);

    // A topic that the client may not describe keeps its name.
    create(&mut admin, &["b-1"]);
    let id = admin.describe("b-1").topic_id;
    let topic = DeleteTopicState::default()
        .with_name(None)
        .with_topic_id(id);
    let request = DeleteTopicsRequest::default().with_topics(vec![topic]);
    let deleted = alice.call(6, &request).responses.remove(0);
    assert_eq!((deleted.error_code, deleted.name), (denied, None));
    assert_eq!(admin.describe("b-1").error_code, 0);
}

/// The lines of the audit log that contain all of these texts.
fn audited(world: &World, texts: &[&str]) -> BTreeSet<String> {
    eventually("the audit log has the line", || {
        let log = world.read(AUDIT_LOG);
        let lines = log
            .lines()
            .filter(|line| texts.iter().all(|text| line.contains(text)));
        let lines: BTreeSet<_> = lines.map(str::to_owned).collect();
        (!lines.is_empty()).then_some(lines)
    })
}

#[test]
fn the_audit_log_has_refusals_failed_logins_and_changes() {
    let world = restricted(&[]);
    let (_, error) = try_login(&world, "alice", "wrong");
    assert_eq!(error, ErrorCode::SaslAuthenticationFailed.code());
    let mut admin = login(&world, "admin");
    let mut nobody = login(&world, "nobody");
    for _ in 0..3 {
        create(&mut nobody, &["t"]);
    }
    let resource = (ResourceType::Topic, PatternType::Literal, "t");
    allow(&mut admin, "alice", Operation::Read, resource);
    audited(&world, &[r#""operation":"Login","allowed":false"#, "alice"]);
    let refusal =
        r#""api":"CreateTopics","operation":"Create","resource":"Topic:t","allowed":false"#;
    let enforced = r#""mode":"enforce""#;
    audited(&world, &["User:nobody", refusal, enforced]);
    let change = "created ACL: Allow User:alice from * to Read Topic:t";
    audited(&world, &["User:admin", r#""allowed":true"#, change]);
}

#[test]
fn in_report_mode_refusals_are_only_audited() {
    let world = restricted(&[("klamm.authorizer.mode", "report")]);
    let mut nobody = login(&world, "nobody");
    assert_eq!(create(&mut nobody, &["t"])[0].1, 0);
    let refusal = r#""resource":"Topic:t","allowed":false"#;
    audited(&world, &["User:nobody", refusal, r#""mode":"report""#]);
}

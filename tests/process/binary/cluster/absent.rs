//! Operations that work while brokers are down, and the errors of those that do not.

use std::collections::BTreeSet;
use std::time::Instant;

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeClusterRequest,
    DescribeQuorumRequest, FindCoordinatorRequest, InitProducerIdRequest, TopicName,
    UpdateFeaturesRequest,
};

use rustix::process::Signal;

use super::{Cluster, metadata};
use crate::binary::compaction::{commit, committed};
use crate::requests::{batch, text};
use crate::support::{LIMIT, eventually};

/// Kills a broker that is not the controller, because the controller may still be the only voter.
fn kill_one(cluster: &mut Cluster) -> usize {
    let controller = metadata(&mut cluster.client(0), "t").controller_id.0;
    let mut others = (0..3).filter(|at| cluster.id_of(*at) != controller);
    let away = others.next().expect("there are three");
    cluster.kill(away);
    away
}

/// Looks for the coordinator of a group. The first group of a cluster creates the offsets topic.
fn find_coordinator(cluster: &Cluster) {
    let find = FindCoordinatorRequest::default().with_key(text("g"));
    eventually("there is a coordinator", || {
        let found = cluster.any_client().call(0, &find);
        (found.error_code == 0).then_some(())
    });
}

fn delete(cluster: &Cluster, topic: &str) {
    let delete = DeleteTopicsRequest::default()
        .with_topic_names(vec![TopicName(text(topic))])
        .with_timeout_ms(10_000);
    let deleted = cluster.any_client().call(4, &delete);
    assert_eq!(deleted.responses[0].error_code, 0);
}

#[test]
fn a_broker_that_was_down_also_replaces_a_topic_that_was_replaced_meanwhile() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    assert_eq!(
        cluster.client(leader).produce("t", &batch(&[b"old"])),
        Ok(0)
    );
    cluster.assert_replicas_equal("t", 0);
    let away = kill_one(&mut cluster);
    delete(&cluster, "t");
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    assert_eq!(
        cluster.client(leader).produce("t", &batch(&[b"new"])),
        Ok(0)
    );
    cluster.start_one(away);
    cluster.assert_replicas_equal("t", 0);
    assert_eq!(cluster.values("t", 0), ["new"]);
}

#[test]
fn a_coordinator_that_was_down_does_not_use_the_offsets_of_a_replaced_topic() {
    let mut cluster = Cluster::start_with(&[
        ("offsets.topic.num.partitions", "1"),
        ("offsets.topic.replication.factor", "1"),
    ]);
    find_coordinator(&cluster);
    let coordinator = cluster.leader("__consumer_offsets", 0);
    let others: Vec<_> = (0..3).filter(|at| *at != coordinator).collect();
    cluster.create_topic_on("t", &others);
    commit(&mut cluster.client(coordinator), "g", 5);
    assert_eq!(committed(&mut cluster.client(coordinator), "g"), 5);
    cluster.stop(coordinator);
    delete(&cluster, "t");
    cluster.create_topic_on("t", &others);
    cluster.start_one(coordinator);
    assert_eq!(committed(&mut cluster.client(coordinator), "g"), -1);
}

#[test]
fn topics_with_a_replica_on_each_broker_can_be_created_while_one_is_down() {
    let mut cluster = Cluster::start();
    let away = kill_one(&mut cluster);
    cluster.create_topic("t", 3);
    let grown = CreatePartitionsTopic::default()
        .with_name(TopicName(text("t")))
        .with_assignments(None)
        .with_count(4);
    let request = CreatePartitionsRequest::default()
        .with_topics(vec![grown])
        .with_timeout_ms(10_000);
    let answer = cluster.any_client().call(1, &request);
    assert_eq!(
        answer.results[0].error_code, 0,
        "{:?}",
        answer.results[0].error_message
    );
    find_coordinator(&cluster);
    let leader = cluster.leader("t", 0);
    assert_eq!(cluster.client(leader).produce("t", &batch(&[b"0"])), Ok(0));
    cluster.start_one(away);
    for partition in 0..4 {
        cluster.assert_replicas_equal("t", partition);
    }
}

/// Starts three brokers and kills all but the controller, which can decide nothing alone. Returns
/// its index.
fn start_and_lose_majority() -> (Cluster, usize) {
    let mut cluster = Cluster::start();
    let controller = metadata(&mut cluster.client(0), "t").controller_id.0;
    let left = cluster.slot_of_broker(controller);
    for other in (0..3).filter(|at| *at != left) {
        cluster.kill(other);
    }
    (cluster, left)
}

#[test]
fn without_a_controller_new_producers_get_ids_that_no_controller_assigns() {
    let (cluster, left) = start_and_lose_majority();
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(60_000);
    let clients = (0..4).map(|_| {
        let mut client = cluster.client(left);
        client.send(1, &request).expect("it takes requests");
        client
    });
    let clients: Vec<_> = clients.collect();
    // The last one must not wait until the broker has looked for a controller for each of them.
    let ids = clients.into_iter().rev().map(|mut client| {
        let answer = client.receive::<InitProducerIdRequest>(1);
        let answer = answer.expect("a response in time");
        assert_eq!(answer.error_code, 0);
        answer.producer_id.0
    });
    let ids: BTreeSet<_> = ids.collect();
    assert!(ids.len() == 4 && ids.first() >= Some(&(1 << 62)), "{ids:?}");
}

#[test]
fn without_a_controller_a_missing_topic_does_not_hold_up_a_connection() {
    const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
    let mut cluster = Cluster::start();
    kill_one(&mut cluster);
    let controller = metadata(&mut cluster.any_client(), "t").controller_id.0;
    cluster.kill(cluster.slot_of_broker(controller));
    let mut client = cluster.any_client();
    let begun = Instant::now();
    // The first may still wait for another controller. If all did, the limit would be exceeded.
    for _ in 0..12 {
        let told = client.metadata("missing");
        assert_eq!(told.topics[0].error_code, UNKNOWN_TOPIC_OR_PARTITION);
    }
    assert!(begun.elapsed() < LIMIT, "{:?}", begun.elapsed());
}

const NOT_CONTROLLER: i16 = 41;

fn create_topic_t() -> CreateTopicsRequest {
    let topic = CreatableTopic::default()
        .with_name(TopicName(text("t")))
        .with_num_partitions(1)
        .with_replication_factor(1);
    CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(20_000)
}

/// The others may have elected a new controller and deleted the topic.
#[test]
fn a_controller_that_reaches_no_other_broker_does_not_claim_that_a_topic_exists() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let controller = metadata(&mut cluster.any_client(), "t").controller_id.0;
    let controller = cluster.slot_of_broker(controller);
    let mut client = cluster.client(controller);
    for other in (0..3).filter(|at| *at != controller) {
        cluster.broker(other).process.signal(Signal::STOP);
    }
    let answer = client.call(5, &create_topic_t());
    let topic = &answer.topics[0];
    assert_eq!(
        topic.error_code, NOT_CONTROLLER,
        "{:?}",
        topic.error_message
    );
}

#[test]
fn without_a_controller_clients_get_an_error_and_the_log_blames_no_broker() {
    let (cluster, left) = start_and_lose_majority();
    let controller = cluster.id_of(left);
    let request = create_topic_t();
    // At the first request, the broker may still believe that it is the controller.
    cluster.client(left).call(5, &request);
    // All wait for a controller at the same time.
    let mut client = cluster.client(left);
    let update = UpdateFeaturesRequest::default().with_feature_updates(vec![
        FeatureUpdateKey::default()
            .with_feature(text("klamm.version"))
            .with_max_version_level(1)
            .with_upgrade_type(1),
    ]);
    let of_metadata = TopicData::default()
        .with_topic_name(TopicName(text("__cluster_metadata")))
        .with_partitions(vec![PartitionData::default()]);
    let describe = DescribeQuorumRequest::default().with_topics(vec![of_metadata]);
    client.send(5, &request).expect("it takes requests");
    client.send(1, &update).expect("it takes requests");
    client.send(2, &describe).expect("it takes requests");
    let answer = client.receive::<CreateTopicsRequest>(5).expect("an answer");
    let updated = client.receive::<UpdateFeaturesRequest>(1);
    let described = client.receive::<DescribeQuorumRequest>(2);
    let quorum = &described.expect("an answer").topics[0].partitions[0];
    for said in [
        &updated.expect("an answer").error_message,
        &quorum.error_message,
    ] {
        let said = said.as_deref().expect("a reason");
        assert!(said.starts_with("there is no controller"), "{said}");
    }
    let outcome = &answer.topics[0];
    let said = outcome
        .error_message
        .as_ref()
        .expect("a reason")
        .to_string();
    assert_eq!(outcome.error_code, NOT_CONTROLLER, "{said}");
    assert!(
        said.starts_with("there is no controller: a majority"),
        "{said}"
    );
    // The log line may appear shortly after the response.
    cluster.broker(left).says("there is no controller");
    let lines = cluster.broker(left).process.lines();
    let count = |text: &str| lines.iter().filter(|line| line.contains(text)).count();
    assert_eq!(
        count("rejected a connection from another broker"),
        0,
        "{lines:#?}"
    );
    assert_eq!(count("there is no controller"), 1, "{lines:#?}");
    // One log line when each connection was lost, without repetitions.
    assert_eq!(count("lost the connection to a broker"), 2, "{lines:#?}");
    assert_eq!(count("cannot connect to a broker"), 0, "{lines:#?}");

    // Admin tools look for a controller before they ask anything.
    let named = metadata(&mut cluster.client(left), "t").controller_id.0;
    assert_eq!(named, controller, "the broker that was asked");

    // After ten seconds, the brokers are fenced: only a request that includes fenced brokers
    // returns them.
    let listed = |is_asked: bool| -> Vec<(i32, bool)> {
        let request = DescribeClusterRequest::default().with_include_fenced_brokers(is_asked);
        let told = cluster.client(left).call(2, &request);
        let brokers = told.brokers.iter();
        brokers
            .map(|broker| (broker.broker_id.0, broker.is_fenced))
            .collect()
    };
    eventually("only one is listed", || {
        (listed(false) == [(controller, false)]).then_some(())
    });
    let all = listed(true);
    let fenced = all.iter().filter(|(_, is_fenced)| *is_fenced).count();
    assert_eq!((all.len(), fenced), (3, 2), "{all:?}");
}

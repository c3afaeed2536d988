//! After a broker dies, others take over, and acknowledged records exist exactly once.

use std::time::Duration;

use kafka_protocol::messages::ProduceRequest;

use super::{Cluster, Follower, leader_as_told, numbers};
use crate::requests::{ALL, NOT_LEADER_OR_FOLLOWER, batch, produce_request};

#[test]
fn after_its_leader_was_killed_a_partition_continues_with_every_record_once() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let mut producer = None;
    let mut sent = 0;
    for _ in 0..3 {
        let leader = cluster.leader("t", 0);
        let mut follower = match producer {
            None => Follower::new(&cluster, "t"),
            Some(producer) => Follower::resumed(&cluster, "t", producer, sent),
        };
        for _ in 0..50 {
            follower.produce();
        }
        producer = Some(follower.producer);
        sent = follower.sent;
        cluster.kill(leader);
        let mut follower = Follower::resumed(&cluster, "t", producer.expect("it has one"), sent);
        for _ in 0..50 {
            follower.produce();
        }
        assert!(
            follower.longest < Duration::from_secs(3),
            "{:?}",
            follower.longest
        );
        sent = follower.sent;
        cluster.start_one(leader);
    }
    assert_eq!(cluster.values("t", 0), numbers(sent));
    cluster.assert_replicas_equal("t", 0);
}

#[test]
fn a_client_that_asks_right_after_a_leader_dies_learns_the_next_leader() {
    let mut cluster = Cluster::start();
    let (dead, mut client) = cluster.create_topic_and_kill_its_leader("t");
    // The broker may not have noticed yet that its connection to the leader has ended.
    let mut told = (0..).map(|_| leader_as_told(&mut client, "t", 0));
    let told = told.find(|told| *told != Some(dead)).flatten();
    assert!(told.is_some(), "the metadata has no leader");
}

#[test]
fn without_two_of_three_brokers_nothing_is_acknowledged() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    assert_eq!(cluster.client(leader).produce("t", &batch(&[b"0"])), Ok(0));
    let others: Vec<_> = (0..3).filter(|at| *at != leader).collect();
    others.iter().for_each(|at| cluster.kill(*at));
    // The leader has no followers left: it may append the record, but must not acknowledge it.
    let mut client = cluster.client(leader);
    let mut request = produce_request("t", 0, ALL, &batch(&[b"1"]));
    request.timeout_ms = 500;
    let answer = client.call::<ProduceRequest>(9, &request);
    let error = answer.responses[0].partition_responses[0].error_code;
    assert_ne!(error, 0, "acknowledged by one of three");
    cluster.start_one(others[0]);
    let mut follower = Follower::new(&cluster, "t");
    // The offset is 1 or 2, because the unacknowledged record may still exist.
    follower.client = follower.find_leader();
    let leader = cluster.leader("t", 0);
    let offset = cluster.client(leader).produce("t", &batch(&[b"2"]));
    assert!(matches!(offset, Ok(1 | 2)), "{offset:?}");
}

#[test]
fn a_client_at_the_wrong_broker_learns_the_leader() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    let leader_port = i32::from(cluster.slots[leader].client_port);
    let wrong = (0..3).find(|at| *at != leader).expect("there are three");
    let mut client = cluster.client(wrong);
    let request = produce_request("t", 0, ALL, &batch(&[b"0"]));
    let answer = client.call::<ProduceRequest>(10, &request);
    let told = &answer.responses[0].partition_responses[0];
    assert_eq!(told.error_code, NOT_LEADER_OR_FOLLOWER);
    let endpoint = &answer.node_endpoints[0];
    assert_eq!(endpoint.node_id, told.current_leader.leader_id);
    assert_eq!(endpoint.port, leader_port);
    assert!(told.current_leader.leader_epoch >= 1);
}

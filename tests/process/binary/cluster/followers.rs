//! Responses of followers to client requests.

use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::describe_producers_request::{
    DescribeProducersRequest, TopicRequest,
};

use super::{Cluster, metadata};
use crate::requests::{ALL, NOT_LEADER_OR_FOLLOWER, idempotent_batch, produce_request, text};
use crate::support::eventually;

#[test]
fn a_follower_returns_the_leader_to_producers_also_with_min_insync_replicas() {
    let cluster = Cluster::start();
    cluster.create_topic_with("t", 1, &[("min.insync.replicas", "2")]);
    let leader = cluster.leader("t", 0);
    let number = cluster.id_of(leader);
    for follower in cluster.running().filter(|at| *at != leader) {
        let request = produce_request("t", 0, ALL, &crate::requests::batch(&[b"v"]));
        let answer = cluster.client(follower).call(10, &request);
        let partition = &answer.responses[0].partition_responses[0];
        assert_eq!(partition.error_code, NOT_LEADER_OR_FOLLOWER);
        assert_eq!(partition.current_leader.leader_id.0, number);
        assert_eq!(answer.node_endpoints[0].node_id.0, number);
    }
}

#[test]
fn every_replica_can_describe_the_producers_of_its_partition() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    let mut client = cluster.client(leader);
    let producer = client.producer_id();
    let sent = idempotent_batch(producer, 0, &[b"v"]);
    client.produce("t", &sent).expect("it is led");
    let topic = TopicRequest::default()
        .with_name(TopicName(text("t")))
        .with_partition_indexes(vec![0]);
    let request = DescribeProducersRequest::default().with_topics(vec![topic]);
    for at in cluster.running() {
        eventually("the replica has the record", || {
            let answer = cluster.client(at).call(0, &request);
            let partition = &answer.topics[0].partitions[0];
            assert_eq!(partition.error_code, 0);
            let known = partition.active_producers.iter();
            known
                .map(|producer| producer.producer_id.0)
                .eq([producer])
                .then_some(())
        });
    }
}

#[test]
fn without_a_leader_only_reachable_replicas_are_in_sync() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let left = cluster.leader("t", 0);
    let number = cluster.id_of(left);
    let gone = (0..3).filter(|at| *at != left);
    gone.for_each(|at| cluster.kill(at));
    eventually("nobody leads", || {
        let told = metadata(&mut cluster.client(left), "t");
        let partition = &told.topics[0].partitions[0];
        let in_sync = partition.isr_nodes.iter().map(|broker| broker.0);
        let is_left = in_sync.eq([number]);
        (partition.leader_id.0 == -1 && is_left).then_some(())
    });
}

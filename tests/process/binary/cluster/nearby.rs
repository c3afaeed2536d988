//! Consumers that send their rack are redirected to a replica in the same rack (KIP-392).

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, TopicName};

use super::moves::reassign;
use super::{Cluster, metadata};
use crate::client::Client;
use crate::requests::{OFFSET_OUT_OF_RANGE, batch, text};
use crate::support::eventually;

const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Fetches as a consumer in the rack "near" that knows this leader epoch; -1 is none.
fn fetch(client: &mut Client, offset: i64, leader_epoch: i32) -> PartitionData {
    let partition = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_current_leader_epoch(leader_epoch)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(TopicName(text("t")))
        .with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_max_bytes(1 << 20)
        .with_rack_id(text("near"))
        .with_topics(vec![topic]);
    let mut answer = client.call(11, &request);
    answer.responses.remove(0).partitions.remove(0)
}

/// Returns the error code and the broker to which the consumer is redirected.
fn sent_to(client: &mut Client, offset: i64) -> (i16, i32) {
    let partition = fetch(client, offset, -1);
    (partition.error_code, partition.preferred_read_replica.0)
}

#[test]
fn a_consumer_is_redirected_to_a_follower_only_for_records_that_it_has() {
    let mut cluster = Cluster::start_with(&[("replica.selector.class", RACK_AWARE)]);
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    // This broker does not become the leader, because the current leader is the preferred one.
    let follower = (0..3).find(|at| *at != leader).expect("there are three");
    cluster.stop(follower);
    cluster.start_one_with(follower, &[("broker.rack", "near")]);
    let number = cluster.id_of(follower);
    let mut client = cluster.client(leader);
    for _ in 0..10 {
        client.produce("t", &batch(&[b"v"])).expect("it is led");
    }
    eventually("consumers are sent to the follower", || {
        (sent_to(&mut client, 10) == (0, number)).then_some(())
    });
    assert_eq!(client.delete_records("t", 4), (0, 4));
    let nowhere = (OFFSET_OUT_OF_RANGE, -1);
    assert_eq!(sent_to(&mut client, 3), nowhere);
    assert_eq!(sent_to(&mut client, 11), nowhere);
    assert_eq!(sent_to(&mut client, 4), (0, number));
}

#[test]
fn a_consumer_is_not_redirected_to_a_replica_that_metadata_leaves_out() {
    let mut cluster = Cluster::start_three_of_four_with(&[("replica.selector.class", RACK_AWARE)]);
    cluster.create_topic_on("t", &[0, 1]);
    cluster.start_one_with(3, &[("broker.rack", "near")]);
    let mut leader = cluster.client(cluster.leader("t", 0));
    leader.produce("t", &batch(&[b"v"])).expect("it is led");
    let target = [cluster.id_of(3), cluster.id_of(2)];
    // The move cannot end without this broker.
    cluster.stop(2);
    eventually("the move begins", || {
        (reassign(&mut cluster.any_client(), "t", Some(&target)) == 0).then_some(())
    });
    let mut nearby = cluster.client(3);
    eventually("the new replica has the record", || {
        let read = fetch(&mut nearby, 0, -1);
        read.records.filter(|records| !records.is_empty())
    });
    let mut leader = cluster.client(cluster.leader("t", 0));
    let listed = metadata(&mut leader, "t")
        .topics
        .remove(0)
        .partitions
        .remove(0);
    assert!(listed.replica_nodes.iter().all(|id| id.0 != target[0]));
    assert_eq!(sent_to(&mut leader, 0), (0, -1));
}

#[test]
fn followers_know_the_leader_epoch_that_consumers_learn_from_metadata() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let mut leader = cluster.client(cluster.leader("t", 0));
    leader.produce("t", &batch(&[b"v"])).expect("it is led");
    for at in cluster.running() {
        let mut client = cluster.client(at);
        let epoch = metadata(&mut client, "t").topics[0].partitions[0].leader_epoch;
        eventually("the replica returns the record", || {
            let read = fetch(&mut client, 0, epoch);
            assert_eq!(read.error_code, 0);
            read.records.filter(|records| !records.is_empty())
        });
    }
}

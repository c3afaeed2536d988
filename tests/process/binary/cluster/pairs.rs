//! Partitions with two replicas, which stop while either broker is down.

use super::{Cluster, metadata};
use crate::support::eventually;

const LEADER_NOT_AVAILABLE: i16 = 5;

/// Three brokers with a topic on two of them. Returns the leader, the follower and the third.
fn start() -> (Cluster, [usize; 3]) {
    let cluster = Cluster::start();
    cluster.create_topic_on("pair", &[0, 1]);
    let leader = cluster.leader("pair", 0);
    (cluster, [leader, 1 - leader, 2])
}

fn await_no_leader(cluster: &Cluster) {
    for at in cluster.running() {
        eventually("the broker names no leader", || {
            let told = metadata(&mut cluster.client(at), "pair");
            let partition = &told.topics[0].partitions[0];
            let state = (partition.leader_id.0, partition.error_code);
            (state == (-1, LEADER_NOT_AVAILABLE)).then_some(())
        });
    }
}

#[test]
fn no_broker_names_a_leader_that_has_lost_its_majority() {
    let (mut cluster, [_, follower, third]) = start();
    cluster.kill(follower);
    await_no_leader(&cluster);
    let health = cluster.run(third, "cluster status").out;
    assert!(
        health.contains("1 partition has no leader (pair-0)"),
        "{health}"
    );
    cluster.start_one(follower);
    cluster.fill("pair", 1);
}

#[test]
fn no_broker_names_a_leader_that_has_restarted_without_a_majority() {
    let (mut cluster, [leader, follower, third]) = start();
    cluster.kill(follower);
    cluster.kill(leader);
    cluster.start_one(leader);
    eventually("the third broker reaches the restarted one", || {
        let told = metadata(&mut cluster.client(third), "pair");
        (told.brokers.len() == 2).then_some(())
    });
    await_no_leader(&cluster);
    cluster.start_one(follower);
    cluster.fill("pair", 1);
}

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

#[test]
fn topics_with_two_replicas_are_named_and_one_command_gives_them_a_third() {
    let mut cluster = Cluster::start_with(&[("default.replication.factor", "2")]);
    let created = cluster.run(0, "topic create asked --partitions 3 --replication 2");
    assert_eq!(created.code, 0, "{}", created.err);
    assert!(
        created.err.contains("two replicas stops"),
        "{}",
        created.err
    );
    eventually("the topic is created on first use", || {
        let told = cluster.client(0).metadata("used");
        (told.topics[0].error_code == 0).then_some(())
    });
    for topic in ["asked", "used"] {
        let is_warning =
            |line: &String| line.contains("a new topic has two replicas") && line.contains(topic);
        eventually("the controller warns", || {
            let mut logs = cluster
                .running()
                .map(|at| cluster.broker(at).process.lines());
            logs.any(|log| log.iter().any(is_warning)).then_some(())
        });
    }
    cluster.fill("asked", 1);
    let status = cluster.run(0, "cluster status").out;
    assert!(
        status.contains("note: 2 topics with two replicas"),
        "{status}"
    );

    cluster.await_health(0);
    let kept = cluster.run(0, "reassign asked --factor 2");
    assert!(kept.err.contains("two replicas stops"), "{}", kept.err);
    let raised = cluster.out(0, "reassign --from-factor 2 --factor 3");
    assert!(raised.contains("the reassignment has ended"), "{raised}");
    let swapped = cluster.run(0, "reassign --from-factor 3 --factor 2");
    assert!(swapped.err.contains("only adds"), "{}", swapped.err);
    let status = cluster.run(0, "cluster status").out;
    assert!(!status.contains("two replicas"), "{status}");
    cluster.await_health(0);
    cluster.kill(cluster.leader("asked", 0));
    for topic in ["asked", "used"] {
        cluster.fill(topic, 1);
    }
}

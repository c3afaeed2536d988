//! Several brokers on each machine. Addresses on loopback stand for the machines.

use std::collections::BTreeSet;

use super::voters::lone_topic;
use super::{Cluster, metadata};
use crate::requests::batch;
use crate::support::eventually;

const PARTITIONS: i32 = 12;

/// Starts two brokers on each of three machines, numbered machine by machine, and waits until each
/// machine has a vote.
fn start() -> Cluster {
    let mut cluster = Cluster::on_hosts(&[1, 1, 2, 2, 3, 3]);
    cluster.start_all();
    eventually("each machine has a vote", || {
        (machine_count(&cluster, cluster.voting()?) == 3).then_some(())
    });
    cluster
}

fn machine_count(cluster: &Cluster, brokers: impl IntoIterator<Item = i32>) -> usize {
    let machines = brokers.into_iter().map(|id| cluster.slot_of_broker(id) / 2);
    machines.collect::<BTreeSet<_>>().len()
}

#[test]
fn partitions_and_metadata_survive_the_loss_of_any_machine() {
    let mut cluster = start();
    cluster.create_topic("t", PARTITIONS);
    for machine in 0..3 {
        cluster.kill(2 * machine);
        cluster.kill(2 * machine + 1);
        for partition in 0..PARTITIONS {
            eventually("the partition accepts records", || {
                let mut leader = cluster.client(cluster.leader("t", partition));
                let appended = leader.try_produce("t", partition, &batch(&[b"x"]));
                appended.ok()?.ok()
            });
        }
        let name = format!("without-{machine}");
        eventually("the metadata can change", || {
            // The connection to a dead controller ends without a response.
            cluster.any_client().try_call(5, &lone_topic(&name)).ok()?;
            let known = metadata(&mut cluster.any_client(), &name);
            (known.topics[0].error_code == 0).then_some(())
        });
        cluster.start_all();
    }
}

#[test]
fn replicas_that_share_a_machine_move_apart() {
    let cluster = start();
    cluster.create_topic_on("crowded", &[0, 1, 2]);
    eventually("each machine has one replica", || {
        let known = metadata(&mut cluster.any_client(), "crowded");
        let replicas = &known.topics[0].partitions.first()?.replica_nodes;
        let ids = replicas.iter().map(|id| id.0);
        (replicas.len() == 3 && machine_count(&cluster, ids) == 3).then_some(())
    });
}

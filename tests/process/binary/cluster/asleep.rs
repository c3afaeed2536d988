//! Unused partitions go to sleep. They wake up when they are used and when their leader's broker
//! fails.

use rustix::process::Signal;

use super::{Cluster, leader_as_told};
use crate::http::ask;
use crate::requests::batch;
use crate::support::eventually;

impl Cluster {
    /// Reads a metric of a broker.
    fn gauge(&self, at: usize, name: &str) -> Option<u64> {
        let metrics = ask(self.admin_port(at), "GET", "/metrics", "")?.body;
        let mut lines = metrics.lines();
        let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
        value.trim().parse().ok()
    }

    /// Waits until this number of partitions sleeps on each broker.
    fn falls_asleep(&self, partitions: u64) {
        eventually("all partitions sleep", || {
            let mut running = self.running();
            let all =
                running.all(|at| self.gauge(at, "klamm_sleeping_partitions") == Some(partitions));
            all.then_some(())
        });
    }
}

/// The partitions of the topic and the metadata partition.
const PARTITIONS: u64 = 4;

#[test]
fn sleeping_partitions_wake_up_for_a_record_and_for_a_lost_broker() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 3);
    cluster.falls_asleep(PARTITIONS);
    let leader = cluster.leader("t", 0);
    assert_eq!(cluster.client(leader).produce("t", &batch(&[b"0"])), Ok(0));
    cluster.falls_asleep(PARTITIONS);
    cluster.kill(leader);
    let heir = cluster.leader("t", 0);
    assert_ne!(heir, leader);
    assert_eq!(cluster.client(heir).produce("t", &batch(&[b"1"])), Ok(1));
    cluster.start_one(leader);
    cluster.falls_asleep(PARTITIONS);
    assert_eq!(cluster.values("t", 0), ["0", "1"]);
    cluster.assert_replicas_equal("t", 0);
}

/// A paused broker is like a host that has vanished: its connections stay open for a while.
#[test]
fn a_broker_that_is_paused_while_its_partitions_sleep_is_replaced() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    cluster.falls_asleep(2);
    let leader = cluster.leader("t", 0);
    let gone = i32::from(cluster.slots[leader].client_port);
    let other = (leader + 1) % 3;
    cluster.broker(leader).process.signal(Signal::STOP);
    let heir = eventually("another broker leads", || {
        let told = leader_as_told(&mut cluster.client(other), "t", 0)?;
        cluster.slot_of(told).filter(|_| told != gone)
    });
    assert_eq!(cluster.client(heir).produce("t", &batch(&[b"0"])), Ok(0));
    cluster.broker(leader).process.signal(Signal::CONT);
    cluster.falls_asleep(2);
    cluster.assert_replicas_equal("t", 0);
}

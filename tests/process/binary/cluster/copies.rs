//! Replicas copy the log's files if the leader no longer has the entries that they need, or if they
//! lack most of a large log.

use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::encryption::SECRET;
use super::moves::{ongoing, reassign, replicas};
use super::zones::metric;
use super::{Cluster, Follower, numbers};
use crate::requests::batch;
use crate::support::eventually;

/// Kafka's error code for a request that was not completed in time.
const REQUEST_TIMED_OUT: i16 = 7;

const COPIED: &str = "a copy has replaced the log";

/// Small segments, which are removed from disk as soon as they are deleted.
const SHORT_LIVED: &[(&str, &str)] = &[
    ("internal.segment.bytes", "2048"),
    ("flush.messages", "1"),
    ("file.delete.delay.ms", "0"),
];

/// A cluster of three brokers, one of which was killed, with a topic of short-lived segments.
struct DegradedCluster {
    cluster: Cluster,
    producer: i64,
    /// Number of produced records.
    sent: i32,
    /// Indexes of the leader's broker and of the killed one.
    leader: usize,
    away: usize,
}

impl DegradedCluster {
    fn after(records: usize) -> Self {
        Self::of(Cluster::start(), records)
    }

    fn of(mut cluster: Cluster, records: usize) -> Self {
        cluster.create_topic_with("t", 1, SHORT_LIVED);
        let mut follower = Follower::new(&cluster, "t");
        for _ in 0..records {
            follower.produce();
        }
        let producer = follower.producer;
        let sent = follower.sent;
        let leader = cluster.leader("t", 0);
        let away = (leader + 1) % 3;
        cluster.kill(away);
        Self {
            cluster,
            producer,
            sent,
            leader,
            away,
        }
    }
}

#[test]
fn a_broker_that_missed_deleted_entries_copies_the_log_and_continues() {
    let DegradedCluster {
        mut cluster,
        producer,
        sent,
        leader,
        away,
    } = DegradedCluster::after(50);
    let mut follower = Follower::resumed(&cluster, "t", producer, sent);
    for _ in 0..250 {
        follower.produce();
    }
    let deleted = cluster.client(leader).delete_records("t", 200);
    assert_eq!(deleted, (0, 200));
    let sent = follower.sent;
    cluster.start_one(away);
    cluster.broker(away).says(COPIED);
    cluster.assert_equal_on(&[leader, away], "t", 0);
    let mut follower = Follower::resumed(&cluster, "t", producer, sent);
    for _ in 0..50 {
        follower.produce();
    }
    cluster.assert_equal_on(&[leader, away], "t", 0);
    // The replica is a full member again: together with one other it continues, also after it
    // restarts.
    let sent = follower.sent;
    let other = 3 - leader - away;
    cluster.kill(other);
    cluster.stop(away);
    cluster.start_one(away);
    let mut follower = Follower::resumed(&cluster, "t", producer, sent);
    for _ in 0..50 {
        follower.produce();
    }
    let sent = follower.sent;
    cluster.assert_equal_on(&[leader, away], "t", 0);
    let values = cluster.values("t", 0);
    assert_eq!(values, numbers(sent)[200..]);
}

#[test]
fn a_log_is_copied_over_an_encrypted_connection() {
    let DegradedCluster {
        mut cluster,
        producer,
        sent,
        leader,
        away,
    } = DegradedCluster::of(Cluster::start_with(&[SECRET]), 50);
    let mut follower = Follower::resumed(&cluster, "t", producer, sent);
    for _ in 0..100 {
        follower.produce();
    }
    assert_eq!(cluster.client(leader).delete_records("t", 100), (0, 100));
    cluster.start_one(away);
    cluster.broker(away).says(COPIED);
    cluster.assert_equal_on(&[leader, away], "t", 0);
}

#[test]
fn a_new_replica_copies_a_large_log_within_the_rate_limit_while_records_are_produced() {
    const VALUE_BYTES: usize = 900_000;
    const VALUES: usize = 24;
    const RATE: usize = 10_000_000;
    let rate = RATE.to_string();
    let throttled = [("follower.replication.throttled.rate", rate.as_str())];
    let mut cluster = Cluster::start_three_of_four();
    cluster.create_topic_with(
        "t",
        1,
        &[
            ("internal.segment.bytes", "4000000"),
            ("flush.messages", "1"),
            ("follower.replication.throttled.replicas", "*"),
        ],
    );
    let leader = cluster.leader("t", 0);
    let value = "v".repeat(VALUE_BYTES);
    let mut client = cluster.client(leader);
    for _ in 0..VALUES {
        client
            .produce("t", &batch(&[value.as_bytes()]))
            .expect("it leads");
    }
    cluster.start_one_with(3, &throttled);
    let before = replicas(&mut client, "t");
    let new = (1..=4)
        .find(|id| !before.contains(id))
        .expect("there are four");
    let target = [before[0], before[1], new];
    let begun = Instant::now();
    assert_eq!(reassign(&mut client, "t", Some(&target)), 0);
    let joined = cluster.slot_of_broker(new);
    // The copy has a low priority, so on a busy machine only its progress can be expected.
    let mut moved_bytes = 0;
    while ongoing(&mut client) > 0 {
        moved_bytes = eventually("the reassignment makes progress", || {
            client.produce("t", &batch(&[b"more"])).expect("it leads");
            let now = metric(&cluster, joined, "klamm_moved_bytes_total", &[]);
            (now > moved_bytes || ongoing(&mut client) == 0).then_some(now)
        });
        assert!(
            moved_bytes < (2 * VALUES * VALUE_BYTES) as u64,
            "the log is copied again"
        );
    }
    let least = Duration::from_secs_f64(((VALUES - 6) * VALUE_BYTES) as f64 / RATE as f64);
    assert!(begun.elapsed() > least, "the copy exceeded the rate limit");
    cluster.broker(joined).says(COPIED);
    cluster.assert_equal_on(&[leader, joined], "t", 0);
}

#[test]
fn deleted_records_do_not_come_back_with_another_leader() {
    // One replica is down and does not learn about the deletion.
    let DegradedCluster {
        mut cluster,
        producer,
        sent,
        leader: first,
        away,
    } = DegradedCluster::after(100);
    let deleted = cluster.client(first).delete_records("t", 70);
    assert_eq!(deleted, (0, 70));
    cluster.start_one(away);
    cluster.assert_equal_on(&[first, away], "t", 0);
    cluster.kill(first);
    let second = cluster.leader("t", 0);
    assert_eq!(cluster.client(second).log_start("t", 0), 70);
    let mut follower = Follower::resumed(&cluster, "t", producer, sent);
    follower.produce();
    assert_eq!(cluster.values("t", 0), numbers(follower.sent)[70..]);
}

/// The leader deletes at once, and then waits for the followers it is connected to.
#[test]
fn deleting_records_waits_for_a_paused_follower_no_longer_than_the_timeout() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    let mut client = cluster.client(leader);
    for _ in 0..10 {
        client.produce("t", &batch(&[b"v"])).expect("it is led");
    }
    let follower = cluster.broker((leader + 1) % 3);
    follower.process.signal(Signal::STOP);
    let late = (REQUEST_TIMED_OUT, -1);
    assert_eq!(client.delete_records_within(1_000, "t", 4), late);
    assert_eq!(client.log_start("t", 0), 4);
    follower.process.signal(Signal::CONT);
    assert_eq!(client.delete_records("t", 5), (0, 5));
}

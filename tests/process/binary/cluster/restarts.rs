//! Planned restarts: brokers hand over their leaderships when they stop, and get them back later.

use std::sync::mpsc::TryRecvError;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::{Cluster, Follower, metadata, numbers};
use crate::binary::strace;
use crate::http::ask;
use crate::support::{LIMIT, eventually};

#[test]
fn a_rolling_restart_under_load_loses_nothing_and_causes_no_long_wait() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let mut producer = None;
    let mut sent = 0;
    for at in 0..3 {
        std::thread::scope(|scope| {
            let (stop, stopped) = std::sync::mpsc::channel::<()>();
            let slot = cluster.slots[at].broker.take().expect("it runs");
            let cluster = &cluster;
            let load = scope.spawn(move || {
                let mut follower = match producer {
                    None => Follower::new(cluster, "t"),
                    Some(producer) => Follower::resumed(cluster, "t", producer, sent),
                };
                while stopped.try_recv() == Err(TryRecvError::Empty) {
                    follower.produce();
                }
                (follower.producer, follower.sent, follower.longest)
            });
            slot.stop();
            stop.send(()).expect("the load is running");
            let (id, count, longest) = load.join().expect("all records are acknowledged in time");
            producer = Some(id);
            sent = count;
            assert!(longest < Duration::from_secs(1), "{longest:?}");
        });
        cluster.start_one(at);
        cluster.assert_replicas_equal("t", 0);
    }
    assert_eq!(cluster.values("t", 0), numbers(sent));
}

#[test]
fn a_broker_stops_cleanly_while_checkpoints_are_written_and_the_metadata_change() {
    let mut cluster =
        Cluster::start_with(&[("replica.high.watermark.checkpoint.interval.ms", "1")]);
    cluster.create_topic("t", 1);
    // A replica renames a file on the data plane when an epoch begins, which must not be delayed below.
    Follower::new(&cluster, "t").produce();
    cluster.assert_replicas_equal("t", 0);
    // A new controller would close the connections of requests that are under way.
    let controller = metadata(&mut cluster.client(0), "t").controller_id.0;
    let controller = cluster.slot_of_broker(controller);
    let stopping = cluster.slots[(controller + 1) % 3].broker.take();
    let mut process = stopping.expect("it runs").process;
    let slow_renames = ["-o", "/dev/null", "-e", "inject=/^rename:delay_enter=60s"];
    let mut tracer = strace::attach(process.id(), &slow_renames);
    // Checkpoints are only written after a change.
    cluster.create_topic("t0", 1);
    process.signal(Signal::TERM);
    process.says("stopping");
    for number in 1..20 {
        cluster.create_topic_on(&format!("t{number}"), &[controller]);
    }
    tracer.kill().expect("it is a child");
    tracer.wait().expect("it is a child");
    let status = process.wait(LIMIT);
    assert_eq!(status.code(), Some(0), "{:#?}", process.lines());
}

#[test]
fn acknowledged_records_survive_killing_all_brokers_at_once() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let mut follower = Follower::new(&cluster, "t");
    for _ in 0..200 {
        follower.produce();
    }
    let sent = follower.sent;
    for at in 0..3 {
        cluster.kill(at);
    }
    cluster.start_all();
    assert_eq!(cluster.values("t", 0), numbers(sent));
    cluster.assert_replicas_equal("t", 0);
}

#[test]
fn a_returned_broker_is_not_ready_until_all_its_replicas_are_open() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 2);
    Follower::new(&cluster, "t").produce();
    cluster.assert_replicas_equal("t", 0);
    cluster.stop(1);
    let folder = cluster.slots[1].dir.data().join("t-0");
    let log = folder.join("00000000000000000000.log");
    let away = folder.join("away");
    std::fs::rename(&log, &away).expect("it can be moved");
    // A link to itself cannot be opened.
    std::os::unix::fs::symlink(&log, &log).expect("it can be made");
    cluster.start_one(1);
    let port = cluster.admin_port(1);
    let ready = || ask(port, "GET", "/health/ready", "").expect("an answer");
    cluster.broker(1).says("partition cannot be opened");
    eventually("it gives the reason", || {
        let answer = ready();
        assert_eq!(answer.status, 503, "{}", answer.body);
        let is_given = answer.body.contains("not all of its replicas are open");
        is_given.then_some(())
    });
    // The other replica has caught up, and the broker still is not ready.
    cluster.assert_replicas_equal("t", 1);
    assert_eq!(ready().status, 503);

    std::fs::remove_file(&log).expect("it can be removed");
    std::fs::rename(&away, &log).expect("it can be moved");
    eventually("it is ready", || (ready().status == 200).then_some(()));
    cluster.assert_replicas_equal("t", 0);
}

#[test]
fn a_returned_broker_gets_its_leaderships_back_after_a_while() {
    let delay = Duration::from_secs(2);
    let mut cluster = Cluster::start_with(&[("klamm.leader.restore.delay.ms", "2000")]);
    cluster.create_topic("t", 3);
    let before: Vec<_> = (0..3)
        .map(|partition| cluster.leader("t", partition))
        .collect();
    let mut leaders = before.clone();
    leaders.sort_unstable();
    assert_eq!(leaders, [0, 1, 2], "leadership is spread");
    cluster.kill(before[0]);
    assert_ne!(cluster.leader("t", 0), before[0]);
    let started = Instant::now();
    cluster.start_one(before[0]);
    eventually("the preferred leader leads", || {
        (cluster.leader("t", 0) == before[0]).then_some(())
    });
    assert!(started.elapsed() >= delay, "clients may not reach it yet");
}

/// Returns the indexes of the brokers with a replica of `t`, in the order in which they are
/// preferred as leader.
fn holders(cluster: &Cluster) -> [usize; 3] {
    let told = metadata(&mut cluster.any_client(), "t");
    let replicas = &told.topics[0].partitions[0].replica_nodes;
    let slots: Vec<_> = replicas
        .iter()
        .map(|number| {
            let mut slots = cluster.running();
            let slot = slots.find(|at| cluster.id_of(*at) == number.0);
            slot.expect("all run")
        })
        .collect();
    slots.try_into().expect("three replicas")
}

/// Starts a cluster in which the second replica of `t` has just returned. Returns the indexes of
/// the first and the third.
fn with_a_newcomer() -> (Cluster, usize, usize) {
    let mut cluster = Cluster::start_with(&[("klamm.leader.restore.delay.ms", "600000")]);
    cluster.create_topic("t", 1);
    let [first, second, third] = holders(&cluster);
    assert_eq!(cluster.leader("t", 0), first);
    cluster.kill(second);
    cluster.start_one(second);
    Follower::new(&cluster, "t").produce();
    cluster.assert_replicas_equal("t", 0);
    (cluster, first, third)
}

/// Whether the third replica becomes leader after the first has gone. On an overloaded machine, an
/// election may take longer than the returned replica holds back, so this tries several clusters.
fn third_leads_without(go: impl Fn(&mut Cluster, usize)) -> bool {
    (0..3).any(|_| {
        let (mut cluster, first, third) = with_a_newcomer();
        go(&mut cluster, first);
        cluster.leader("t", 0) == third
    })
}

#[test]
fn a_replica_that_has_just_returned_is_not_elected_if_another_can_be() {
    assert!(third_leads_without(Cluster::kill));
}

#[test]
fn a_replica_that_has_just_returned_gets_no_leadership_if_another_can() {
    assert!(third_leads_without(Cluster::stop));
}

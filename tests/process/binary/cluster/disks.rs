//! Brokers with a full or failing disk: other brokers take over their partitions, and metrics
//! report it.

use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use kafka_protocol::messages::DescribeLogDirsRequest;
use rustix::process::Signal;

use super::metrics::of_one;
use super::{Cluster, Follower, metadata, numbers};
use crate::binary::small_disk::SmallDisk;
use crate::http::ask;
use crate::requests::{KAFKA_STORAGE_ERROR, batch, produce_request};
use crate::support::eventually;

const PARTITIONS: Range<i32> = 0..6;

/// Time until other brokers lead the partitions on a full or failing disk. This is much longer than
/// necessary, because other tests use the processor, too; the simulation checks the exact limit.
const HANDING_OVER_MAX: Duration = Duration::from_secs(10);

/// Returns how many partitions of `t` each broker leads. `None` while running brokers disagree or a
/// partition has no leader.
fn led(cluster: &Cluster) -> Option<[usize; 3]> {
    let mut told = cluster.running().map(|at| {
        let told = metadata(&mut cluster.client(at), "t");
        let port_of = |id| told.brokers.iter().find(|broker| broker.node_id == id);
        let mut led = [0; 3];
        for partition in &told.topics[0].partitions {
            led[cluster.slot_of(port_of(partition.leader_id)?.port)?] += 1;
        }
        Some(led)
    });
    let first = told.next()??;
    told.all(|other| other == Some(first)).then_some(first)
}

fn ready(cluster: &Cluster, at: usize) -> Option<(u16, String)> {
    let answer = ask(cluster.admin_port(at), "GET", "/health/ready", "")?;
    Some((answer.status, answer.body))
}

fn await_ready(cluster: &Cluster, at: usize) {
    eventually("the broker is ready", || {
        (ready(cluster, at)?.0 == 200).then_some(())
    });
}

/// Starts three brokers. The first has a small disk and leads a third of the partitions of `t`.
fn with_a_small_disk() -> Cluster {
    let mut cluster = Cluster::of(3);
    // A short delay until a broker gets its leaderships back, after a restart and when it has free
    // space again.
    cluster.settings = &[("klamm.leader.restore.delay.ms", "1000")];
    cluster.slots[0].disk = Some(SmallDisk::mount(200));
    cluster.start_all();
    cluster.create_topic("t", PARTITIONS.end);
    eventually("leaderships are spread", || {
        (led(&cluster)? == [2, 2, 2]).then_some(())
    });
    (0..3).for_each(|at| await_ready(&cluster, at));
    cluster
}

#[test]
fn a_broker_with_a_full_disk_leads_nothing_until_it_has_free_space() {
    let cluster = with_a_small_disk();
    let disk = cluster.slots[0].disk.as_ref().expect("it has one");
    let free = of_one(&cluster, 0, "klamm_log_dir_usable_bytes");
    assert!(free > 100 << 20, "{free}");
    let mut producer = Follower::new(&cluster, "t");
    (0..50).for_each(|_| producer.produce());

    disk.fill();
    let filled = Instant::now();
    let others = eventually("others lead", || led(&cluster).filter(|led| led[0] == 0));
    assert!(
        filled.elapsed() < HANDING_OVER_MAX,
        "{:?}",
        filled.elapsed()
    );
    assert_eq!(others.iter().sum::<usize>(), 6);
    (0..50).for_each(|_| producer.produce());
    let (status, reason) = eventually("it is not ready", || {
        ready(&cluster, 0).filter(|(status, _)| *status != 200)
    });
    assert_eq!(status, 503);
    assert!(reason.contains("full"), "{reason}");
    assert_eq!(ready(&cluster, 1).expect("an answer").0, 200);
    // The broker may have reacted to a measurement from the middle of the filling.
    eventually("the full disk is measured", || {
        (of_one(&cluster, 0, "klamm_log_dir_usable_bytes") < 1 << 20).then_some(())
    });
    let lines = cluster.broker(0).process.lines();
    let errors = lines.iter().filter(|line| line.contains("ERROR"));
    let errors: Vec<_> = errors.collect();
    assert!(
        errors.len() == 1 && errors[0].contains("full") && errors[0].contains("data"),
        "{errors:#?}"
    );

    // More than 90 % are still in use, so the others continue to lead.
    disk.free_some(14 << 20);
    eventually("the space is measured", || {
        (of_one(&cluster, 0, "klamm_log_dir_usable_bytes") > 10 << 20).then_some(())
    });
    assert_eq!(ready(&cluster, 0).expect("an answer").0, 503);

    disk.free();
    eventually("it leads again", || {
        (led(&cluster)? == [2, 2, 2]).then_some(())
    });
    await_ready(&cluster, 0);
    (0..50).for_each(|_| producer.produce());
    assert_eq!(cluster.values("t", 0), numbers(150));
    cluster.assert_replicas_equal("t", 0);
}

#[test]
fn if_all_disks_are_full_leaders_stay_and_refuse_records() {
    let mut cluster = Cluster::of(3);
    for slot in &mut cluster.slots {
        slot.disk = Some(SmallDisk::mount(100));
    }
    cluster.start_all();
    cluster.create_topic("t", 1);
    let disks = cluster.slots.iter().filter_map(|slot| slot.disk.as_ref());
    disks.clone().for_each(SmallDisk::fill);
    let value = vec![b'x'; 100_000];
    let produce = || {
        let leader = cluster.leader("t", 0);
        let sent = cluster
            .client(leader)
            .try_produce("t", 0, &batch(&[&value]));
        sent.expect("an answer")
    };
    eventually("it is refused", || {
        (produce() == Err(KAFKA_STORAGE_ERROR)).then_some(())
    });
    disks.for_each(SmallDisk::free);
    eventually("there is room again", || produce().ok());
}

#[test]
fn a_follower_that_has_missed_a_deletion_makes_room_for_its_copy() {
    /// They fill about half of the small disk.
    const RECORDS: i64 = 66;
    let mut cluster = Cluster::of(3);
    cluster.slots[0].disk = Some(SmallDisk::mount(120));
    cluster.start_all();
    cluster.create_topic_on("t", &[1, 2, 0]);
    cluster.out(1, "config set topic t segment.bytes=5242880");
    eventually("the first replica leads", || {
        (cluster.leader("t", 0) == 1).then_some(())
    });
    let value = vec![b'x'; 900_000];
    let produce = |count| {
        let mut leader = cluster.client(1);
        for _ in 0..count {
            leader.produce("t", &batch(&[&value])).expect("it leads");
        }
    };
    produce(RECORDS);
    cluster.assert_replicas_equal("t", 0);

    cluster.broker(0).process.signal(Signal::STOP);
    // Beyond the records that may wait in the follower's socket.
    let start = RECORDS + 40;
    produce(start);
    assert_eq!(cluster.client(1).delete_records("t", start), (0, start));
    cluster.broker(0).process.signal(Signal::CONT);
    let disk = cluster.slots[0].disk.as_ref().expect("it has one");
    let first_segment = disk.path(&format!("t-0/{:020}.log", 0));
    eventually("the follower deletes its records", || {
        (!first_segment.exists()).then_some(())
    });
    cluster.assert_replicas_equal("t", 0);
}

#[test]
fn a_leader_does_not_lag_behind_its_followers() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    let mut client = cluster.client(leader);
    for at in (0..3).filter(|at| *at != leader) {
        cluster.broker(at).process.signal(Signal::STOP);
    }
    const LEADER: i16 = 1;
    let answer = client.call(9, &produce_request("t", 0, LEADER, &batch(&[b"a"])));
    assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
    let answer = client.call(4, &DescribeLogDirsRequest::default().with_topics(None));
    let mut topics = answer.results[0].topics.iter();
    let topic = topics.find(|topic| topic.name.to_string() == "t");
    let partition = &topic.expect("it exists").partitions[0];
    assert!(partition.partition_size > 0);
    assert_eq!(partition.offset_lag, 0);
}

/// The directory of a partition on a broker.
fn folder(cluster: &Cluster, at: usize, partition: i32) -> PathBuf {
    let data = cluster.slots[at].dir.data();
    data.join(format!("t-{partition}"))
}

#[test]
fn partitions_on_a_failing_disk_get_other_leaders_immediately() {
    let mut cluster = Cluster::of(3);
    cluster.start_all();
    let small = [("segment.bytes", "1048576")];
    cluster.create_topic_with("t", PARTITIONS.end, &small);
    let leader = cluster.leader("t", 0);
    let mut client = cluster.client(leader);
    // Moves the directory, so that creating the next segment fails.
    let lost = folder(&cluster, leader, 0);
    std::fs::rename(&lost, lost.with_extension("moved")).expect("it can be moved");
    let value = vec![b'x'; 200_000];
    let sent = eventually("the disk fails", || {
        let sent = client.try_produce("t", 0, &batch(&[&value]));
        sent.expect("an answer").err()
    });
    assert_eq!(sent, KAFKA_STORAGE_ERROR);
    let failed = Instant::now();
    let next = eventually("another broker leads", || {
        Some(cluster.leader("t", 0)).filter(|next| *next != leader)
    });
    assert!(
        failed.elapsed() < HANDING_OVER_MAX,
        "{:?}",
        failed.elapsed()
    );
    eventually("it takes records", || {
        let sent = cluster.client(next).try_produce("t", 0, &batch(&[&value]));
        sent.expect("an answer").ok()
    });
    eventually("the failed broker leads nothing", || {
        (led(&cluster)?[leader] == 0).then_some(())
    });

    let read = client.try_read_all("t", 0);
    assert_eq!(read.err(), Some(KAFKA_STORAGE_ERROR));
    let told = metadata(&mut cluster.client(next), "t");
    let offline = &told.topics[0].partitions[0].offline_replicas;
    assert_eq!(offline.len(), 1, "{offline:?}");
    let answer = client.call(4, &DescribeLogDirsRequest::default().with_topics(None));
    let directory = &answer.results[0];
    assert_eq!(directory.error_code, KAFKA_STORAGE_ERROR);
    assert_eq!(of_one(&cluster, leader, "klamm_log_dir_offline"), 1);
    let (status, reason) = ready(&cluster, leader).expect("an answer");
    assert_eq!(status, 503);
    assert!(reason.contains("failed"), "{reason}");
}

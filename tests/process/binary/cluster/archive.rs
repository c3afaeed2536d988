//! All replicas of a partition use the same archive, whichever leads.

use std::ops::Range;

use rustix::process::Signal;

use super::draining::controller;
use super::{Cluster, Follower, leader_as_told, numbers};
use crate::binary::archive::{EARLIEST_LOCAL, LATEST_ARCHIVED, offset_of};
use crate::binary::disagreement::copy;
use crate::process::{binary, command};
use crate::requests::batch;
use crate::support::{TempDir, eventually};

const LEADER_NOT_AVAILABLE: i16 = 5;

const SOON: [(&str, &str); 4] = [
    ("log.retention.check.interval.ms", "50"),
    ("log.initial.task.delay.ms", "0"),
    ("klamm.archive.interval.ms", "500"),
    ("klamm.archive.delete.delay.ms", "0"),
];

/// Settings for segments of about twenty records, which are deleted from disk when they are
/// archived.
const ARCHIVED: &[(&str, &str)] = &[
    ("remote.storage.enable", "true"),
    ("internal.segment.bytes", "2048"),
    ("local.retention.bytes", "0"),
    ("file.delete.delay.ms", "0"),
];

/// Starts three brokers that archive to one directory.
pub(super) fn with_archive(directory: &TempDir) -> Cluster {
    let url = format!("dir:{}", directory.path().display());
    let mut settings = SOON.to_vec();
    // Settings are `&'static`, so this leaks one.
    settings.push(("klamm.archive.url", url.leak()));
    Cluster::start_with(settings.leak())
}

#[test]
fn three_new_brokers_continue_after_three_lost_their_disks() {
    const RECORDS: i32 = 100;
    let directory = TempDir::new();
    let mut old = with_archive(&directory);
    old.create_topic_with("t", 1, ARCHIVED);
    let mut follower = Follower::new(&old, "t");
    for _ in 0..RECORDS {
        follower.produce();
    }
    drop(follower);
    eventually("all records are archived and in the manifest", || {
        let leader = old.leader("t", 0);
        let last = offset_of(&mut old.client(leader), "t", LATEST_ARCHIVED);
        let topics = std::fs::read_to_string(directory.join("cluster/topics.json"));
        let is_written = topics.is_ok_and(|topics| topics.contains("\"name\":\"t\""));
        (last == Ok(i64::from(RECORDS) - 1) && is_written).then_some(())
    });
    (0..3).for_each(|at| old.kill(at));

    let mut new = with_archive(&directory);
    for at in 0..3 {
        let told = new.client(at).metadata("t");
        assert_eq!(told.topics[0].error_code, LEADER_NOT_AVAILABLE);
    }
    let ports = [0, 1, 2].map(|at| format!("127.0.0.1:{}", new.admin_port(at)));
    let mut recover = command(binary());
    recover.arg("recover").env("KLAMM_ADMIN", ports.join(","));
    let recovered = recover.output().expect("it can be started");
    let said = String::from_utf8_lossy(&recovered.stderr).into_owned();
    assert!(recovered.status.success(), "{said}");
    assert_eq!(new.values("t", 0), numbers(RECORDS));
    // The other two brokers copy the partition, and then one of them can take over.
    eventually("the partition has three replicas", || {
        let metadata = new.any_client().metadata("t");
        let partition = &metadata.topics[0].partitions[0];
        (partition.isr_nodes.len() == 3).then_some(())
    });
    let leader = new.leader("t", 0);
    new.kill(leader);
    assert_eq!(new.values("t", 0), numbers(RECORDS));
}

#[test]
fn a_broker_with_an_empty_disk_joins_the_cluster_that_owns_the_archive() {
    let directory = TempDir::new();
    let mut cluster = with_archive(&directory);
    cluster.create_topic_with("t", 1, ARCHIVED);
    eventually("the archive is in use", || {
        directory.join("cluster/topics.json").exists().then_some(())
    });
    cluster.stop(2);
    cluster.slots[2].dir = TempDir::new();
    // A broker ID belongs to the data on disk, so the broker gets a new one.
    cluster.start_one(2);
    let told = cluster.client(2).metadata("t");
    assert_eq!(told.topics[0].error_code, 0);
}

#[test]
fn a_verification_of_the_cluster_fails_if_a_partition_is_left_out() {
    let directory = TempDir::new();
    let mut cluster = with_archive(&directory);
    let create = "topic create t --partitions 3 --replication 1";
    cluster.out(0, &format!("{create} --config remote.storage.enable=true"));
    cluster.fill("t", 1);
    let port = cluster.slots[0].client_port;
    let verify = format!("archive verify t -b 127.0.0.1:{port}");
    eventually("all partitions are verified", || {
        (cluster.run(0, &verify).code == 0).then_some(())
    });
    cluster.stop(2);
    let partly = cluster.run(0, &verify);
    assert_eq!(partly.code, 4, "{}", partly.err);
    assert!(partly.err.contains("1 of 3 partitions"), "{}", partly.err);
    // A script may ask one broker after the other.
    cluster.out(0, "archive verify t");
}

#[test]
fn the_survivor_of_a_forced_election_continues_after_the_archived_records() {
    let directory = TempDir::new();
    let mut cluster = with_archive(&directory);
    cluster.create_topic_with("t", 1, &ARCHIVED[..1]);
    archive_number(&cluster, 0);
    cluster.await_health(2);
    cluster.stop(2);
    archive_number(&cluster, 1);
    await_listed(&directory, "t");
    (0..2).for_each(|at| cluster.kill(at));

    cluster.start_without_controller(2);
    let force = "cluster force-election --accept-loss";
    // An object that cannot be found does not mean that nothing is archived.
    let logs = directory.join("log");
    let away = directory.join("away");
    std::fs::rename(&logs, &away).expect("it can be moved");
    let refused = cluster.run(2, force);
    refused.refused(1, &["cannot compare them with the archive"]);
    std::fs::rename(&away, &logs).expect("it can be moved");
    cluster.out(2, force);
    cluster.out(2, "config set topic t min.insync.replicas=1");
    archive_number(&cluster, 2);
    assert_eq!(cluster.values("t", 0), numbers(3));
    cluster.out(2, "archive verify t");
}

#[test]
fn a_cluster_from_backups_leaves_later_topics_in_the_archive() {
    let directory = TempDir::new();
    let mut cluster = with_archive(&directory);
    let create = |cluster: &mut Cluster, topic: &str| {
        cluster.create_topic_with(topic, 1, ARCHIVED);
        await_listed(&directory, topic);
        (0..3).for_each(|at| cluster.kill(at));
    };
    create(&mut cluster, "early");
    let backups = [0, 1, 2].map(|at| {
        let backup = TempDir::new();
        copy(&cluster.slots[at].dir.data(), &backup.data());
        backup
    });
    cluster.start_all();
    create(&mut cluster, "late");
    for (slot, backup) in cluster.slots.iter_mut().zip(backups) {
        slot.dir = backup;
    }

    cluster.start_all();
    eventually("the status names the cause", || {
        let status = cluster.run(0, "cluster status").out;
        status
            .contains("the archive has later topics")
            .then_some(())
    });
    cluster
        .run(0, "recover")
        .refused(1, &["start them with empty disks"]);
    cluster
        .run(0, "recover --keep-disks")
        .refused(1, &["--accept-loss"]);
    assert!(is_listed(&directory, "late"));
    cluster.out(0, "recover --keep-disks --accept-loss");
    eventually("the list follows the disks", || {
        (!is_listed(&directory, "late")).then_some(())
    });
    cluster.await_health(0);
}

#[test]
fn a_broker_from_a_backup_withholds_only_the_partitions_that_nobody_else_has() {
    let directory = TempDir::new();
    let mut cluster = with_archive(&directory);
    cluster.create_topic_on("replicated", &[2, 0, 1]);
    cluster.create_topic_on("t", &[2]);
    cluster.out(0, "config set topic t remote.storage.enable=true");
    archive_number(&cluster, 0);
    cluster.stop(2);
    let backup = TempDir::new();
    copy(&cluster.slots[2].dir.data(), &backup.data());
    cluster.start_one(2);
    archive_number(&cluster, 1);
    await_listed(&directory, "t");
    cluster.stop(2);
    cluster.slots[2].dir = backup;

    cluster.start_one(2);
    eventually("the status names the partition", || {
        let status = cluster.run(0, "cluster status").out;
        status.contains("later records of t-0").then_some(())
    });
    cluster.fill("replicated", 1);
    eventually("the controller has the archive", || {
        (cluster.run(0, "recover").code == 0).then_some(())
    });
    archive_number(&cluster, 2);
    assert_eq!(cluster.values("t", 0), numbers(3));
    cluster.await_health(0);
}

#[test]
fn a_controller_without_a_replica_lists_an_archived_topic() {
    let directory = TempDir::new();
    let cluster = with_archive(&directory);
    let other = (controller(&cluster, 0) + 1) % 3;
    cluster.create_topic_on("t", &[other]);
    // Python writes booleans with a capital.
    cluster.out(0, "config set topic t remote.storage.enable=True");
    await_listed(&directory, "t");
}

/// Appends a number to `t` at the same offset, and waits until it is archived.
pub(super) fn archive_number(cluster: &Cluster, number: i64) {
    let leader = || cluster.client(cluster.leader("t", 0));
    let records = batch(&[number.to_string().as_bytes()]);
    let offset = eventually("a leader takes the record", || {
        leader().produce("t", &records).ok()
    });
    assert_eq!(offset, number);
    eventually("the record is archived", || {
        (offset_of(&mut leader(), "t", LATEST_ARCHIVED) == Ok(number)).then_some(())
    });
}

fn is_listed(archive: &TempDir, topic: &str) -> bool {
    let topics = std::fs::read_to_string(archive.join("cluster/topics.json"));
    topics.is_ok_and(|topics| topics.contains(&format!("\"name\":\"{topic}\"")))
}

pub(super) fn await_listed(archive: &TempDir, topic: &str) {
    eventually("the archive lists the topic", || {
        is_listed(archive, topic).then_some(())
    });
}

/// The paused leader may be just about to write an object or to record it in the manifest.
#[test]
fn a_leader_that_was_paused_adds_nothing_when_it_resumes() {
    const RECORDS: i32 = 150;
    let directory = TempDir::new();
    let cluster = with_archive(&directory);
    cluster.create_topic_with("t", 1, ARCHIVED);
    let produce = |at: usize, numbers: Range<i32>| {
        let mut client = cluster.client(at);
        for number in numbers {
            let value = number.to_string();
            let produced = client.produce("t", &batch(&[value.as_bytes()]));
            assert_eq!(produced, Ok(i64::from(number)));
        }
    };
    let leader = cluster.leader("t", 0);
    produce(leader, 0..RECORDS);
    let gone = i32::from(cluster.slots[leader].client_port);
    cluster.broker(leader).process.signal(Signal::STOP);
    let heir = eventually("another broker leads", || {
        let mut other = cluster.client((leader + 1) % 3);
        let told = leader_as_told(&mut other, "t", 0).filter(|told| *told != gone)?;
        cluster.slot_of(told)
    });
    produce(heir, RECORDS..2 * RECORDS);
    cluster.broker(leader).process.signal(Signal::CONT);
    produce(cluster.leader("t", 0), 2 * RECORDS..3 * RECORDS);
    eventually("all but the last segments have left the disks", || {
        let leader = cluster.leader("t", 0);
        let start = offset_of(&mut cluster.client(leader), "t", EARLIEST_LOCAL);
        (start >= Ok(i64::from(3 * RECORDS) - 50)).then_some(())
    });
    assert_eq!(cluster.values("t", 0), numbers(3 * RECORDS));
}

#[test]
fn killed_leaders_cause_no_gaps_or_duplicates_in_the_archive() {
    const ROUNDS: usize = 4;
    const RECORDS: i32 = 150;
    let directory = TempDir::new();
    let mut cluster = with_archive(&directory);
    cluster.create_topic_with("t", 1, ARCHIVED);
    let mut producer = None;
    let mut sent = 0;
    for _ in 0..ROUNDS {
        let mut follower = match producer {
            Some(producer) => Follower::resumed(&cluster, "t", producer, sent),
            None => Follower::new(&cluster, "t"),
        };
        for _ in 0..RECORDS {
            follower.produce();
        }
        producer = Some(follower.producer);
        sent = follower.sent;
        let leader = cluster.leader("t", 0);
        cluster.kill(leader);
        assert_eq!(cluster.values("t", 0), numbers(sent));
        cluster.start_one(leader);
    }
    eventually("all but the last segments have left the disks", || {
        let leader = cluster.leader("t", 0);
        let start = offset_of(&mut cluster.client(leader), "t", EARLIEST_LOCAL);
        (start >= Ok(i64::from(sent) - 50)).then_some(())
    });
    assert_eq!(cluster.values("t", 0), numbers(sent));
}

#[test]
fn a_broker_without_the_archives_mount_archives_nothing() {
    let directory = TempDir::new();
    let empty = TempDir::new();
    let mut cluster = with_archive(&directory);
    cluster.create_topic_with("t", 1, ARCHIVED);
    eventually("the archive exists", || {
        directory.join("cluster/topics.json").exists().then_some(())
    });
    cluster.stop(1);
    let url = format!("dir:{}", empty.path().display());
    cluster.start_one_with(1, &[("klamm.archive.url", &url)]);
    let id = cluster.id_of(1);
    eventually("the health check names the broker", || {
        let health = cluster.run(0, "cluster health");
        let said = health.out + &health.err;
        (health.code == 1 && said.contains(&format!("broker {id}: the archive cannot be used")))
            .then_some(())
    });
    let entries = std::fs::read_dir(empty.path()).expect("it exists");
    let names = entries.map(|entry| entry.expect("it can be read").file_name());
    // A store keeps its unfinished objects in this folder.
    assert_eq!(names.collect::<Vec<_>>(), [".klamm"]);
}

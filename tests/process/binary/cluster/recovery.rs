//! `klamm recover` and `klamm undelete` survive the loss of the controller at each step.

use std::path::Path;

use kafka_protocol::messages::FindCoordinatorRequest;
use rustix::process::Signal;

use super::archive::{archive_number, await_listed, with_archive};
use super::draining::controller;
use super::{Cluster, numbers};
use crate::binary::commands::did;
use crate::binary::compaction::{commit, committed};
use crate::binary::lost_cluster;
use crate::client::Client;
use crate::http::ask;
use crate::process::Process;
use crate::requests::text;
use crate::support::{TempDir, eventually, files};

const ARCHIVED: &[(&str, &str)] = &[("remote.storage.enable", "true")];
const GROUP: &str = "billing";

fn coordinator(cluster: &Cluster) -> Client {
    let request = FindCoordinatorRequest::default().with_key(text(GROUP));
    eventually("the group has a coordinator", || {
        let found = cluster.any_client().call(1, &request);
        let at = cluster
            .slot_of(found.port)
            .filter(|_| found.error_code == 0)?;
        Some(cluster.client(at))
    })
}

fn contains(file: &Path, text: &str) -> bool {
    std::fs::read(file).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text))
}

/// The archive of a lost cluster, with one record in `t`, and a group that has read it.
fn archive_of_lost_cluster() -> TempDir {
    let archive = TempDir::new();
    let mut cluster = with_archive(&archive);
    cluster.create_topic_with("t", 3, ARCHIVED);
    archive_number(&cluster, 0);
    // One of its partitions stays on the controller, and the others move.
    cluster.out(0, "topic create single --partitions 3 --replication 1");
    await_listed(&archive, "single");
    commit(&mut coordinator(&cluster), GROUP, 1);
    let objects = archive.join("cluster");
    eventually("the offsets are saved", || {
        let mut names = files(&objects, ".json").into_iter();
        names.find(|name| contains(&objects.join(name), GROUP))
    });
    (0..3).for_each(|at| cluster.kill(at));
    archive
}

/// Kills the controller as soon as `has_reached` says so for its log directory, and repeats the command.
fn check_interruption(has_reached: impl Fn(&Path) -> bool) {
    let archive = archive_of_lost_cluster();
    let mut cluster = with_archive(&archive);
    let first = controller(&cluster, 0);
    let first_id = cluster.id_of(first);
    let other = (first + 1) % 3;
    let mut recover = Process::start(cluster.klamm(first, "recover"));
    let data = cluster.slots[first].dir.data();
    eventually("the recovery reaches the step", || {
        has_reached(&data).then_some(())
    });
    cluster.kill(first);
    recover.kill();
    eventually("another broker is the controller", || {
        let id = cluster.json(other, "cluster status")["controller"].as_i64()?;
        (id != i64::from(first_id)).then_some(())
    });
    cluster.start_one(first);

    // An operator may look around first. That must not replace the archive's list of topics.
    cluster.run(other, "undelete --list");
    eventually("the recovery is repeated, or was far enough", || {
        let repeated = cluster.run(other, "recover");
        let is_done = repeated.err.contains("runs with its archive");
        (repeated.code == 0 || is_done).then_some(())
    });
    for topic in ["t", "__consumer_offsets"] {
        eventually(&format!("{topic} has three replicas"), || {
            let metadata = cluster.client(other).metadata(topic);
            let partitions = &metadata.topics[0].partitions;
            let mut in_sync = partitions.iter().map(|partition| partition.isr_nodes.len());
            (!partitions.is_empty() && in_sync.all(|count| count == 3)).then_some(())
        });
    }
    // The group may have gone back to a safe time, but it has an offset.
    assert!(committed(&mut coordinator(&cluster), GROUP) >= 0);
    archive_number(&cluster, 1);
    assert_eq!(cluster.values("t", 0), numbers(2));
}

fn metadata_contains(data: &Path, text: &str) -> bool {
    contains(
        &data.join("__cluster_metadata-0/00000000000000000000.log"),
        text,
    )
}

#[test]
fn a_recovery_that_dies_while_it_restores_groups_can_be_repeated_by_another_controller() {
    check_interruption(|data| data.join("__consumer_offsets-0").exists());
}

#[test]
fn a_recovery_that_dies_while_it_creates_logs_can_be_repeated_by_another_controller() {
    check_interruption(|data| data.join("t-0").exists());
}

#[test]
fn a_recovery_that_dies_after_it_has_created_the_topics_completes_by_itself() {
    check_interruption(|data| metadata_contains(data, "remote.storage.enable"));
}

#[test]
fn a_recovery_with_too_few_brokers_names_the_missing_replicas() {
    let archive = archive_of_lost_cluster();
    let directory = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let broker = lost_cluster::start(&directory, &url, &[]);
    let mut recover = lost_cluster::command_for(&broker, &["recover"]);
    let said = did(&mut recover).err;
    assert!(said.contains("t has 1 of 3 replicas"), "{said}");
    assert!(!said.contains("__consumer_offsets"), "{said}");
}

/// The controller steps down without knowing whether its change will be committed.
#[test]
fn a_topic_whose_restoration_is_committed_late_continues_after_its_archive() {
    let archive = TempDir::new();
    let cluster = with_archive(&archive);
    cluster.create_topic_with("t", 1, ARCHIVED);
    archive_number(&cluster, 0);
    cluster.out(0, "topic delete t");
    eventually("the topic can be restored", || {
        let deleted = cluster.run(0, "undelete --list");
        (deleted.code == 0 && deleted.out.contains("RECORDS")).then_some(())
    });
    let first = controller(&cluster, 0);
    let signal_others = |signal| {
        for other in (0..3).filter(|at| *at != first) {
            cluster.broker(other).process.signal(signal);
        }
    };
    let port = cluster.admin_port(first);
    signal_others(Signal::STOP);
    let begun = ask(port, "POST", "/recovery?topic=t", "").expect("it answers");
    // On a busy machine, it may have stepped down already.
    if begun.status < 300 {
        cluster
            .broker(first)
            .says("nothing was restored from the archive");
    }
    signal_others(Signal::CONT);
    eventually("the topic exists", || {
        let repeated = cluster.run(first, "undelete t");
        (repeated.code == 0 || repeated.err.contains("exists")).then_some(())
    });
    archive_number(&cluster, 1);
    assert_eq!(cluster.values("t", 0), numbers(2));
}

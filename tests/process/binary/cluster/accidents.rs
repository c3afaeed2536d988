//! [Every accident to every file](crate::binary::accidents) of one of three brokers, at the worst moment:
//! one of the others lacks the last records, and the third is away.
//!
//! No acknowledged record may be lost. By default only a few cases run, two of which `SEED` chooses.
//! `KLAMM_ACCIDENTS=all` runs all of them, and a value such as `Deleted` those with this accident.

use std::ops::Range;
use std::time::Duration;

use klamm_simulation::Random;
use rustix::process::Signal;

use super::Cluster;
use crate::binary::accidents::{
    Accident, Case, OLD_RECORDS, RECORDS, SMALL_SEGMENTS, append, starts, value,
};
use crate::binary::disagreement::copy;
use crate::binary::metadata_log::{OFTEN, churn};
use crate::broker::{Broker, read};
use crate::process::Process;
use crate::requests::texts;
use crate::support::{eventually, run_seed};

const VICTIM: usize = 0;
const BEHIND: usize = 1;
const INTACT: usize = 2;

/// How long the intact broker is away: longer than the other two need for an election.
const AWAY: Duration = Duration::from_secs(3);

/// Appends records, and waits until all running brokers have them.
pub(super) fn fill(cluster: &Cluster, producer: i64, offsets: Range<i32>) {
    for offset in offsets {
        eventually("the leader takes a record", || {
            append(
                &mut cluster.client(cluster.leader("t", 0)),
                producer,
                offset,
            )
            .ok()
        });
    }
    cluster.assert_replicas_equal("t", 0);
}

/// A stopped cluster, with copies of each broker's files.
struct StoppedCluster(Cluster);

impl StoppedCluster {
    fn new() -> Self {
        let mut cluster = Cluster::start_with(&[("klamm.leader.restore.delay.ms", "0")]);
        cluster.create_topic_with("t", 1, SMALL_SEGMENTS);
        let producer = cluster.any_client().producer_id();
        fill(&cluster, producer, 0..OLD_RECORDS);
        cluster.stop(VICTIM);
        let dir = &cluster.slots[VICTIM].dir;
        copy(&dir.data(), &dir.join("old"));
        cluster.start_one(VICTIM);
        cluster.await_health(VICTIM);
        cluster.assert_replicas_equal("__cluster_metadata", 0);
        cluster.stop(BEHIND);
        fill(&cluster, producer, OLD_RECORDS..RECORDS);
        // The broker that is behind also lacks metadata.
        cluster.create_topic_on("late", &[INTACT]);
        cluster.stop(INTACT);
        cluster.stop(VICTIM);
        for slot in &cluster.slots {
            copy(&slot.dir.data(), &slot.dir.join("current"));
        }
        Self(cluster)
    }

    fn all_cases(&self) -> Vec<Case> {
        let dir = &self.0.slots[VICTIM].dir;
        Case::all(&dir.join("current"), &dir.join("old"))
    }

    fn check(&mut self, case: &Case) {
        self.check_with(case, |_| {});
    }

    /// `while_alone` is called before the other brokers start.
    fn check_with(&mut self, case: &Case, while_alone: impl FnOnce(&Process)) {
        println!("{case:?}");
        let cluster = &mut self.0;
        for slot in &cluster.slots {
            copy(&slot.dir.join("current"), &slot.dir.data());
        }
        let dir = &cluster.slots[VICTIM].dir;
        case.happen(&dir.data(), &dir.join("old"));
        let victim = Process::start(cluster.command(VICTIM, &[]));
        while_alone(&victim);
        let behind = Process::start(cluster.command(BEHIND, &[]));
        std::thread::sleep(AWAY);
        cluster.start_one(INTACT);
        cluster.slots[BEHIND].broker = Some(Broker::that_is_ready(behind));
        let has_started = starts(&victim, case);
        if has_started {
            cluster.slots[VICTIM].broker = Some(Broker::that_is_ready(victim));
            cluster.await_health(INTACT);
            cluster.out(INTACT, "cluster check-logs --wait 30s");
        }
        let values = eventually("the records are read", || {
            cluster
                .client(cluster.leader("t", 0))
                .try_read_all("t", 0)
                .ok()
        });
        assert_eq!(
            texts(values),
            Vec::from_iter((0..RECORDS).map(value)),
            "{case:?}"
        );
        cluster.assert_replicas_equal("t", 0);
        let topics = cluster.out(BEHIND, "topic list");
        assert!(topics.contains("late"), "{case:?}: {topics}");
        for at in Vec::from_iter(cluster.running()) {
            let said = cluster.broker(at).process.lines().join("\n");
            assert!(
                !said.contains("panicked") && !said.contains("records are lost"),
                "{case:?}: {said}"
            );
            cluster.kill(at);
        }
    }
}

#[test]
fn no_accident_to_the_files_of_one_broker_loses_a_record() {
    let mut prepared = StoppedCluster::new();
    let mut cases = prepared.all_cases();
    match std::env::var("KLAMM_ACCIDENTS").as_deref() {
        Ok("all") => {}
        Ok(name) => cases.retain(|case| format!("{:?}", case.accident) == name),
        Err(_) => cases = few_of(&cases),
    }
    assert!(!cases.is_empty(), "KLAMM_ACCIDENTS names no accident");
    for case in cases {
        prepared.check(&case);
    }
}

/// Three fixed cases, and two that vary.
fn few_of(cases: &[Case]) -> Vec<Case> {
    let is_log = |case: &&Case| {
        case.path.starts_with("t-0") && case.path.extension() == Some("log".as_ref())
    };
    let shortened = cases
        .iter()
        .filter(is_log)
        .rfind(|case| case.accident == Accident::Shortened);
    let mut random = Random::new(run_seed().unwrap_or(0));
    let mut draw = || cases[random.place(cases)].clone();
    vec![
        Case::of("t-0", Accident::Deleted),
        Case::of("", Accident::Older),
        shortened.expect("the partition has a segment").clone(),
        draw(),
        draw(),
    ]
}

#[test]
fn a_restored_broker_that_starts_alone_loses_no_record() {
    StoppedCluster::new().check_with(&Case::of("", Accident::Older), |victim| {
        victim.says("serving with the metadata on this disk");
    });
}

/// Restores the victim from a backup whose age the other brokers know. It stays stopped.
fn restore_victim(cluster: &mut Cluster, meanwhile: impl FnOnce(&mut Cluster)) {
    let data = cluster.slots[VICTIM].dir.data();
    let backup = cluster.slots[VICTIM].dir.join("backup");
    cluster.stop(VICTIM);
    copy(&data, &backup);
    cluster.start_one(VICTIM);
    cluster.await_health(VICTIM);
    // The others have committed the start when they know a later change.
    cluster.create_topic("later", 1);
    meanwhile(cluster);
    cluster.kill(VICTIM);
    copy(&backup, &data);
}

#[test]
fn an_older_copy_is_still_known_after_a_start_that_has_received_metadata_and_failed() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    restore_victim(&mut cluster, |_| {});
    // The start fails at its end, when it cannot mark the logs as incomplete.
    let obstacle = cluster.slots[VICTIM]
        .dir
        .data()
        .join("klamm.incomplete.tmp");
    std::fs::create_dir(&obstacle).expect("it can be created");
    let failed = Process::start(cluster.command(VICTIM, &[])).line_with("is ready");
    assert!(failed.is_err_and(|said| said.contains("klamm.incomplete")));
    std::fs::remove_dir(&obstacle).expect("it exists");

    cluster.start_one(VICTIM);
    let said = cluster.broker(VICTIM).process.lines().join("\n");
    assert!(said.contains("may be a backup"), "{said}");
    cluster.await_health(VICTIM);
    cluster.stop(VICTIM);
    cluster.start_one(VICTIM);
    let said = cluster.broker(VICTIM).process.lines().join("\n");
    assert!(!said.contains("may be a backup"), "{said}");
}

#[test]
fn an_older_copy_is_noticed_although_a_snapshot_has_replaced_its_last_start() {
    let mut cluster = Cluster::start_with(OFTEN);
    cluster.create_topic("t", 1);
    restore_victim(&mut cluster, |cluster| {
        for at in [BEHIND, INTACT, BEHIND, INTACT] {
            churn(&mut cluster.client(at), "t", &cluster.slots[at].dir.data());
        }
    });
    cluster.start_one(VICTIM);
    cluster.broker(VICTIM).says("may be a backup");
}

/// The disks of a broker look like this if it is killed when the controller has its registration, but its
/// own log has not.
#[test]
fn a_start_that_is_missing_only_in_the_metadata_log_is_no_sign_of_a_backup() {
    let mut cluster = Cluster::start();
    let starts_file = cluster.slots[VICTIM].dir.data().join("klamm.starts");
    let mut starts = Vec::new();
    restore_victim(&mut cluster, |_| starts = read(&starts_file));
    std::fs::write(&starts_file, starts).expect("it can be written");
    cluster.start_one(VICTIM);
    let said = cluster.broker(VICTIM).process.lines().join("\n");
    assert!(!said.contains("may be a backup"), "{said}");
}

#[test]
fn a_forced_election_continues_a_cluster_with_one_restored_broker_and_one_lost() {
    const LOST: usize = BEHIND;
    let mut cluster = Cluster::start();
    cluster.create_topic_with("t", 1, SMALL_SEGMENTS);
    let producer = cluster.any_client().producer_id();
    restore_victim(&mut cluster, |cluster| {
        fill(cluster, producer, 0..RECORDS);
        cluster.kill(LOST);
        cluster.stop(INTACT);
    });
    cluster.start_without_controller(INTACT);
    cluster.start_without_controller(VICTIM);
    cluster.broker(VICTIM).says("may be a backup");
    eventually("the status names the remedy", || {
        let status = cluster.out(INTACT, "cluster status");
        let is_named = status.contains("lost power or files") && status.contains("force-election");
        is_named.then_some(())
    });
    let losses = ["would be removed for good", "(later-0 and t-0)"];
    cluster
        .run(INTACT, "cluster force-election")
        .refused(1, &losses);

    cluster.out(INTACT, "cluster force-election --accept-loss");
    assert_eq!(
        cluster.values("t", 0),
        Vec::from_iter((0..RECORDS).map(value))
    );
    cluster.broker(VICTIM).says("is ready");
}

/// A backup that was taken after the victim's last start has no sign of its age.
#[test]
fn a_replica_keeps_acknowledged_records_that_a_majority_has_lost() {
    let mut cluster = Cluster::start();
    cluster.create_topic_with("t", 1, SMALL_SEGMENTS);
    let producer = cluster.any_client().producer_id();
    fill(&cluster, producer, 0..OLD_RECORDS);
    cluster.stop(BEHIND);
    let data = cluster.slots[VICTIM].dir.data();
    let backup = cluster.slots[VICTIM].dir.join("backup");
    cluster.broker(VICTIM).process.signal(Signal::STOP);
    copy(&data, &backup);
    cluster.broker(VICTIM).process.signal(Signal::CONT);
    fill(&cluster, producer, OLD_RECORDS..RECORDS);
    let checkpoint = cluster.slots[INTACT]
        .dir
        .data()
        .join("replication-offset-checkpoint");
    eventually("the high watermark is checkpointed", || {
        let text = std::fs::read_to_string(&checkpoint).ok()?;
        text.contains(&format!("t 0 {RECORDS}")).then_some(())
    });
    cluster.kill(INTACT);
    cluster.kill(VICTIM);
    copy(&backup, &data);
    let started = [VICTIM, BEHIND].map(|at| (at, Process::start(cluster.command(at, &[]))));
    for (at, process) in started {
        cluster.slots[at].broker = Some(Broker::that_is_ready(process));
    }
    cluster.leader("t", 0);

    cluster.start_one(INTACT);
    let line = cluster.broker(INTACT).says("they are kept in a file");
    let (_, file) = line.split_once("file=").expect("it names the file");
    let dump = cluster.out(INTACT, &format!("dump --print-data-log {}", file.trim()));
    assert!(
        (OLD_RECORDS..RECORDS).all(|offset| dump.contains(&value(offset))),
        "{dump}"
    );
    let status = cluster.out(BEHIND, "cluster status");
    assert!(status.contains(file.trim()), "{status}");
    assert_eq!(
        super::metrics::of_one(&cluster, INTACT, "klamm_acknowledged_losses_total"),
        1
    );
}

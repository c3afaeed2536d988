//! The end of a simulation: faults end, everything settles, and the final state is checked.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::peer::Group;
use klamm_model::Offset;
use klamm_simulation::Tally;
use klamm_simulation::history::History;
use klamm_simulation::history::checker::check;
use klamm_simulation::history::figures::Figures;
use tokio::time::{Instant, sleep, sleep_until};

use super::clients::reader;
use super::clients::reading::Isolation;
use super::observer::batches;
use super::operator::transitions::Transitions;
use super::power_failure::without_lost_records;
use super::relay_store;
use super::standing::METADATA;
use super::world::World;

/// How long there are faults.
const TROUBLE: Duration = Duration::from_secs(12);
/// Time until every group has a leader again, once all brokers run.
pub(super) const ELECTION: Duration = Duration::from_secs(10);
/// Time until the clients have finished.
const PATIENCE: Duration = Duration::from_secs(60);
/// Time until no partition has an open transaction, once all producers have stopped. A leader asks about
/// a transaction without a marker after 10 to 14 seconds, and each new leader counts from the start.
const MARKING: Duration = Duration::from_secs(45);
/// Time until all reassignments have finished. They wait for a broker whose disk has refused an append
/// without being full. Such a disk counts as nearly full for a minute. With tiny indexes, a flood leaves hundreds of
/// segments, and copying them from slow disks takes two minutes.
const REASSIGNMENT: Duration = Duration::from_secs(180);
/// Time until everything is synced, and followers are up to date.
const REST: Duration = Duration::from_secs(12);

/// `Err` with the description of something that is not as it should be.
pub(super) type Check = Result<(), String>;

pub(super) fn ensure(condition: bool, problem: impl FnOnce() -> String) -> Check {
    if condition { Ok(()) } else { Err(problem()) }
}

/// The figures of a simulation.
#[derive(Clone, Debug, Default)]
pub(super) struct RunResult {
    pub(super) tally: Tally,
    pub(super) acknowledged: u64,
    pub(super) polled: u64,
    pub(super) commits: u64,
    /// Number of committed transactions.
    pub(super) transactions: u64,
    /// How often the end of a log was truncated.
    pub(super) corrections: u64,
    /// Number of metadata changes.
    pub(super) changes: u64,
    /// Bytes that brokers have read from the relay's store.
    pub(super) relayed_bytes: u64,
    /// Counted only with a relay.
    pub(super) rejected_appends: u64,
    /// Partitions of a mirror that have stopped because their source has changed.
    pub(super) stopped_partitions: usize,
    pub(super) transitions: Transitions,
    /// Whether a long command had enough effects to reach its interruption.
    pub(super) was_interrupted: bool,
}

impl World {
    pub(super) async fn run_with_faults(self: Rc<Self>) -> RunResult {
        self.begin();
        sleep(TROUBLE).await;
        self.settle().await
    }

    /// Ends the faults, waits until everything has settled, and checks the result.
    pub(super) async fn settle(self: Rc<Self>) -> RunResult {
        self.heal().await;
        let is_led = self.wait_for(ELECTION, Self::is_led).await;
        assert!(is_led, "not every group has a leader");
        self.await_clients().await;
        if self.rules.is_operated {
            self.settle_operations().await;
        }
        let is_decided = self.wait_for(MARKING, Self::is_decided).await;
        assert!(is_decided, "a transaction does not end");
        for isolation in [Isolation::Uncommitted, Isolation::Committed] {
            let drain = async move |client| reader::drain(client, isolation).await;
            self.start_client(&format!("drain {isolation:?}"), drain);
        }
        self.await_clients().await;
        self.await_rest().await;
        self.groups()
            .into_iter()
            .for_each(|group| self.check_logs(group));
        self.clients.acls.borrow().check(&self.operator.image());
        if self.rules.has_relay {
            self.check_relay_is_empty().await;
        }
        self.check_history()
    }

    /// Waits until no partition moves and all replicas are up to date.
    async fn await_rest(&self) {
        let deadline = Instant::now() + REASSIGNMENT;
        loop {
            let limit = deadline.saturating_duration_since(Instant::now());
            let is_moved = self.wait_for(limit, |world| !world.reassigns()).await;
            assert!(is_moved, "a reassignment does not end");
            self.wait_for(REST, |world| world.check_rest().is_ok())
                .await;
            match self.check_rest() {
                Ok(()) => return,
                // The balancer pauses between its moves, and has begun another.
                Err(_) if self.reassigns() => {}
                Err(problem) => panic!("{problem}"),
            }
        }
    }

    pub(super) async fn await_clients(&self) {
        self.clients.are_ending.set(true);
        self.wait_for(PATIENCE, |world| world.clients.running().is_empty())
            .await;
        let running = self.clients.running();
        assert!(running.is_empty(), "clients do not end: {running:?}");
    }

    /// Ends all faults, and waits until suspended brokers and stalled disks have resumed.
    pub(super) async fn heal(self: &Rc<Self>) {
        self.note("healed");
        self.is_healed.set(true);
        self.network.heal();
        let mut all_run = Instant::now();
        for (place, host) in self.hosts.iter().enumerate() {
            self.heal_host(place);
            all_run = all_run
                .max(host.halted_until.get())
                .max(host.disk_stalls_until.get());
        }
        sleep_until(all_run).await;
    }

    pub(super) fn heal_host(self: &Rc<Self>, place: usize) {
        let disk = &self.hosts[place].disk;
        disk.clear_faults();
        disk.set_capacity(None);
        if self.has_failed(place) {
            self.kill(place);
        }
        self.start(place);
    }

    /// Checks that there is one image, and that every replica has all records that were ever visible.
    fn check_rest(&self) -> Check {
        for place in self.in_use() {
            let number = place + 1;
            let broker = self.hosts[place].broker();
            let broker = broker.ok_or_else(|| format!("{number} does not run"))?;
            let shard = broker.shard();
            ensure(shard.image() == self.operator.image(), || {
                format!("{number} has another image")
            })?;
            ensure(
                shard.log_dirs.iter().all(|dir| !dir.boot().recovering),
                || format!("{number} is barred from voting forever"),
            )?;
        }
        for (place, partition) in self.replicas() {
            let shown = self.oracle.borrow().end_of(partition.group());
            let driver = partition.driver();
            let offsets = [
                driver.log_end_offset(),
                driver.high_watermark(),
                driver.committed_offset(),
                driver.last_stable_offset(),
            ];
            ensure(offsets == [shown; 4], || {
                format!("{}: {} is not at {shown}", place + 1, partition.id())
            })?;
        }
        let replicas = |group: &Group| {
            self.replicas()
                .filter(|(_, replica)| replica.group() == *group)
                .count()
        };
        let image = self.operator.image();
        let is_complete = |group: Group| {
            let topic = image.topic_by_id(group.topic_id);
            let partition = topic.and_then(|topic| topic.partition(group.partition));
            let is_single = partition.is_some_and(|partition| partition.replicas.len() == 1);
            let expected = if is_single && self.rules.has_single_replicas {
                1
            } else {
                3
            };
            replicas(&group) == expected
        };
        let mut groups = self.groups().into_iter().filter(|group| *group != METADATA);
        ensure(groups.all(is_complete) && self.is_led(), || {
            "a group lacks a replica or a leader".to_owned()
        })
    }

    fn check_logs(&self, group: Group) {
        let replicas = || {
            self.replicas()
                .filter(|(_, replica)| replica.group() == group)
        };
        // Each replica compacts at its own time, and may be in the middle of that. The oracle has compared the batches
        // before.
        let was_compacted =
            replicas().any(|(_, replica)| replica.driver().log().cleaned_to().is_some());
        let starts = replicas().map(|(_, replica)| replica.driver().log_start_offset());
        let start = starts.max().unwrap_or(Offset::ZERO);
        let mut leaders = 0;
        let mut logs = Vec::new();
        for (_, partition) in replicas() {
            let is_compacted = was_compacted || self.may_compact(&partition);
            let mut driver = partition.driver_mut();
            leaders += usize::from(driver.is_leader());
            let end = driver.log_end_offset();
            let all = batches(driver.log_mut(), start, end).expect("the disk works");
            if !is_compacted {
                logs.push(all);
            }
        }
        assert_eq!(leaders, 1, "one leader of {group:?}");
        for log in &logs {
            let first_difference = log
                .iter()
                .zip(&logs[0])
                .find(|(own, other)| own.to_bytes() != other.to_bytes());
            let headers = first_difference.map(|(own, other)| [own.header(), other.header()]);
            assert!(
                headers.is_none() && log.len() == logs[0].len(),
                "the replicas have different logs: {group:?} from offset {start} on: {headers:?}"
            );
        }
    }

    fn check_history(&self) -> RunResult {
        let mut history = self.history.take();
        if self.rules.loses_majority {
            history = without_lost_records(history);
        }
        let history = History::of([history]);
        let anomalies = check(&history);
        assert!(anomalies.is_empty(), "{anomalies:#?}");
        let figures = Figures::of(&history, 0);
        let oracle = self.oracle.borrow();
        let mut tally = self.tally.take();
        tally.ended(self.elapsed());
        RunResult {
            tally,
            corrections: oracle.corrections,
            acknowledged: figures.acknowledged as u64,
            polled: figures.polled as u64,
            commits: figures.commits as u64,
            transactions: figures.transactions as u64,
            changes: oracle.end_of(METADATA).get().unsigned_abs(),
            relayed_bytes: if self.rules.has_relay {
                relay_store::read_bytes()
            } else {
                0
            },
            rejected_appends: self.network.rejected_appends.get(),
            stopped_partitions: 0,
            was_interrupted: false,
            transitions: self.operator.transitions.take(),
        }
    }
}

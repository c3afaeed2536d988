//! Watches the disks of the log directories, and hands leaderships over when a disk is full or
//! fails.
//!
//! The free space of each directory is measured every second, and immediately when an append finds
//! no room or a partition goes offline. Partitions led on a disk that is nearly full or has begun
//! to fail are handed over to replicas on better disks. The other brokers are told not to hand them
//! back until there is room again. If no other replica is better off, nothing changes: appends are
//! refused with an error that producers retry.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_model::Instant;
use klamm_partition::OfflineReason;
use klamm_storage::Space;
use tokio::sync::Notify;

use super::leadership;
use crate::health::{DiskHealth, Health};
use crate::log_dirs::room::{Room, RoomGauge};
use crate::partition::Partition;
use crate::peer::{UnfitReplicas, Unfitness};
use crate::shard::Shard;
use crate::tasks;

/// The disks of all log directories, as last measured.
pub struct Disks {
    /// In the order of `log.dirs`.
    states: Vec<DiskState>,
    health: Arc<Health>,
    /// Notified when the disks must be checked before the next regular measurement.
    recheck: Notify,
    /// The bytes of removed replicas, by the time from which measurements no longer include them.
    deletions: RefCell<BTreeMap<Instant, u64>>,
}

struct DiskState {
    path: PathBuf,
    space: Cell<Option<Space>>,
    gauge: RefCell<RoomGauge>,
    /// Whether an append has found no room since the last measurement.
    was_refused: Cell<bool>,
    has_failed: Cell<bool>,
    /// The worst problem that was logged since the disk was last healthy.
    reported: Cell<Trouble>,
}

/// What is wrong with a disk; later variants are worse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    #[default]
    None,
    NearlyFull,
    Full,
    Failed,
}

impl Disks {
    /// `paths` are the log directories, in the order of `log.dirs`. `health` receives the state of
    /// the disks after each review.
    pub fn new(paths: Vec<PathBuf>, health: Arc<Health>) -> Self {
        let state = |path| DiskState {
            path,
            space: Cell::default(),
            gauge: RefCell::default(),
            was_refused: Cell::default(),
            has_failed: Cell::default(),
            reported: Cell::default(),
        };
        Self {
            states: paths.into_iter().map(state).collect(),
            health,
            recheck: Notify::new(),
            deletions: RefCell::default(),
        }
    }

    /// The space on a log directory's disk; `None` if it could not be measured.
    pub fn space(&self, directory: usize) -> Option<Space> {
        self.states[directory].space.get()
    }

    /// The space on the disks of all log directories, in the order of `log.dirs`.
    pub fn spaces(&self) -> impl Iterator<Item = Option<Space>> {
        self.states.iter().map(|state| state.space.get())
    }

    /// Whether a write or an fsync has failed in a log directory.
    pub fn has_failed(&self, directory: usize) -> bool {
        self.states[directory].has_failed.get()
    }

    /// Call when a replica is removed. Its files are deleted after `delay`.
    pub(crate) fn note_removed(&self, bytes: u64, now: Instant, delay: Duration) {
        // The next measurement after the deletion shows the free space.
        let measured = now + delay + 2 * INTERVAL;
        let mut deletions = self.deletions.borrow_mut();
        *deletions = deletions.split_off(&now);
        *deletions.entry(measured).or_default() += bytes;
    }

    /// The size of removed replicas that still count as used space.
    pub fn deleted_bytes(&self, now: Instant) -> u64 {
        let deletions = self.deletions.borrow();
        deletions.range(now..).map(|(_, bytes)| bytes).sum()
    }

    /// Call when an append has found no room in a log directory.
    pub(crate) fn note_refused(&self, directory: usize) {
        let state = &self.states[directory];
        // If the disk is known to be full, the next regular measurement is soon enough.
        if !state.was_refused.replace(true) && state.gauge.borrow().room() != Room::None {
            self.recheck.notify_one();
        }
    }

    /// Call when a partition has gone offline.
    pub(crate) fn note_offline(&self) {
        self.recheck.notify_one();
    }
}

impl DiskState {
    fn trouble(&self) -> Trouble {
        match self.gauge.borrow().room() {
            _ if self.has_failed.get() => Trouble::Failed,
            Room::Enough => Trouble::None,
            Room::Scarce => Trouble::NearlyFull,
            Room::None => Trouble::Full,
        }
    }

    /// Logs when the state of the disk gets worse, and when it is healthy again.
    fn report(&self, handed_over: usize) {
        let trouble = self.trouble();
        let reported = self.reported.get();
        if trouble <= reported && trouble != Trouble::None || trouble == reported {
            return;
        }
        self.reported.set(trouble);
        let path = self.path.display();
        let free_bytes = self.space.get().map(|space| space.available_bytes);
        match trouble {
            Trouble::None => {
                tracing::info!(%path, free_bytes, "the disk of a log directory accepts new records again");
            }
            Trouble::NearlyFull => tracing::error!(%path, free_bytes, handed_over,
                "the disk of a log directory is nearly full: other brokers lead its partitions where they can, until less than 90 % is in use"),
            Trouble::Full => tracing::error!(%path, free_bytes, handed_over,
                "the disk of a log directory is full: new records are rejected unless another broker can lead their partition; free some space, or grow the disk"),
            Trouble::Failed => tracing::error!(%path, handed_over,
                "the disk of a log directory has failed: other brokers lead its partitions where they can; replace the disk, then restart the broker"),
        }
    }
}

/// How often disks are measured if nothing happens.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait for a measurement. A disk that hangs must not delay the handover of partitions
/// on other disks.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_millis(200);

/// A measurement in progress. It returns the space of each disk, in the order of `log.dirs`.
type Measurement = Pin<Box<dyn Future<Output = Vec<Option<Space>>>>>;

/// Watches the disks until the runtime ends.
pub async fn watch(shard: Rc<Shard>) {
    let mut unfinished: Option<Measurement> = None;
    loop {
        let mut measurement = unfinished.take().unwrap_or_else(|| measure(&shard));
        match tokio::time::timeout(MEASUREMENT_TIMEOUT, &mut measurement).await {
            Ok(spaces) => {
                for (state, space) in shard.disks.states.iter().zip(spaces) {
                    state.space.set(space);
                }
            }
            Err(_) => unfinished = Some(measurement),
        }
        review(&shard);
        let recheck = shard.disks.recheck.notified();
        tokio::time::timeout(INTERVAL, recheck).await.ok();
    }
}

fn measure(shard: &Shard) -> Measurement {
    let dirs = shard.log_dirs.shared();
    let measurement = shard.background.start_work(move || {
        let spaces = dirs.iter().map(|dir| dir.space().ok());
        spaces.collect()
    });
    Box::pin(measurement)
}

/// Updates the state of each disk, and hands partitions over if necessary.
fn review(shard: &Rc<Shard>) {
    let partitions = shard.all_partitions();
    let partitions: Vec<_> = partitions
        .into_iter()
        .filter_map(|partition| Some((shard.log_dirs.written_by(partition.writer())?, partition)))
        .collect();
    let disks = &shard.disks;
    update_states(disks, shard.clock.now(), &partitions);
    release_ballast(shard, &partitions);
    let mut handed_over = BTreeMap::new();
    if !shard.peers.is_alone() {
        let unfit = partitions.iter().filter_map(|(directory, partition)| {
            let why = unfit(&disks.states[*directory], partition)?;
            Some((partition.group(), why))
        });
        shard.peers.tell_unfit(unfit.collect::<UnfitReplicas>());
        let newcomers = shard.newcomers();
        for (directory, partition) in &partitions {
            let is_unfit = shard
                .peers
                .unfit(shard.node_id, partition.group())
                .is_some();
            if is_unfit && leadership::step_down(shard, &newcomers, partition) {
                *handed_over.entry(*directory).or_default() += 1;
            }
        }
        shard.peers.flush();
    }
    for (directory, state) in disks.states.iter().enumerate() {
        state.report(handed_over.get(&directory).copied().unwrap_or(0));
    }
    // In a cluster, others lead until a full disk has clearly enough space again. A broker that is
    // alone has to serve as soon as it can.
    let troubles = disks
        .states
        .iter()
        .map(|state| match shard.is_only_broker() {
            true => state.trouble(),
            false => state.reported.get(),
        });
    disks.health.set_disks(match troubles.max() {
        Some(Trouble::Failed) => DiskHealth::Failed,
        Some(Trouble::Full) => DiskHealth::Full,
        Some(Trouble::NearlyFull | Trouble::None) | None => DiskHealth::Sound,
    });
}

fn update_states(disks: &Disks, now: Instant, partitions: &[(usize, Rc<Partition>)]) {
    for state in &disks.states {
        state.has_failed.set(false);
    }
    for (directory, partition) in partitions {
        let state = &disks.states[*directory];
        let mut driver = partition.driver_mut();
        if driver.take_refused() {
            state.was_refused.set(true);
        }
        if driver.offline().is_some_and(OfflineReason::is_of_disk) {
            state.has_failed.set(true);
        }
    }
    for state in &disks.states {
        let was_refused = state.was_refused.take();
        let mut gauge = state.gauge.borrow_mut();
        gauge.measured(now, state.space.get(), was_refused);
    }
}

/// Releases the reserved space on a full disk for elections and the metadata, which need little.
fn release_ballast(shard: &Rc<Shard>, partitions: &[(usize, Rc<Partition>)]) {
    let metadata = shard.metadata();
    let is_urgent = |partition: &Rc<Partition>| {
        let driver = partition.driver();
        driver.awaits_journal_room() || Rc::ptr_eq(partition, metadata) && driver.awaits_room()
    };
    let mut urgent: BTreeMap<usize, Vec<Rc<Partition>>> = BTreeMap::new();
    for (directory, partition) in partitions.iter().filter(|(_, one)| is_urgent(one)) {
        let waiting = urgent.entry(*directory).or_default();
        waiting.push(partition.clone());
    }
    for (directory, waiting) in urgent {
        let shard = shard.clone();
        let dir = shard.log_dirs.shared().swap_remove(directory);
        tasks::spawn(async move {
            match shard.background.run(move || dir.drop_ballast()).await {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => {
                    return tracing::error!(%error, "the ballast cannot be released");
                }
            }
            for partition in waiting {
                let now = shard.clock.now();
                partition.drive(|driver, outcomes| driver.room_was_made(now, outcomes));
                shard.handle_pending(&partition);
            }
            shard.peers.flush();
        });
    }
}

/// Why a replica on this broker should not lead its partition; `None` if it can.
fn unfit(disk: &DiskState, partition: &Partition) -> Option<Unfitness> {
    match partition.driver().offline() {
        Some(OfflineReason::Replaced) => None,
        Some(_) => Some(Unfitness::Offline),
        None if disk.trouble() > Trouble::None => Some(Unfitness::StepsDown),
        None => None,
    }
}

//! Watches the disks of the log directories: whether they are full, have failed, or hang.
//!
//! The free space of each directory is measured every second, and immediately when an append finds
//! no room or a partition goes offline. [`withdrawal`](super::withdrawal) acts on the result. If no other
//! replica is better off, nothing changes: appends are refused with an error that producers retry.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use klamm_model::Instant;
use klamm_partition::OfflineReason;
use klamm_storage::{CallAges, Space};
use tokio::sync::Notify;

use crate::health::DiskHealth;
use crate::log_dirs::room::{Room, RoomGauge};
use crate::partition::Partition;
use crate::peer::Unfitness;
use crate::shard::Shard;
use crate::tasks;

/// The disks of all log directories, as last measured.
pub struct Disks {
    /// In the order of `log.dirs`.
    states: Vec<DiskState>,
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
    /// For how many more ticks the disk counts as hanging; 0 if it does not.
    hangs_for: Cell<u32>,
    /// For how many ticks the oldest write, read or fsync of a log has been running.
    call_ticks: Cell<u32>,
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
    /// `paths` are the log directories, in the order of `log.dirs`.
    pub fn new(paths: Vec<PathBuf>) -> Self {
        let state = |path| DiskState {
            path,
            space: Cell::default(),
            gauge: RefCell::default(),
            was_refused: Cell::default(),
            has_failed: Cell::default(),
            hangs_for: Cell::default(),
            call_ticks: Cell::default(),
            reported: Cell::default(),
        };
        Self {
            states: paths.into_iter().map(state).collect(),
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

    /// Whether a log directory's disk is full.
    pub(super) fn is_full(&self, directory: usize) -> bool {
        self.states[directory].gauge.borrow().room() == Room::None
    }

    /// Whether any disk is full or nearly full.
    pub(super) fn is_any_full(&self) -> bool {
        let mut rooms = self.states.iter().map(|state| state.gauge.borrow().room());
        rooms.any(|room| room != Room::Enough)
    }

    /// Whether a log directory's disk is full or hangs, so that writes may wait for long.
    pub(super) fn is_stuck(&self, directory: usize) -> bool {
        self.states[directory].is_stuck()
    }

    /// Whether that is true of any disk.
    pub(super) fn is_any_stuck(&self) -> bool {
        self.states.iter().any(DiskState::is_stuck)
    }

    /// The log directories whose disks hang, or did a moment ago.
    pub fn hanging(&self) -> impl Iterator<Item = &Path> {
        let hanging = self.states.iter().filter(|state| state.hangs());
        hanging.map(|state| state.path.as_path())
    }

    /// Whether a call to a log directory's disk hangs at this moment.
    pub(super) fn is_unresponsive(&self, directory: usize) -> bool {
        self.states[directory].call_ticks.get() >= SHORT_CALL_TICKS_MAX
    }

    /// For how long the oldest write, read or fsync of a log has been running, on any disk.
    pub(super) fn longest_wait(&self) -> Duration {
        let ticks = self.states.iter().map(|state| state.call_ticks.get());
        TICK * ticks.max().unwrap_or(0)
    }

    /// How its disk affects a replica's fitness to lead; `None` if it does not.
    pub(super) fn unfitness(&self, directory: usize) -> Option<Unfitness> {
        let state = &self.states[directory];
        match state.hangs() {
            true => Some(Unfitness::Hangs),
            false => (state.trouble() > Trouble::None).then_some(Unfitness::StepsDown),
        }
    }

    /// Waits until the disks have to be measured again.
    pub(super) async fn await_next_review(&self) {
        let recheck = self.recheck.notified();
        tokio::time::timeout(INTERVAL, recheck).await.ok();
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
    fn hangs(&self) -> bool {
        self.hangs_for.get() > 0
    }

    fn is_stuck(&self) -> bool {
        self.hangs() || self.gauge.borrow().room() == Room::None
    }

    /// Called with each tick. Returns whether the disk has begun or ceased to hang.
    fn note_calls(&self, ages: CallAges) -> bool {
        let hung = self.hangs();
        self.call_ticks.set(ages.short);
        let hangs_now = ages.short >= SHORT_CALL_TICKS_MAX || ages.long >= LONG_CALL_TICKS_MAX;
        self.hangs_for.set(match hangs_now {
            true => RESPONSIVE_TICKS_MIN,
            false => self.hangs_for.get().saturating_sub(1),
        });
        hung != self.hangs()
    }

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

/// How often [`tick_calls`] has to be called.
pub const TICK: Duration = Duration::from_secs(1);
/// A disk hangs if a write, a read or the fsync of a log takes this long. That leaves time for an election
/// and for clients to find the new leader within ten seconds.
const SHORT_CALL_TICKS_MAX: u32 = 4;
/// The limit for other calls. Syncing a compacted segment of a gigabyte can take many seconds.
const LONG_CALL_TICKS_MAX: u32 = 30;
/// A disk that has hung has to respond for this long, so that leaderships do not move back and forth.
const RESPONSIVE_TICKS_MIN: u32 = 10;

/// Lets time pass for the log directories, and notices disks that have begun or ceased to hang.
pub fn tick_calls(shard: &Rc<Shard>) {
    for (state, dir) in shard.disks.states.iter().zip(shard.log_dirs.iter()) {
        dir.age_writes();
        if state.note_calls(dir.calls().tick()) {
            shard.disks.recheck.notify_one();
        }
    }
}

/// A measurement in progress. It returns the space of each disk, in the order of `log.dirs`.
type Measurement = Pin<Box<dyn Future<Output = Vec<Option<Space>>>>>;

/// Measures the free space of the disks.
#[derive(Default)]
pub(super) struct SpaceMeter {
    unfinished: Option<Measurement>,
}

impl SpaceMeter {
    /// Updates the free space of all disks, unless one of them takes too long.
    pub(super) async fn measure(&mut self, shard: &Shard) {
        let mut measurement = self.unfinished.take().unwrap_or_else(|| measure(shard));
        match tokio::time::timeout(MEASUREMENT_TIMEOUT, &mut measurement).await {
            Ok(spaces) => {
                for (state, space) in shard.disks.states.iter().zip(spaces) {
                    state.space.set(space);
                }
            }
            Err(_) => self.unfinished = Some(measurement),
        }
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

/// Updates the state of each disk. `partitions` come with the numbers of their log directories.
pub(super) fn update(shard: &Rc<Shard>, partitions: &[(usize, Rc<Partition>)]) {
    update_states(shard, partitions);
    let hanging = shard.disks.states.iter().map(DiskState::hangs);
    shard.log_dirs.set_hanging(hanging.collect());
    release_ballast(shard, partitions);
}

/// Logs changes of the disks' states, and makes readiness reflect them. `handed_over` counts the
/// partitions of each log directory that other brokers are taking over.
pub(super) fn report(shard: &Shard, handed_over: &BTreeMap<usize, usize>) {
    let disks = &shard.disks;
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
    shard.health.set_disks(match troubles.max() {
        Some(Trouble::Failed) => DiskHealth::Failed,
        Some(Trouble::Full) => DiskHealth::Full,
        Some(Trouble::NearlyFull | Trouble::None) | None => DiskHealth::Sound,
    });
}

fn update_states(shard: &Shard, partitions: &[(usize, Rc<Partition>)]) {
    let disks = &shard.disks;
    let now = shard.clock.now();
    for (state, dir) in disks.states.iter().zip(shard.log_dirs.iter()) {
        // If the fsync was that of a partition being opened, no partition is offline.
        state.has_failed.set(dir.has_failed_sync());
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
        let holds_up_others = Rc::ptr_eq(partition, metadata) || !driver.knows_leader();
        driver.awaits_journal_room() || holds_up_others && driver.awaits_room()
    };
    let mut urgent: BTreeMap<usize, Vec<Rc<Partition>>> = BTreeMap::new();
    for (directory, partition) in partitions
        .iter()
        .filter(|(_, partition)| is_urgent(partition))
    {
        let waiting = urgent.entry(*directory).or_default();
        waiting.push(partition.clone());
    }
    for (directory, waiting) in urgent {
        let shard = shard.clone();
        let dir = shard.log_dirs.shared().swap_remove(directory);
        tasks::spawn(async move {
            match shard
                .log_dirs
                .background(directory)
                .run(move || dir.drop_ballast())
                .await
            {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_hangs_from_its_first_stuck_call_until_it_has_responded_for_a_while() {
        let disks = Disks::new(vec![PathBuf::from("/data")]);
        let tick = |short, long| {
            disks.states[0].note_calls(CallAges { short, long });
            disks.unfitness(0)
        };
        assert_eq!(tick(3, 29), None);
        for (short, long) in [(4, 0), (0, 30)] {
            assert_eq!(tick(short, long), Some(Unfitness::Hangs));
            assert!((1..10).all(|_| tick(0, 0) == Some(Unfitness::Hangs)));
            assert_eq!(tick(0, 0), None);
        }
    }
}

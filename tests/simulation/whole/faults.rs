//! The random faults: their kinds, frequency and duration. Also the speed of disks and network.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::shard::hosting;
use klamm_simulation::Random;
use klamm_storage::{Crash, Fault};
use tokio::time::{Instant, sleep};

use super::world::World;

/// The usual times of a simulation, and the frequency of its faults.
#[derive(Debug)]
pub(super) struct Pace {
    pub(super) message_ms: u64,
    pub(super) write_ms: u64,
    pub(super) sync_ms: u64,
    /// One in this many writes to a socket has to be transmitted again.
    pub(super) lost_one_in: u64,
    pub(super) faults_ms: u64,
    /// Whether there are [targeted faults](super::targeted).
    pub(super) targets_leaders: bool,
    /// The relative frequency of each kind of fault.
    weights: Vec<(Kind, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Kill,
    LosePower,
    CrashInWrite,
    FailSync,
    Halt,
    Cut,
    Reset,
    Stall,
    Wall,
    HandOver,
    FillDisk,
}

impl Pace {
    /// A fast machine, for simulations that cause their own faults.
    pub(super) fn plain() -> Self {
        Self {
            message_ms: 2,
            write_ms: 1,
            sync_ms: 4,
            lost_one_in: 1_000,
            faults_ms: 0,
            targets_leaders: false,
            weights: Vec::new(),
        }
    }

    pub(super) fn draw(random: &mut Random) -> Self {
        let mut of = |kind, most| (kind, random.below(most));
        let weights = vec![
            (Kind::Kill, 3),
            of(Kind::LosePower, 5),
            of(Kind::CrashInWrite, 5),
            of(Kind::FailSync, 3),
            of(Kind::Halt, 5),
            of(Kind::Cut, 8),
            of(Kind::Reset, 5),
            of(Kind::Stall, 4),
            of(Kind::Wall, 2),
            of(Kind::HandOver, 4),
            of(Kind::FillDisk, 3),
        ];
        let mut either = |usual: u64, slow: u64| if random.one_in(4) { slow } else { usual };
        Self {
            message_ms: either(2, 20),
            write_ms: either(1, 4),
            sync_ms: either(4, 30),
            lost_one_in: either(1_000, 100),
            faults_ms: 300 + random.below(1_500),
            targets_leaders: random.one_in(2),
            weights,
        }
    }
}

/// The largest error of the wall clocks, in ms. Less than the time after which brokers forget
/// producers.
const WALL_ERROR_MAX_MS: u64 = 10 * 60 * 60 * 1_000;

impl World {
    /// Causes faults until the world is healed.
    pub(super) async fn cause_faults(self: Rc<Self>) {
        sleep(Duration::from_secs(2)).await;
        while !self.is_healed.get() {
            let place = self.any_broker();
            let weights = Vec::from_iter(self.pace.weights.iter().map(|(_, weight)| *weight));
            let (kind, _) = self.pace.weights[self.random().weighted(&weights)];
            match kind {
                Kind::Kill => self.kill(place),
                Kind::LosePower => self.lose_power(place),
                Kind::CrashInWrite => self.crash_within(place, 40),
                Kind::FailSync => self.fail_sync(place),
                Kind::Halt => self.halt(place),
                Kind::Cut => self.cut(place),
                Kind::Reset => self.reset(place),
                Kind::Stall => self.stall(place),
                Kind::Wall => self.jump(place),
                Kind::HandOver => self.hand_over(place),
                Kind::FillDisk => self.fill_disk_for_a_while(place),
            }
            sleep(self.millis(0, 2 * self.pace.faults_ms)).await;
        }
    }

    /// Does what an operator would: restarts a broker whose disk has failed. Also notes when a broker
    /// has caught up after a loss.
    pub(super) async fn watch_disks(self: Rc<Self>) {
        loop {
            sleep(Duration::from_millis(200)).await;
            for (place, broker) in self.brokers() {
                let host = &self.hosts[place];
                let shard = broker.shard();
                let has_failed = self.has_failed(place);
                assert!(
                    !has_failed || host.has_disk_fault.get(),
                    "a partition is offline"
                );
                if has_failed && self.one_in(5) {
                    self.end(place, Crash::Kill);
                }
                let is_whole = shard.image().broker_count() > 0
                    && hosting::are_all_open(shard)
                    && shard.log_dirs.iter().all(|dir| !dir.boot().recovering);
                if is_whole && !has_failed && !host.has_disk_fault.get() {
                    host.is_lossy.set(false);
                }
            }
        }
    }

    /// Whether a broker reports a failed disk, or has a partition that is offline.
    pub(super) fn has_failed(&self, place: usize) -> bool {
        self.hosts[place].broker().is_some_and(|broker| {
            let shard = broker.shard();
            let mut directories = 0..shard.log_dirs.iter().count();
            let mut partitions = shard.all_partitions().into_iter();
            directories.any(|directory| shard.disks.has_failed(directory))
                || partitions.any(|partition| partition.driver().offline().is_some())
        })
    }

    pub(super) fn kill(self: &Rc<Self>, place: usize) {
        if self.hosts[place].runs() {
            self.end(place, Crash::Kill);
        }
    }

    pub(super) fn lose_power(self: &Rc<Self>, place: usize) {
        if self.may_lose(place) {
            self.end(place, Crash::PowerLoss);
        }
    }

    /// Ends a process whose disk has reached the operation at which it was to crash.
    pub(super) fn crash(self: &Rc<Self>, place: usize) {
        if self.one_in(2) && self.may_lose(place) {
            self.end(place, Crash::PowerLoss);
        } else {
            self.end(place, Crash::Kill);
        }
    }

    /// Whether a broker may lose unsynced data. Always, if all acknowledged records are synced.
    /// Otherwise only one broker at a time, which is a minority of every group. A broker that is gone
    /// with its replicas is such a minority already.
    pub(super) fn may_lose(&self, place: usize) -> bool {
        self.rules.strict || self.may_be_damaged(place)
    }

    /// Whether the other brokers have every acknowledged record, or can get it from each other.
    pub(super) fn may_be_damaged(&self, place: usize) -> bool {
        let mut others = self.hosts.iter().enumerate();
        let is_alone = others.all(|(other, host)| other == place || !host.needs_others());
        let needs_all =
            self.rules.has_single_replicas || self.has_broken_broker.get() || self.lacks_replicas();
        is_alone && !needs_all
    }

    /// Ends the process during one of its next disk operations.
    pub(super) fn crash_within(&self, place: usize, operations: u64) {
        let host = &self.hosts[place];
        if host.runs() {
            let at = host.disk.operations() + 1 + self.below(operations);
            host.disk.crash_at(at);
            self.note(format!("{}: will crash at operation {at}", place + 1));
        }
    }

    /// Makes the disk fail. The partitions stay offline until the broker is restarted.
    pub(super) fn fail_sync(self: &Rc<Self>, place: usize) {
        let host = &self.hosts[place];
        if !host.runs() || !self.may_lose(place) {
            return;
        }
        self.count("failed fsyncs");
        host.is_lossy.set(!self.rules.strict);
        host.has_disk_fault.set(true);
        let at = host.disk.operations() + 1 + self.below(10);
        host.disk.fail_at(at, Fault::Io);
        self.note(format!("{}: operation {at} will fail", place + 1));
    }

    fn halt(&self, place: usize) {
        let time = self.millis(50, 6_000);
        if self.hosts[place].runs() && !self.hosts[place].is_halted() {
            self.count("halts");
            self.hosts[place].halted_until.set(Instant::now() + time);
            self.note(format!("{}: stands still for {time:?}", place + 1));
        }
    }

    /// Isolates a machine, cuts one direction between two, or ends the cuts.
    fn cut(&self, place: usize) {
        self.count("cuts");
        let network = &self.network;
        let isolated = match network.isolated.get() {
            Some(isolated) => self.one_in(2).then_some(isolated),
            None => Some(place),
        };
        let one_way = (isolated.is_none() && self.one_in(2)).then(|| (place, self.any_broker()));
        network.isolated.set(isolated);
        network.one_way.set(one_way);
        let isolated = isolated.map(|at| at + 1);
        let one_way = one_way.map(|(a, b)| (a + 1, b + 1));
        self.note(format!("isolated: {isolated:?}, not heard: {one_way:?}"));
    }

    pub(super) fn reset(&self, place: usize) {
        self.count("resets of connections");
        self.note(format!("{}: some connections are reset", place + 1));
        self.reset_some_connections(place);
    }

    fn stall(&self, place: usize) {
        let time = self.millis(50, 5_000);
        self.count("stalled disks");
        self.hosts[place]
            .disk_stalls_until
            .set(Instant::now() + time);
        self.note(format!("{}: its disk stalls for {time:?}", place + 1));
    }

    fn jump(&self, place: usize) {
        self.count("jumps of wall clocks");
        let error_ms = self.below(2 * WALL_ERROR_MAX_MS) as i64 - WALL_ERROR_MAX_MS as i64;
        self.hosts[place].wall_error_ms.set(error_ms);
        self.note(format!(
            "{}: its wall clock is off by {error_ms} ms",
            place + 1
        ));
    }

    pub(super) fn fill_disk(&self, place: usize) {
        self.count("full disks");
        let host = &self.hosts[place];
        host.disk.set_capacity(Some(host.disk.used_bytes()));
        host.has_disk_fault.set(true);
        self.note(format!("{}: its disk is full", place + 1));
    }

    fn fill_disk_for_a_while(self: &Rc<Self>, place: usize) {
        self.fill_disk(place);
        self.after(self.millis(500, 6_500), move |world| {
            world.hosts[place].disk.set_capacity(None);
        });
    }

    pub(super) fn hand_over(&self, to: usize) {
        let led = self.led_by(self.any_broker());
        if !led.is_empty() {
            self.have_lead(self.any_of(&led), to);
        }
    }

    /// Ends a process, and schedules the start of the next one.
    pub(super) fn end(self: &Rc<Self>, place: usize, crash: Crash) {
        self.stop(place, crash);
        if crash == Crash::PowerLoss {
            self.hosts[place].is_lossy.set(!self.rules.strict);
        }
        self.count(match crash {
            Crash::Kill => "kills",
            Crash::PowerLoss => "power losses",
        });
        self.note(format!("{}: {crash:?}", place + 1));
        self.after(self.millis(100, 4_000), move |world| world.start(place));
    }
}

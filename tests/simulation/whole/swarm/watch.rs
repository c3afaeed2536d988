//! The checks that run all the time: memory, progress, and health.
//!
//! Probes write single records to a quiet topic. A partition *stalls* for as long as no probe that began since has
//! succeeded, so slow responses count as well as errors.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use klamm_model::record_batch::BatchBuilder;
use tokio::time::{Instant, sleep};

use super::super::clients::Client;
use super::super::links::TimedFault;
use super::workload::{locate, produce};
use super::{MEMORY_BYTES, Swarm};

pub(super) const PROBE: &str = "probe";
pub(super) const PARTITIONS: i32 = 3;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const PROBE_INTERVAL: Duration = Duration::from_millis(900);
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
const HEALTH_INTERVAL: Duration = Duration::from_secs(2);
/// The longest stall while a majority works: ten seconds for a broker to withdraw, and time for a probe to find the
/// next leader.
const STALL_MAX: Duration = Duration::from_secs(20);
/// The longest stall while all brokers work, even beside a flood on narrow links.
const HICCUP_MAX: Duration = Duration::from_secs(7);
/// With slow disks, a stall may last for this many more fsyncs.
const STALL_SYNCS_MAX: u32 = 10;
/// A slower write shows that a flood exceeds some link or disk.
const FLOOD_LATENCY_MAX: Duration = Duration::from_secs(2);
/// How long health may keep passing at the end of such a stall.
const SILENCE_MAX: Duration = Duration::from_secs(10);

pub(super) struct Probes {
    /// For each partition, the beginning of the latest probe that has succeeded.
    served: [Cell<Instant>; PARTITIONS as usize],
    /// The latest time at which health has failed on any broker.
    alarmed: Cell<Instant>,
    /// The beginning of the latest write of a flood that has succeeded; `None` unless there is a flood.
    pub(super) flood_served: Cell<Option<Instant>>,
    pub(super) are_stopped: Cell<bool>,
}

impl Probes {
    pub(super) fn new() -> Self {
        Self {
            served: std::array::from_fn(|_| Cell::new(Instant::now())),
            alarmed: Cell::new(Instant::now()),
            flood_served: Cell::new(None),
            are_stopped: Cell::new(false),
        }
    }

    /// Only a quick write counts. A queue that grows lets each write succeed, but later and later.
    pub(super) fn note_flood_served(&self, begun: Instant) {
        if begun.elapsed() < FLOOD_LATENCY_MAX {
            self.flood_served
                .update(|earlier| earlier.map(|earlier| earlier.max(begun)));
        }
    }

    /// The beginning of the longest stall.
    pub(super) fn stall_since(&self) -> Instant {
        self.served
            .iter()
            .map(Cell::get)
            .min()
            .expect("there are partitions")
    }
}

impl Swarm {
    pub(super) fn start_watching(self: &Rc<Self>) {
        self.world.spawn(self.clone().sample());
        self.repeat(PROBE_INTERVAL, async |swarm| swarm.probe().await);
        self.repeat(HEALTH_INTERVAL, async |swarm| swarm.check_health().await);
    }

    /// Starts a task at each interval, whether the earlier ones have ended or not.
    fn repeat(self: &Rc<Self>, interval: Duration, work: impl AsyncFn(Rc<Self>) + Copy + 'static) {
        let swarm = self.clone();
        self.world.spawn(async move {
            while !swarm.probes.are_stopped.get() {
                let own = swarm.clone();
                swarm.world.spawn(async move { work(own).await });
                sleep(interval).await;
            }
        });
    }

    async fn sample(self: Rc<Self>) {
        let world = &self.world;
        loop {
            for (place, host) in world.hosts.iter().enumerate() {
                let bytes = host.heap_bytes();
                assert!(
                    bytes <= MEMORY_BYTES,
                    "a heap exceeds its budget: {bytes} bytes at {}",
                    place + 1
                );
                // The plan does not say when these faults begin or end.
                let is_broken = self.troubles.broken.get() == Some(place);
                if is_broken
                    || host.broker().is_none()
                    || host.needs_others()
                    || world.has_failed(place)
                {
                    self.troubles.impaired[place].extend(Instant::now() + SAMPLE_INTERVAL);
                }
                // A slow call that begins now takes its time only after the disk has stopped hanging.
                let hangs_until = host.disk_stalls_until.get();
                if let Some(sync) = TimedFault::current(host.slow_sync.get())
                    && hangs_until > Instant::now()
                    && !is_broken
                {
                    self.troubles.impaired[place].extend(hangs_until + sync);
                }
            }
            if !self.probes.are_stopped.get() {
                self.check_progress();
            }
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    /// How long a stall may last.
    fn patience(&self, since: Instant) -> Duration {
        let syncs = STALL_SYNCS_MAX * u32::from(self.troubles.slowed.exceeds(since));
        STALL_MAX + syncs * self.troubles.slowest_sync.get()
    }

    fn check_progress(&self) {
        let stall = self.probes.stall_since();
        assert!(
            stall.elapsed() < HICCUP_MAX || !self.troubles.all_work_since(stall),
            "writes stall although all brokers work: for {:?}",
            stall.elapsed()
        );
        let since = self
            .troubles
            .majority_works_since()
            .map_or(stall, |since| since.max(stall));
        assert!(
            since.elapsed() < self.patience(since),
            "writes stall although a majority works: for {:?}",
            since.elapsed()
        );
    }

    async fn probe(self: Rc<Self>) {
        let begun = Instant::now();
        let mut batch = BatchBuilder::new();
        batch.append(self.world.wall(), None, Some(b"probe"), &[]);
        let batch = batch.build().to_bytes();
        for leader in locate(&mut Client::new(&self.world, PROBE), PROBE).await {
            let swarm = self.clone();
            let batch = batch.clone();
            self.world.spawn(async move {
                let mut client = Client::new(&swarm.world, PROBE);
                if produce(&mut client, PROBE, leader, batch, PROBE_TIMEOUT)
                    .await
                    .is_some()
                {
                    let served = &swarm.probes.served[leader.group.partition.0 as usize];
                    served.update(|earlier| earlier.max(begun));
                }
            });
        }
    }

    async fn check_health(self: Rc<Self>) {
        let begun = Instant::now();
        let place = self.world.any_broker();
        if !self.world.is_healthy_at(place).await {
            return self.probes.alarmed.set(Instant::now());
        }
        assert!(
            !self.troubles.must_be_reported(begun),
            "health passes during a lasting fault: at {}",
            place + 1
        );
        // Health knows disks that hang, but not those that are merely slow.
        let flood = self.probes.flood_served.get();
        let flood = flood.filter(|served| !self.troubles.slowed.exceeds(*served));
        let quiet = self.probes.stall_since();
        let stall = flood.map_or(quiet, |served| served.min(quiet)).elapsed();
        assert!(
            stall < STALL_MAX
                || self.probes.alarmed.get().elapsed() < SILENCE_MAX
                || self.probes.are_stopped.get(),
            "health passes while writes stall: for {stall:?}"
        );
    }
}

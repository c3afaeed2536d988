//! Draining one of four brokers: how fast its replicas move, and what a steady load notices.
//!
//! Klamm runs `klamm cluster drain --remove`. Kafka gets the equivalent reassignment, and its broker
//! keeps running. Partitions have three replicas, so each has only one broker to go to, and both
//! products make the same moves.

use std::ops::Range;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use crate::cluster::{BROKERS, Cluster};
use crate::contestant::{Contestant, PARTITIONS, Setting, succeed};
use crate::latency::{self, Client, Load};
use crate::moving::{BESIDE, MEASURED, MOVE_LIMIT, POLL, RATE, RECORD_BYTES, WARM_UP};
use crate::watcher::{Assignment, Partition, Watcher};
use crate::{admin, filling, reassigning};

const TOPIC: &str = "drained";
/// The relative sizes of the partitions that each of the other three brokers receives.
const SIZES: [u64; 16] = [256, 128, 96, 64, 48, 32, 24, 16, 8, 4, 2, 2, 1, 1, 1, 1];
/// The limit for each broker in MiB/s, unless another is requested: Klamm's default.
const THROTTLE_MIB: u64 = 64;

/// Measures a fresh cluster. Returns the name and value of each result.
pub(crate) fn run(
    contestant: Contestant,
    setting: &Setting,
    size_mib: u64,
    throttle_mib: Option<u64>,
) -> Result<Vec<(String, f64)>, String> {
    let throttle_mib = throttle_mib.unwrap_or(THROTTLE_MIB);
    let limit = (throttle_mib << 20).to_string();
    let limit = [("klamm.move.bytes.per.second", &*limit)];
    let cluster = Cluster::start_with(contestant, setting, BROKERS + 1, &limit)?;
    let watcher = cluster.watcher()?;
    let ids = Ids::of(&cluster, &watcher)?;
    let bytes = prepare(&cluster, setting, &watcher, &ids, size_mib)?;
    let load = Load::single(Client::Librdkafka, RATE, BESIDE);
    latency::warm_up(contestant, &cluster, BESIDE)?;
    let measure = || {
        std::thread::sleep(WARM_UP + MEASURED);
        let assigned = watcher.assignment().ok_or("no broker responds")?;
        let order = || match contestant {
            Contestant::Klamm => drain(&cluster, setting, ids.drained),
            Contestant::Kafka => {
                reassigning::start(&cluster, setting, &ids.after(&assigned), Some(throttle_mib))
            }
        };
        let ordered = Instant::now();
        let has_failed = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let order =
                scope.spawn(|| order().inspect_err(|_| has_failed.store(true, Ordering::Relaxed)));
            let moving = watch(&watcher, &assigned, ids.drained, &has_failed);
            order.join().expect("it only starts a process")?;
            Ok((ordered, moving?))
        })
    };
    let ((ordered, moving), timeline) =
        latency::run_beside(&cluster, &load, 2 * MOVE_LIMIT, measure)?;

    let name =
        format!("drain of {size_mib} MiB, {throttle_mib} MiB/s at most to each of three brokers");
    let seconds = (moving.end - moving.start).as_secs_f64();
    let mut figures = vec![(format!("{name}: MB/s"), bytes as f64 / 1e6 / seconds)];
    for (when, period) in [("before", ordered - MEASURED..ordered), ("during", moving)] {
        let latencies = timeline.during(period);
        figures.extend([50.0, 99.0].map(|percent| {
            let name = format!("{RATE}/s {when} the drain: p{percent}, ms");
            (name, latencies.percentile_ms(percent))
        }));
    }
    // Messages are due all the time, so a pause of the producer or the consumer delays one of them
    // by its whole length.
    let pause = timeline.since(ordered).percentile_ms(100.0);
    figures.push(("longest pause of a client in the drain, ms".into(), pause));
    Ok(figures)
}

/// The ids of the brokers.
struct Ids {
    staying: Vec<i32>,
    drained: i32,
}

impl Ids {
    /// The broker of the last node is drained.
    fn of(cluster: &Cluster, watcher: &Watcher) -> Result<Self, String> {
        // The cluster starts with three brokers, and the fourth joins a moment later.
        let started = Instant::now();
        let mut brokers = watcher.brokers();
        while brokers.len() <= BROKERS && started.elapsed() < MOVE_LIMIT {
            std::thread::sleep(POLL);
            brokers = watcher.brokers();
        }
        let mut brokers: Vec<_> = brokers.into_iter().collect();
        brokers.sort_by_key(|(_, port)| cluster.node_at(*port));
        let mut staying: Vec<_> = brokers.into_iter().map(|(id, _)| id).collect();
        match staying.pop() {
            Some(drained) if staying.len() == BROKERS => Ok(Self { staying, drained }),
            _ => Err("the metadata lack a broker".to_owned()),
        }
    }

    /// The replicas of the load's partitions, which are spread over all brokers.
    fn of_load(&self) -> Vec<Vec<i32>> {
        let all = || self.staying.iter().copied().chain([self.drained]).cycle();
        let replicas = |partition| all().skip(partition).take(BROKERS).collect();
        (0..PARTITIONS as usize).map(replicas).collect()
    }

    /// The replicas of the partitions that hold the data: each size once for each receiver. The
    /// drained broker has all of them, and leads a third.
    fn of_data(&self) -> Vec<Vec<i32>> {
        let replicas = |partition: usize| {
            let mut replicas = self.staying.clone();
            replicas[partition % BROKERS] = self.drained;
            replicas.rotate_left(partition / BROKERS % BROKERS);
            replicas
        };
        (0..SIZES.len() * BROKERS).map(replicas).collect()
    }

    /// The new replicas of the drained broker's partitions.
    fn after(&self, assigned: &Assignment) -> Assignment {
        let moved = assigned.iter().filter_map(|(partition, replicas)| {
            let place = replicas.iter().position(|id| *id == self.drained)?;
            let mut moved = replicas.clone();
            moved[place] = *self.staying.iter().find(|id| !replicas.contains(id))?;
            Some((partition.clone(), moved))
        });
        moved.collect()
    }
}

/// Creates and fills the topics. Returns the bytes to move.
fn prepare(
    cluster: &Cluster,
    setting: &Setting,
    watcher: &Watcher,
    ids: &Ids,
    size_mib: u64,
) -> Result<u64, String> {
    let data = ids.of_data();
    admin::create_topic_on(cluster, BESIDE, &ids.of_load())?;
    admin::create_topic_on(cluster, TOPIC, &data)?;
    let unit = (size_mib << 20) / (SIZES.iter().sum::<u64>() * BROKERS as u64);
    let sizes = SIZES.iter().flat_map(|size| [size * unit; BROKERS]);
    let records = sizes.clone().map(|bytes| bytes / RECORD_BYTES as u64);
    filling::fill_partitions(cluster, TOPIC, records, RECORD_BYTES)?;
    let in_sync = |partition: &Partition| partition.leader >= 0 && partition.in_sync == BROKERS;
    watcher.wait_for_all(TOPIC, data.len(), MOVE_LIMIT, "are in sync", in_sync)?;
    // Otherwise the kernel would write these records to the disk during the measurement.
    let mut sync = Command::new("sync");
    sync.arg("--file-system").arg(setting.folder());
    succeed(sync)?;
    Ok(sizes.sum())
}

/// Drains one of Klamm's brokers, and waits until it is removed.
fn drain(cluster: &Cluster, setting: &Setting, broker: i32) -> Result<(), String> {
    let mut command = Command::new(setting.klamm());
    command
        .args(["cluster", "drain", &broker.to_string(), "--remove"])
        .args(["--wait", &format!("{}s", MOVE_LIMIT.as_secs())])
        .args(["--admin", cluster.setting("klamm.admin.listener")]);
    succeed(command)
}

/// Returns the time from the first change of the assignment until no partition lists the drained
/// broker. This leaves out the seconds that Kafka's tool needs to start.
fn watch(
    watcher: &Watcher,
    before: &Assignment,
    drained: i32,
    has_failed: &AtomicBool,
) -> Result<Range<Instant>, String> {
    let started = Instant::now();
    let mut changed = None;
    while started.elapsed() < MOVE_LIMIT && !has_failed.load(Ordering::Relaxed) {
        if let Some(now) = watcher.assignment().filter(|now| now != before) {
            let changed = *changed.get_or_insert_with(Instant::now);
            let is_empty = now.values().all(|replicas| !replicas.contains(&drained));
            if is_empty && now.len() >= before.len() {
                return Ok(changed..Instant::now());
            }
        }
        std::thread::sleep(POLL);
    }
    Err(format!("the drain is not over after {MOVE_LIMIT:?}"))
}

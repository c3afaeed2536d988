//! Moving 5 GiB: how fast a partition's log is copied to two more brokers, and how this affects a
//! load on other partitions.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::admin;
use crate::cluster::{BROKERS, Cluster};
use crate::contestant::{Contestant, PARTITIONS, Setting};
use crate::filling;
use crate::latency::{self, Client, Load, Outcome};
use crate::reassigning;
use crate::watcher::{Assignment, Partition, Watcher};

const TOPIC: &str = "moved";
pub(crate) const BESIDE: &str = "beside";
pub(crate) const RECORD_BYTES: usize = 1024;
const RECORDS: u64 = 5 << 20;
const GIB: f64 = (1 << 30) as f64;
const MIB: f64 = (1 << 20) as f64;

/// Messages per second to the other topic, which three brokers of either kind can handle on this
/// machine.
pub(crate) const RATE: u64 = 500;
pub(crate) const WARM_UP: Duration = Duration::from_secs(10);
pub(crate) const MEASURED: Duration = Duration::from_secs(10);
/// Time limit for the move.
pub(crate) const MOVE_LIMIT: Duration = Duration::from_secs(600);
pub(crate) const POLL: Duration = Duration::from_millis(100);

/// Measures a fresh cluster. Returns the name and value of each result.
pub(crate) fn run(
    contestant: Contestant,
    setting: &Setting,
    throttle_mib: Option<u64>,
) -> Result<Vec<(String, f64)>, String> {
    // Klamm has a limit by default, Kafka has none. Kafka's throttle applies to both.
    let unlimited = [("klamm.move.bytes.per.second", "-1")];
    let cluster = Cluster::start_with(contestant, setting, BROKERS, &unlimited)?;
    admin::create_topic(&cluster, BESIDE, PARTITIONS, &[])?;
    admin::create_topic_with(&cluster, TOPIC, 1, 1, &[])?;
    filling::fill(&cluster, TOPIC, RECORDS, RECORD_BYTES, None)?;
    latency::warm_up(contestant, &cluster, BESIDE)?;
    let alone = load_beside(&cluster, MEASURED)?;
    let watcher = cluster.watcher()?;
    assign_to_all(&cluster, setting, &watcher, throttle_mib)?;
    let (took, beside) = watch(&cluster, &watcher)?;
    let bytes = (RECORDS * RECORD_BYTES as u64) as f64;
    let copied = bytes * (BROKERS - 1) as f64;
    let what = |when: &str| format!("{RATE}/s, RF 3, {when}");
    let mut figures = alone.percentiles(&what("alone"), &[50.0, 99.0]);
    let limit = throttle_mib.map_or(String::new(), |limit| format!(" at {limit} MiB/s at most"));
    let move_of = format!("{:.0} GiB to two more brokers{limit}", bytes / GIB);
    let moving = what(&format!("beside a move of {move_of}"));
    for outcome in &beside {
        figures.extend(outcome.percentiles(&moving, &[50.0, 99.0]));
    }
    figures.push((
        format!("{move_of}: MiB/s"),
        copied / MIB / took.as_secs_f64(),
    ));
    Ok(figures)
}

fn load_beside(cluster: &Cluster, duration: Duration) -> Result<Outcome, String> {
    let load = Load::single(Client::Librdkafka, RATE, BESIDE);
    latency::run(cluster, &load, duration)
}

/// Assigns a replica of the partition to every broker. The current leader stays the preferred one.
fn assign_to_all(
    cluster: &Cluster,
    setting: &Setting,
    watcher: &Watcher,
    throttle_mib: Option<u64>,
) -> Result<(), String> {
    let leader = watcher
        .partitions(TOPIC)
        .first()
        .map(|partition| partition.leader);
    let leader = leader.ok_or(format!("{TOPIC} has no leader"))?;
    let others = watcher.brokers().into_keys().filter(|id| *id != leader);
    let replicas: Vec<_> = std::iter::once(leader).chain(others).collect();
    let wanted = Assignment::from([((TOPIC.to_owned(), 0), replicas)]);
    reassigning::start(cluster, setting, &wanted, throttle_mib)
}

/// Returns the duration of the move and the load's results meanwhile. The move has begun shortly
/// before this call, while Kafka's tool was still running, so it is slightly slower than measured.
fn watch(cluster: &Cluster, watcher: &Watcher) -> Result<(Duration, Vec<Outcome>), String> {
    let is_over = AtomicBool::new(false);
    let begun = Instant::now();
    std::thread::scope(|scope| {
        let moving = scope.spawn(|| {
            let waited = wait_until_in_sync(watcher);
            is_over.store(true, Ordering::Relaxed);
            waited.map(|()| begun.elapsed())
        });
        let mut outcomes = Vec::new();
        while !is_over.load(Ordering::Relaxed) {
            let outcome = load_beside(cluster, MEASURED)?;
            // Ignore a measurement that includes the time after the move, because it would look too
            // good.
            if outcomes.is_empty() || !is_over.load(Ordering::Relaxed) {
                outcomes.push(outcome);
            }
        }
        let took = moving.join().expect("it only asks")?;
        // Keep only the worst measurement.
        outcomes.sort_by(|a, b| b.percentile_ms(99.0).total_cmp(&a.percentile_ms(99.0)));
        outcomes.truncate(1);
        Ok((took, outcomes))
    })
}

fn wait_until_in_sync(watcher: &Watcher) -> Result<(), String> {
    let in_sync = |partition: &Partition| partition.leader >= 0 && partition.in_sync == BROKERS;
    let started = Instant::now();
    loop {
        // Brokers may not have the new metadata yet, so this can take several requests.
        if watcher.partitions(TOPIC).iter().any(in_sync) {
            return Ok(());
        }
        if started.elapsed() > MOVE_LIMIT {
            return Err(format!("the move is not over after {MOVE_LIMIT:?}"));
        }
        std::thread::sleep(POLL);
    }
}

//! Thousands of replicated but unused partitions: their cost, and the time until all have leaders
//! again after a broker was killed with `kill -9`.

use std::time::{Duration, Instant};

use crate::admin;
use crate::cluster::{BROKERS, Brokers as _, Cluster};
use crate::contestant::{Contestant, Setting};
use crate::machine;
use crate::statistics::median;
use crate::watcher::{Partition, Watcher};

/// Numbers of partitions to try, each with three replicas. A smaller number is used if the machine
/// cannot handle the previous one.
const PARTITIONS: [i32; 3] = [3_000, 1_200, 300];
/// Number of topics that contain these partitions. Creating all partitions in one request would
/// take longer than clients wait.
const TOPICS: i32 = 6;
const PREFIX: &str = "idle-";
/// Time limit until all replicas are in sync.
const IN_SYNC_LIMIT: Duration = Duration::from_secs(300);
/// Time limit until all partitions have leaders again.
const LED_LIMIT: Duration = Duration::from_secs(120);
/// The pause after creating the partitions, until the resulting work has ended.
const SETTLE: Duration = Duration::from_secs(20);
const MEASURED: Duration = Duration::from_secs(30);

/// Measures a fresh cluster. Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    for partitions in PARTITIONS {
        match prepare(contestant, setting, partitions) {
            Ok(cluster) => return measure(cluster, partitions),
            Err(problem) => println!("  {partitions} partitions: {problem}"),
        }
    }
    Err(format!("not even {} partitions", PARTITIONS[2]))
}

fn prepare(contestant: Contestant, setting: &Setting, partitions: i32) -> Result<Cluster, String> {
    let mut cluster = Cluster::start(contestant, setting)?;
    let started = Instant::now();
    for topic in 0..TOPICS {
        let name = format!("{PREFIX}{topic}");
        admin::create_topic(&cluster, &name, partitions / TOPICS, &[])?;
    }
    wait_until_in_sync(&cluster.watcher()?, partitions)?;
    cluster.check()?;
    println!(
        "  {partitions} partitions are in sync {:.1} s after the first request for them",
        started.elapsed().as_secs_f64()
    );
    Ok(cluster)
}

fn wait_until_in_sync(watcher: &Watcher, partitions: i32) -> Result<(), String> {
    let in_sync = |partition: &Partition| partition.leader >= 0 && partition.in_sync == BROKERS;
    let count = usize::try_from(partitions).expect("it is not negative");
    let waited = watcher.wait_for_all(PREFIX, count, IN_SYNC_LIMIT, "are in sync", in_sync);
    waited.map(|_| ())
}

fn measure(mut cluster: Cluster, partitions: i32) -> Result<Vec<(String, f64)>, String> {
    std::thread::sleep(SETTLE);
    let pids = cluster.pids();
    let cpu_times = || -> Result<Vec<Duration>, String> {
        pids.iter().map(|pid| machine::cpu_time(*pid)).collect()
    };
    let before = cpu_times()?;
    std::thread::sleep(MEASURED);
    let spent = cpu_times()?.into_iter().zip(before);
    let percents: Vec<f64> = spent
        .map(|(after, before)| (after - before).as_secs_f64() / MEASURED.as_secs_f64() * 100.0)
        .collect();
    let resident = pids.iter().map(|pid| machine::resident_mib(*pid));
    let resident = resident.collect::<Result<Vec<_>, _>>()?;
    let mut figures = vec![(
        "idle: replicated partitions".to_owned(),
        f64::from(partitions),
    )];
    figures.extend(mean_and_highest("CPU of a broker, % of a core", &percents));
    figures.extend(mean_and_highest(
        "resident memory of a broker, MiB",
        &resident,
    ));

    let mut led_after = Vec::new();
    for node in 0..BROKERS {
        led_after.push(kill(&mut cluster, node, partitions)?);
        // Ask the other brokers: the restarted one may still return the state from before the kill.
        let others = cluster.watcher()?;
        cluster.run(node)?;
        wait_until_in_sync(&others, partitions)?;
    }
    let what = "idle: all partitions have leaders again after kill -9 of each broker in turn";
    figures.push((format!("{what}, median, ms"), median(&led_after)));
    let longest = led_after.iter().copied().fold(0.0, f64::max);
    figures.push((format!("{what}, longest, ms"), longest));
    Ok(figures)
}

/// Kills a broker. Returns the time in milliseconds until metadata contains other leaders for all
/// partitions.
fn kill(cluster: &mut Cluster, node: usize, partitions: i32) -> Result<f64, String> {
    let brokers = cluster.watcher()?.brokers();
    let port = cluster.port_of(node);
    let id = brokers
        .iter()
        .find(|(_, at)| **at == port)
        .map(|(id, _)| *id);
    let id = id.ok_or(format!("the metadata has no broker at port {port}"))?;
    let killed = Instant::now();
    cluster.kill(node);
    let led = |partition: &Partition| partition.leader >= 0 && partition.leader != id;
    let count = usize::try_from(partitions).expect("it is not negative");
    let watcher = cluster.watcher()?;
    watcher.wait_for_all(PREFIX, count, LED_LIMIT, "have leaders", led)?;
    Ok(killed.elapsed().as_secs_f64() * 1e3)
}

fn mean_and_highest(what: &str, values: &[f64]) -> [(String, f64); 2] {
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    let highest = values.iter().copied().fold(0.0, f64::max);
    [
        (format!("idle: {what}, mean"), mean),
        (format!("idle: {what}, highest"), highest),
    ]
}

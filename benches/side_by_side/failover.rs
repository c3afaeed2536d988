//! Kills the leader of a partition with `kill -9` under load, repeatedly. Measures how long its
//! partitions are unavailable for a producer, and whether all acknowledged messages exist exactly
//! once.
//!
//! The killed broker is started again after all partitions have accepted messages for some seconds
//! without it. The next leader is killed when all replicas are in sync.

mod audit;
mod outage;

use std::sync::Arc;
use std::time::{Duration, Instant};

use self::outage::{Acknowledgements, longest_silence};
use crate::admin;
use crate::cluster::{BROKERS, Cluster};
use crate::contestant::{Contestant, PARTITIONS, Setting};
use crate::latency::{Client, Load};
use crate::statistics::Latencies;
use crate::watcher::{Partition, Watcher};

/// The partitions whose outage the README shows.
pub(crate) const LED: &str = "partitions that it led";

const TOPIC: &str = "failover";
/// Messages per second to all partitions together.
const RATE: u64 = 1_000;
/// A JVM needs this time until it reaches its normal speed.
const WARM_UP: Duration = Duration::from_secs(20);
/// How long a broker stays down after its partitions have continued without it.
const AWAY: Duration = Duration::from_secs(3);
/// The pause between the return of a broker and the next kill. librdkafka waits longer with each
/// refused connection to a broker, and resets this delay only if it has not tried for
/// `reconnect.backoff.max.ms` (10 s). With a shorter pause, the effects of earlier kills would be
/// measured too.
const WELL: Duration = Duration::from_secs(12);
/// Time limit until all partitions accept messages again.
const GO_ON_LIMIT: Duration = Duration::from_secs(90);
/// Time limit for a restarted broker until all replicas are in sync.
const IN_SYNC_LIMIT: Duration = Duration::from_secs(180);
/// Longer than any run.
const LONGEST: Duration = Duration::from_secs(24 * 3600);
/// Time limit for the messages in flight at the end.
const FLUSH: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);

/// The measurements of one kill.
struct Kill {
    /// Time of the kill, since the first message was due.
    at: Duration,
    /// The partitions that the broker led.
    led: Vec<i32>,
    /// Time from the broker's restart until all replicas were in sync.
    back_after: Duration,
}

/// Measures a fresh cluster. Returns the name and value of each result.
pub(crate) fn run(
    contestant: Contestant,
    setting: &Setting,
    kills: u32,
) -> Result<Vec<(String, f64)>, String> {
    let mut cluster = Cluster::start(contestant, setting)?;
    admin::create_topic(&cluster, TOPIC, PARTITIONS, &[])?;
    wait_until_in_sync(&cluster.watcher()?)?;
    let load = Load::single(Client::Librdkafka, RATE, TOPIC);
    let mut generator = load.generator(&cluster, load.schedule(LONGEST));
    generator.client.set("enable.idempotence", "true");
    generator.has_consumer = false;
    generator.drain = FLUSH;
    let notes = Arc::new(Acknowledgements::default());
    let ((killed, end), totals) = generator.run(Some(notes.clone()), |origin, stop| {
        std::thread::sleep(WARM_UP);
        let partitions = (0..PARTITIONS).cycle().take(kills as usize);
        let kill = |partition| kill_leader(&mut cluster, &notes, origin, partition);
        let killed: Result<Vec<_>, _> = partitions.map(kill).collect();
        stop();
        (killed, origin.elapsed())
    })?;
    let killed = killed?;
    let acknowledged = notes.take();
    let findings = audit::audit(&cluster, TOPIC, totals.sent + totals.failed, &acknowledged)?;

    // Each kill is measured until the next one.
    let ends = killed.iter().skip(1).map(|kill| kill.at).chain([end]);
    let mut of_led = Vec::new();
    let mut of_others = Vec::new();
    for (kill, until) in killed.iter().zip(ends) {
        for partition in 0..PARTITIONS {
            let away = longest_silence(&acknowledged, partition, kill.at, until);
            if kill.led.contains(&partition) {
                of_led.push(away);
            } else {
                of_others.push(away);
            }
        }
    }
    let mut figures = percentiles(LED, of_led);
    figures.extend(percentiles("partitions that it followed", of_others));
    let back = killed.iter().map(|kill| Some(kill.back_after));
    let count = |what: &str, count: u64| (format!("kill -9: {what}"), count as f64);
    figures.extend([
        (
            "kill -9: from the start of the killed broker until it is in sync, p50, ms".to_owned(),
            Latencies::new(back).percentile_ms(50.0),
        ),
        count("brokers killed", kills.into()),
        count("messages sent", totals.sent),
        count("messages acknowledged", acknowledged.len() as u64),
        count("messages refused", totals.failed),
        count("messages acknowledged and lost", findings.lost),
        count("messages duplicated", findings.duplicated),
        count("messages out of order", findings.out_of_order),
    ]);
    Ok(figures)
}

/// Kills the leader of a partition, waits until the other brokers have taken over, and starts it
/// again. The first message was due at `origin`.
fn kill_leader(
    cluster: &mut Cluster,
    notes: &Acknowledgements,
    origin: Instant,
    partition: i32,
) -> Result<Kill, String> {
    let watcher = cluster.watcher()?;
    let partitions = watcher.partitions(TOPIC);
    let leader = partitions.iter().find(|state| state.id == partition);
    let leader = leader.map_or(-1, |state| state.leader);
    let port = watcher.brokers().get(&leader).copied();
    let node = port
        .and_then(|port| cluster.node_at(port))
        .ok_or(format!("{TOPIC}-{partition} has no leader"))?;
    let led = partitions.iter().filter(|state| state.leader == leader);
    let led: Vec<_> = led.map(|state| state.id).collect();

    let at = origin.elapsed();
    cluster.kill(node);
    let killed = Instant::now();
    while !notes.all_since(at) && killed.elapsed() < GO_ON_LIMIT {
        cluster.check()?;
        std::thread::sleep(POLL);
    }
    let gone_on = killed.elapsed();
    std::thread::sleep(AWAY);

    // Ask the other brokers: the restarted one may still return the state from before the kill.
    let others = cluster.watcher()?;
    let started = Instant::now();
    cluster.run(node)?;
    cluster.wait_until_it_answers(node)?;
    wait_until_in_sync(&others)?;
    let back_after = started.elapsed();
    println!(
        "  killed the leader of {led:?}: all take messages after {:.0} ms, in sync {:.0} ms after its start",
        gone_on.as_secs_f64() * 1e3,
        back_after.as_secs_f64() * 1e3
    );
    std::thread::sleep(WELL);
    Ok(Kill {
        at,
        led,
        back_after,
    })
}

fn wait_until_in_sync(watcher: &Watcher) -> Result<(), String> {
    let count = PARTITIONS as usize;
    let in_sync = |partition: &Partition| partition.leader >= 0 && partition.in_sync == BROKERS;
    let waited = watcher.wait_for_all(TOPIC, count, IN_SYNC_LIMIT, "are in sync", in_sync);
    waited.map(|_| ())
}

/// The name of the figure for a percentile of the outages of some partitions.
pub(crate) fn outage_name(partitions: &str, percentile: &str) -> String {
    format!("kill -9, {RATE}/s: {partitions} do not acknowledge for, {percentile}, ms")
}

fn percentiles(of: &str, away: Vec<Option<Duration>>) -> Vec<(String, f64)> {
    let away = Latencies::new(away.into_iter());
    let figure = |(percent, name)| (outage_name(of, name), away.percentile_ms(percent));
    [(50.0, "p50"), (99.0, "p99"), (100.0, "max")]
        .map(figure)
        .to_vec()
}

//! Latency of one topic while another topic is compacted.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::contestant::{Contestant, PARTITIONS, Setting};
use crate::latency::{self, Client, Load};
use crate::{admin, filling, start};

const TOPIC: &str = "compacted";
const RECORD_BYTES: usize = 1024;
/// 4 GiB of records.
const RECORDS: u64 = 4 << 20;
/// Every key has many records, so compaction removes most of the log.
const KEYS: u64 = 100_000;
const SEGMENT_BYTES: (&str, &str) = ("segment.bytes", "134217728");
/// Time limit for the start of a compaction. Cleaners check for work every 15 seconds.
const PATIENCE: Duration = Duration::from_secs(60);

/// Messages per second to the measured topic.
const RATE: u64 = 1_000;
const WARM_UP: Duration = Duration::from_secs(8);
const MEASURED: Duration = Duration::from_secs(10);
const MIB: f64 = (1 << 20) as f64;

/// Measures a fresh broker. Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    let broker = start::warm(contestant, setting)?;
    let folder = broker.data();
    admin::create_topic(&broker, TOPIC, PARTITIONS, &[SEGMENT_BYTES])?;
    filling::fill(&broker, TOPIC, RECORDS, RECORD_BYTES, Some(KEYS))?;
    latency_of_another(&broker, WARM_UP, "")?;
    let mut figures = latency_of_another(&broker, MEASURED, "alone")?;
    let settings = [
        SEGMENT_BYTES,
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ];
    admin::set_topic(&broker, TOPIC, &settings)?;
    wait_until_compaction(folder)?;
    let before = log_bytes(folder);
    figures.extend(latency_of_another(
        &broker,
        MEASURED,
        "beside a compaction",
    )?);
    let compacted = before.saturating_sub(log_bytes(folder));
    figures.push((
        "compacted away meanwhile, MiB".into(),
        compacted as f64 / MIB,
    ));
    Ok(figures)
}

fn latency_of_another(
    broker: &Cluster,
    duration: Duration,
    when: &str,
) -> Result<Vec<(String, f64)>, String> {
    let load = Load::single(Client::Bare, RATE, "beside");
    let outcome = latency::run(broker, &load, duration)?;
    let what = format!("{RATE}/s, bare client, {when}");
    Ok(outcome.percentiles(&what, &[50.0, 99.0, 99.9]))
}

/// Waits until a compaction has begun: its output files end in `.cleaned` until they replace the
/// old ones.
fn wait_until_compaction(folder: &Path) -> Result<(), String> {
    let deadline = Instant::now() + PATIENCE;
    while Instant::now() < deadline {
        if files(folder).any(|(name, _)| name.ends_with(".cleaned")) {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Err(format!("no compaction began within {PATIENCE:?}"))
}

fn log_bytes(folder: &Path) -> u64 {
    files(folder)
        .filter(|(name, _)| name.ends_with(".log"))
        .map(|(_, bytes)| bytes)
        .sum()
}

/// Returns the name and size of all files of the topic's partitions. Skips files that are deleted
/// meanwhile.
fn files(folder: &Path) -> impl Iterator<Item = (String, u64)> + use<> {
    let entries = |folder: &Path| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let partitions = entries(folder).filter(|entry| {
        let name = entry.file_name();
        name.to_string_lossy().starts_with(TOPIC)
    });
    partitions
        .flat_map(move |partition| entries(&partition.path()))
        .filter_map(|file| {
            let name = file.file_name().to_string_lossy().into_owned();
            Some((name, file.metadata().ok()?.len()))
        })
}

//! A log of 10 GiB: whether it affects produce latency, how fast it can be read, and how long a
//! start after `kill -9` takes.

use std::time::Duration;

use crate::cluster::Cluster;
use crate::contestant::{Contestant, PARTITIONS, Setting};
use crate::latency::{self, Client, Load};
use crate::throughput::{self, RECORD_BYTES};
use crate::{admin, start};

/// The names of figures that the README shows.
pub(crate) const CONSUME: &str = "consume, 10 GiB from the beginning";
pub(crate) const RESTART: &str =
    "start after kill -9 with 10 GiB, to the first acknowledged record, ms";

const TOPIC: &str = "large";
/// Records in 0.1 GiB.
const SMALL_RECORDS: u64 = (1 << 30) / 10 / RECORD_BYTES;
/// Records in 10 GiB.
const LARGE_RECORDS: u64 = (10 << 30) / RECORD_BYTES;
/// Messages per second.
const RATE: u64 = 1_000;
const WARM_UP: Duration = Duration::from_secs(8);
const MEASURED: Duration = Duration::from_secs(15);

/// Measures a fresh broker and its restart. Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    let mut broker = start::warm(contestant, setting)?;
    admin::create_topic(&broker, TOPIC, PARTITIONS, &[])?;
    throughput::produce(&broker, setting, TOPIC, SMALL_RECORDS)?;
    let mut figures = latency_with("0.1 GiB", &broker)?;
    throughput::produce(&broker, setting, TOPIC, LARGE_RECORDS - SMALL_RECORDS)?;
    figures.extend(latency_with("10 GiB", &broker)?);
    let consumed = throughput::consume(&broker, setting, TOPIC, LARGE_RECORDS)?;
    figures.extend(consumed.figures(CONSUME));
    broker.kill(0);
    let took = start::from_start_to_produce(&mut broker)?;
    figures.push((RESTART.into(), took.as_secs_f64() * 1e3));
    Ok(figures)
}

fn latency_with(what: &str, broker: &Cluster) -> Result<Vec<(String, f64)>, String> {
    let load = Load::single(Client::Bare, RATE, TOPIC);
    latency::run(broker, &load, WARM_UP)?;
    let outcome = latency::run(broker, &load, MEASURED)?;
    let what = format!("{RATE}/s, bare client, {what} of log");
    Ok(outcome.percentiles(&what, &[50.0, 99.0]))
}

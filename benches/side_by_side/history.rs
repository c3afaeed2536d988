//! A million changes of the metadata that leave its state as large as it was: what they leave on the disk,
//! and what the next start needs.

use std::path::Path;

use crate::contestant::{Contestant, Setting};
use crate::{admin, machine, start};

const TOPICS: usize = 200;
const CHANGES: usize = 1_000_000;

/// Measures a fresh broker and its restart. Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    let (mut broker, _) = start::to_first_produce(contestant, setting)?;
    let topics: Vec<_> = (0..TOPICS).map(|nth| format!("changed-{nth}")).collect();
    for topic in &topics {
        admin::create_topic(&broker, topic, 1, &[])?;
    }
    let values = (0..CHANGES / TOPICS).map(|round| (1_000_000_000 + round).to_string());
    admin::set_topics_in_turn(&broker, &topics, "retention.ms", values)?;
    broker.kill(0);
    let log = mib_of_segments(&broker.data().join("__cluster_metadata-0"));
    let log = log.map_err(|error| format!("the metadata's log: {error}"))?;
    let took = start::from_start_to_produce(&mut broker)?;
    let figures = [
        ("metadata log, MiB", log),
        ("start after kill -9, ms", took.as_secs_f64() * 1e3),
        (
            "resident memory after that start, MiB",
            machine::resident_mib(broker.pid())?,
        ),
    ];
    let named = |(name, value)| (format!("after a million changes: {name}"), value);
    Ok(figures.into_iter().map(named).collect())
}

fn mib_of_segments(folder: &Path) -> std::io::Result<f64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if entry.path().extension().is_some_and(|kind| kind == "log") {
            bytes += entry.metadata()?.len();
        }
    }
    Ok(bytes as f64 / f64::from(1 << 20))
}

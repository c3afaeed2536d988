//! Costs and speed of an archive, with one broker, an S3 server and the clients on this machine.
//!
//! - `latency`: produce latency with and without an archive.
//! - `outage`: produce latency while the store is unavailable.
//! - `reading`: speed of reading old records.
//! - `freshness`: age of the newest row that DuckDB finds.
//! - `recovery`: time until a cluster that has lost its disks works again.
//! - `merging`: produce latency while the files of an Iceberg table are merged.
//! - `sink`: CPU time for a row of an Iceberg table, beside Iceberg's sink for Kafka Connect.
//! - `memory`: memory for merging ten times the usual files and columns.
//! - `day`: files and metadata of an Iceberg table after a day.
//!
//! Only ratios are meaningful, because all processes share the cores. The S3 server runs with low
//! priority, since it would normally run elsewhere.
//!
//! Needs `target/release/klamm` and `versitygw`. After `cargo ci release versitygw`, `cargo ci exec cargo bench-archive`
//! finds both. `freshness`, `memory` and `sink` also need Python, and `sink` Java and Maven.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a command for people: it prints, measures time, starts processes and reads files"
)]

mod day;
mod freshness;
mod latency;
mod outage;
mod reading;
mod recovery;
mod world;

use std::process::{Command, ExitCode};

/// The result of a measurement, which prints its numbers itself; the error is a message.
type MeasurementResult = Result<(), String>;

/// The name and function of a measurement.
type Part = (&'static str, fn() -> MeasurementResult);

const PARTS: [Part; 9] = [
    ("latency", latency::measure),
    ("outage", outage::measure),
    ("reading", reading::measure),
    ("freshness", freshness::measure),
    ("recovery", recovery::measure),
    ("merging", latency::measure_merging),
    ("sink", || run_check("sink.")),
    ("memory", || run_check("wide_table.")),
    ("day", day::measure),
];

/// Runs a check that needs the programs of others. Its last lines have the figures, also if it fails.
fn run_check(name: &str) -> MeasurementResult {
    let mut check = Command::new("python3");
    check
        .current_dir(klamm_test_support::root())
        .args(["tests/archive", "--full", name]);
    check.status().map(drop).map_err(|error| error.to_string())
}

fn main() -> ExitCode {
    let wanted: Vec<_> = std::env::args().skip(1).collect();
    let names = PARTS.map(|(name, _)| name);
    if let Some(unknown) = wanted.iter().find(|name| !names.contains(&name.as_str())) {
        println!("there is no part {unknown}; there are {}", names.join(", "));
        return ExitCode::from(2);
    }
    let mut code = ExitCode::SUCCESS;
    for (name, measure) in PARTS {
        if wanted.is_empty() || wanted.iter().any(|part| part == name) {
            println!("{name}");
            if let Err(problem) = measure() {
                println!("  not measured: {problem}");
                code = ExitCode::FAILURE;
            }
        }
    }
    code
}

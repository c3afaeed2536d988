//! Writes the logs that the checks `busy/read-...` of every client library read to their end.
//!
//! One Java program writes them for all libraries, because some have no transactions.

use std::path::Path;

use crate::broker::Broker;
use crate::client;
use crate::install::Part;
use crate::places::RunnerPaths;
use crate::process::Invocation;
use crate::report::Report;

/// The old client has the first protocol for transactions. With the second, each marker begins a new
/// epoch, and compaction then keeps no empty batch of a transaction inside a segment.
pub(crate) const PART: Part = Part::Java("busy-logs", "java-old");

const READERS: [&str; 2] = ["busy/read-compacted", "busy/read-transactional"];

/// Whether the filter for checks selects one that reads the logs.
pub(crate) fn are_read(filter: &str) -> bool {
    READERS.iter().any(|name| name.contains(filter))
}

/// Writes the logs, and for each one a file in `scratch` with the keys of its records.
pub(crate) fn write_logs(
    group: &str,
    broker: &mut Broker,
    places: &RunnerPaths,
    scratch: &Path,
    report: &mut Report,
) {
    let class_path = places.class_path("busy-logs", "java-old");
    let program = Invocation::java(&class_path, 256, "BusyLogs")
        .arg(broker.data())
        .envs(broker.variables())
        .env("KLAMM_TARGET", broker.target().name())
        .env("KLAMM_SCRATCH", scratch.to_string_lossy());
    let log = scratch.with_file_name("busy-logs.log");
    client::run(&format!("{group}/busy/logs"), program, broker, &log, report);
}

//! The highest throughput with Kafka's own performance tools, and the throughput per second of the
//! broker's CPU time.

use std::process::{Command, Stdio};

use crate::cluster::Cluster;
use crate::contestant::{Contestant, Setting};
use crate::{admin, machine, start};

/// Size of a record in bytes.
pub(crate) const RECORD_BYTES: u64 = 1024;
/// Number of records that are produced and consumed, 1.5 GB.
const RECORDS: u64 = 1_500_000;
/// Number of records in each round of the warm-up.
const WARM_UP_RECORDS: u64 = 500_000;
const TOPIC: &str = "throughput";
const MIB: f64 = (1 << 20) as f64;

/// Measures a fresh broker. Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    let (broker, _) = start::to_first_produce(contestant, setting)?;
    contestant.warm_up_with(|topic| {
        produce(&broker, setting, topic, WARM_UP_RECORDS)?;
        consume(&broker, setting, topic, WARM_UP_RECORDS)?;
        admin::delete_topic(&broker, topic)
    })?;
    let mut figures = Vec::new();
    let produced = produce(&broker, setting, TOPIC, RECORDS)?;
    figures.extend(produced.figures("produce, saturated"));
    let consumed = consume(&broker, setting, TOPIC, RECORDS)?;
    figures.extend(consumed.figures("consume, saturated"));
    Ok(figures)
}

/// The throughput of a tool.
pub(crate) struct ToolThroughput {
    mib_per_second: f64,
    mib_per_cpu_second: f64,
    /// A reader's CPU time depends on how much of the log the machine has kept in memory.
    mib_from_disk: f64,
}

impl ToolThroughput {
    pub(crate) fn figures(&self, what: &str) -> [(String, f64); 3] {
        [
            (format!("{what}: MiB/s"), self.mib_per_second),
            (per_cpu_second(what), self.mib_per_cpu_second),
            (
                format!("{what}: MiB read from the disk"),
                self.mib_from_disk,
            ),
        ]
    }
}

/// The name of the figure for the efficiency of `what`.
pub(crate) fn per_cpu_second(what: &str) -> String {
    format!("{what}: MiB per second of broker CPU")
}

/// Produces this number of records of [`RECORD_BYTES`] at full speed.
pub(crate) fn produce(
    broker: &Cluster,
    setting: &Setting,
    topic: &str,
    records: u64,
) -> Result<ToolThroughput, String> {
    let mut command = setting.tool("org.apache.kafka.tools.ProducerPerformance");
    command
        .args(["--topic", topic, "--throughput", "-1"])
        .args(["--num-records", &records.to_string()])
        .args(["--record-size", &RECORD_BYTES.to_string()])
        .arg("--producer-props")
        .arg(format!("bootstrap.servers={}", broker.address()))
        .args(["acks=all", "linger.ms=5", "batch.size=65536"]);
    if let Some(tls) = setting.tls() {
        command.arg("--producer.config").arg(tls.java_client());
    }
    measure(broker, command, records, |text| {
        // The last line with "… records/sec (93.41 MB/sec), …" summarises the whole run.
        let line = text.lines().rfind(|line| line.contains(" MB/sec)"))?;
        let (_, rate) = line.split_once('(')?;
        rate.split_once(" MB/sec)")?.0.parse().ok()
    })
}

/// Consumes this number of records of [`RECORD_BYTES`] from the beginning at full speed.
pub(crate) fn consume(
    broker: &Cluster,
    setting: &Setting,
    topic: &str,
    records: u64,
) -> Result<ToolThroughput, String> {
    let mut command = setting.tool("org.apache.kafka.tools.ConsumerPerformance");
    command
        .args(["--topic", topic, "--timeout", "60000", "--hide-header"])
        .args(["--messages", &records.to_string()])
        .args(["--bootstrap-server", &broker.address()]);
    if let Some(tls) = setting.tls() {
        command.arg("--consumer.config").arg(tls.java_client());
    }
    measure(broker, command, records, |text| {
        // start, end, MB, MB/s, records, records/s, rebalance ms, fetch ms, fetch MB/s, …
        let line = text.lines().rfind(|line| line.matches(", ").count() >= 9)?;
        line.split(", ").nth(8)?.trim().parse().ok()
    })
}

/// Runs a tool and reads the rate from its output.
fn measure(
    broker: &Cluster,
    mut command: Command,
    records: u64,
    rate: impl Fn(&str) -> Option<f64>,
) -> Result<ToolThroughput, String> {
    let cpu_before = machine::cpu_time(broker.pid())?;
    let read_before = machine::disk_read_mib(broker.pid())?;
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("java cannot be started: {error}"))?;
    let cpu = machine::cpu_time(broker.pid())? - cpu_before;
    let mib_from_disk = machine::disk_read_mib(broker.pid())? - read_before;
    let text = String::from_utf8_lossy(&output.stdout);
    let said = || format!("{text}{}", String::from_utf8_lossy(&output.stderr));
    if !output.status.success() {
        return Err(format!("a performance tool failed: {}", said()));
    }
    let mib_per_second =
        rate(&text).ok_or_else(|| format!("a performance tool printed no rate: {}", said()))?;
    let mib = (records * RECORD_BYTES) as f64 / MIB;
    Ok(ToolThroughput {
        mib_per_second,
        mib_per_cpu_second: mib / cpu.as_secs_f64(),
        mib_from_disk,
    })
}

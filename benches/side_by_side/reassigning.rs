//! Starts reassignments with Kafka's tool, which works with both products.

use serde_json::json;

use crate::cluster::{Brokers as _, Cluster};
use crate::contestant::{Setting, succeed};
use crate::watcher::Assignment;

/// Starts to move partitions, at no more than `throttle_mib` MiB/s from and to each broker.
pub(crate) fn start(
    cluster: &Cluster,
    setting: &Setting,
    wanted: &Assignment,
    throttle_mib: Option<u64>,
) -> Result<(), String> {
    let partitions = wanted.iter().map(|((topic, partition), replicas)| {
        json!({"topic": topic, "partition": partition, "replicas": replicas})
    });
    let text = json!({"version": 1, "partitions": partitions.collect::<Vec<_>>()}).to_string();
    let plan = setting.folder().join("move.json");
    std::fs::write(&plan, text).map_err(|error| error.to_string())?;
    let mut command = setting.tool("org.apache.kafka.tools.reassign.ReassignPartitionsCommand");
    command
        .args(["--bootstrap-server", &cluster.addresses(), "--execute"])
        .arg("--reassignment-json-file")
        .arg(plan);
    if let Some(limit) = throttle_mib {
        command.args(["--throttle", &(limit << 20).to_string()]);
    }
    succeed(command)
}

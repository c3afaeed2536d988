//! `GET /latency`: the percentiles of a broker's latencies in the last hour.

use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Latencies {
    pub broker: i32,
    pub now: i64,
    pub step_seconds: u64,
    pub series: Vec<LatencySeries>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LatencySeries {
    pub name: String,
    pub hour: Percentiles,
    pub points: Vec<Percentiles>,
}

/// In milliseconds.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Percentiles {
    /// The end of a point's step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<i64>,
    pub count: u64,
    pub p50: Option<f64>,
    pub p99: Option<f64>,
    #[serde(rename = "p99.9")]
    pub p99_9: Option<f64>,
}

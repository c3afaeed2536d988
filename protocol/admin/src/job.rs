//! Jobs that take longer than a request, and the reports of those that work on partitions.

use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct JobStatus {
    pub state: JobState,
    /// The number of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<u64>,
    /// Its type depends on the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

names! {
    JobState {
        None = "none",
        Running = "running",
        Done = "done",
        Failed = "failed",
    }
}

/// A job's result for one partition. A report lists those that the broker leads.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionResult<T> {
    pub partition: i32,
    /// The topic's number of partitions, so that readers notice missing ones.
    pub partitions: Option<usize>,
    #[serde(flatten)]
    pub result: T,
}

/// The result of `POST /archive/verification`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Verification {
    pub topic: String,
    pub start: i64,
    pub end: i64,
    pub bytes: u64,
    pub table: Option<String>,
    pub damages: Vec<String>,
}

/// The result of `POST /tables/redriving`: errors that have become rows, and the others.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Redrive {
    pub redriven: u64,
    pub left: u64,
}

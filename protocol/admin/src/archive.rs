//! `GET /archive`: how far a broker has archived the partitions that it leads.

use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveStatus {
    pub broker: i32,
    pub archive: Option<String>,
    pub trouble: Option<String>,
    pub disk: DiskPressure,
    pub requests: Bill,
    pub topics: Vec<Bill>,
    pub partitions: Vec<PartitionStatus>,
}

names! {
    DiskPressure {
        None = "none",
        Tight = "tight",
        Slow = "slow",
        Full = "full",
    }
}

/// The requests of a broker to the object store, all or those for one topic, and their cost.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Bill {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    pub hours: f64,
    pub measured_hours: f64,
    pub requests_per_hour: f64,
    pub dollars_per_month: f64,
    pub put: u64,
    pub get: u64,
    pub list: u64,
    pub delete: u64,
    /// Not counted for topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionStatus {
    pub topic: String,
    pub partition: i32,
    pub start: i64,
    pub local_start: i64,
    pub log_end: i64,
    pub log: TaskProgress,
    pub table: Option<TableProgress>,
    pub reading: Option<UnreadableRecord>,
}

/// How far a log or a table is written.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TaskProgress {
    pub end: i64,
    pub backlog_bytes: u64,
    pub waits_ms: u64,
    pub trouble: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TableProgress {
    #[serde(flatten)]
    pub task: TaskProgress,
    pub counts: Option<RowCounts>,
    /// The fields of JSON values that have most often gone to `_rest` on this broker, since the schema last changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rest_fields: Vec<RestField>,
    /// Only partition 0 has this, and only if the topic has a current table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<CurrentTable>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestField {
    /// A path such as `device.site`.
    pub field: String,
    pub values: u64,
}

impl RestField {
    /// The most fields that are shown for a partition or a table.
    pub const COUNT_MAX: usize = 10;
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CurrentTable {
    /// `None` until the broker has read the table.
    pub rows: Option<u64>,
    /// Whether its last update has applied the whole history.
    pub is_caught_up: bool,
    /// The table has all rows that the history had this long ago.
    pub age_ms: u64,
    /// What could not be applied, each with its remedy.
    pub warnings: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RowCounts {
    pub end: i64,
    pub rows: u64,
    pub errors: u64,
    pub is_complete: bool,
    pub last_error: Option<RowError>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RowError {
    pub offset: i64,
    pub timestamp: i64,
    pub code: String,
    pub message: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UnreadableRecord {
    pub offset: i64,
    pub trouble: String,
}

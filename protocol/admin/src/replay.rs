//! Responses under `/replays`.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Replay {
    pub name: String,
    pub user: String,
    pub state: ReplayState,
    pub reason: Option<String>,
    /// The options of `klamm replay create`, as they are stored in the metadata.
    pub request: Value,
    pub progress: Option<ReplayProgress>,
}

names! {
    ReplayState {
        Running = "running",
        Paused = "paused",
        Done = "done",
        Failed = "failed",
        Cancelled = "cancelled",
    }
}

/// A line that the process of a replay prints for its broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplayProgress {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copied: Option<u64>,
    pub is_lower_bound: bool,
    /// How many of `end` offsets have been passed. The last line has neither.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<u64>,
    /// Whether selected records may be missing, as `trouble` explains. Only in the last line.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
    /// Only in the last line, where it is null if all went well.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    pub trouble: Option<Option<String>>,
}

fn present<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(field).map(Some)
}

//! The reports of the jobs of `POST /recovery`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The report of a recovery or its dry run, for a cluster or a deleted topic.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryReport {
    /// When the archive's list of topics was written.
    pub written: Option<i64>,
    pub topics: Vec<RestoredTopic>,
    /// For each group, its list of `[topic, partition, offset]` as it is stored in the archive.
    pub groups: Map<String, Value>,
    /// The groups whose offsets the broker has committed itself.
    pub restored_groups: Vec<String>,
    /// Missing if the broker's version does not choose positions.
    pub positions: Option<Vec<GroupPosition>>,
    /// Only if a whole cluster is restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<UsersState>,
    /// What could not be restored as it was, and what to do about it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoredTopic {
    pub topic: String,
    pub id: String,
    pub archived: bool,
    pub partitions: Vec<RestoredPartition>,
    /// Files of the table with rows of records that were not archived.
    pub moved_files: Vec<String>,
    /// The new `retention.ms`, if it was raised.
    pub retention_ms: Option<i64>,
    /// Why the topic could not be created.
    pub trouble: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoredPartition {
    pub start: i64,
    pub end: i64,
    /// The offset at which the log continues; `end` if it is missing.
    pub next: Option<i64>,
    /// The time of the newest archived record.
    pub newest: Option<i64>,
    /// Everything that was written before this time is archived.
    pub complete_until: Option<i64>,
}

/// Where a consumer group continues.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupPosition {
    pub group: String,
    /// When the group had these offsets; `None` for the beginning of its partitions.
    pub as_of: Option<i64>,
    /// A lower bound for the records that it reads again.
    pub repeated: i64,
    /// Whether the group may skip work whose results are lost.
    pub may_skip: bool,
}

names! {
    UsersState {
        Restored = "restored",
        NotArchived = "not_archived",
        OtherSecret = "other_secret",
    }
}

/// The report of `?fresh=true` and `?keep_disks=true`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveLocation {
    pub archive: Option<String>,
}

/// The report of `?deleted=true`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeletedTopics<T = DeletedTopic> {
    pub deleted: Vec<T>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeletedTopic {
    pub topic: String,
    pub id: String,
    pub deleted: Option<i64>,
    pub kept_until: Option<i64>,
    pub partitions: usize,
    pub records: i64,
    pub newest: Option<i64>,
}

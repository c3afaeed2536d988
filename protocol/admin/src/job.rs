//! Jobs that take longer than a request, and the reports of those that work on partitions.

use std::collections::BTreeMap;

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

/// The body of `POST /archive/erasure`: one step of erasing records from a topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ErasureRequest {
    pub topic: String,
    /// The id of a deleted topic with this name, whose tables are meant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted_id: Option<String>,
    pub step: ErasureStep,
    /// The keys of the records, in Base64.
    pub keys: Vec<String>,
    /// Further keys as text. Each also selects the integers and the keys with a schema that are decoded to it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub key_texts: Vec<String>,
    /// Further records, as pairs of partition and offset.
    pub offsets: Vec<(i32, i64)>,
    /// The partitions with such records, each with the last of their offsets. Only `roll` and `check` need it.
    pub found: Vec<(i32, i64)>,
    /// What the earlier reports of this erasure have found out. It is valid only for the same keys.
    #[serde(skip_serializing_if = "SearchedFiles::is_empty")]
    pub searched_files: SearchedFiles,
}

names! {
    ErasureStep {
        Find = "find",
        Roll = "roll",
        Erase = "erase",
        Check = "check",
    }
}

impl ErasureRequest {
    /// The most keys and offsets in one request.
    pub const RECORDS_MAX: usize = 100_000;
}

/// The merged files of a table that were searched for the keys of an erasure: by name, each with the partitions in which
/// it has one of the keys. Such a file never changes, so other brokers and later steps need not read it again.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SearchedFiles(pub BTreeMap<String, Vec<i32>>);

impl SearchedFiles {
    /// Limit for the size as JSON. It is enough for about 40,000 files.
    const BYTES_MAX: usize = 2 << 20;

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds files as far as they fit into a request. The others are searched again.
    pub fn add(&mut self, files: impl IntoIterator<Item = (String, Vec<i32>)>) {
        const PUNCTUATION_BYTES: usize = 6;
        const PARTITION_BYTES: usize = 6;
        let size_of = |name: &String, partitions: &Vec<i32>| {
            name.len() + PUNCTUATION_BYTES + PARTITION_BYTES * partitions.len()
        };
        let sizes = self
            .0
            .iter()
            .map(|(name, partitions)| size_of(name, partitions));
        let mut bytes: usize = sizes.sum();
        for (name, partitions) in files {
            bytes += size_of(&name, &partitions);
            if bytes > Self::BYTES_MAX {
                return;
            }
            self.0.insert(name, partitions);
        }
    }
}

/// One broker's result of such a step.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Erasure {
    /// The partitions that the broker leads.
    pub partitions: Vec<PartitionResult<FoundRecords>>,
    /// Sentences about places where the records may still be.
    pub remains: Vec<String>,
    /// Warnings about places that were not checked, such as the table of a deleted topic with the same name. Unlike
    /// `remains`, they do not make the command fail.
    pub notes: Vec<String>,
    /// The files that this step has searched, and that the request did not name. Add them to the next requests.
    #[serde(skip_serializing_if = "SearchedFiles::is_empty")]
    pub searched_files: SearchedFiles,
}

/// The selected records that a partition had when the step began.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FoundRecords {
    /// Records on the leader's disk or in the archive.
    pub records: u64,
    /// Archived objects that contain them.
    pub objects: u64,
    /// Rows and errors in the table.
    pub rows: u64,
    /// Files that contain them.
    pub files: u64,
    pub first_offset: Option<i64>,
    pub last_offset: Option<i64>,
}

/// The body of `POST /iceberg/rebuild`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RebuildRequest {
    pub topic: String,
    /// The first day, such as `2026-12-01`.
    pub from: Option<String>,
    /// The last day.
    pub to: Option<String>,
    pub dry_run: bool,
    /// Whether rows are given up that cannot be read, or that a rollback has removed.
    pub accept_loss: bool,
}

/// The effect that a rebuild has had, or would have.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RebuildReport {
    pub partitions: Vec<PartitionResult<RebuiltRows>>,
    /// Sentences about the files and tables that are given up.
    pub losses: Vec<String>,
    /// Sentences about other effects.
    pub notes: Vec<String>,
}

/// The effect on the rows and errors of one partition.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RebuiltRows {
    /// Records that are read again.
    pub rebuilt: u64,
    /// Those of them that the tables lack, for example because an engine has deleted them.
    pub returning: RowRange,
    /// Rows that stay as they are, because the archive no longer has their records.
    pub not_in_archive: RowRange,
    /// Rows that become errors with the current settings.
    pub becoming_errors: RowRange,
}

/// Some rows of a partition. Others may lie between them.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RowRange {
    pub count: u64,
    pub first_offset: Option<u64>,
    pub last_offset: Option<u64>,
}

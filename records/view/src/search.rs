//! The events and errors that the response to a search contains besides records. `docs/http-api.md`
//! describes them for other clients.
//!
//! Absent fields have their default and unknown ones are ignored, so that the command line works
//! with brokers of other versions.

use serde::{Deserialize, Serialize};

/// A line that is not a record.
#[derive(Debug, Deserialize, Serialize)]
#[serde(tag = "event", rename_all = "lowercase")]
pub enum Event {
    /// The first line.
    Plan(Estimate),
    /// Open transactions hide a part of the range.
    Held(HeldOffsets),
    /// The search is running.
    Progress(Progress),
    /// A partition was given up.
    Problem(Problem),
    /// The last line.
    End(Progress),
    /// An event of a newer broker.
    #[serde(other)]
    Unknown,
}

/// The size of a search.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Estimate {
    /// The number of offsets to search.
    pub total: u64,
    /// The number of partitions to search.
    pub partitions: usize,
    /// The number of offsets that are only in the archive.
    pub archived: u64,
    /// About how many requests it takes to read those.
    pub archive_requests: u64,
    /// The cursor with which the search can be continued; `None` if nothing is left.
    pub cursor: Option<String>,
}

/// The offsets that wait behind open transactions.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct HeldOffsets {
    /// The number of these offsets in all partitions.
    pub offsets: i64,
    /// The transactions.
    pub transactions: Vec<OpenTransaction>,
}

/// An open transaction in one partition. `None` means unknown, or not permitted.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct OpenTransaction {
    /// The name of the topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: i32,
    /// The offset of the transaction's first record.
    pub first_offset: i64,
    /// The end of the partition.
    pub end: i64,
    /// The id of the producer.
    pub producer_id: Option<i64>,
    /// The name that the producer has chosen.
    pub transactional_id: Option<String>,
    /// The age of the transaction.
    pub seconds: Option<i64>,
    /// The age at which the transaction is aborted.
    pub timeout_seconds: Option<i32>,
}

/// How far a search has come.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Progress {
    /// The number of offsets that are done.
    pub searched: u64,
    /// The number of all offsets.
    pub total: u64,
    /// The size of the batches that were read.
    pub bytes: u64,
    /// The number of records that were sent.
    pub matched: u64,
    /// The number of offsets that were deleted before they could be read.
    pub deleted: u64,
    /// About how many records might match if they could be decoded.
    pub undecoded: u64,
    /// The cursor with which the search can be continued; `None` if nothing is left.
    pub cursor: Option<String>,
    /// Why the search has ended, if it has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// A partition that cannot be read.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Problem {
    /// The number of the partition.
    pub partition: i32,
    /// Its leader, if it has one.
    pub broker: Option<i32>,
    /// The reason.
    pub error: String,
}

/// The body of a refusal, for searches as for all other requests.
#[derive(Debug, Deserialize, Serialize)]
pub struct Refusal {
    /// The reason.
    pub error: String,
    /// The number of characters of the mistake in a filter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub length: Option<usize>,
    /// The number of characters before that mistake.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<usize>,
}

//! Settings, results and errors of a log.

use std::path::PathBuf;

use bytes::Bytes;
use klamm_model::raft::DataEntry;
use klamm_model::{LeaderEpoch, LogIndex, Offset, Term, Timestamp};

use crate::disk::DiskError;
use crate::journal::JournalError;

/// The settings of a log: Kafka's topic settings of the same names. Times are in milliseconds; -1
/// means "no limit".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `segment.bytes`.
    pub segment_bytes: u32,
    /// `segment.ms`.
    pub segment_ms: i64,
    /// `segment.jitter.ms`.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`.
    pub index_interval_bytes: u32,
    /// `retention.ms`; -1 keeps records forever.
    pub retention_ms: i64,
    /// `retention.bytes`; -1 disables the limit.
    pub retention_bytes: i64,
    /// Whether records must be archived before they are deleted. The log does not know what is
    /// archived: the caller limits what it may delete.
    pub keeps_until_archived: bool,
    /// Whether the log is compacted, and its older records may be in an archive. It then keeps all
    /// tombstones and markers, because they may apply to records that it no longer has.
    pub is_compacted_with_archive: bool,
    /// Whether retention may delete anything: `cleanup.policy` contains `delete`, or records are archived.
    pub delete_old_segments: bool,
    /// `flush.messages`: largest number of unsynced records.
    pub flush_messages: i64,
    /// `flush.ms`: longest time that a record stays unsynced.
    pub flush_ms: i64,
    /// `klamm.flush.bytes`: largest number of unsynced bytes.
    pub flush_bytes: u64,
    /// A sync takes a producer snapshot after this many bytes, even if no segment was closed. Limits how
    /// much an unclean start has to read.
    pub snapshot_bytes: u64,
    /// `producer.id.expiration.ms`.
    pub producer_id_expiration_ms: i64,
    /// `preallocate`: allocates `segment_bytes` for a new segment at once. Unlike in Kafka, the
    /// file is never longer than its batches.
    pub preallocate: bool,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            retention_ms: 7 * 24 * 3_600_000,
            retention_bytes: -1,
            keeps_until_archived: false,
            is_compacted_with_archive: false,
            delete_old_segments: true,
            flush_messages: i64::MAX,
            flush_ms: 1000,
            flush_bytes: u64::MAX,
            snapshot_bytes: 64 << 20,
            producer_id_expiration_ms: 24 * 3_600_000,
            preallocate: false,
        }
    }
}

/// A write or an fsync failed, so memory and disk may differ. The log refuses all operations until
/// it is reopened, or replaced by a copy.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the log is offline: {cause}")]
pub struct OfflineError {
    /// The first failure.
    pub cause: DiskError,
}

/// Why an append failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AppendError {
    /// The disk is full, or the process has no file descriptor left. Nothing has changed; try again
    /// later.
    #[error("no space for the log: {0}")]
    NoSpace(DiskError),
    /// The log went offline.
    #[error(transparent)]
    Offline(#[from] OfflineError),
}

/// A refused append with its entries. After [`AppendError::NoSpace`] it can be repeated.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{error}")]
pub struct AppendRefused {
    /// The entries, unchanged.
    pub entries: Vec<DataEntry>,
    /// Why they were refused.
    pub error: AppendError,
}

impl From<AppendRefused> for AppendError {
    fn from(refused: AppendRefused) -> Self {
        refused.error
    }
}

/// Why a read failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset is not in the log.
    #[error("offset is out of range offset={offset} log_start={log_start} log_end={log_end}")]
    OffsetOutOfRange {
        /// The requested offset.
        offset: Offset,
        /// First offset of the log.
        log_start: Offset,
        /// The offset after the log's last record.
        log_end: Offset,
    },
    /// The batch that contains the offset is damaged.
    #[error("records are damaged file={} position={} first_offset={} next_offset={}", .0.file.display(), .0.position, .0.first_offset, .0.next_offset)]
    Corrupt(Damage),
    /// The disk failed to read the bytes. Other records may be readable, and these at a later time.
    #[error("records cannot be read from the disk: {0}")]
    Unreadable(DiskError),
    /// The log went offline.
    #[error(transparent)]
    Offline(#[from] OfflineError),
}

/// A damaged range of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The segment's file.
    pub file: PathBuf,
    /// Position of the first damaged byte in the file.
    pub position: u64,
    /// First damaged offset.
    pub first_offset: Offset,
    /// First readable offset after the damage.
    pub next_offset: Offset,
}

/// Why a log could not be opened.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OpenLogError {
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The journal failed.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The partition's directory belongs to another topic.
    #[error("the partition directory belongs to another topic path={} found={found} expected={expected}", path.display())]
    ForeignTopic {
        /// The partition's directory.
        path: PathBuf,
        /// The topic id in the directory.
        found: String,
        /// The expected topic id.
        expected: String,
    },
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendOutcome {
    /// The log end offset after the append.
    pub log_end_offset: Offset,
    /// The last log index after the append.
    pub last_index: LogIndex,
    /// Whether a segment was rolled.
    pub rolled: bool,
}

/// Consecutive whole batches of one segment.
#[derive(Clone, Debug)]
pub struct ReadResult {
    /// The bytes of the batches. Shares the segment's mapping. May be empty.
    pub records: Bytes,
    /// First offset of the first batch: at or before the requested offset.
    pub base_offset: Offset,
    /// The offset to continue reading at.
    pub next_offset: Offset,
}

/// The metadata of a Raft entry, without its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryInfo {
    /// Its log index.
    pub index: LogIndex,
    /// Its term.
    pub term: Term,
    /// Its first offset. For an entry without records, the offset of the next record.
    pub base_offset: Offset,
    /// The offset after its last record.
    pub next_offset: Offset,
    /// Size of its batch; 0 for an entry without records.
    pub size_bytes: u32,
}

/// A record found by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampOffset {
    /// Its timestamp.
    pub timestamp: Timestamp,
    /// Its offset.
    pub offset: Offset,
    /// The leader epoch of its batch.
    pub leader_epoch: LeaderEpoch,
}

impl AppendError {
    /// Classifies a disk error by its consequences. Not for failed syncs.
    pub(crate) fn of(error: DiskError) -> Self {
        if error.is_refusal() {
            Self::NoSpace(error)
        } else {
            Self::Offline(OfflineError { cause: error })
        }
    }
}

impl From<JournalError> for AppendError {
    fn from(error: JournalError) -> Self {
        match error {
            JournalError::NoSpace { path } => Self::NoSpace(DiskError::NoSpace {
                operation: "write",
                path,
            }),
            JournalError::Offline { cause } => Self::Offline(OfflineError { cause }),
            JournalError::Corrupt { path, .. } | JournalError::Foreign { path } => {
                // These errors occur only when a journal is opened.
                Self::Offline(OfflineError {
                    cause: DiskError::NotFound { path },
                })
            }
        }
    }
}

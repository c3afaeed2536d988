//! Copies of a log, for replicas that need entries that no other replica still has as entries.
//!
//! Retention, DeleteRecords and compaction can remove entries that a follower still needs. The
//! follower then gets a copy of the log's files:
//!
//! 1. A [`LogManifest`] lists the files.
//! 2. A [`LogCopy`] receives them, in a directory beside the partition's.
//! 3. [`LogDir::install_copy`] replaces the partition's old log, if any, by the copy. The partition
//!    is then opened as after a restart.
//!
//! A copy holds committed entries only, so none of them is ever truncated. Record bytes are copied
//! unchanged; indexes are rebuilt on the receiving side.
//!
//! This module has no transport: the caller decides how parts travel from the reader to the writer.
//!
//! [`LogDir::install_copy`]: crate::LogDir::install_copy

mod check;
mod manifest;
mod writing;

use std::fmt;
use std::path::PathBuf;

use klamm_model::raft::MetaEntry;
use klamm_model::{LogIndex, Offset, Term, TopicId, TopicPartition};

use crate::disk::DiskError;
use crate::journal::Anchor;
use crate::log::{AppendError, Damage, OfflineError};
pub(crate) use manifest::MANIFEST_BYTES_MAX;
pub use manifest::MalformedManifest;
pub use writing::LogCopy;
pub(crate) use writing::{CopyGuard, Turns};

/// Lists everything that a copy of a log consists of. Consistent by construction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogManifest {
    /// The log directory that is copied from.
    directory_id: TopicId,
    anchor: Anchor,
    metas: Vec<MetaEntry>,
    segments: Vec<CopiedSegment>,
    end: CopyEnd,
}

/// One segment of a copy. All but the last are closed and copied completely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopiedSegment {
    /// Its first offset, which is also the name of its files.
    pub base_offset: Offset,
    /// The log index of its first batch; `None` if the segment is compacted or empty.
    pub base_index: Option<LogIndex>,
    /// Identifies the segment's content within its log directory. A segment that replaces another
    /// one gets a new generation.
    pub generation: u64,
    /// How many bytes of its `.log` file belong to the copy.
    pub log_bytes: u64,
    /// Size of the producer `.snapshot` file at its base offset, if there is one.
    pub snapshot_bytes: Option<u64>,
}

/// The last entry of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyEnd {
    /// The entry's log index.
    pub index: LogIndex,
    /// The entry's term.
    pub term: Term,
    /// The offset after the entry.
    pub offset: Offset,
}

/// A request for bytes of a copy. It names them in a way that the source log can resolve without
/// the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WantedPart {
    /// The log directory that is copied from.
    pub directory_id: TopicId,
    /// The segment, as the manifest lists it.
    pub segment: CopiedSegment,
    /// The file of the segment.
    pub part: Part,
    /// Position of the first byte within the part.
    pub position: u64,
    /// Number of bytes, at most.
    pub length_max: u32,
}

/// A file of a segment that is copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The `.log` file: record batches.
    Log,
    /// The `.snapshot` file: the state of the producers at the segment's start.
    ProducerSnapshot,
}

impl Part {
    /// The file name extension.
    pub(crate) fn suffix(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::ProducerSnapshot => "snapshot",
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.suffix())
    }
}

impl CopiedSegment {
    /// Size of one of the segment's parts; `None` if it has no such part.
    pub fn part_bytes(&self, part: Part) -> Option<u64> {
        match part {
            Part::Log => Some(self.log_bytes),
            Part::ProducerSnapshot => self.snapshot_bytes,
        }
    }
}

/// Why no manifest could be created.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ManifestError {
    /// The requested entry is beyond the end of the log, or before its start.
    #[error("the log has no such entry index={through} first={first_index} last={last_index}")]
    NotThere {
        /// The requested last entry.
        through: LogIndex,
        /// The log's first entry.
        first_index: LogIndex,
        /// The log's last entry.
        last_index: LogIndex,
    },
    /// Part of the log is damaged, so it cannot be copied completely.
    #[error("records are damaged file={} position={}", .0.file.display(), .0.position)]
    Damaged(Damage),
    /// Retention or compaction is changing the log. Try again.
    #[error("the log is changing")]
    Gone,
    /// The manifest would not fit into one journal record.
    #[error("the log has too many leader epochs or segments bytes={bytes} max={max}")]
    TooLarge {
        /// Size of the manifest.
        bytes: usize,
        /// Largest size.
        max: usize,
    },
    /// The log's metadata is inconsistent.
    #[error("the log cannot be copied: {0}")]
    Unsound(&'static str),
    /// The disk failed to read the log.
    #[error("the log cannot be read from the disk: {0}")]
    Unreadable(DiskError),
    /// The log went offline.
    #[error(transparent)]
    Offline(#[from] OfflineError),
}

/// Why a part could not be read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PartError {
    /// Retention or compaction removed the segment, or the log was replaced: the manifest is
    /// outdated.
    #[error("the segment no longer exists base_offset={base_offset}")]
    Gone {
        /// Base offset of the segment.
        base_offset: Offset,
    },
    /// The manifest has no such bytes.
    #[error("no such part of a copy base_offset={base_offset} position={position}")]
    NotListed {
        /// Base offset of the segment.
        base_offset: Offset,
        /// The requested position in the part.
        position: u64,
    },
    /// The disk failed to read the part.
    #[error("the segment cannot be read from the disk: {0}")]
    Unreadable(DiskError),
    /// The log went offline.
    #[error(transparent)]
    Offline(#[from] OfflineError),
}

/// Why a copy was not accepted. After [`NoSpace`](Self::NoSpace), the same call can be repeated.
/// After [`OfflineError`](Self::Offline), the log directory must go offline. After any other error the
/// copy is useless.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CopyError {
    /// Another copy of the partition is in progress.
    #[error("another copy of this partition is in progress partition={0}")]
    InProgress(TopicPartition),
    /// The partition's directory belongs to another topic.
    #[error("the partition directory belongs to another topic path={} found={found} expected={expected}", path.display())]
    ForeignTopic {
        /// The partition's directory.
        path: PathBuf,
        /// The topic id in the directory.
        found: TopicId,
        /// The topic id of the copy.
        expected: TopicId,
    },
    /// The manifest has no such part.
    #[error("the copy has no such part base_offset={base_offset} part={part}")]
    NotListed {
        /// Base offset of the segment.
        base_offset: Offset,
        /// The part that was written.
        part: Part,
    },
    /// The bytes do not start where the part currently ends, or go beyond its size in the manifest.
    #[error(
        "the bytes do not continue the copy base_offset={base_offset} part={part} position={position} end={end} written={written} size={size}"
    )]
    OutOfOrder {
        /// Base offset of the segment.
        base_offset: Offset,
        /// The part that was written.
        part: Part,
        /// Start of the bytes.
        position: u64,
        /// End of the bytes.
        end: u64,
        /// How many bytes of the part have been received.
        written: u64,
        /// Size of the part in the manifest.
        size: u64,
    },
    /// Some bytes have not been received.
    #[error(
        "the copy is not complete base_offset={base_offset} part={part} written={written} size={size}"
    )]
    Incomplete {
        /// Base offset of the segment.
        base_offset: Offset,
        /// The incomplete part.
        part: Part,
        /// How many bytes of the part have been received.
        written: u64,
        /// Size of the part in the manifest.
        size: u64,
    },
    /// The files do not match the manifest.
    #[error("the copy is invalid: {reason} file={} position={position}", file.display())]
    Unsound {
        /// The reason.
        reason: &'static str,
        /// The affected file.
        file: PathBuf,
        /// The position in the file.
        position: u64,
    },
    /// The disk is full, or the process has no file descriptor left.
    #[error("no space for the copy: {0}")]
    NoSpace(DiskError),
    /// The disk failed.
    #[error(transparent)]
    Offline(#[from] OfflineError),
}

impl From<AppendError> for CopyError {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::NoSpace(cause) => Self::NoSpace(cause),
            AppendError::Offline(offline) => Self::Offline(offline),
        }
    }
}

/// Classifies an error of any operation except a sync.
pub(crate) fn disk_failed(error: DiskError) -> AppendError {
    AppendError::of(error)
}

/// Classifies an error of a sync. A sync is never retried, unless it failed before it began.
pub(crate) fn sync_failed(error: DiskError) -> AppendError {
    match error.is_no_files() {
        true => AppendError::NoSpace(error),
        false => OfflineError { cause: error }.into(),
    }
}

#[cfg(test)]
pub(crate) mod tests;

//! Errors of opening and closing a log directory.

use std::path::PathBuf;

use klamm_model::TopicPartition;

use crate::disk::DiskError;
use crate::journal::JournalError;

/// Why a log directory could not be opened.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LogDirError {
    /// Another process uses the directory.
    #[error("another klamm process uses this log directory path={}", path.display())]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The directory belongs to another cluster or broker.
    #[error("the log directory belongs to another {what} path={} found={found} expected={expected}", path.display())]
    ForeignOwner {
        /// The directory.
        path: PathBuf,
        /// The id that differs: `cluster` or `broker`.
        what: &'static str,
        /// The value in `meta.properties`.
        found: String,
        /// The value in the settings.
        expected: String,
    },
    /// The directory is neither empty nor a log directory of Klamm.
    #[error("the directory is not empty and not a log directory of Klamm: {reason} path={}", path.display())]
    ForeignDirectory {
        /// The directory.
        path: PathBuf,
        /// How this was recognized.
        reason: String,
    },
    /// The directory was written by Apache Kafka.
    #[error("the directory has Apache Kafka's data, which Klamm has left unchanged: use an empty directory or volume, and copy the topics from a running Kafka with `klamm mirror`, see docs/migration.md path={}", path.display())]
    OfKafka {
        /// The directory.
        path: PathBuf,
    },
    /// A file in the directory is malformed.
    #[error("malformed file: {reason} path={}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The reason.
        reason: String,
    },
    /// A directory that was used together with this one is missing.
    #[error(
        "a log directory is missing, its partitions would be lost: mount it, or name it in log.dirs; if it is gone for good, remove its line from klamm.directories missing={} path={}", missing.display(), path.display()
    )]
    Missing {
        /// The existing directory.
        path: PathBuf,
        /// The last known path of the missing one.
        missing: PathBuf,
    },
    /// A partition exists in two directories, and it is unknown which of them is valid.
    #[error("a partition exists in two log directories, move one of them away partition={partition} path={} other={}", path.display(), other.display())]
    Twice {
        /// The partition.
        partition: TopicPartition,
        /// One directory.
        path: PathBuf,
        /// The other.
        other: PathBuf,
    },
    /// An fsync failed before this start, and what it may have lost cannot be made durable.
    #[error(
        "an fsync failed in the log directory, and what it may have lost cannot be written again, check the disk: {cause} path={}", path.display()
    )]
    CannotWriteAgain {
        /// The directory.
        path: PathBuf,
        /// The error of this attempt.
        cause: DiskError,
    },
    /// An fsync has failed since the directory was opened, so it cannot be marked as cleanly
    /// closed.
    #[error("an fsync has failed in the log directory path={}", path.display())]
    SyncFailed {
        /// The directory.
        path: PathBuf,
    },
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The journal failed.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

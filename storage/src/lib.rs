//! The log on the local disk. Synchronous; all file access goes through one trait, [`Disk`].
//!
//! A [`LogDir`] is one directory on one disk: locked, with an identity, checkpoints and a Raft
//! [`Journal`]. It holds one [`Log`] per partition, in Kafka's segment format, so that Kafka's dump
//! tool can read it.
//!
//! This crate knows no sockets, clocks, threads or Raft. Time is passed in as an argument. Slow
//! operations (fsync, deletion, preparing a segment, loading records into memory) are returned as
//! *tickets* that any thread can run. The crate knows nothing of replicas, except how to turn a
//! copy of another replica's log into a partition's log (`copy`).
//!
//! Invariants:
//! - Bytes are written to a segment only by `pwritev` at its end. Mappings are read-only, and no
//!   reader sees a byte beyond the written length.
//! - No byte of a mapping is read before it is known to be in memory or has been loaded. So a
//!   failing disk causes an error, never a signal, and threads that must not wait for the disk do
//!   not.
//! - Nothing below the recovery point is ever truncated. Damage there is reported, and reads
//!   continue after it.
//! - A failed fsync is never retried: the log (or the journal) is offline until it is reopened.
//!
//! Start with [`log`], then [`disk`].

pub mod checkpoint;
mod compaction;
mod copy;
mod deferred;
pub mod disk;
mod file_disk;
pub mod inspect;
pub mod journal;
mod leader_epochs;
pub mod log;
pub mod log_dir;
mod mem_disk;
mod producer_state;
mod segment;
#[cfg(test)]
mod testing;

pub use compaction::{
    BatchCompaction, CleanedGroup, CleanerConfig, Compaction, CompactionError, CompactionStats,
    Pace,
};
pub use copy::{
    CopiedSegment, CopyEnd, CopyError, LogCopy, LogManifest, MalformedManifest, ManifestError,
    Part, PartError, WantedPart,
};
pub use disk::{CallAges, Disk, DiskCalls, DiskError, DiskFile, Mapping, ReleasedHandle, Space};
pub use file_disk::FileDisk;
pub use journal::{
    Anchor, CompactedPart, CopiedLog, CopyState, GroupId, GroupState, Journal, JournalError,
    JournalSyncDone, JournalSyncTicket,
};
pub use leader_epochs::{EpochEntry, LeaderEpochs};
pub use log::{
    AppendDone, AppendError, AppendOutcome, AppendRefused, AppendTicket, Attempt, CleanableRange,
    CompactionRule, CutOutcome, Damage, DeleteTicket, EntryInfo, Export, ExportError, ExportReader,
    ExportTicket, FileRange, Log, LogCheck, LogConfig, LogFiles, ManifestTicket, OfflineError,
    OpenLogError, PartRead, PartTicket, PatchError, PopulateDone, PopulateTicket, PrepareDone,
    PrepareTicket, ReadError, ReadResult, SwapDone, SwapTicket, SyncDone, SyncTicket, SyncedEnd,
    TimestampOffset, WritebackTicket,
};
pub use log_dir::{
    Boot, BootKind, DeleteLogTicket, FirstLog, FoundPartition, LogCheckpoint, LogDir, LogDirError,
    LogDirIdentity, LogDirOptions, Sibling,
};
pub use mem_disk::{Crash, Fault, MemDisk};
pub use producer_state::{
    AbortedTransaction, BatchRange, MarkerCheck, MarkerEpoch, ProducerCheck, ProducerEntry,
    ProducerRefusal, ProducerState, StagedProducers,
};

//! The entries of a partition's Raft log, shared by replication, which orders them, and storage,
//! which stores them.
//!
//! Entries with records are record batches in the partition's `.log` files. Entries without records
//! ([`MetaEntry`]) have no place in Kafka's files. They are in the journal of the log directory and
//! have no offset.

use bytes::Bytes;

use crate::archive::ArchiveState;
use crate::{LogIndex, Offset, RecordBatch, Term};

/// A Raft entry with records. Its batch already contains its base offset, and its term as leader
/// epoch.
#[derive(Clone, Debug)]
pub struct DataEntry {
    /// The entry's position in the Raft log.
    pub index: LogIndex,
    /// The term in which the entry was proposed; equal to the batch's leader epoch.
    pub term: Term,
    /// The records.
    pub batch: RecordBatch,
    /// Whether the entry begins a segment.
    pub placement: Placement,
}

impl DataEntry {
    /// The size of the batches of these entries.
    #[inline]
    pub fn size_bytes_of(entries: &[Self]) -> u64 {
        entries
            .iter()
            .map(|entry| entry.batch.size_bytes() as u64)
            .sum()
    }
}

/// Whether an entry begins a segment. The leader decides once, so that the segments of all replicas
/// are byte for byte the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Placement {
    /// Not decided. The replica that appends the entry decides by its own settings.
    #[default]
    Undecided,
    /// The entry begins a segment.
    Begins,
    /// The entry goes to the same segment as the one before it.
    Continues,
}

/// A Raft entry without records. It has no offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaEntry {
    /// The entry's position in the Raft log.
    pub index: LogIndex,
    /// The term in which the entry was proposed.
    pub term: Term,
    /// The log end offset when the entry was appended, which is the offset of the next record.
    pub at_offset: Offset,
    /// The entry's content.
    pub kind: MetaKind,
}

/// The content of an entry without records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetaKind {
    /// A leader's first entry. The no-op of term T at offset O *is* Kafka's leader epoch entry (T,
    /// O).
    Noop,
    /// A membership change, encoded by the consensus core.
    Membership(Bytes),
    /// A new archive state.
    Archive(ArchiveState),
    /// A new log start offset: the records before it are deleted. It is at most the entry's own offset.
    LogStart(Offset),
}

/// The state that Raft must keep across restarts, in addition to the entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct HardState {
    /// The newest known term.
    pub term: Term,
    /// The replica that got this replica's vote in that term; 0 if none did.
    pub vote: u64,
    /// The last entry known to be committed when this was written. It may be outdated.
    pub commit: LogIndex,
}

/// A Raft entry of either kind, as sent between replicas.
#[derive(Clone, Debug)]
pub enum LogEntry {
    /// An entry with records.
    Records(DataEntry),
    /// An entry without records.
    Meta(MetaEntry),
}

impl LogEntry {
    /// The entry's position in the Raft log.
    pub fn index(&self) -> LogIndex {
        match self {
            Self::Records(entry) => entry.index,
            Self::Meta(entry) => entry.index,
        }
    }

    /// The term in which the entry was proposed.
    pub fn term(&self) -> Term {
        match self {
            Self::Records(entry) => entry.term,
            Self::Meta(entry) => entry.term,
        }
    }

    /// The log end offset before the entry.
    pub fn base_offset(&self) -> Offset {
        match self {
            Self::Records(entry) => entry.batch.base_offset(),
            Self::Meta(entry) => entry.at_offset,
        }
    }

    /// The log end offset after the entry.
    pub fn next_offset(&self) -> Offset {
        match self {
            Self::Records(entry) => entry.batch.next_offset(),
            Self::Meta(entry) => entry.at_offset,
        }
    }

    /// Size of the entry's batch; 0 if it has no records.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Records(entry) => entry.batch.size_bytes(),
            Self::Meta(_) => 0,
        }
    }
}

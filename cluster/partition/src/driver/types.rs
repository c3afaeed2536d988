//! Inputs and outputs of a partition's driver.

use klamm_model::archive::ArchiveState;
use klamm_model::{LeaderEpoch, LogIndex, Offset, Term, Timestamp};
use klamm_replication::{Configuration, EntryId, Members, MembersError, ReplicaId, RestoreError};
use klamm_storage::{AppendError, JournalError, MarkerEpoch, OfflineError, ProducerRefusal};

/// The origin of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A producer. Its first transactional batch in this partition is refused with
    /// [`StageError::NotEnlisted`].
    Client,
    /// A producer whose coordinator has just added this partition to the transaction. Its sequence
    /// numbers start at 0 with each transaction, so a later first batch is refused.
    Enlisted,
    /// A producer of the older protocol, which has added this partition to the transaction itself. Its
    /// sequence numbers continue from the last transaction, which the partition may have forgotten.
    Verified,
    /// The coordinator of a transaction, which ends here.
    Marker(MarkerEpoch),
    /// This broker's coordinator. Its decision holds for one leader epoch only; in any other the
    /// batch is refused with [`StageError::NotLeader`].
    Coordinator {
        /// The epoch in which the coordinator loaded the partition.
        leader_epoch: LeaderEpoch,
    },
    /// The source of a mirror, which has checked the batch. The batch keeps its offsets, so it has to begin
    /// at the end of the log.
    Mirror,
}

/// The batches that a leader accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Intake {
    /// Those of this cluster's clients and coordinators.
    #[default]
    Own,
    /// Only markers, so that open transactions end before another cluster takes over.
    Markers,
    /// Only those of [`AppendOrigin::Mirror`].
    Mirror,
}

/// The result of staging a batch: the offsets at which the next turn will append it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StagedBatch {
    /// The batch will be appended at these offsets. Answer `acks=1` after the turn, `acks=all` once
    /// the high watermark is above `last_offset`.
    Appended {
        /// Index in the Raft log.
        index: LogIndex,
        /// Offset of the first record.
        base_offset: Offset,
        /// Offset of the last record.
        last_offset: Offset,
    },
    /// An idempotent producer has sent this batch before. The original is (or will be after the
    /// turn) at these offsets; answer as for [`Appended`](Self::Appended).
    Duplicate {
        /// Offset of the original's first record.
        base_offset: Offset,
        /// Offset of the original's last record.
        last_offset: Offset,
        /// The latest timestamp of the original.
        timestamp: Timestamp,
    },
}

/// Why a batch was refused. Nothing of it is kept.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum StageError {
    /// This replica does not lead, or is not ready to accept batches yet: `NOT_LEADER_OR_FOLLOWER`.
    #[error("not the leader of the partition")]
    NotLeader,
    /// The sequence number or the epoch of an idempotent producer is wrong.
    #[error(transparent)]
    Producer(#[from] ProducerRefusal),
    /// The batch is the first of its transaction in this partition. Stage it again as
    /// [`AppendOrigin::Enlisted`] once the coordinator has added the partition to the transaction.
    #[error("the transaction does not include the partition yet")]
    NotEnlisted,
    /// The coordinator has finished the producer's previous transaction, but this replica lacks the marker.
    /// Either another replica leads and this one does not know yet, or the marker was lost and will be
    /// written again. A retry helps in both cases: `NOT_LEADER_OR_FOLLOWER`.
    #[error("the marker of the producer's previous transaction has not arrived")]
    MarkerMissing,
    /// The [`Intake`] excludes the batch: `NOT_ENOUGH_REPLICAS`, which clients retry.
    #[error("another cluster writes to the partition, or is about to")]
    Mirrored,
    /// The batch is larger than a segment: `RECORD_BATCH_TOO_LARGE`.
    #[error("batch is larger than a segment size_bytes={size_bytes} segment_bytes={segment_bytes}")]
    BatchTooLarge {
        /// Size of the batch.
        size_bytes: u64,
        /// `segment.bytes`.
        segment_bytes: u64,
    },
    /// The disk is full, or the process has run out of file descriptors: `KAFKA_STORAGE_ERROR`.
    /// Reads continue, and appends resume once there is room.
    #[error("no space for the log: the disk is full, or the process is out of file descriptors")]
    NoSpace,
    /// Too many entries are waiting for an fsync because the disk is too slow. The client should
    /// retry.
    #[error("too many entries are waiting for an fsync")]
    Overloaded,
    /// The partition is offline, see [`PartitionDriver::offline`](super::PartitionDriver::offline):
    /// `KAFKA_STORAGE_ERROR`.
    #[error("the partition is offline")]
    Offline,
}

/// A replica's report on its log and its vote, for deciding about an unclean election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldingReport {
    /// The replica that reports.
    pub replica: ReplicaId,
    /// The last entry in its log.
    pub last: EntryId,
    /// The log end offset.
    pub end_offset: Offset,
    /// The latest term the replica knows.
    pub term: Term,
    /// Whether the replica leads.
    pub leads: bool,
    /// Whether the replica takes part in elections.
    pub may_vote: bool,
    /// The latest members the replica knows, and since which entry they apply.
    pub configuration: Configuration,
}

/// Something that happened to the partition. Outcomes are reported in order.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// Consumers may now read below `offset`, and producers with `acks=all` get their answers.
    HighWatermarkMoved {
        /// The high watermark.
        offset: Offset,
        /// The last entry below it.
        index: LogIndex,
        /// Size of the batches that became visible, for consumers that wait for a minimum number of
        /// bytes; 0 if it is not known.
        bytes: usize,
    },
    /// Records below `offset` are fsynced by a majority. They may be archived, compacted and
    /// deleted.
    CommitMoved {
        /// The offset after the last committed record.
        offset: Offset,
        /// The last committed entry.
        index: LogIndex,
    },
    /// The group has deleted records, which can no longer be read.
    /// [`drop_deleted_segments`](super::PartitionDriver::drop_deleted_segments) frees their space.
    LogStartMoved,
    /// This replica leads, and batches may be staged.
    BecameLeader {
        /// The leader epoch, which is the term as clients see it.
        epoch: LeaderEpoch,
        /// Offset of the epoch's first record.
        start_offset: Offset,
    },
    /// Batches are no longer accepted, and those above the high watermark may be lost. Answer
    /// everyone who waits for one with `NOT_LEADER_OR_FOLLOWER`.
    LostLeadership,
    /// The batches staged for this turn were not appended. Answer everyone who waits for
    /// `from_offset` or later with `NOT_LEADER_OR_FOLLOWER`.
    StagedDropped {
        /// The log end offset.
        from_offset: Offset,
    },
    /// The log was truncated to `end_offset`, because its later entries differed from the leader's.
    Truncated {
        /// The log end offset.
        end_offset: Offset,
        /// Whether records below the high watermark were lost.
        lost_visible: bool,
    },
    /// The replica has recovered everything it may have lost in a power failure, and takes part in
    /// elections again.
    Recovered,
    /// The leader no longer has the entries that this replica lacks, so a copy of the leader's log
    /// must replace this log. Reported repeatedly until that is done; check
    /// [`PartitionDriver::wants_copy`](super::PartitionDriver::wants_copy) first.
    CopyWanted {
        /// The leader, whose log can be copied.
        from: ReplicaId,
    },
    /// The group has agreed on a new state of the partition's archive.
    ArchiveMoved {
        /// The archived range, and the next object.
        state: ArchiveState,
    },
    /// The members of the group have changed.
    MembersChanged {
        /// The new members.
        members: Members,
    },
    /// The partition has gone offline. Answer everyone who waits with `KAFKA_STORAGE_ERROR`.
    /// Reported once.
    Offline {
        /// The reason.
        error: OfflineReason,
    },
}

/// Why a partition has gone offline. It stays offline until the broker restarts.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OfflineReason {
    /// A write or an fsync of the log failed.
    #[error(transparent)]
    Log(#[from] AppendError),
    /// The journal of the log directory failed, and every partition in the directory with it.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// A copy of another replica's log replaces this one.
    #[error("a copy of another replica's log is replacing this one")]
    Replaced,
    /// The replica panicked because its state was inconsistent. This is a bug in Klamm.
    #[error("the replica stopped because of a bug: {0}")]
    Replica(String),
}

impl OfflineReason {
    /// Whether the disk failed. Then nothing else in the log directory can be trusted either.
    pub fn is_of_disk(&self) -> bool {
        match self {
            Self::Log(_) | Self::Journal(_) => true,
            Self::Replaced | Self::Replica(_) => false,
        }
    }
}

/// Why a partition cannot be opened.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OpenError {
    /// The journal and the log contradict each other.
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// The log contains an invalid list of members.
    #[error(transparent)]
    Members(#[from] MembersError),
    /// The existing log could not be synced.
    #[error(transparent)]
    Log(#[from] OfflineError),
    /// The journal could not be written.
    #[error(transparent)]
    Journal(#[from] AppendError),
}

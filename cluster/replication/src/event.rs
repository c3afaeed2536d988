//! The events that a replica receives from its driver.

use klamm_model::archive::ArchiveState;
use klamm_model::raft::LogEntry;
use klamm_model::{LogIndex, Offset, RecordBatch};

use crate::{EntryId, Envelope, JournalTicket, Members, ReplicaId};

/// Something that has happened. The driver performs effects in order, and reports their results as
/// events.
#[derive(Debug)]
pub enum Event {
    /// The first event of a replica, sent once. A lone voter elects itself immediately, and a
    /// [preferred](crate::ReplicaSettings::preferred) one asks for votes.
    Start,
    /// Batches to append, in order. A leader stamps offset and epoch, and answers with one
    /// [`Effect::Append`](crate::Effect::Append). Any other replica answers with
    /// [`Effect::ProposalDropped`](crate::Effect::ProposalDropped).
    Propose {
        /// The batches.
        batches: Vec<RecordBatch>,
        /// Whether a caller waits until a majority has synced them, so that all members sync
        /// immediately.
        sync: bool,
    },
    /// The appended entries up to this one can be read back. A power loss can still remove them.
    /// The event contains the term too, because another entry may have replaced this one since the
    /// write began.
    Written {
        /// The last written entry.
        through: EntryId,
    },
    /// The batches up to this entry are durable.
    Synced {
        /// The last synced entry.
        through: EntryId,
    },
    /// The journal writes that this ticket covers are durable.
    JournalSynced(JournalTicket),
    /// The time of [`Replica::next_deadline`](crate::Replica::next_deadline) has come.
    Tick,
    /// A message from another replica of the group, with the entries that it refers to.
    Received(Envelope, Vec<LogEntry>),
    /// Only the entries up to `through` of an append were sent. The replica sends the rest after
    /// these are acknowledged.
    SentThrough {
        /// The recipient.
        to: ReplicaId,
        /// The last entry sent.
        through: LogIndex,
    },
    /// The appends up to `through` have entered the relay, which limits the bytes in transit by itself. They no
    /// longer count as in flight, and the replica sends the next ones. Otherwise the window of messages would be
    /// full long before the first answer arrives.
    Relayed {
        /// The recipient.
        to: ReplicaId,
        /// The last entry sent.
        through: LogIndex,
    },
    /// An append was not sent, because its entries have to be loaded from the disk first. The replica
    /// sends no more to this follower until [`Event::EntriesLoaded`], or until it answers a heartbeat.
    NotSent {
        /// The recipient.
        to: ReplicaId,
        /// The first entry of the append.
        first: LogIndex,
    },
    /// The entries for this follower are in memory.
    EntriesLoaded(ReplicaId),
    /// The entries from `first` on were not sent, because the connection has no credit. The replica sends no appends to
    /// this follower until [`Event::SendAgain`] or [`Event::PeerRestarted`].
    HeldBack {
        /// The recipient.
        to: ReplicaId,
        /// The first entry that was not sent.
        first: LogIndex,
    },
    /// The connection to this follower has credit again.
    SendAgain(ReplicaId),
    /// Retention or compaction has removed the entries before `first` from the log. They were
    /// committed, and can no longer be sent to followers.
    LogBegins {
        /// The first existing entry, or the next one.
        first: LogIndex,
    },
    /// The process of another replica, or the connection to it, is new. Messages in flight are
    /// lost, and perhaps entries that were not synced.
    PeerRestarted(ReplicaId),
    /// The broker of another replica is known to be down, so its followers need not wait for the
    /// election timeout. They stand for election in the order of their ids, newcomers last. A
    /// leader notes that it [may be replaced](crate::Replica::may_be_replaced).
    LeaderUnreachable {
        /// The replica on the broker that is down.
        leader: ReplicaId,
        /// Replicas that should stand last, in this order: those whose brokers started so recently
        /// that clients may not have reconnected, and those without space for new records.
        newcomers: Vec<ReplicaId>,
    },
    /// Gives the group these voters and learners, and no others. Silently dropped unless
    /// [`Replica::can_change_members`](crate::Replica::can_change_members); the caller repeats it.
    /// Voters change through a joint configuration, which the leader then leaves on its own.
    /// Panics if the given configuration is joint, has no voter, or has a voter among the learners.
    ChangeMembers(Members),
    /// Proposes a new state of the archive, which applies once the group has agreed. Silently
    /// dropped unless [`Replica::can_change_archive`](crate::Replica::can_change_archive); the
    /// caller repeats it.
    Archive(ArchiveState),
    /// Proposes to delete the records before an offset, which happens once the group has agreed. Silently dropped
    /// unless this replica leads and the log has no such entry yet; the caller repeats it. Panics beyond the log's end.
    RaiseLogStart(Offset),
    /// Ends the leadership of a replica that cannot transfer it, for example because it
    /// [is blocked](crate::Replica::is_blocked). The others elect a leader after their timeout.
    Resign,
    /// Transfers leadership to another voter, which catches up, syncs its log and stands for
    /// election. Meanwhile proposals are dropped. If there is no new leader within an election
    /// timeout, the old one continues. Ignored by replicas that do not lead.
    TransferLeadership(ReplicaId),
    /// Makes the leader send its high watermark to the others immediately, instead of with its next
    /// message. Ignored by replicas that do not lead.
    Announce,
    /// Changes the rule for the high watermark.
    VisibleWhen(VisibleWhen),
}

/// When an entry can be acknowledged and shown to consumers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum VisibleWhen {
    /// When a majority has written it: Kafka's rule.
    #[default]
    Written,
    /// When a majority has synced it: `flush.messages=1`.
    Synced,
}

//! The effects of a replica: what its driver has to do.

use klamm_model::archive::ArchiveState;
use klamm_model::raft::{DataEntry, HardState, MetaEntry, MetaKind};
use klamm_model::{LogIndex, Offset, Term};

use crate::{Envelope, Members, Position, ReplicaId};

/// An action for the driver. Effects must be performed in order.
#[derive(Debug)]
pub enum Effect {
    /// Write these to the journal, fsync it, and answer with
    /// [`Event::JournalSynced`](crate::Event::JournalSynced). Many groups can share one fsync. The
    /// entries follow the batches of earlier effects.
    Journal {
        /// Returned in the event. Tickets increase.
        ticket: JournalTicket,
        /// The new term and vote, if they changed. They may be written before earlier effects are
        /// done, but then without the commit: entries up to it may still be missing, or about to be
        /// truncated.
        hard_state: Option<HardState>,
        /// Entries without records, in order of index.
        metas: Vec<MetaEntry>,
    },
    /// Append these to the log, and answer with [`Event::Written`](crate::Event::Written).
    Append(Vec<DataEntry>),
    /// Remove the entries from `from` on, which conflict with the leader's, from log and journal.
    /// Writes of these entries must be finished first.
    Truncate {
        /// The first entry to remove.
        from: LogIndex,
        /// The log end offset afterwards.
        end: Offset,
        /// Whether one of them was below the high watermark. Then an acknowledged record is lost,
        /// which cannot happen under the guaranteed faults.
        lost_visible: bool,
    },
    /// Fsync the log as soon as possible, because progress depends on it.
    Flush,
    /// Send this message to another replica, with the entries that it refers to. Everything that it
    /// depends on is durable.
    Send(Envelope),
    /// The leader cannot send the entries that this replica lacks. Copy the log, from that replica
    /// or another one that has it, and start again with the copy. Repeated until that is done or no
    /// longer needed: see [`Replica::wants_copy`](crate::Replica::wants_copy).
    TakeCopy {
        /// The replica that asked for it.
        from: ReplicaId,
    },
    /// This replica leads. Its no-op is in the journal, and batches can be proposed.
    BecameLeader {
        /// Its term, which clients know as the leader epoch.
        term: Term,
        /// The offset of the term's first record.
        start_offset: Offset,
    },
    /// This replica no longer leads.
    LostLeadership {
        /// The newest term it knows.
        term: Term,
    },
    /// A replica that [started](crate::ReplicaSettings::recovering) without some entries that it
    /// had acknowledged has all of them again, and may vote. Record this durably; otherwise the
    /// replica recovers again after the next restart.
    Recovered,
    /// The group has new members. Record in the journal, after earlier effects, that the log is
    /// committed up to `index`. The record need not be synced. If it is lost, the replica restarts
    /// with the previous configuration, and may ask former voters for votes.
    Members {
        /// Index of the membership entry, which is committed.
        index: LogIndex,
        /// All members from now on.
        members: Members,
    },
    /// The group has agreed on a new state of its archive. The state from before the replica
    /// started is returned by [`Replica::archive`](crate::Replica::archive).
    Archive(ArchiveState),
    /// The group has agreed to delete the records before this offset. The offset from before the replica started is
    /// returned by [`Replica::agreed_log_start`](crate::Replica::agreed_log_start).
    LogStart(Offset),
    /// The batches of a proposal were dropped. The log contains none of them.
    ProposalDropped,
    /// The high watermark has risen: consumers can read below it, and producers get their answers.
    Visible(Position),
    /// A majority has fsynced the log up to here: records before it can be archived, compacted and
    /// deleted.
    Commit(Position),
}

/// Covers the writes to the journal up to a number. Writes are numbered from 1. A full disk can
/// delay entries while votes are still written, so both are tracked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct JournalTicket {
    votes: u64,
    entries: u64,
}

impl JournalTicket {
    /// Covers all writes up to and including this number.
    pub fn through(number: u64) -> Self {
        Self {
            votes: number,
            entries: number,
        }
    }

    /// Covers only the terms and votes of the same writes.
    #[must_use]
    pub fn without_entries(self) -> Self {
        Self { entries: 0, ..self }
    }

    /// Covers only the entries of the same writes.
    #[must_use]
    pub fn without_votes(self) -> Self {
        Self { votes: 0, ..self }
    }

    /// Covers everything that either of the two covers.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            votes: self.votes.max(other.votes),
            entries: self.entries.max(other.entries),
        }
    }

    /// Whether this covers everything that `other` does.
    pub(crate) fn covers(self, other: Self) -> bool {
        self.and(other) == self
    }
}

impl Effect {
    /// An [`Effect::Append`] of these entries; `None` if there are none.
    pub(crate) fn append(entries: Vec<DataEntry>) -> Option<Self> {
        let ordered = |pair: &[DataEntry]| pair[0].index.next() == pair[1].index;
        assert!(entries.windows(2).all(ordered), "entries follow each other");
        (!entries.is_empty()).then_some(Self::Append(entries))
    }
}

impl std::fmt::Display for Effect {
    /// One line per effect, for the test scripts.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Journal {
                ticket,
                hard_state,
                metas,
            } => {
                write!(f, "journal ticket={}", ticket.votes)?;
                if let Some(state) = hard_state {
                    write!(f, " term={} vote={}", state.term.get(), state.vote)?;
                }
                for meta in metas {
                    write_meta(f, meta)?;
                }
                Ok(())
            }
            Self::Append(entries) => {
                f.write_str("append")?;
                entries.iter().try_for_each(|entry| write_entry(f, entry))
            }
            Self::Truncate {
                from,
                end,
                lost_visible,
            } => {
                write!(f, "truncate #{from}@{end}")?;
                f.write_str(if *lost_visible { " LOST" } else { "" })
            }
            Self::Flush => f.write_str("flush"),
            Self::Send(envelope) => write!(f, "send {envelope}"),
            Self::TakeCopy { from } => write!(f, "take-copy from={}", from.get()),
            Self::BecameLeader { term, start_offset } => {
                write!(f, "became-leader term={} start={start_offset}", term.get())
            }
            Self::LostLeadership { term } => write!(f, "lost-leadership term={}", term.get()),
            Self::Recovered => f.write_str("recovered"),
            Self::Members { index, members } => write!(f, "members #{index} {members}"),
            Self::Archive(state) => write!(f, "archive {state}"),
            Self::LogStart(offset) => write!(f, "log-start {offset}"),
            Self::ProposalDropped => f.write_str("proposal-dropped"),
            Self::Visible(position) => write!(f, "visible {position}"),
            Self::Commit(position) => write!(f, "commit {position}"),
        }
    }
}

fn write_meta(f: &mut std::fmt::Formatter<'_>, meta: &MetaEntry) -> std::fmt::Result {
    let index = meta.index;
    let term = meta.term.get();
    let offset = meta.at_offset;
    match &meta.kind {
        MetaKind::Noop => write!(f, " noop#{index}/{term}@{offset}"),
        MetaKind::Archive(state) => write!(f, " archive#{index}/{term}@{offset} {state}"),
        MetaKind::LogStart(start) => write!(f, " log-start#{index}/{term}@{offset} {start}"),
        MetaKind::Membership(bytes) => {
            write!(f, " members#{index}/{term}@{offset}")?;
            match Members::decode(bytes) {
                Ok(members) => write!(f, " {members}"),
                Err(error) => write!(f, " ({error})"),
            }
        }
    }
}

fn write_entry(f: &mut std::fmt::Formatter<'_>, entry: &DataEntry) -> std::fmt::Result {
    let first = entry.batch.base_offset();
    let last = entry.batch.last_offset();
    let index: LogIndex = entry.index;
    let term: Term = entry.term;
    write!(f, " #{index}/{}@{first}..{last}", term.get())
}

//! Tracks which of raft-rs' readies are durable. Each waits for its entries, and for the journal
//! record with its term and vote.

use std::collections::VecDeque;

use klamm_model::LogIndex;

use crate::JournalTicket;
use crate::log_progress::{Kind, LogProgress};

/// A ready that is not durable yet.
#[derive(Clone, Copy, Debug)]
struct UnpersistedStep {
    number: u64,
    through: LogIndex,
    vote: JournalTicket,
}

/// The readies that are not durable yet, oldest first, and the durable parts of log and journal.
#[derive(Debug)]
pub(crate) struct Persistence {
    unpersisted: VecDeque<UnpersistedStep>,
    /// The durable entries.
    durable: LogProgress,
    /// Number of writes to the journal.
    journal_writes: u64,
    /// Covers the current term and vote.
    vote: JournalTicket,
    /// Covers all entries so far.
    entries: JournalTicket,
    journal_synced: JournalTicket,
}

impl Persistence {
    /// `last` is the last entry found on the disk, which is synced.
    pub(crate) fn new(last: LogIndex) -> Self {
        Self {
            unpersisted: VecDeque::new(),
            durable: LogProgress::new(last),
            journal_writes: 0,
            vote: JournalTicket::default(),
            entries: JournalTicket::default(),
            journal_synced: JournalTicket::default(),
        }
    }

    /// The ticket for the next write to the journal, which has a term and a vote, entries, or both.
    pub(crate) fn issue_ticket(&mut self, has_vote: bool, has_entries: bool) -> JournalTicket {
        self.journal_writes += 1;
        let ticket = JournalTicket::through(self.journal_writes);
        if has_vote {
            self.vote = ticket.without_entries();
        }
        if has_entries {
            self.entries = ticket.without_votes();
        }
        ticket
    }

    /// Covers all writes so far.
    pub(crate) fn journal_issued(&self) -> JournalTicket {
        self.vote.and(self.entries)
    }

    /// Covers the current term and vote.
    pub(crate) fn vote(&self) -> JournalTicket {
        self.vote
    }

    /// Whether the current term and vote are durable.
    pub(crate) fn is_vote_durable(&self) -> bool {
        self.has_journaled(self.vote)
    }

    /// Announces the next entry of the log.
    pub(crate) fn expect(&mut self, kind: Kind, index: LogIndex) {
        self.durable.expect(kind, index);
    }

    /// Adds a ready whose last entry is `through`. It waits for its entries, and for the current
    /// term and vote.
    pub(crate) fn push(&mut self, number: u64, through: LogIndex) {
        self.unpersisted.push_back(UnpersistedStep {
            number,
            through,
            vote: self.vote,
        });
    }

    /// Called when the entries of a kind are durable up to `through`.
    pub(crate) fn entries_synced(&mut self, kind: Kind, through: LogIndex) {
        self.durable.arrived(kind, through);
    }

    pub(crate) fn journal_synced(&mut self, ticket: JournalTicket) {
        let newest = JournalTicket::through(self.journal_writes);
        assert!(newest.covers(ticket), "an unknown ticket");
        self.journal_synced = self.journal_synced.and(ticket);
    }

    /// The last entry up to which everything is durable.
    pub(crate) fn durable(&self) -> LogIndex {
        self.durable.reached()
    }

    /// Whether everything that a ticket covers is durable.
    pub(crate) fn has_journaled(&self, ticket: JournalTicket) -> bool {
        self.journal_synced.covers(ticket)
    }

    /// Called when the log is truncated to `last`. Drops the readies whose entries were removed;
    /// the ready with the entries that replace them covers them. They must not be reported
    /// separately, because the same indexes may be appended again and not be durable yet.
    pub(crate) fn truncate(&mut self, last: LogIndex) {
        self.durable.truncate(last);
        self.unpersisted.retain(|ready| ready.through <= last);
    }

    /// The newest ready that is durable together with all earlier ones, if it was not returned
    /// before.
    pub(crate) fn take_persisted(&mut self) -> Option<u64> {
        let mut persisted = None;
        while let Some(&oldest) = self.unpersisted.front() {
            if oldest.through > self.durable() || !self.has_journaled(oldest.vote) {
                break;
            }
            persisted = Some(oldest.number);
            self.unpersisted.pop_front();
        }
        if self.unpersisted.is_empty() && self.unpersisted.capacity() > 64 {
            self.unpersisted = VecDeque::new();
        }
        persisted
    }

    /// Number of readies that are not durable yet.
    pub(crate) fn len(&self) -> usize {
        self.unpersisted.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ready_waits_for_its_entries_and_its_journal_and_for_those_before_it() {
        let mut persistence = Persistence::new(LogIndex(3));
        let ticket = persistence.issue_ticket(true, false);
        persistence.push(1, LogIndex::ZERO);
        for index in 4..=6 {
            persistence.expect(Kind::Batch, LogIndex(index));
        }
        persistence.push(2, LogIndex(5));
        persistence.push(3, LogIndex(6));
        persistence.entries_synced(Kind::Batch, LogIndex(5));
        assert_eq!(persistence.take_persisted(), None);
        persistence.journal_synced(ticket);
        assert_eq!(persistence.take_persisted(), Some(2));
        assert_eq!(persistence.take_persisted(), None);
        persistence.entries_synced(Kind::Batch, LogIndex(6));
        assert_eq!(persistence.take_persisted(), Some(3));
        assert_eq!(persistence.len(), 0);
    }

    #[test]
    fn a_ready_whose_entries_were_truncated_is_covered_by_its_replacement() {
        let mut persistence = Persistence::new(LogIndex(3));
        let append = |persistence: &mut Persistence, ready| {
            for index in 4..=5 {
                persistence.expect(Kind::Batch, LogIndex(index));
            }
            persistence.push(ready, LogIndex(5));
        };
        append(&mut persistence, 1);
        persistence.truncate(LogIndex(3));
        append(&mut persistence, 2);
        assert_eq!(persistence.take_persisted(), None);
        persistence.entries_synced(Kind::Batch, LogIndex(5));
        assert_eq!(persistence.take_persisted(), Some(2));
    }
}

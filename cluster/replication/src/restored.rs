//! The state from which a replica is created: journal and log as found on the disk.

use klamm_model::archive::ArchiveState;
use klamm_model::raft::HardState;
use klamm_model::{LogIndex, Term};

use crate::terms::Terms;
use crate::{LogStart, Members, Position};

/// Journal and log of a replica. All of it must be fsynced before the replica is created, because
/// raft-rs considers everything that it finds as persisted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredState {
    /// Term, vote and last known commit from the journal.
    pub hard_state: HardState,
    /// The first existing entry; 1 for a complete log.
    pub first_index: LogIndex,
    /// The term of the entry before it; 0 for a complete log.
    pub previous_term: Term,
    /// The first entry of each term, ascending: the no-ops from `first_index` on.
    pub terms: Vec<(Term, LogIndex)>,
    /// The last entry and the log end offset.
    pub last: Position,
    /// The members before the first membership entry; empty if this replica does not know its group
    /// yet.
    pub members: Members,
    /// The membership entries, ascending, including those from before `first_index`.
    pub memberships: Vec<(LogIndex, Members)>,
    /// The archive entries, ascending, including at least the last one from before `first_index`.
    pub archives: Vec<(LogIndex, ArchiveState)>,
    /// The entries with log start offsets, ascending, including the last one from before `first_index`.
    pub log_starts: Vec<LogStart>,
}

/// Why log and journal are inconsistent: they do not belong together, or one of them is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The log ends before its first entry.
    #[error("log ends before its first entry first_index={first_index} last_index={last_index}")]
    EndBeforeStart {
        /// The log's first entry.
        first_index: LogIndex,
        /// The log's last entry.
        last_index: LogIndex,
    },
    /// A term starts outside of the log, or not after the previous one.
    #[error("terms are out of order term={term} start_index={start_index}", term = .term.get())]
    TermOutOfOrder {
        /// The invalid term.
        term: Term,
        /// The index at which it starts.
        start_index: LogIndex,
    },
    /// A membership entry is outside of the log, or not after the previous one.
    #[error("membership entries are out of order index={index}")]
    MembershipOutOfOrder {
        /// The entry's index.
        index: LogIndex,
    },
    /// The log contains a newer term than the journal. A vote could be given twice.
    #[error("journal is older than the log journal_term={} log_term={}", .journal.get(), .log.get())]
    JournalBehindLog {
        /// The term in the journal.
        journal: Term,
        /// The term of the log's last entry.
        log: Term,
    },
}

impl RestoredState {
    /// The state of a new replica, which knows no members.
    pub fn empty() -> Self {
        Self {
            hard_state: HardState::default(),
            first_index: LogIndex(1),
            previous_term: Term::ZERO,
            terms: Vec::new(),
            last: Position::START,
            members: Members::default(),
            memberships: Vec::new(),
            archives: Vec::new(),
            log_starts: Vec::new(),
        }
    }

    /// Checks the state, and returns the table of terms.
    pub(crate) fn check(&self) -> Result<Terms, RestoreError> {
        let first_index = self.first_index;
        let last_index = self.last.index;
        if first_index == LogIndex::ZERO || last_index.next() < first_index {
            return Err(RestoreError::EndBeforeStart {
                first_index,
                last_index,
            });
        }
        let mut terms = Terms::new(self.previous_term, first_index);
        let mut free_from = first_index;
        for &(term, start_index) in &self.terms {
            let rises = term > terms.last_term() && start_index >= free_from;
            if !rises || start_index > last_index {
                return Err(RestoreError::TermOutOfOrder { term, start_index });
            }
            terms.note(start_index, term);
            free_from = start_index.next();
        }
        let mut before = LogIndex::ZERO;
        for &(index, _) in &self.memberships {
            if index <= before || index > last_index {
                return Err(RestoreError::MembershipOutOfOrder { index });
            }
            before = index;
        }
        let journal = self.hard_state.term;
        let log = terms.last_term();
        if journal < log {
            return Err(RestoreError::JournalBehindLog { journal, log });
        }
        Ok(terms)
    }
}

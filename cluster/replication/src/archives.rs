//! The archive states that the group has agreed on, and those that follow in the log.
//!
//! As with configurations, a leader proposes an archive state only when the previous one is
//! committed. So if the log contains a state, all earlier ones are committed.

use std::collections::VecDeque;

use klamm_model::archive::ArchiveState;
use klamm_model::{LogIndex, Offset};

use crate::RestoredState;

/// The agreed archive state, and the proposed ones after it.
#[derive(Debug)]
pub(crate) struct Archives {
    /// The last state known to be committed; `None` if nothing was ever archived.
    agreed: Option<ArchiveState>,
    /// States in the log that are not known to be committed.
    uncommitted: VecDeque<(LogIndex, ArchiveState)>,
}

impl Archives {
    /// Restores the states from the log and journal. Everything up to `committed` is committed.
    pub(crate) fn restored(past: &RestoredState, committed: LogIndex) -> Self {
        let mut archives = Self {
            agreed: None,
            uncommitted: past.archives.iter().copied().collect(),
        };
        while archives.uncommitted.len() > 1 || archives.next_is_committed(committed) {
            archives.agree();
        }
        archives
    }

    pub(crate) fn agreed(&self) -> Option<ArchiveState> {
        self.agreed
    }

    /// Whether the log contains a state that is not known to be committed.
    pub(crate) fn is_changing(&self) -> bool {
        !self.uncommitted.is_empty()
    }

    /// The start of a state that removes records, and is not known to be committed.
    pub(crate) fn proposed_start(&self) -> Option<Offset> {
        let agreed = self.agreed?;
        let starts = self.uncommitted.iter().map(|(_, state)| state.start());
        starts.max().filter(|start| *start > agreed.start())
    }

    /// Called when a state is appended to the log.
    pub(crate) fn push(&mut self, index: LogIndex, state: ArchiveState) {
        self.uncommitted.push_back((index, state));
    }

    /// Called when the log is truncated to `last`.
    pub(crate) fn truncate(&mut self, last: LogIndex) {
        self.uncommitted.retain(|(index, _)| *index <= last);
    }

    /// Accepts the states up to `committed` as agreed. Returns whether there were any new ones.
    pub(crate) fn commit(&mut self, committed: LogIndex) -> bool {
        let mut moved = false;
        while self.next_is_committed(committed) {
            self.agree();
            moved = true;
        }
        moved
    }

    fn next_is_committed(&self, committed: LogIndex) -> bool {
        let next = self.uncommitted.front();
        next.is_some_and(|(index, _)| *index <= committed)
    }

    fn agree(&mut self) {
        if let Some((_, state)) = self.uncommitted.pop_front() {
            self.agreed = Some(state);
        }
    }
}

//! Agreement of the group on the state of its archive.

use klamm_model::archive::ArchiveState;
use klamm_model::raft::{LogEntry, MetaEntry, MetaKind};

use super::Replica;
use crate::Effect;

impl Replica {
    /// The archive state that the group has agreed on, as far as this replica knows; `None` if
    /// nothing was ever archived.
    pub fn archive(&self) -> Option<ArchiveState> {
        self.archives.agreed()
    }

    /// Whether [`Event::Archive`](crate::Event::Archive) would be accepted now: this replica leads,
    /// and no earlier archive state is pending.
    pub fn can_change_archive(&self) -> bool {
        self.can_propose_meta() && !self.archives.is_changing()
    }

    /// Proposes a new archive state. Also dropped if the disk has fallen behind.
    pub(super) fn change_archive(&mut self, state: ArchiveState, effects: &mut Vec<Effect>) {
        if self.can_change_archive() && self.archive() != Some(state) {
            self.propose_meta(MetaKind::Archive(state), effects);
        }
    }

    /// Called when an entry is appended to the log.
    pub(super) fn note_archive(&mut self, entry: &LogEntry) {
        if let LogEntry::Meta(MetaEntry { index, kind, .. }) = entry
            && let MetaKind::Archive(state) = kind
        {
            self.archives.push(*index, *state);
        }
    }

    /// Reports the newest state that was agreed on since the last call.
    pub(super) fn announce_archive(&mut self, effects: &mut Vec<Effect>) {
        if self.archives.commit(self.commit.index)
            && let Some(state) = self.archives.agreed()
        {
            effects.push(Effect::Archive(state));
        }
    }
}

//! Agreement of the group on its log start offset.
//!
//! A deletion is an entry of the log, and is agreed once that is committed. So a leader that is cut off deletes
//! nothing, and every later leader has the entry. Such a leader may not know that it is committed, and must then treat
//! it as if it were.

use klamm_model::Offset;
use klamm_model::raft::{LogEntry, MetaEntry, MetaKind};

use super::Replica;
use crate::{Effect, LogStart, ReplicaId};

impl Replica {
    /// The log start offset that the group has agreed on, as far as this replica knows.
    pub fn agreed_log_start(&self) -> Offset {
        self.log_starts.agreed().offset
    }

    /// The highest log start offset in this log, whether it is committed or not.
    pub fn proposed_log_start(&self) -> Offset {
        self.log_starts.proposed()
    }

    /// The first offset that would remain in the archive, if this log has a deletion that is not known to be committed.
    pub fn proposed_archive_start(&self) -> Option<Offset> {
        self.archives.proposed_start()
    }

    /// Whether a follower has reported that the [agreed offset](Self::agreed_log_start) is committed. Only a leader
    /// can tell.
    pub fn knows_log_start(&self, follower: ReplicaId) -> bool {
        self.peers
            .all_know_commit(&[follower], self.log_starts.agreed().index)
    }

    /// Whether this replica has won its election, even if it does not [lead](Self::is_leading) yet.
    pub fn is_elected(&self) -> bool {
        self.consensus.is_leader()
    }

    /// Whether an earlier leader may have deleted more records than this replica knows.
    pub(super) fn may_have_missed_deletion(&self) -> bool {
        self.log_starts.is_changing() || self.proposed_archive_start().is_some()
    }

    /// Proposes a log start offset. Also dropped if the disk has fallen behind.
    pub(super) fn raise_log_start(&mut self, offset: Offset, effects: &mut Vec<Effect>) {
        if self.can_propose_meta() && offset > self.proposed_log_start() {
            assert!(
                offset <= self.last().offset,
                "only existing records are deleted"
            );
            self.propose_meta(MetaKind::LogStart(offset), effects);
        }
    }

    /// Called when an entry is appended to the log.
    pub(super) fn note_log_start(&mut self, entry: &LogEntry) {
        if let LogEntry::Meta(MetaEntry { index, kind, .. }) = entry
            && let MetaKind::LogStart(offset) = kind
        {
            self.log_starts.push(LogStart {
                index: *index,
                offset: *offset,
            });
        }
    }

    /// Reports the newest offset that was agreed on since the last call.
    pub(super) fn announce_log_start(&mut self, effects: &mut Vec<Effect>) {
        if self.log_starts.commit(self.commit.index) {
            effects.push(Effect::LogStart(self.agreed_log_start()));
        }
    }
}

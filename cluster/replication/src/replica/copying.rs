//! Followers that need entries which the leader no longer has: they must copy its log.
//!
//! raft-rs would send them a snapshot. Whenever it asks for one, the answer is that there is none
//! yet. It continues when the follower has restarted with its copy and reports how far its log
//! agrees.

use klamm_model::LogIndex;

use super::Replica;
use crate::envelope::{EntryId, Envelope, PeerMessage};
use crate::{Effect, ReplicaId};

impl Replica {
    /// Tells followers that need entries from before the start of the log to copy it.
    pub(super) fn tell_followers_to_copy(&mut self, effects: &mut Vec<Effect>) {
        for follower in self.consensus.take_too_far_behind() {
            let unless = self.consensus.before_first();
            effects.push(self.send_to(follower, PeerMessage::TakeCopy { unless }));
        }
    }

    /// Called when the leader says that this replica must copy its log.
    pub(super) fn take_copy(
        &mut self,
        leader: ReplicaId,
        unless: EntryId,
        effects: &mut Vec<Effect>,
    ) {
        let term = self.consensus.term();
        // If the logs already agree up to that entry, the message is outdated. If they agree on
        // less, the leader has deleted entries since and cannot continue from there.
        let agrees = self.outbox.agreed(term) >= unless.index;
        if agrees || self.consensus.leader() != Some(leader) {
            return;
        }
        if self.consensus.has(unless) {
            return self.accept(leader, unless.index);
        }
        // The replica may already have a copy that begins after that entry. Every leader has all
        // committed entries.
        let committed = self.consensus.committed();
        if unless.index <= committed {
            return self.accept(leader, committed);
        }
        self.wants_copy = Some(unless);
        effects.push(Effect::TakeCopy { from: leader });
    }

    /// Tells the leader that the log agrees up to `through`. The leader does not know it, because
    /// the log is a copy.
    fn accept(&mut self, leader: ReplicaId, through: LogIndex) {
        let accepted = Envelope {
            from: self.id,
            to: leader,
            term: self.consensus.term(),
            visible: LogIndex::ZERO,
            message: PeerMessage::Accepted {
                through,
                commit: self.consensus.committed(),
            },
        };
        let last = self.last().index;
        self.outbox
            .push(accepted, Some(leader), last, &self.persistence);
    }
}

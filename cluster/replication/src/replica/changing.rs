//! Membership changes.
//!
//! A change of voters takes two entries:
//!
//! 1. a joint configuration, in which the old and the new voters decide together;
//! 2. the new configuration, which the leader proposes when the joint one is in force.
//!
//! There is only one change at a time. A leader begins one only after it has committed an entry of
//! its own term; otherwise two leaders could each make a change that the other does not know.

use klamm_model::LogIndex;
use klamm_model::raft::{LogEntry, MetaEntry, MetaKind};

use super::Replica;
use crate::early_election::CandidateOrder;
use crate::{Configuration, Effect, Members};

impl Replica {
    /// The members in force: those of the last configuration known to be committed. Empty if this
    /// replica does not know its group yet.
    pub fn members(&self) -> &Members {
        self.configurations.in_force()
    }

    /// The members in force, with the entry that put them in force.
    pub fn configuration(&self) -> Configuration {
        Configuration {
            since: self.configurations.since(),
            members: self.members().clone(),
        }
    }

    /// Whether [`Event::ChangeMembers`](crate::Event::ChangeMembers) would be accepted now.
    pub fn can_change_members(&self) -> bool {
        self.can_propose_members() && !self.members().is_joint()
    }

    /// Whether all voters know that these members are in force, as far as a leader knows. Until
    /// then, the vote of a removed replica may still be needed.
    pub fn members_are_known(&self) -> bool {
        let voters = &self.members().voters;
        let since = self.configurations.since();
        self.is_leading() && self.peers.all_know_commit(voters, since)
    }

    fn can_propose_members(&self) -> bool {
        let committed = self.consensus.committed();
        self.can_propose_meta()
            && !self.configurations.is_changing()
            && self.consensus.term_at(committed) == Some(self.consensus.term())
    }

    /// Whether this replica leads and is not transferring its leadership.
    pub(super) fn can_propose_meta(&self) -> bool {
        self.is_leading() && self.consensus.is_leader() && !self.consensus.is_transferring()
    }

    pub(super) fn change_members(&mut self, wanted: Members, effects: &mut Vec<Effect>) {
        assert!(
            !wanted.is_joint(),
            "joint configurations are created by the leader"
        );
        assert!(!wanted.voters.is_empty(), "a configuration has a voter");
        let unclean_elections = self.members().unclean_elections;
        let mut wanted = Members::of_voters(wanted.voters)
            .with_learners(wanted.learners)
            .after_unclean_elections(unclean_elections);
        if !self.can_change_members() || wanted == *self.members() {
            return;
        }
        if wanted.voters != self.members().voters {
            wanted.outgoing = self.members().voters.clone();
        }
        self.propose_members(&wanted, effects);
    }

    /// Proposes to leave the current joint configuration. Returns whether it did.
    pub(super) fn leave_joint(&mut self, effects: &mut Vec<Effect>) -> bool {
        if !self.members().is_joint() || !self.can_propose_members() {
            return false;
        }
        let members = Members {
            outgoing: Vec::new(),
            ..self.members().clone()
        };
        self.propose_members(&members, effects)
    }

    fn propose_members(&mut self, members: &Members, effects: &mut Vec<Effect>) -> bool {
        self.propose_meta(MetaKind::Membership(members.encode()), effects)
    }

    /// Appends an entry without records, and makes all members fsync immediately, because a caller
    /// waits for the agreement. Returns whether it did; the entry is dropped if the disk has fallen
    /// behind.
    pub(super) fn propose_meta(&mut self, kind: MetaKind, effects: &mut Vec<Effect>) -> bool {
        if !self.positions.has_room_for(1) {
            return false;
        }
        let Some(index) = self.consensus.propose(1) else {
            return false;
        };
        self.consensus.awaits(index);
        self.flush_wanted = true;
        self.push(LogEntry::Meta(MetaEntry {
            index,
            term: self.consensus.term(),
            at_offset: self.last().offset,
            kind,
        }));
        while let Some(ready) = self.consensus.next_ready() {
            self.process_ready(ready, effects);
        }
        true
    }

    /// Called when an entry is appended to the log.
    pub(super) fn note_membership(&mut self, entry: &LogEntry) {
        if let LogEntry::Meta(MetaEntry { index, kind, .. }) = entry
            && let MetaKind::Membership(bytes) = kind
        {
            let members =
                Members::decode(bytes).expect("membership entries are checked on arrival");
            self.configurations.push(*index, members);
            self.change_electorate();
        }
    }

    /// Called after a configuration was appended to the log or truncated. A leader decides with the
    /// members in force.
    pub(super) fn change_electorate(&mut self) {
        if !self.consensus.is_leader() {
            self.consensus
                .set_members(self.configurations.electorate(self.id));
        }
    }

    /// Puts the next configuration in force if it is committed. Returns whether there was one.
    pub(super) fn enforce_members(&mut self, effects: &mut Vec<Effect>) -> bool {
        let committed: LogIndex = self.consensus.committed();
        let Some(index) = self.configurations.commit(committed) else {
            return false;
        };
        let members = self.configurations.in_force();
        match self.consensus.is_leader() {
            true => self.consensus.set_members(members),
            false => self
                .consensus
                .set_members(self.configurations.electorate(self.id)),
        }
        self.peers.change(members);
        effects.push(Effect::Members {
            index,
            members: members.clone(),
        });
        self.replace_leader();
        true
    }

    /// Starts an election if the leader is no longer a voter and has stepped down, or if this
    /// replica is now the only voter.
    fn replace_leader(&mut self) {
        let members = self.configurations.in_force();
        match self.consensus.leader() {
            Some(leader) if !members.is_voter(leader) => self.leader_unreachable(leader, &[]),
            None if members.has_lone_voter(self.id) => {
                self.early_election.leader_is_gone(CandidateOrder::FIRST)
            }
            _ => {}
        }
    }
}

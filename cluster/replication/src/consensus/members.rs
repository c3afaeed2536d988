//! Sets the members that raft-rs uses.
//!
//! raft-rs can change members by itself, with special entries and one step at a time, and turns
//! entries that it refuses into empty ones. It never sees such entries here. Instead the whole
//! configuration is set when a membership entry of this crate is committed.

use std::cmp::Reverse;

use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfState};
use raft::{Changer, INVALID_ID, ProgressTracker, StateRole};

use super::{Consensus, INFLIGHT_MESSAGES_MAX};
use crate::{Members, ReplicaId};

/// Converts members to raft-rs' type. A voter that is to become a learner becomes one only after it
/// has stopped voting.
pub(super) fn conf_state(members: &Members) -> ConfState {
    let numbers = |ids: &[ReplicaId]| -> Vec<u64> { ids.iter().map(|id| id.get()).collect() };
    let is_outgoing = |id: &ReplicaId| members.outgoing.contains(id);
    let (later, now): (Vec<_>, Vec<_>) = members.learners.iter().partition(|id| is_outgoing(id));
    let mut state = ConfState::from((numbers(&members.voters), numbers(&now)));
    state.set_voters_outgoing(numbers(&members.outgoing));
    state.set_learners_next(numbers(&later));
    state
}

impl Consensus {
    /// Puts a configuration in force. Keeps the progress of the members that remain.
    ///
    /// A candidate starts again, because it has asked the wrong voters. A leader that is no longer
    /// a voter would continue to lead, so it steps down.
    pub(crate) fn set_members(&mut self, members: &Members) {
        let own = ReplicaId::new(self.node.raft.id).expect("it was one");
        match self.node.raft.state {
            StateRole::Follower => {}
            StateRole::Leader if members.is_voter(own) => {}
            StateRole::Leader => {
                self.take_leave(members);
                self.step_down();
            }
            StateRole::PreCandidate | StateRole::Candidate => self.step_down(),
        }
        let next_index = self.node.raft.raft_log.last_index();
        let mut tracker = tracker(members, next_index);
        let old = self.node.raft.mut_prs();
        for (id, progress) in tracker.iter_mut() {
            if let Some(known) = old.get_mut(*id) {
                std::mem::swap(progress, known);
            }
        }
        *old = tracker;
        self.node.raft.post_conf_change();
        self.draw_election_timeout(false);
    }

    /// Sends the commit to all members, so that the remaining ones know their configuration, and
    /// asks the most up-to-date voter to stand for election.
    fn take_leave(&mut self, members: &Members) {
        self.node.raft.ping();
        let matched = |id: &ReplicaId| {
            let progress = self.node.raft.prs().get(id.get());
            progress.map(|progress| progress.matched)
        };
        let voters = members.voters.iter();
        if let Some(heir) = voters.max_by_key(|id| (matched(id), Reverse(**id))) {
            self.node.raft.send_timeout_now(heir.get());
        }
    }

    /// Becomes a follower without a leader, in the same term.
    pub(crate) fn step_down(&mut self) {
        let term = self.node.raft.term;
        self.node.raft.become_follower(term, INVALID_ID);
    }
}

/// Progress for a new set of members. Nothing is known about them, so entries are sent from
/// `next_index` on.
///
/// raft-rs can change one voter at a time, or any number when entering a joint configuration.
fn tracker(members: &Members, next_index: u64) -> ProgressTracker {
    use ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
    let added = changes(&members.voters, AddNode);
    let learning = changes(&members.learners, AddLearnerNode);
    let mut tracker = ProgressTracker::new(INFLIGHT_MESSAGES_MAX);
    if members.is_joint() {
        for before in changes(&members.outgoing, AddNode) {
            change(&mut tracker, &before, next_index);
        }
        let gone = changes(&members.outgoing, RemoveNode);
        let all: Vec<_> = gone.chain(added).chain(learning).collect();
        let changed = Changer::new(&tracker).enter_joint(false, &all);
        let (configuration, changes) = changed.expect("somebody votes");
        tracker.apply_conf(configuration, changes, next_index);
    } else {
        for addition in added.chain(learning) {
            change(&mut tracker, &addition, next_index);
        }
    }
    tracker
}

fn changes(ids: &[ReplicaId], kind: ConfChangeType) -> impl Iterator<Item = ConfChangeSingle> + '_ {
    ids.iter().map(move |id| {
        let mut change = ConfChangeSingle {
            node_id: id.get(),
            ..ConfChangeSingle::default()
        };
        change.set_change_type(kind);
        change
    })
}

fn change(tracker: &mut ProgressTracker, change: &ConfChangeSingle, next_index: u64) {
    let changed = Changer::new(tracker).simple(std::slice::from_ref(change));
    let (configuration, changes) = changed.expect("one more, and voters come first");
    tracker.apply_conf(configuration, changes, next_index);
}

//! The leader's view of the other members.

use std::time::Duration;

use klamm_model::{Instant, LogIndex};

use crate::{Members, ReplicaId};

/// The progress of each follower.
#[derive(Debug)]
pub(super) struct Peers {
    own: ReplicaId,
    others: Vec<Peer>,
}

#[derive(Debug)]
struct Peer {
    id: ReplicaId,
    /// The last entry up to which the member's log agrees and is written.
    written: LogIndex,
    /// The last entry that the member has reported as committed.
    committed: LogIndex,
    /// When the member last sent a message of the leader's term. raft-rs only records whether it
    /// did since the last check.
    heard: Option<Instant>,
    /// Whether the member's broker was reported as unreachable since then.
    is_unreachable: bool,
    /// The life in which the member has last reported that it may have lost entries.
    recovering_life: Option<u64>,
}

impl Peer {
    fn unknown(id: ReplicaId) -> Self {
        Self {
            id,
            written: LogIndex::ZERO,
            committed: LogIndex::ZERO,
            heard: None,
            is_unreachable: false,
            recovering_life: None,
        }
    }
}

impl Peers {
    pub(super) fn new(own: ReplicaId, members: &Members) -> Self {
        let others = members.all().filter(|member| *member != own);
        Self {
            own,
            others: others.map(Peer::unknown).collect(),
        }
    }

    /// Sets the members. Keeps what is known about those that remain.
    pub(super) fn change(&mut self, members: &Members) {
        let before = std::mem::replace(self, Self::new(self.own, members));
        for peer in before.others {
            if let Some(same) = self.of(peer.id) {
                *same = peer;
            }
        }
    }

    fn of(&mut self, peer: ReplicaId) -> Option<&mut Peer> {
        self.others.iter_mut().find(|other| other.id == peer)
    }

    pub(super) fn heard(&mut self, peer: ReplicaId, now: Instant) {
        if let Some(peer) = self.of(peer) {
            peer.heard = Some(now);
            peer.is_unreachable = false;
        }
    }

    pub(super) fn became_unreachable(&mut self, peer: ReplicaId) {
        if let Some(peer) = self.of(peer) {
            peer.is_unreachable = true;
        }
    }

    /// Records that all members were reachable until now.
    pub(super) fn heard_all(&mut self, now: Instant) {
        for peer in &mut self.others {
            peer.heard = Some(now);
        }
    }

    pub(super) fn wrote(&mut self, peer: ReplicaId, through: LogIndex) {
        if let Some(peer) = self.of(peer) {
            peer.written = through.max(peer.written);
        }
    }

    pub(super) fn knows_commit(&mut self, peer: ReplicaId, commit: LogIndex) {
        if let Some(peer) = self.of(peer) {
            peer.committed = commit;
        }
    }

    /// Whether all of these voters, except this replica, know that an entry is committed.
    pub(super) fn all_know_commit(&self, voters: &[ReplicaId], entry: LogIndex) -> bool {
        let mut voters = voters.iter().filter(|voter| **voter != self.own);
        voters.all(|voter| {
            let mut others = self.others.iter();
            let other = others.find(|other| other.id == *voter);
            other.is_some_and(|other| other.committed >= entry)
        })
    }

    pub(super) fn restarted(&mut self, peer: ReplicaId) {
        if let Some(peer) = self.of(peer) {
            peer.written = LogIndex::ZERO;
            // A restarted replica may know less.
            peer.committed = LogIndex::ZERO;
        }
    }

    /// Records that a member may have lost entries before this life. Returns whether that is news.
    pub(super) fn note_life(&mut self, peer: ReplicaId, life: u64) -> bool {
        let peer = self.of(peer);
        peer.is_some_and(|peer| peer.recovering_life.replace(life) != Some(life))
    }

    /// Forgets everything, because it was known in another term.
    pub(super) fn forget(&mut self) {
        for peer in &mut self.others {
            *peer = Peer::unknown(peer.id);
        }
    }

    pub(super) fn was_heard(&self, peer: ReplicaId, now: Instant, within: Duration) -> bool {
        let mut others = self.others.iter();
        let peer = others.find(|other| other.id == peer);
        let heard = peer.and_then(|peer| peer.heard);
        heard.is_some_and(|heard| now <= heard + within)
    }

    pub(super) fn is_unreachable(&self, peer: ReplicaId) -> bool {
        let mut others = self.others.iter();
        others.any(|other| other.id == peer && other.is_unreachable)
    }

    pub(super) fn written(&self) -> impl Iterator<Item = (ReplicaId, LogIndex)> + '_ {
        self.others.iter().map(|peer| (peer.id, peer.written))
    }

    /// The last entry that a majority has written; in a joint configuration, a majority of both
    /// sets. `own` is the last entry written on this replica.
    pub(super) fn by_majority(&self, members: &Members, own: LogIndex) -> LogIndex {
        let by_voters = self.by_majority_of(&members.voters, own);
        match members.is_joint() {
            true => by_voters.min(self.by_majority_of(&members.outgoing, own)),
            false => by_voters,
        }
    }

    fn by_majority_of(&self, voters: &[ReplicaId], own: LogIndex) -> LogIndex {
        self.by_count(voters, voters.len() / 2 + 1, own)
    }

    /// The last entry that at least `count` of these voters have written; [`LogIndex::ZERO`] if
    /// there are fewer voters.
    pub(super) fn by_count(&self, voters: &[ReplicaId], count: usize, own: LogIndex) -> LogIndex {
        if voters == [self.own] && count <= 1 {
            return own;
        }
        let written = |voter: &ReplicaId| {
            let mut others = self.others.iter();
            let other = others.find(|other| other.id == *voter);
            // Every voter is a member, so a voter that is not among the others is this replica.
            other.map_or(own, |other| other.written)
        };
        let mut all: Vec<LogIndex> = voters.iter().map(written).collect();
        all.sort_unstable();
        let at = all.len().checked_sub(count.max(1));
        at.map_or(LogIndex::ZERO, |at| all[at])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(id: u64) -> ReplicaId {
        ReplicaId::new(id).expect("not 0")
    }

    #[test]
    fn a_joint_configuration_needs_a_majority_of_both_sets_without_learners() {
        let mut members = Members::of_voters([1, 4, 5].map(id)).with_learners([id(6)]);
        members.outgoing = [1, 2, 3].map(id).to_vec();
        let mut peers = Peers::new(id(1), &members);
        let check = |peers: &Peers, own, expected| {
            assert_eq!(
                peers.by_majority(&members, LogIndex(own)),
                LogIndex(expected)
            );
        };
        check(&peers, 9, 0);
        peers.wrote(id(4), LogIndex(8));
        peers.wrote(id(6), LogIndex(9));
        check(&peers, 9, 0);
        peers.wrote(id(3), LogIndex(7));
        check(&peers, 9, 7);
        peers.restarted(id(4));
        check(&peers, 9, 0);
        peers.wrote(id(5), LogIndex(6));
        peers.change(&Members::of_voters([1, 5, 7].map(id)));
        let kept = [(id(5), LogIndex(6)), (id(7), LogIndex::ZERO)];
        assert_eq!(peers.written().collect::<Vec<_>>(), kept);
    }

    #[test]
    fn a_change_is_known_once_every_voter_has_confirmed_it_since_its_last_start() {
        let voters = [1, 2, 3].map(id);
        let members = Members::of_voters(voters).with_learners([id(4)]);
        let mut peers = Peers::new(id(1), &members);
        peers.knows_commit(id(2), LogIndex(7));
        assert!(!peers.all_know_commit(&voters, LogIndex(7)));
        peers.knows_commit(id(3), LogIndex(8));
        assert!(peers.all_know_commit(&voters, LogIndex(7)));
        assert!(!peers.all_know_commit(&voters, LogIndex(8)));
        peers.restarted(id(3));
        assert!(!peers.all_know_commit(&voters, LogIndex(7)));
        assert!(
            peers.all_know_commit(&[id(1)], LogIndex(9)),
            "there are no other voters"
        );
    }

    #[test]
    fn more_voters_have_written_fewer_entries() {
        let voters = [1, 2, 3, 4, 5].map(id);
        let mut peers = Peers::new(id(1), &Members::of_voters(voters));
        for (peer, written) in [(2, 8), (3, 6), (4, 4)] {
            peers.wrote(id(peer), LogIndex(written));
        }
        let by_count = |count| peers.by_count(&voters, count, LogIndex(9)).0;
        assert_eq!([0, 1, 2, 3, 4, 5, 6].map(by_count), [9, 9, 8, 6, 4, 0, 0]);
        let alone = Peers::new(id(1), &Members::of_voters([id(1)]));
        let by_count = |count| alone.by_count(&[id(1)], count, LogIndex(9)).0;
        assert_eq!([1, 2].map(by_count), [9, 0]);
    }
}

//! Tracks which configuration of the group is in force, and which one follows it in the log.
//!
//! A configuration is in force when it is known to be committed, not as soon as it is in the log. A
//! leader proposes the next one only when the previous one is in force. So if the log contains a
//! membership entry, all earlier ones are committed: the state of at most one is unknown.
//!
//! After a restart, less may be known than before. The configuration in force is then the last one
//! that is committed according to the journal, or the last but one in the log, whichever is later.
//! Falling back by one is safe: the replica is then like a follower that has not heard of the
//! commit. If the voters of the two configurations differ, one of them is joint and also needs a
//! majority of the other's voters, so they cannot decide independently. Falling back by two would
//! let voters decide that others have already replaced.
//!
//! **A group that had one voter** uses its next voters for elections as soon as the entry that
//! leaves the joint configuration is in the log. Otherwise the others could not elect a leader if
//! the first voter died before it told them that they vote alone. This is safe because the joint
//! configuration is committed by then, and the first voter knows it: it can no longer decide
//! without a majority of the new voters. With several old voters, some of them might not know it.
//!
//! After an unclean election, the configuration that it began with is in force as soon as it is in
//! the log, because no majority of the previous one will ever confirm it.

use std::collections::VecDeque;

use klamm_model::LogIndex;

use crate::{Members, ReplicaId, RestoredState};

/// The configuration in force, and the proposed ones after it.
#[derive(Debug)]
pub(crate) struct Configurations {
    in_force: Members,
    /// Index of the membership entry; [`LogIndex::ZERO`] for the first configuration, which has
    /// none.
    since: LogIndex,
    /// Configurations in the log that are not known to be committed.
    uncommitted: VecDeque<(LogIndex, Members)>,
}

impl Configurations {
    /// Restores the configurations from the log and journal of replica `own`.
    pub(crate) fn restored(past: &RestoredState, own: ReplicaId) -> Self {
        let mut configurations = Self {
            in_force: past.members.clone(),
            since: LogIndex::ZERO,
            uncommitted: past.memberships.iter().cloned().collect(),
        };
        // Everything in the log of a lone voter is committed, even an entry that adds other voters.
        while configurations.uncommitted.len() > 1
            || configurations.next_is_committed(past.hard_state.commit)
            || configurations.in_force.has_lone_voter(own)
            || configurations.next_is_forced()
        {
            if configurations.enforce().is_none() {
                break;
            }
        }
        configurations
    }

    /// The configuration in force.
    pub(crate) fn in_force(&self) -> &Members {
        &self.in_force
    }

    /// The configuration whose voters replica `own` asks for votes: see the [module](self). The
    /// first voter may have to lead again to tell the others, so it does not give up its own vote
    /// early.
    pub(crate) fn electorate(&self, own: ReplicaId) -> &Members {
        let mut newest_first = self.uncommitted.iter().rev().map(|(_, members)| members);
        let last = newest_first.next().unwrap_or(&self.in_force);
        let before = newest_first.next().unwrap_or(&self.in_force);
        let had_one_voter = before.outgoing.len() == 1 && !last.is_joint();
        match had_one_voter && last.voters.len() > 1 && last.is_voter(own) {
            true => last,
            false => &self.in_force,
        }
    }

    /// Index of its membership entry.
    pub(crate) fn since(&self) -> LogIndex {
        self.since
    }

    /// Whether the log contains a configuration that is not in force yet.
    pub(crate) fn is_changing(&self) -> bool {
        !self.uncommitted.is_empty()
    }

    /// Called when a membership entry is appended to the log.
    pub(crate) fn push(&mut self, index: LogIndex, members: Members) {
        self.uncommitted.push_back((index, members));
    }

    /// Called when the log is truncated to `last`. Returns whether a configuration was removed.
    pub(crate) fn truncate(&mut self, last: LogIndex) -> bool {
        let before = self.uncommitted.len();
        self.uncommitted.retain(|(index, _)| *index <= last);
        self.uncommitted.len() < before
    }

    /// Puts the next configuration in force if it is committed.
    pub(crate) fn commit(&mut self, committed: LogIndex) -> Option<LogIndex> {
        self.next_is_committed(committed).then(|| self.enforce())?
    }

    fn next_is_committed(&self, committed: LogIndex) -> bool {
        let next = self.uncommitted.front();
        next.is_some_and(|(index, _)| *index <= committed)
    }

    fn next_is_forced(&self) -> bool {
        let next = self.uncommitted.front();
        next.is_some_and(|(_, next)| next.unclean_elections > self.in_force.unclean_elections)
    }

    fn enforce(&mut self) -> Option<LogIndex> {
        (self.since, self.in_force) = self.uncommitted.pop_front()?;
        Some(self.since)
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::raft::HardState;

    use super::*;

    fn id(id: u64) -> ReplicaId {
        ReplicaId::new(id).expect("not 0")
    }

    fn voters(ids: &[u64]) -> Members {
        Members::of_voters(ids.iter().map(|own| id(*own)))
    }

    /// Restores configurations with membership entries at 5, 7 and so on, and a last known commit.
    fn restored(first: Members, following: &[&[u64]], commit: u64) -> Configurations {
        let past = RestoredState {
            hard_state: HardState {
                commit: LogIndex(commit),
                ..HardState::default()
            },
            members: first,
            memberships: (0..)
                .zip(following)
                .map(|(nth, ids)| (LogIndex(5 + 2 * nth), voters(ids)))
                .collect(),
            ..RestoredState::empty()
        };
        Configurations::restored(&past, id(1))
    }

    #[test]
    fn after_a_restart_only_the_last_configuration_may_not_be_in_force() {
        let check = |following: &[&[u64]], commit, in_force: &[u64], since| {
            let configurations = restored(voters(&[1, 2, 3]), following, commit);
            assert_eq!(configurations.in_force(), &voters(in_force));
            assert_eq!(configurations.since(), LogIndex(since));
        };
        check(&[], 0, &[1, 2, 3], 0);
        check(&[&[1, 2]], 4, &[1, 2, 3], 0);
        check(&[&[1, 2]], 5, &[1, 2], 5);
        check(&[&[1, 2], &[1, 4]], 0, &[1, 2], 5);
        check(&[&[1, 2], &[1, 4]], 6, &[1, 2], 5);
        check(&[&[1, 2], &[1, 4]], 9, &[1, 4], 7);
        check(&[&[1, 2], &[1, 4], &[2, 4]], 0, &[1, 4], 7);
    }

    #[test]
    fn a_lone_voter_knows_that_its_last_configuration_is_committed() {
        let configurations = restored(voters(&[1]), &[&[1, 2]], 0);
        assert_eq!(configurations.in_force(), &voters(&[1, 2]));
        assert!(!configurations.is_changing());
        let of_another = restored(voters(&[2]), &[&[1, 2]], 0);
        assert_eq!(of_another.in_force(), &voters(&[2]));
    }

    #[test]
    fn the_voters_after_a_lone_one_elect_a_leader_before_their_entry_is_committed() {
        let all = [1, 2, 3].map(id);
        let joint_after = |outgoing: &[u64]| Members {
            outgoing: outgoing.iter().map(|own| id(*own)).collect(),
            ..Members::of_voters(all)
        };
        let check = |first: &[u64], expected: Members| {
            let mut configurations = restored(voters(first), &[], 0);
            configurations.push(LogIndex(5), joint_after(first));
            assert_eq!(configurations.electorate(id(1)), &voters(first));
            configurations.push(LogIndex(6), voters(&[1, 2, 3]));
            assert_eq!(configurations.electorate(id(1)), &expected);
            assert!(configurations.truncate(LogIndex(5)));
            assert_eq!(configurations.electorate(id(1)), &voters(first));
        };
        check(&[2], voters(&[1, 2, 3]));
        check(&[2, 4], voters(&[2, 4]));
    }

    #[test]
    fn after_an_unclean_election_abandoned_voters_have_no_say() {
        let mut past = RestoredState {
            members: voters(&[1, 2, 3]),
            ..RestoredState::empty()
        };
        let forced = voters(&[1]).after_unclean_elections(1);
        past.memberships.push((LogIndex(5), forced.clone()));
        for own in [1, 2] {
            let configurations = Configurations::restored(&past, id(own));
            assert_eq!(configurations.in_force(), &forced);
            assert_eq!(configurations.since(), LogIndex(5));
        }
    }

    #[test]
    fn a_truncated_configuration_never_comes_into_force() {
        let mut configurations = restored(voters(&[1, 2, 3]), &[&[1, 2]], 0);
        assert_eq!(configurations.commit(LogIndex(4)), None);
        configurations.truncate(LogIndex(4));
        assert!(!configurations.is_changing());
        configurations.push(LogIndex(6), voters(&[2]));
        assert_eq!(configurations.commit(LogIndex(9)), Some(LogIndex(6)));
        assert_eq!(configurations.in_force(), &voters(&[2]));
        assert_eq!(configurations.commit(LogIndex(9)), None);
    }
}

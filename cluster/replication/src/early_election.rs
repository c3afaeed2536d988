//! Elections that begin before the election timeout, because the leader's broker is known to be
//! down, or because this replica should lead a new group.

use crate::ReplicaId;
use crate::election;

/// When this replica stands for election early.
#[derive(Debug)]
pub(crate) struct EarlyElection {
    seed: u64,
    /// Number of random delays drawn so far.
    draws: u64,
    due: Option<Countdown>,
}

#[derive(Clone, Copy, Debug)]
struct Countdown {
    ticks: u64,
    reason: Reason,
}

#[derive(Clone, Copy, Debug)]
enum Reason {
    /// The leader's broker is down. This replica tries to be elected this many times.
    LeaderGone { tries: u32 },
    /// The group is new and has had no leader.
    NewGroup,
}

impl EarlyElection {
    /// Followers learn that a leader is down some milliseconds apart, and refuse their votes until
    /// they know. A few attempts are enough for that. If there is no majority, the election timeout
    /// is soon enough.
    const TRIES: u32 = 5;
    /// Ticks between the first attempts of two voters: enough for an election.
    const TICKS_APART: u64 = 2;
    /// Additional delay in ticks for newcomers. For clients, waiting for a second attempt of the
    /// other voters is shorter than waiting until they try a newcomer's broker again.
    const TICKS_BEHIND: u64 = 6;
    /// Ticks that a replica waits after it has voted for another one. With thousands of
    /// simultaneous elections that share their fsyncs, two replicas that stand in turn would keep
    /// ending each other's election.
    const TICKS_AFTER_VOTE: u64 = 10;
    /// Ticks between the attempts to lead a new group.
    const NEW_GROUP_TICKS: u64 = 2;

    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            draws: 0,
            due: None,
        }
    }

    /// Called when the leader's broker is down. This replica stands for election in its turn.
    pub(crate) fn leader_is_gone(&mut self, turn: CandidateOrder) {
        let behind = u64::from(turn.is_behind) * Self::TICKS_BEHIND;
        self.due = Some(Countdown {
            ticks: 1 + Self::TICKS_APART * turn.rank as u64 + behind,
            reason: Reason::LeaderGone { tries: Self::TRIES },
        });
    }

    /// Called when a new group starts that this replica should lead. The other replicas may not
    /// exist yet.
    pub(crate) fn lead_new_group(&mut self) {
        self.due = Some(Countdown {
            ticks: Self::NEW_GROUP_TICKS,
            reason: Reason::NewGroup,
        });
    }

    /// Called when this replica has voted for another one.
    pub(crate) fn voted_for_other(&mut self) {
        if let Some(due) = &mut self.due
            && let Reason::LeaderGone { .. } = due.reason
        {
            due.ticks = due.ticks.max(Self::TICKS_AFTER_VOTE);
        }
    }

    /// Called while this replica's election cannot succeed. Another candidate probably fares no
    /// better, so it stands again soon, even if it has just supported that candidate.
    pub(crate) fn lost(&mut self) {
        if let Some(due) = &mut self.due
            && let Reason::LeaderGone { .. } = due.reason
            && due.ticks > election::RETRY_TICKS_MAX
        {
            self.draws += 1;
            due.ticks = election::retry_ticks(self.seed, self.draws);
        }
    }

    /// Ends the early election. Only the election timeout counts from now on.
    pub(crate) fn end(&mut self) {
        self.due = None;
    }

    /// Ends the attempts to lead a new group, because it has a leader.
    pub(crate) fn new_group_has_leader(&mut self) {
        self.due
            .take_if(|due| matches!(due.reason, Reason::NewGroup));
    }

    /// Counts a tick. Returns whether to stand for election now.
    pub(crate) fn tick(&mut self) -> bool {
        let Some(due) = &mut self.due else {
            return false;
        };
        due.ticks -= 1;
        if due.ticks > 0 {
            return false;
        }
        let reason = due.reason;
        self.due = match reason {
            Reason::NewGroup => Some(Countdown {
                ticks: Self::NEW_GROUP_TICKS,
                reason,
            }),
            Reason::LeaderGone { tries: 1 } => None,
            Reason::LeaderGone { tries } => {
                self.draws += 1;
                Some(Countdown {
                    ticks: election::retry_ticks(self.seed, self.draws),
                    reason: Reason::LeaderGone { tries: tries - 1 },
                })
            }
        };
        true
    }
}

/// The order in which voters stand for election after their leader's broker went down.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CandidateOrder {
    /// Number of voters that stand earlier.
    rank: usize,
    /// Whether this is a newcomer and some other voter is not.
    is_behind: bool,
}

impl CandidateOrder {
    /// The turn of the first voter.
    pub(crate) const FIRST: Self = Self {
        rank: 0,
        is_behind: false,
    };

    /// The turn of `own` among the remaining voters. Newcomers come last, in the given order.
    pub(crate) fn of(
        own: ReplicaId,
        gone: ReplicaId,
        voters: impl Iterator<Item = ReplicaId>,
        newcomers: &[ReplicaId],
    ) -> Self {
        let place = |voter: ReplicaId| {
            let newness = newcomers.iter().position(|newcomer| *newcomer == voter);
            (newness, voter)
        };
        let own = place(own);
        let mut turn = Self::FIRST;
        for earlier in voters.filter(|voter| *voter != gone).map(place) {
            turn.rank += usize::from(earlier < own);
            turn.is_behind |= earlier.0.is_none() && own.0.is_some();
        }
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ticks, out of the next `ticks`, at which the replica stands for election.
    fn stands(early: &mut EarlyElection, ticks: u64) -> Vec<u64> {
        (1..=ticks).filter(|_| early.tick()).collect()
    }

    #[test]
    fn the_first_voter_stands_at_once_and_the_others_in_turn() {
        let id = |id| ReplicaId::new(id).expect("not 0");
        for (own, expected) in [(1, 1), (3, 3), (4, 5)] {
            let voters = [1, 2, 3, 4].map(id).into_iter();
            let mut early = EarlyElection::new(7);
            early.leader_is_gone(CandidateOrder::of(id(own), id(2), voters, &[]));
            let stands = stands(&mut early, 100);
            assert_eq!(stands[0], expected);
            assert_eq!(stands.len(), EarlyElection::TRIES as usize);
            assert!(stands.windows(2).all(|pair| pair[1] - pair[0] <= 5));
        }
    }

    #[test]
    fn newcomers_stand_last_in_their_order() {
        let id = |id| ReplicaId::new(id).expect("not 0");
        let first_stand = |own, voters: &[u64], newcomers: &[u64]| {
            let newcomers: Vec<_> = newcomers.iter().copied().map(id).collect();
            let voters = voters.iter().copied().map(id);
            let mut early = EarlyElection::new(7);
            early.leader_is_gone(CandidateOrder::of(id(own), id(2), voters, &newcomers));
            stands(&mut early, 100)[0]
        };
        let of_five = |own| first_stand(own, &[1, 2, 3, 4, 5], &[4, 1]);
        assert_eq!([3, 5, 4, 1].map(of_five), [1, 3, 11, 13]);
        let all_new = |own| first_stand(own, &[1, 2, 3], &[3, 2, 1]);
        assert_eq!([3, 1].map(all_new), [1, 3], "nobody else can lead");
    }

    #[test]
    fn a_replica_that_voted_for_another_waits() {
        let mut early = EarlyElection::new(7);
        early.leader_is_gone(CandidateOrder {
            rank: 1,
            is_behind: false,
        });
        assert_eq!(stands(&mut early, 2), [0; 0]);
        early.voted_for_other();
        assert_eq!(stands(&mut early, 10), [10]);
    }

    #[test]
    fn a_replica_that_cannot_win_stands_again_soon() {
        let mut early = EarlyElection::new(7);
        early.leader_is_gone(CandidateOrder::FIRST);
        early.voted_for_other();
        early.lost();
        let next = stands(&mut early, 10)[0];
        assert!(next <= election::RETRY_TICKS_MAX);
    }

    #[test]
    fn a_new_group_is_retried_until_it_has_a_leader() {
        let mut early = EarlyElection::new(7);
        early.lead_new_group();
        assert_eq!(stands(&mut early, 6), [2, 4, 6]);
        early.new_group_has_leader();
        assert_eq!(stands(&mut early, 6), [0; 0]);
    }
}

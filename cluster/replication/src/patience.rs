//! Lets an election take as long as slow disks need.
//!
//! A candidate and each voter have to fsync their votes. If that takes longer than
//! the election timeout, each election is ended by the next one. So a replica without a leader does not stand:
//!
//! 1. while its own term or vote waits for the disk;
//! 2. for twice that time afterwards, because the other disks may be just as slow; after its second vote for four times
//!    as long, and so on;
//! 3. for seven seconds if its election remains unanswered, because they may be much slower. This time doubles with each
//!    such election. Standing again would discard the votes that are on their way, and get no quicker answers.
//!
//! With quick disks, a replica that has voted is not delayed at all, and a candidate that is refused stands again at once.

use klamm_model::Term;

use crate::election::ELECTION_TICKS;

/// The limit for the second rule, 12 s. A disk that has hung for minutes says nothing about the others.
const DISK_TICKS_MAX: usize = 12 * ELECTION_TICKS;
/// The first wait by the third rule, 7 s.
const DOUBLINGS_MIN: u32 = 3;
/// The limit for the third rule, 63 s.
const DOUBLINGS_MAX: u32 = 6;

/// For how long a replica that knows no leader waits for the election in progress.
#[derive(Debug, Default)]
pub(crate) struct Patience {
    ticks_left: usize,
    /// The votes that have waited for the disk since this replica last knew a leader.
    slow_votes: usize,
    /// The term of the last of them.
    slow_term: Term,
    /// The wait after that vote, by the second rule.
    disk_ticks: usize,
    /// The elections in a row in which this replica has stood without being refused, since it last knew a leader.
    candidacies: u32,
    /// The term of the last of them.
    stood_in: Term,
}

impl Patience {
    /// Counts a tick during which the replica's term or vote was not durable.
    pub(crate) fn wait_for_disk(&mut self, term: Term) {
        if std::mem::replace(&mut self.slow_term, term) != term {
            self.slow_votes += 1;
            self.disk_ticks = 0;
        }
        self.disk_ticks = DISK_TICKS_MAX.min(self.disk_ticks + 2 * self.slow_votes);
        self.ticks_left = self.disk_ticks;
    }

    /// Called while the replica is a candidate whose own vote is durable. A majority has just granted its
    /// pre-votes, so an outage alone does not make the waits grow.
    pub(crate) fn stands_in(&mut self, term: Term) {
        if std::mem::replace(&mut self.stood_in, term) != term {
            let factor = 1 << (DOUBLINGS_MIN + self.candidacies).min(DOUBLINGS_MAX);
            self.ticks_left += (factor - 1) * ELECTION_TICKS;
            self.candidacies += 1;
        }
    }

    /// Called while the replica is a candidate that was refused.
    pub(crate) fn note_refusal(&mut self, term: Term) {
        self.candidacies = 0;
        self.expect_no_votes(term);
    }

    /// Called while the replica cannot win the current term. The second rule still holds: the deciding vote for a rival
    /// may be waiting for a disk, and standing again would depose each winner in turn.
    pub(crate) fn expect_no_votes(&mut self, term: Term) {
        self.ticks_left = match term == self.slow_term {
            true => self.ticks_left.min(self.disk_ticks),
            false => 0,
        };
    }

    /// Called when waiting is pointless, because messages of this term were lost.
    pub(crate) fn give_up(&mut self, term: Term) {
        self.ticks_left = 0;
        // Otherwise the third rule would begin to apply once the replica's vote is durable.
        self.stood_in = term;
    }

    /// Counts a tick. Returns whether the replica still waits.
    pub(crate) fn tick(&mut self) -> bool {
        let waits = self.ticks_left > 0;
        self.ticks_left -= usize::from(waits);
        waits
    }
}

//! Loads old entries for followers on another thread, so that a follower that catches up does not make
//! its leader wait for the disk.

use klamm_model::Instant;
use klamm_replication::{Event, ReplicaId};
use klamm_storage::{PopulateDone, PopulateTicket};

use super::{Outcome, PartitionDriver};

/// How often entries are loaded for one message. If they are still not in memory, the machine is short of
/// it, and the leader blocks on the disk. An index and its records take three tickets.
const ROUNDS_MAX: u32 = 8;

/// Entries that a follower needs. Run the ticket, and pass its result to
/// [`entries_loaded`](PartitionDriver::entries_loaded).
#[derive(Debug)]
#[must_use = "the follower gets no entries until the ticket has run"]
pub struct EntryLoad {
    /// The follower.
    pub follower: ReplicaId,
    /// Loads the entries, on any thread.
    pub ticket: PopulateTicket,
}

/// The followers whose last append was not sent because its entries were not in memory.
#[derive(Debug, Default)]
pub(super) struct Loads {
    followers: Vec<WaitingFollower>,
    /// The loads that the caller has not taken yet.
    wanted: Vec<EntryLoad>,
}

#[derive(Debug)]
struct WaitingFollower {
    id: ReplicaId,
    rounds: u32,
    is_loading: bool,
}

impl Loads {
    fn of(&mut self, follower: ReplicaId) -> Option<&mut WaitingFollower> {
        self.followers
            .iter_mut()
            .find(|waiting| waiting.id == follower)
    }

    /// Whether loading has been tried so often that the entries have to be read at once.
    pub(super) fn is_given_up(&mut self, follower: ReplicaId) -> bool {
        self.of(follower)
            .is_some_and(|waiting| !waiting.is_loading && waiting.rounds >= ROUNDS_MAX)
    }

    /// Asks the caller to run the ticket, unless one is running for this follower.
    pub(super) fn begin(&mut self, follower: ReplicaId, ticket: PopulateTicket) {
        match self.of(follower) {
            Some(waiting) if waiting.is_loading => return,
            Some(waiting) => {
                waiting.rounds += 1;
                waiting.is_loading = true;
            }
            None => self.followers.push(WaitingFollower {
                id: follower,
                rounds: 1,
                is_loading: true,
            }),
        }
        self.wanted.push(EntryLoad { follower, ticket });
    }

    /// Call when entries were read for a follower.
    pub(super) fn note_read(&mut self, follower: ReplicaId) {
        self.followers
            .retain(|waiting| waiting.id != follower || waiting.is_loading);
    }
}

impl PartitionDriver {
    /// Takes the next ticket for a follower. Call it with [`take_outgoing`](Self::take_outgoing).
    pub fn take_load(&mut self) -> Option<EntryLoad> {
        self.sending.loads.wanted.pop()
    }

    /// Takes back the result of an [`EntryLoad`], and sends the entries.
    pub fn entries_loaded(
        &mut self,
        now: Instant,
        follower: ReplicaId,
        done: PopulateDone,
        outcomes: &mut Vec<Outcome>,
    ) {
        let waiting = self.sending.loads.of(follower).expect("it has a ticket");
        waiting.is_loading = false;
        if self.offline.is_some() {
            return;
        }
        if self.log.populated(done).is_err() {
            // The ticket also reads ahead. A plain read finds out whether the follower's own entries
            // are affected, and reports that.
            waiting.rounds = ROUNDS_MAX;
        }
        self.step(now, Event::EntriesLoaded(follower), outcomes);
    }
}

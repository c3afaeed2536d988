//! The leader's tasks: appending batches, and tracking what a majority has written.

use std::time::Duration;

use klamm_model::raft::{DataEntry, LogEntry, Placement};
use klamm_model::{Instant, LogIndex, RecordBatch};

use super::{Leadership, Replica};
use crate::election::{ELECTION_TICKS, TICK};
use crate::{Effect, Position, ReplicaId};

/// How long an elected replica waits to learn whether a deletion in its log is committed.
const DELETION_TICKS_MAX: usize = 2 * ELECTION_TICKS;

impl Replica {
    pub(super) fn propose(
        &mut self,
        batches: Vec<RecordBatch>,
        sync: bool,
        effects: &mut Vec<Effect>,
    ) {
        if batches.is_empty() {
            return;
        }
        let first = match self.leadership {
            Leadership::Leading if self.positions.has_room_for(batches.len()) => {
                self.consensus.propose(batches.len())
            }
            _ => None,
        };
        let Some(first) = first else {
            effects.push(Effect::ProposalDropped);
            return;
        };
        assert_eq!(first, self.last().index.next(), "indexes as predicted");
        let entries: Vec<_> = batches.into_iter().map(|b| self.stamp(b)).collect();
        if sync {
            self.consensus.awaits(self.last().index);
            self.flush_wanted = true;
        }
        let mut stamped = entries.iter().map(|entry| (entry.index, entry.term));
        while let Some(ready) = self.consensus.next_ready() {
            let as_stamped = |entry: &(LogIndex, _)| stamped.next() == Some(*entry);
            assert!(
                ready.entries.iter().all(as_stamped),
                "raft-rs assigned the same indexes and terms"
            );
            self.process_ready(ready, effects);
        }
        assert_eq!(stamped.next(), None, "raft-rs returned every entry");
        self.write_queue.push_batches(entries);
    }

    /// Assigns the next index, the log end offset and the current term to a batch.
    fn stamp(&mut self, mut batch: RecordBatch) -> DataEntry {
        let last = self.last();
        let term = self.consensus.term();
        batch.stamp(last.offset, term.leader_epoch());
        let index = last.index.next();
        let entry = LogEntry::Records(DataEntry {
            index,
            term,
            batch,
            placement: Placement::Undecided,
        });
        self.expect(&entry);
        match entry {
            LogEntry::Records(entry) => entry,
            LogEntry::Meta(_) => unreachable!("created from a batch"),
        }
    }

    /// Completes the election once the no-op is in the journal. Batches can follow then.
    ///
    /// The previous leader may have acknowledged a deletion that is in this log, but not known to be committed. This
    /// replica then waits for the commit of its no-op, but not for long: a follower with a full disk may hold that up until
    /// a leader makes room. After that, the driver has to hide the records below the
    /// [proposed offset](Self::proposed_log_start).
    pub(super) fn begin_to_lead(&mut self, effects: &mut Vec<Effect>) {
        let Leadership::Elected { noop, ticks } = self.leadership else {
            return;
        };
        if self.written.reached() >= noop
            && self.consensus.is_leader()
            && (!self.may_have_missed_deletion() || ticks >= DELETION_TICKS_MAX)
        {
            self.leadership = Leadership::Leading;
            self.last_led = Some(self.consensus.term());
            let Position { offset, .. } = self.positions.at(noop);
            effects.push(Effect::BecameLeader {
                term: self.consensus.term(),
                start_offset: offset,
            });
        }
    }

    pub(super) fn peer_wrote(&mut self, peer: ReplicaId, through: LogIndex) {
        self.peers.wrote(peer, through);
        self.consensus.free_window(peer, through);
    }

    pub(super) fn peer_restarted(&mut self, peer: ReplicaId) {
        self.peers.restarted(peer);
        self.patience.give_up(self.consensus.term());
        self.consensus.peer_restarted(peer);
        if let Some(recovery) = &mut self.recovery {
            recovery.peer_restarted(peer);
        }
    }

    /// Begins to transfer leadership. Ignored before the leader's no-op is in the journal.
    pub(super) fn transfer_leadership(&mut self, to: ReplicaId) {
        if self.is_leading() {
            self.consensus.transfer_leadership(to);
        }
    }

    /// Whether this replica is elected, but has sent nothing except heartbeats for an election timeout, because an entry
    /// waits for its journal. No follower can catch up then.
    pub fn is_blocked(&self) -> bool {
        self.consensus.is_leader() && self.outbox.is_blocked()
    }

    pub(super) fn resign(&mut self) {
        if self.consensus.is_leader() {
            self.consensus.step_down();
        }
    }

    /// Whether this replica leads and is transferring its leadership. It accepts no proposals until
    /// the other replica leads or an election timeout has passed.
    pub fn is_transferring_leadership(&self) -> bool {
        self.is_leading() && self.consensus.is_transferring()
    }

    /// The last entry that a majority is known to have written. Entries of older terms count only
    /// if a later entry of the leader's own term does (Raft 5.4.2).
    pub(super) fn written_by_majority(&self) -> LogIndex {
        if !self.is_leading() {
            return LogIndex::ZERO;
        }
        let members = self.configurations.in_force();
        let by_majority = self.peers.by_majority(members, self.written.reached());
        match self.consensus.term_at(by_majority) == Some(self.consensus.term()) {
            true => by_majority,
            false => LogIndex::ZERO,
        }
    }

    /// The last entry that at least `count` voters are known to have written, including this
    /// replica. Only the incoming voters of a joint configuration count. [`LogIndex::ZERO`] if
    /// there are fewer voters, or if this replica does not lead.
    pub fn written_by(&self, count: usize) -> LogIndex {
        if !self.is_leading() {
            return LogIndex::ZERO;
        }
        let voters = &self.configurations.in_force().voters;
        self.peers.by_count(voters, count, self.written.reached())
    }

    /// The number of voters that could currently take part in a decision: this replica, and those
    /// heard from `within` this time. While the group sleeps, all voters count. Only the incoming
    /// voters of a joint configuration count. 0 if this replica does not lead.
    pub fn responsive_voters(&self, now: Instant, within: Duration) -> usize {
        if !self.consensus.is_leader() {
            return 0;
        }
        let voters = self.configurations.in_force().voters.iter();
        let responds =
            |voter: &&ReplicaId| **voter == self.id || self.peers.was_heard(**voter, now, within);
        if self.is_asleep() {
            return voters.count();
        }
        voters.filter(responds).count()
    }

    /// Whether this replica leads, but the others may have elected a successor: a majority has been
    /// silent for the shortest election timeout. raft-rs takes up to two timeouts to step down. Until then,
    /// an offset or an epoch that this log lacks may exist nevertheless.
    pub fn may_be_replaced(&self, now: Instant) -> bool {
        // A sleeping leader is woken when a broker becomes unreachable.
        if !self.consensus.is_leader() || self.is_asleep() {
            return false;
        }
        let timeout = TICK * ELECTION_TICKS as u32;
        // On waking up, all voters count as heard, even those that have been silent for a while.
        let follows = |voter: ReplicaId| {
            self.peers.was_heard(voter, now, timeout) && !self.peers.is_unreachable(voter)
        };
        let electorate = self.configurations.electorate(self.id);
        !electorate.have_majority(|voter| voter == self.id || follows(voter))
    }

    /// Whether this replica leads, and sends entries to a follower without waiting for each answer. It does not
    /// while it searches for the last entry on which their logs agree.
    pub fn streams_to(&self, follower: ReplicaId) -> bool {
        self.consensus.matched(follower).is_some()
    }

    /// The other members, and the last entry that each is known to have written. Only a leader
    /// knows the entries.
    pub fn followers(&self) -> impl Iterator<Item = (ReplicaId, LogIndex)> + '_ {
        self.peers.written()
    }
}

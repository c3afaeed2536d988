//! The partition's group: messages of other replicas, members, and how far each follower has
//! written.

use std::time::Duration;

use klamm_model::raft::LogEntry;
use klamm_model::{Instant, LogIndex, Offset};
use klamm_replication::{EntryId, Envelope, Event, Members, PeerMessage, Replica, ReplicaId};

use super::{HoldingReport, Outcome, OutgoingMessage, PartitionDriver};

/// Number of entries that a follower may lack and still count as caught up.
const LAG_MAX: u64 = 1_000;

impl PartitionDriver {
    /// Takes a message from another replica, with the entries it refers to.
    pub fn received(
        &mut self,
        now: Instant,
        envelope: Envelope,
        entries: Vec<LogEntry>,
        outcomes: &mut Vec<Outcome>,
    ) {
        if self.needs_copy && matches!(envelope.message, PeerMessage::Append { .. }) {
            return;
        }
        self.step(now, Event::Received(envelope, entries), outcomes);
    }

    /// Whether the log was already damaged when it was opened. Its producers and the indexes of its last
    /// entries were then derived from incomplete records, so only a copy of another log repairs it. The
    /// replica takes no entries meanwhile, because they might not continue its log.
    pub fn needs_copy(&self) -> bool {
        self.needs_copy
    }

    /// Lets a replica that [needs a copy](Self::needs_copy) continue with its log, because there is no
    /// better one.
    pub fn continue_without_copy(&mut self) {
        self.needs_copy = false;
    }

    /// Reports that another replica was restarted, or that messages to it were lost.
    pub fn peer_restarted(&mut self, now: Instant, peer: ReplicaId, outcomes: &mut Vec<Outcome>) {
        self.step(now, Event::PeerRestarted(peer), outcomes);
    }

    /// Reports that the broker of another replica is down. If that replica leads, the election
    /// starts without waiting for a timeout. `newcomers` are the worst candidates: see
    /// [`Event::LeaderUnreachable`].
    pub fn peer_unreachable(
        &mut self,
        now: Instant,
        peer: ReplicaId,
        newcomers: Vec<ReplicaId>,
        outcomes: &mut Vec<Outcome>,
    ) {
        let leader = peer;
        self.step(
            now,
            Event::LeaderUnreachable { leader, newcomers },
            outcomes,
        );
    }

    /// Reports that appends have entered the relay: see [`Event::Relayed`].
    pub fn relayed(
        &mut self,
        now: Instant,
        to: ReplicaId,
        through: LogIndex,
        outcomes: &mut Vec<Outcome>,
    ) {
        self.step(now, Event::Relayed { to, through }, outcomes);
    }

    /// Reports that entries were not sent for lack of credit: see [`Event::HeldBack`].
    pub fn hold_back(
        &mut self,
        now: Instant,
        to: ReplicaId,
        first: LogIndex,
        outcomes: &mut Vec<Outcome>,
    ) {
        self.sending.note_sent(to, LogIndex(first.0 - 1));
        self.step(now, Event::HeldBack { to, first }, outcomes);
    }

    /// Sends the next of the entries that were [held back](Self::hold_back).
    pub fn send_again(&mut self, now: Instant, to: ReplicaId, outcomes: &mut Vec<Outcome>) {
        self.step(now, Event::SendAgain(to), outcomes);
    }

    /// The size of the batches that the replica has accepted, and that are not in the log yet.
    pub fn unwritten_bytes(&self) -> u64 {
        let replica = self.replica.get();
        replica.map_or(0, |replica| {
            replica.queued_bytes() + self.steps.bytes() + self.writes.bytes()
        })
    }

    /// The last entry that the replica has accepted, written or not.
    pub fn last_accepted_index(&self) -> LogIndex {
        self.replica
            .get()
            .map_or(LogIndex::ZERO, |replica| replica.last().index)
    }

    /// Whether a follower should be given more entries. They would only use memory while its disk is full, or while
    /// very many wait for an fsync.
    pub fn keeps_up(&self) -> bool {
        let (_, unsynced_turns) = self.replica.get().map_or((0, 0), Replica::uncommitted);
        !self.awaits_room() && unsynced_turns < Replica::UNCOMMITTED_ENTRIES_MAX
    }

    /// Proposes new voters and learners for the group. Has no effect unless
    /// [`can_change_members`](Self::can_change_members); the caller repeats it.
    pub fn change_members(&mut self, now: Instant, wanted: Members, outcomes: &mut Vec<Outcome>) {
        self.step(now, Event::ChangeMembers(wanted), outcomes);
    }

    /// Has the leader tell its followers the high watermark immediately.
    pub fn announce(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        self.step(now, Event::Announce, outcomes);
    }

    /// Has the leader hand over to another replica. It accepts no batches meanwhile.
    pub fn transfer_leadership(
        &mut self,
        now: Instant,
        to: ReplicaId,
        outcomes: &mut Vec<Outcome>,
    ) {
        self.step(now, Event::TransferLeadership(to), outcomes);
    }

    /// See [`Replica::is_blocked`].
    pub fn is_blocked(&self) -> bool {
        self.replica.get().is_some_and(Replica::is_blocked)
    }

    /// See [`Event::Resign`].
    pub fn resign(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        self.step(now, Event::Resign, outcomes);
    }

    /// Whether this log has to be replaced by a copy of another replica's
    /// ([`Outcome::CopyWanted`]), and a copy that ends with this entry would do: see
    /// [`Replica::wants_copy`].
    pub fn wants_copy(&self, end: LogIndex) -> bool {
        let replica = self.replica.get();
        replica.is_some_and(|replica| replica.wants_copy(end))
    }

    /// The last entry that a copy of this log may contain: the last one known to be committed.
    /// After a restart, that may be the entry before the first in the log.
    pub fn copy_end(&self) -> LogIndex {
        let before_first = LogIndex(self.log.first_index().0 - 1);
        self.watermarks.commit.index.max(before_first)
    }

    /// The id of this replica.
    pub fn replica_id(&self) -> ReplicaId {
        self.id
    }

    /// The state of this replica's log, counting entries that are written but not fsynced; `None`
    /// if the partition is offline.
    pub fn holding(&self) -> Option<HoldingReport> {
        let replica = self.replica.get().filter(|_| self.offline.is_none())?;
        Some(HoldingReport {
            replica: self.id,
            last: EntryId {
                index: self.log.last_index(),
                term: self.log.last_term(),
            },
            end_offset: self.log.log_end_offset(),
            term: replica.term(),
            leads: replica.is_leading(),
            may_vote: !replica.is_recovering(),
            configuration: replica.configuration(),
        })
    }

    /// The current members; empty if this replica does not know them yet.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Whether this replica leads and no change of members is pending.
    pub fn can_change_members(&self) -> bool {
        self.replica.get().is_some_and(Replica::can_change_members)
    }

    /// See [`Replica::members_are_known`].
    pub fn members_are_known(&self) -> bool {
        self.replica.get().is_some_and(Replica::members_are_known)
    }

    /// See [`Replica::responsive_voters`].
    pub fn responsive_voters(&self, now: Instant, within: Duration) -> usize {
        let replica = self.replica.get();
        replica.map_or(0, |replica| replica.responsive_voters(now, within))
    }

    /// See [`Replica::may_be_replaced`].
    pub fn may_be_replaced(&self, now: Instant) -> bool {
        let replica = self.replica.get();
        replica.is_some_and(|replica| replica.may_be_replaced(now))
    }

    /// See [`Replica::written_by`].
    pub fn written_by(&self, count: usize) -> LogIndex {
        let replica = self.replica.get();
        replica.map_or(LogIndex::ZERO, |replica| replica.written_by(count))
    }

    /// See [`Replica::lacks_visible_entries`].
    pub fn lacks_visible_entries(&self) -> bool {
        self.replica
            .get()
            .is_some_and(Replica::lacks_visible_entries)
    }

    /// See [`Replica::streams_to`].
    pub fn streams_to(&self, follower: ReplicaId) -> bool {
        let replica = self.replica.get();
        replica.is_some_and(|replica| replica.streams_to(follower))
    }

    /// See [`Replica::followers`].
    pub fn followers(&self) -> impl Iterator<Item = (ReplicaId, LogIndex)> + '_ {
        let replica = self.replica.get().into_iter();
        replica.flat_map(Replica::followers)
    }

    /// The followers that are at most 1,000 entries and a few messages behind. They catch up almost
    /// immediately, so they may vote, lead, and serve reads. Followers that have not reported any
    /// written entry to this leader are left out, since they may be down. Only a leader can tell.
    fn caught_up(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let end = self.log.last_index();
        let near_end = self.sending.first_near_end();
        let is_close = move |written: LogIndex| {
            let lacks_few_bytes = near_end.is_some_and(|first| written.next() >= first);
            let is_near = written.0 + LAG_MAX >= end.0 && lacks_few_bytes;
            written > LogIndex::ZERO && (written >= end || is_near)
        };
        let followers = self.followers();
        followers
            .filter(move |(_, written)| is_close(*written))
            .map(|(replica, _)| replica)
    }

    /// Whether a follower is among those that have [caught up](Self::caught_up).
    pub fn has_caught_up(&self, follower: ReplicaId) -> bool {
        self.caught_up().any(|replica| replica == follower)
    }

    /// Whether a follower is known to have all records below an offset. Only a leader can tell.
    pub fn has_written_below(&mut self, follower: ReplicaId, offset: Offset) -> bool {
        let mut followers = self.followers();
        let written =
            followers.find_map(|(replica, written)| (replica == follower).then_some(written));
        drop(followers);
        let end = written.and_then(|written| self.offset_behind(written));
        end.is_some_and(|end| end >= offset)
    }

    /// Takes the messages for other replicas, in order. Call it at the end of each turn.
    pub fn take_outgoing(&mut self) -> Vec<OutgoingMessage> {
        self.sending.take_outgoing()
    }
}

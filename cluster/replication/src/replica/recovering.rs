//! The vote bar: a replica that may have lost acknowledged entries neither votes nor stands for
//! election until it has caught up with a leader.
//!
//! Why this is safe: an acknowledged entry was on a majority, and a candidate needs the votes of a
//! majority. So at least one of its voters had the entry.
//!
//! - If the voter still has it, Raft's rule about up-to-date logs protects the entry.
//! - If the voter has lost it, the voter is barred until it has copied the log of a leader, which
//!   has the entry.
//!
//! A barred replica also votes for a *guarantor*: a leader of its own term or a later one, who may
//! have stepped down but has not restarted. Terms are always fsynced, so the replica has acknowledged
//! nothing in a term after the guarantor's, and a leader has all visible entries up to its own term.
//! Without this rule, a group would stop if one follower is down and the other loses power.
//!
//! If too many are barred to elect a leader, all voters report their last entry, and the barred
//! ones vote for the one with the most up-to-date log. The list of voters may be lost too. So every
//! answer contains the configuration, and the newest one determines which voters to ask. A voter
//! that answers with an older one is told the commit, because it may not know that it is a voter.
//!
//! A replica that syncs before it acknowledges loses nothing in a power failure, unless its disk has also damaged the end
//! of its log. That looks like an unfinished write. So it is barred too, but only until a majority has been without a
//! leader for three seconds: the group must not depend on a voter that stays away. A replica with damaged records
//! stands only after that time, because its log may be the longest just by records that nobody has acknowledged.

use klamm_model::LogIndex;

use super::Replica;
use crate::envelope::{Configuration, EntryId, Envelope, PeerMessage};
use crate::recovery::{Recovery, SyncedLog};
use crate::{Effect, Members, ReplicaId};

/// The `life` of a [`PeerMessage::Holds`] that answers no question. Only its commit counts.
const UNASKED: u64 = u64::MAX;

impl Replica {
    /// Whether this replica takes no part in elections, because it may have lost acknowledged
    /// entries.
    pub fn is_recovering(&self) -> bool {
        self.recovery.is_some()
    }

    /// Call before the first event if the journal may be older than the replica's last term. No guarantor
    /// counts then: the replica may have followed a later leader.
    pub fn doubt_term(&mut self) {
        if let Some(recovery) = &mut self.recovery {
            recovery.doubt_term();
        }
    }

    /// Call before the first event if the replica has synced all that it acknowledged, and has lost no files.
    pub fn set_synced_log(&mut self, log: SyncedLog) {
        if let Some(recovery) = &mut self.recovery {
            recovery.set_synced_log(log);
        }
    }

    /// Counts a tick of the recovery.
    pub(super) fn tick_recovery(&mut self) {
        let Some(recovery) = &self.recovery else {
            return;
        };
        let members = self.known_members(recovery);
        // Otherwise the time of the first broker to start after a power failure would be over before any other answers.
        let has_reports = match recovery.is_damaged() {
            true => self.chosen().is_some(),
            false => {
                !members.voters.is_empty()
                    && members
                        .have_majority(|voter| voter == self.id || recovery.has_report_of(voter))
            }
        };
        let is_election_due = has_reports && !self.consensus.hears_leader();
        if let Some(recovery) = &mut self.recovery {
            recovery.tick(is_election_due);
        }
    }

    /// Whether this replica may stand for election.
    pub(super) fn may_stand(&self) -> bool {
        self.recovery.as_ref().is_none_or(|recovery| {
            let mut voters = self.known_members(recovery).all_voters();
            // A replica that has won must go on sending heartbeats.
            let waits = recovery.lets_others_go_first()
                && !self.consensus.is_leader()
                && voters.any(|voter| voter != self.id);
            self.chosen() == Some(self.id) && !waits
        })
    }

    /// Whether a message may be passed to raft-rs.
    pub(super) fn may_receive(&self, envelope: &Envelope) -> bool {
        match envelope.message {
            PeerMessage::VoteRequest { .. } => self.recovery.as_ref().is_none_or(|recovery| {
                recovery.is_guarantor(envelope.from) || self.chosen() == Some(envelope.from)
            }),
            PeerMessage::TimeoutNow => self.recovery.is_none(),
            // No replica can have entries that were never sent. raft-rs would not notice.
            PeerMessage::Accepted { through, .. } | PeerMessage::Written { through } => {
                through <= self.last().index
            }
            _ => true,
        }
    }

    fn chosen(&self) -> Option<ReplicaId> {
        let recovery = self.recovery.as_ref()?;
        let members = self.known_members(recovery);
        recovery.chosen(self.id, self.last_entry(), members)
    }

    fn known_members<'a>(&'a self, recovery: &'a Recovery) -> &'a Members {
        recovery.members(self.members(), self.configurations.since())
    }

    /// Tells all other voters that this replica is recovering.
    pub(super) fn announce_recovery(&self, effects: &mut Vec<Effect>) {
        let Some(recovery) = &self.recovery else {
            return;
        };
        let life = recovery.life();
        let message = PeerMessage::Recovering { life };
        let voters = self.known_members(recovery).all_voters();
        // If this replica is joining the group, the leader may not be among the voters that it
        // knows.
        let leader = self.consensus.leader();
        let leader = leader.filter(|leader| !self.known_members(recovery).is_voter(*leader));
        for to in voters.chain(leader).filter(|to| *to != self.id) {
            effects.push(self.send_to(to, message.clone()));
        }
    }

    /// Asks a candidate for its configuration. Its vote request is ignored, but it may know newer
    /// voters. A replica that has lost its whole log has no other way to find them.
    pub(super) fn ask_candidate(&self, envelope: &Envelope, effects: &mut Vec<Effect>) {
        let PeerMessage::VoteRequest { .. } = envelope.message else {
            return;
        };
        if let Some(recovery) = &self.recovery
            && !self.known_members(recovery).is_voter(envelope.from)
        {
            let life = recovery.life();
            effects.push(self.send_to(envelope.from, PeerMessage::Recovering { life }));
        }
    }

    /// Answers a recovering replica. A leader that has committed an entry of its own term replies
    /// how far to catch up. It still does after it has stepped down, until there is a later term.
    pub(super) fn answer_recovering(
        &mut self,
        from: ReplicaId,
        life: u64,
        effects: &mut Vec<Effect>,
    ) {
        // A repair replaces a follower's log while the connection to its broker stays open.
        if self.consensus.is_leader() && self.peers.note_life(from, life) {
            self.peer_restarted(from);
        }
        let term = self.consensus.term();
        let own_committed = self.consensus.term_at(self.consensus.committed()) == Some(term);
        if self.last_led == Some(term) && own_committed {
            let through = self.last().index;
            effects.push(self.send_to(from, PeerMessage::CatchUpTo { life, through }));
        }
        if !self.consensus.is_leader() {
            effects.push(self.send_to(from, self.holds(life)));
        }
    }

    fn holds(&self, life: u64) -> PeerMessage {
        PeerMessage::Holds {
            life,
            last: self.last_entry(),
            commit: self.committed_entry(),
            configuration: Box::new(self.configuration()),
        }
    }

    /// Called with each [`PeerMessage::CatchUpTo`], whatever its term.
    pub(super) fn note_guarantor(&mut self, envelope: &Envelope, life: u64) {
        if let Some(recovery) = &mut self.recovery {
            recovery.note_guarantor(envelope.from, life, envelope.term);
        }
    }

    pub(super) fn note_holds(
        &mut self,
        peer: ReplicaId,
        life: u64,
        last: EntryId,
        configuration: &Configuration,
        effects: &mut Vec<Effect>,
    ) {
        let Some(recovery) = &mut self.recovery else {
            return;
        };
        recovery.holds(peer, life, last, configuration);
        // If the peer has the best log but takes itself for a learner, nobody would stand for election.
        let is_outdated = configuration.since < self.configurations.since();
        if is_outdated && life != UNASKED {
            effects.push(self.send_to(peer, self.holds(UNASKED)));
        }
    }

    /// Called when the leader has said how far to catch up.
    pub(super) fn catch_up_to(&mut self, life: u64, through: LogIndex) {
        let term = self.consensus.term();
        if let Some(recovery) = &mut self.recovery {
            recovery.catch_up_to(life, term, through);
        }
    }

    pub(super) fn notice_recovery(&mut self, effects: &mut Vec<Effect>) {
        let term = self.consensus.term();
        let agreed = self.outbox.agreed(term).min(self.written.reached());
        let over = |recovery: &Recovery| recovery.is_over(term, agreed) || recovery.has_timed_out();
        if self.recovery.as_ref().is_some_and(over) || self.is_leading() && self.is_recovering() {
            self.recovery = None;
            effects.push(Effect::Recovered);
        }
    }

    pub(super) fn send_to(&self, to: ReplicaId, message: PeerMessage) -> Effect {
        Effect::Send(Envelope {
            from: self.id,
            to,
            term: self.consensus.term(),
            visible: LogIndex::ZERO,
            message,
        })
    }
}

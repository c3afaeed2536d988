//! The recovery of a replica that may have lost acknowledged entries in a power loss: up to where
//! it has to catch up, and what the other replicas have.

use klamm_model::{LogIndex, Term};

use crate::election::ELECTION_TICKS;
use crate::envelope::{Configuration, EntryId};
use crate::{Members, ReplicaId};

/// How long a replica that syncs before it acknowledges stays barred while a majority of the voters has no leader. Running
/// voters answer long before that.
const SYNCED_TICKS_MAX: usize = 3 * ELECTION_TICKS;
/// How long a replica with damaged records lets the others go first: their time limit, and two elections.
const DAMAGED_TICKS: usize = SYNCED_TICKS_MAX + 4 * ELECTION_TICKS;

/// The state of a log that was synced before each acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncedLog {
    /// Its files show no damage, so the bar has a time limit.
    LooksIntact,
    /// It cannot read records that may not be committed. As a leader, it could never replicate those that no other replica has.
    Damaged,
}

/// The progress of a replica that must not vote yet.
#[derive(Debug)]
pub(crate) struct Recovery {
    life: u64,
    /// The recovery is finished when the log agrees with the leader of this term up to this entry.
    target: Option<(Term, LogIndex)>,
    /// The last entries of the other replicas, as reported in this life.
    others: Vec<(ReplicaId, EntryId)>,
    /// The newest configuration in force that any of them has reported.
    configuration: Configuration,
    /// The replica's term at its start. It cannot have acknowledged an entry of a later one.
    term_at_start: Term,
    /// A present or former leader whose log contains everything that this replica may have lost.
    guarantor: Option<ReplicaId>,
    /// `None` unless the replica has synced all that it acknowledged.
    synced_log: Option<SyncedLog>,
    /// The ticks in a row for which the replica has held up an election.
    waited_ticks: usize,
}

impl Recovery {
    pub(crate) fn new(life: u64, term_at_start: Term) -> Self {
        Self {
            life,
            term_at_start,
            guarantor: None,
            synced_log: None,
            waited_ticks: 0,
            target: None,
            others: Vec::new(),
            configuration: Configuration::default(),
        }
    }

    /// Identifies this life of the replica.
    pub(crate) fn life(&self) -> u64 {
        self.life
    }

    /// Called when a leader has said how far to catch up.
    pub(crate) fn catch_up_to(&mut self, life: u64, term: Term, through: LogIndex) {
        if life == self.life && self.target.is_none_or(|(known, _)| term > known) {
            self.target = Some((term, through));
        }
    }

    /// Called when `leader` has said that it led `term`, and has run without a restart since.
    pub(crate) fn note_guarantor(&mut self, leader: ReplicaId, life: u64, term: Term) {
        // A replica without a term has lost its journal, too. It may have followed any later leader.
        let knows_own_term = self.term_at_start > Term::ZERO;
        if life == self.life && knows_own_term && term >= self.term_at_start {
            self.guarantor = Some(leader);
        }
    }

    pub(crate) fn doubt_term(&mut self) {
        self.term_at_start = Term::ZERO;
    }

    pub(crate) fn set_synced_log(&mut self, log: SyncedLog) {
        self.synced_log = Some(log);
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.synced_log == Some(SyncedLog::Damaged)
    }

    /// Returns true while the other voters may still elect a leader without this damaged replica.
    pub(crate) fn lets_others_go_first(&self) -> bool {
        self.is_damaged() && self.waited_ticks < DAMAGED_TICKS
    }

    pub(crate) fn tick(&mut self, is_election_due: bool) {
        self.waited_ticks = match is_election_due {
            true => self.waited_ticks.saturating_add(1),
            false => 0,
        };
    }

    /// Whether another replica has reported its last entry in this life.
    pub(crate) fn has_report_of(&self, peer: ReplicaId) -> bool {
        self.others.iter().any(|(known, _)| *known == peer)
    }

    /// Called when another replica may have restarted, and lost entries itself.
    pub(crate) fn peer_restarted(&mut self, peer: ReplicaId) {
        self.guarantor.take_if(|guarantor| *guarantor == peer);
    }

    /// Whether a candidate is known to have everything that this replica may have lost.
    pub(crate) fn is_guarantor(&self, candidate: ReplicaId) -> bool {
        self.guarantor == Some(candidate)
    }

    /// Returns true if the replica has waited long enough for the other voters, and relies on its fsyncs.
    pub(crate) fn has_timed_out(&self) -> bool {
        self.synced_log == Some(SyncedLog::LooksIntact) && self.waited_ticks >= SYNCED_TICKS_MAX
    }

    /// Whether the recovery is finished, if the log agrees with the leader of `term` up to
    /// `agreed`.
    pub(crate) fn is_over(&self, term: Term, agreed: LogIndex) -> bool {
        self.target
            .is_some_and(|(target_term, through)| target_term == term && agreed >= through)
    }

    /// Records the last entry of another replica, and the configuration that it knows to be in
    /// force.
    pub(crate) fn holds(
        &mut self,
        peer: ReplicaId,
        life: u64,
        last: EntryId,
        configuration: &Configuration,
    ) {
        if life != self.life {
            return;
        }
        self.others.retain(|(known, _)| *known != peer);
        self.others.push((peer, last));
        if configuration.since > self.configuration.since {
            self.configuration = configuration.clone();
        }
    }

    /// The newest known members. `own` are in force on this replica since the entry `since`, but it
    /// may have lost newer ones. Asking all voters of a configuration is enough: once its successor
    /// has a successor, at least one of them knows that. So the result is at most one configuration
    /// behind.
    pub(crate) fn members<'a>(&'a self, own: &'a Members, since: LogIndex) -> &'a Members {
        match self.configuration.since > since || own.voters.is_empty() {
            true => &self.configuration.members,
            false => own,
        }
    }

    /// The replica that may lead if there is no leader to catch up with: of *all* voters the one
    /// with the most up-to-date log. It contains every surviving acknowledged entry, because each
    /// log is a prefix of a leader's, and a log with a higher last term contains everything that
    /// was acknowledged before that term. `None` until all voters have reported in this life.
    pub(crate) fn chosen(
        &self,
        own: ReplicaId,
        last: EntryId,
        members: &Members,
    ) -> Option<ReplicaId> {
        let mut best = None;
        for voter in members.all_voters() {
            let last = match voter == own {
                true => last,
                false => self.others.iter().find(|(peer, _)| *peer == voter)?.1,
            };
            best = best.max(Some((last.term, last.index, voter)));
        }
        best.map(|(_, _, voter)| voter)
    }
}

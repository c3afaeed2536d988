//! The replica: receives events and returns effects.

mod archiving;
mod changing;
mod copying;
mod deleting;
mod following;
mod leading;
mod peers;
mod recovering;
mod sleeping;

use klamm_model::raft::{HardState, LogEntry, MetaEntry, MetaKind};
use klamm_model::{Instant, LogIndex, Term};

use crate::archives::Archives;
use crate::configurations::Configurations;
use crate::consensus::{Consensus, Setup, StepOutput};
use crate::early_election::{CandidateOrder, EarlyElection};
use crate::election::TICK;
use crate::inbox::Inbox;
use crate::log_progress::{Kind, LogProgress};
use crate::log_starts::LogStarts;
use crate::outbox::Outbox;
use crate::patience::Patience;
use crate::persistence::Persistence;
use crate::position::Positions;
use crate::recovery::Recovery;
use crate::sleep::Sleep;
use crate::write_queue::WriteQueue;
use crate::{
    Effect, EntryId, Event, JournalTicket, PeerMessage, Position, ReplicaId, RestoreError,
    RestoredState, VisibleWhen,
};
use peers::Peers;

/// One replica of a partition: a Raft node that receives [`Event`]s and returns [`Effect`]s.
///
/// It has two watermarks. `visible` is Kafka's high watermark: a majority has *written* the entries
/// up to it. `commit` is Raft's commit index: a majority has *fsynced* them. Producers and consumers
/// wait for the first, retention and the archive for the second.
///
/// # Example
///
/// Replica 1 of three leads, and its no-op (index 1) is committed. A producer sends a batch.
///
/// | event | effects | why |
/// |---|---|---|
/// | `Propose` | `Append` of index 2, `Send` to followers | all replicas write at the same time |
/// | `Received`: 2 has written index 2 | | the leader cannot read the batch yet |
/// | `Written` through index 2 | `Visible` | two of three have it: the producer gets its answer |
/// | `Synced` through index 2 | | one disk is no majority |
/// | `Received`: 2 has fsynced index 2 | `Commit` | the batch now survives any power failure |
///
/// `testdata/leader.txt` has this and longer exchanges as a test.
///
/// # Invariants
///
/// - `commit` ≤ `visible` ≤ the last written entry.
/// - raft-rs learns that an entry is persisted only after [`Event::Synced`] or
///   [`Event::JournalSynced`]. So Raft's proof holds for `commit`, whatever happens to `visible`.
/// - A message is sent only when everything that it promises, such as a vote, is durable. A candidate wins only when its
///   vote for itself is.
/// - The first entry of a term is its no-op; it is fsynced before a batch of the term is appended.
/// - A replica that may have lost written entries in a power failure does not vote until it has
///   them again. So a visible entry is lost only if a majority loses it.
/// - A configuration of the group is in force when it is committed. Only then can the next one be
///   proposed, by a leader that has committed an entry of its own term. The exception is the
///   configuration with which an unclean election begins, which is in force as soon as it is in the
///   log.
/// - Memory per entry is freed once the entry is committed.
///
/// # Panics
///
/// If raft-rs detects an inconsistent state. The driver then catches the panic, drops the replica and
/// takes the partition offline.
#[derive(Debug)]
pub struct Replica {
    consensus: Consensus,
    id: ReplicaId,
    configurations: Configurations,
    archives: Archives,
    log_starts: LogStarts,
    positions: Positions,
    write_queue: WriteQueue,
    persistence: Persistence,
    inbox: Inbox,
    outbox: Outbox,
    leadership: Leadership,
    visible_when: VisibleWhen,
    /// The entries that can be read back from this log.
    written: LogProgress,
    /// The progress of the other members, if this replica leads.
    peers: Peers,
    /// The last high watermark received from a leader, with the leader's term.
    leader_visible: (Term, LogIndex),
    /// `Some` while the replica must not vote.
    recovery: Option<Recovery>,
    /// The last term that this replica has led since its start.
    last_led: Option<Term>,
    preferred: bool,
    early_election: EarlyElection,
    patience: Patience,
    sleep: Sleep,
    /// Whether the leader has just allowed this replica to sleep.
    sleep_offered: bool,
    /// Whether a leader waits for an fsync of this log.
    flush_wanted: bool,
    /// Set when the leader can no longer send the entries that this replica lacks. A copy of the
    /// log must contain this entry.
    wants_copy: Option<EntryId>,
    visible: Position,
    commit: Position,
    started: bool,
    next_tick: Option<Instant>,
}

/// The settings of a replica.
#[derive(Clone, Debug)]
pub struct ReplicaSettings {
    /// Id of this replica.
    pub id: ReplicaId,
    /// Seed for the election timeouts. Must differ between replicas.
    pub seed: u64,
    /// Identifies the life of the replica. Must differ between starts.
    pub life: u64,
    /// Whether acknowledged entries may be missing from the log: the machine has lost power, and
    /// the replica has not [`Recovered`](Effect::Recovered) since.
    pub recovering: bool,
    /// Whether the replica should become leader. It then asks for votes when it starts, and in a
    /// new group until there is a leader.
    pub preferred: bool,
    /// When an entry counts for the high watermark.
    pub visible_when: VisibleWhen,
}

/// The state of this replica's leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leadership {
    None,
    /// Elected, but the no-op is not in the journal yet, or a deletion before it is not known to be committed.
    Elected {
        noop: LogIndex,
        /// The ticks since the election.
        ticks: usize,
    },
    /// The no-op is in the journal, and batches can follow.
    Leading,
}

impl Replica {
    /// Largest number of uncommitted entries. Further proposals are dropped, because the disk has
    /// fallen behind.
    pub const UNCOMMITTED_ENTRIES_MAX: usize = Positions::ENTRIES_MAX;

    /// Creates a replica from its log and journal. Nothing happens before [`Event::Start`].
    ///
    /// The replica need not be a member. If it is about to become one, or was one, it accepts
    /// entries from a leader and does not stand for election.
    pub fn new(settings: ReplicaSettings, restored: &RestoredState) -> Result<Self, RestoreError> {
        let id = settings.id;
        let terms = restored.check()?;
        let last = restored.last;
        let configurations = Configurations::restored(restored, id);
        let members = configurations.in_force();
        let mut hard_state = restored.hard_state;
        hard_state.commit = hard_state.commit.max(configurations.since());
        let consensus = Consensus::new(Setup {
            id,
            members: configurations.electorate(id).clone(),
            seed: settings.seed,
            hard_state,
            terms,
            last_index: last.index,
        });
        // With other voters, no entry is known to be on a majority until a leader says so. For a
        // lone voter, everything on its disk is.
        let known = match members.has_lone_voter(id) {
            true => last,
            false => Position::START,
        };
        let archives = Archives::restored(restored, known.index.max(hard_state.commit));
        let before_first = LogIndex(restored.first_index.0 - 1);
        let committed = known.index.max(hard_state.commit).max(before_first);
        let log_starts = LogStarts::restored(&restored.log_starts, committed);
        Ok(Self {
            positions: Positions::new(last),
            write_queue: WriteQueue::new(last.index),
            persistence: Persistence::new(last.index),
            inbox: Inbox::default(),
            outbox: Outbox::default(),
            leadership: Leadership::None,
            visible_when: settings.visible_when,
            written: LogProgress::new(last.index),
            peers: Peers::new(id, members),
            leader_visible: (Term::ZERO, LogIndex::ZERO),
            recovery: settings
                .recovering
                .then(|| Recovery::new(settings.life, restored.hard_state.term)),
            last_led: None,
            preferred: settings.preferred,
            early_election: EarlyElection::new(settings.seed),
            patience: Patience::default(),
            sleep: Sleep::new(settings.seed),
            sleep_offered: false,
            flush_wanted: false,
            wants_copy: None,
            visible: known,
            commit: known,
            started: false,
            next_tick: None,
            configurations,
            archives,
            log_starts,
            consensus,
            id,
        })
    }

    /// Processes an event, and adds the resulting actions to `effects`.
    pub fn handle(&mut self, now: Instant, event: Event, effects: &mut Vec<Effect>) {
        self.notice_disturbance(now, &event);
        match event {
            Event::Start => self.start(),
            Event::Propose { batches, sync } => self.propose(batches, sync, effects),
            Event::Written { through } => self.note_written(through),
            Event::Synced { through } => self.note_synced(through),
            Event::JournalSynced(ticket) => self.journal_synced(now, ticket, effects),
            Event::Tick => self.tick(now, effects),
            Event::Received(envelope, entries) => self.receive(now, envelope, entries, effects),
            Event::SentThrough { to, through } => self.consensus.sent_through(to, through),
            Event::Relayed { to, through } => self.consensus.free_window(to, through),
            Event::NotSent { to, first } => self.consensus.pause_at(to, first),
            Event::EntriesLoaded(peer) => self.consensus.resume(peer),
            Event::HeldBack { to, first } => self.consensus.close_window(to, first),
            Event::SendAgain(peer) => self.consensus.send_again(peer),
            Event::LogBegins { first } => self.consensus.log_begins(first),
            Event::PeerRestarted(peer) => self.peer_restarted(peer),
            Event::LeaderUnreachable { leader, newcomers } => {
                self.peers.became_unreachable(leader);
                self.leader_unreachable(leader, &newcomers);
            }
            Event::ChangeMembers(wanted) => self.change_members(wanted, effects),
            Event::Archive(state) => self.change_archive(state, effects),
            Event::RaiseLogStart(offset) => self.raise_log_start(offset, effects),
            Event::TransferLeadership(to) => self.transfer_leadership(to),
            Event::Resign => self.resign(),
            Event::Announce => self.consensus.announce(),
            Event::VisibleWhen(rule) => self.visible_when = rule,
        }
        self.settle(now, effects);
        self.set_next_tick(now);
    }

    /// When the next [`Event::Tick`] is due. A leader without other members never needs one, and a
    /// sleeping replica only after minutes, so that idle partitions cost nothing.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.next_tick
    }

    /// Whether batches can be proposed.
    pub fn is_leading(&self) -> bool {
        self.leadership == Leadership::Leading
    }

    /// Whether this replica leads or knows the leader. A replica that has lost contact with the
    /// others knows none.
    pub fn knows_leader(&self) -> bool {
        self.consensus.leader().is_some()
    }

    /// The newest known term.
    pub fn term(&self) -> Term {
        self.consensus.term()
    }

    /// The last entry, and the log end offset.
    pub fn last(&self) -> Position {
        self.positions.last()
    }

    /// Index and term of the last entry.
    pub fn last_entry(&self) -> EntryId {
        let index = self.consensus.last_index();
        EntryId {
            index,
            term: self.consensus.term_at(index).unwrap_or_default(),
        }
    }

    fn committed_entry(&self) -> EntryId {
        let index = self.consensus.committed();
        EntryId {
            index,
            term: self.consensus.term_at(index).unwrap_or_default(),
        }
    }

    /// The last entry that can be shown to consumers, and the high watermark.
    pub fn visible(&self) -> Position {
        self.visible
    }

    /// The last entry that a majority has fsynced, and the offset after it.
    pub fn commit(&self) -> Position {
        self.commit
    }

    /// The number of entries that wait for an fsync, and the number of turns that added them.
    /// The memory of this replica grows with both until [`Event::Synced`].
    pub fn uncommitted(&self) -> (usize, usize) {
        (self.positions.len(), self.persistence.len())
    }

    /// The size of the batches that wait for the fsync of an earlier entry before they can be appended.
    pub fn queued_bytes(&self) -> u64 {
        self.write_queue.bytes()
    }

    /// Whether this log has to be replaced by a copy, and one that ends with the committed entry
    /// `end` is sufficient. This replica has acknowledged nothing since the leader asked for it,
    /// and a sufficient copy contains everything that it had acknowledged before.
    pub fn wants_copy(&self, end: LogIndex) -> bool {
        let has_nothing = self.last().index == LogIndex::ZERO;
        let reaches = |unless: EntryId| has_nothing || unless.index <= end;
        self.wants_copy.is_some_and(reaches)
    }

    fn start(&mut self) {
        self.started = true;
        let members = self.configurations.in_force();
        if members.has_lone_voter(self.id) {
            // If a lone voter has lost entries, no other replica has them. So it has recovered as
            // soon as it leads.
            self.consensus.campaign();
        } else if self.preferred && self.recovery.is_none() {
            self.consensus.campaign();
            if self.last().index == LogIndex::ZERO {
                self.early_election.lead_new_group();
            }
        }
    }

    fn set_next_tick(&mut self, now: Instant) {
        let is_alone = self.configurations.in_force().is_alone(self.id);
        if is_alone && self.consensus.is_leader() {
            self.next_tick = None;
        } else if self.started {
            self.next_tick.get_or_insert(now + TICK);
        }
    }

    fn note_written(&mut self, through: EntryId) {
        if self.consensus.has(through) {
            self.written.arrived(Kind::Batch, through.index);
        }
    }

    fn note_synced(&mut self, through: EntryId) {
        if self.consensus.has(through) {
            // The batches can be read back too. Writes are reported by their last entry. If that
            // was truncated meanwhile, the remaining entries of the write were never reported.
            self.written.arrived(Kind::Batch, through.index);
            self.persistence.entries_synced(Kind::Batch, through.index);
        }
    }

    fn journal_synced(&mut self, now: Instant, ticket: JournalTicket, effects: &mut Vec<Effect>) {
        self.persistence.journal_synced(ticket);
        for envelope in self.inbox.take() {
            self.receive(now, envelope, Vec::new(), effects);
        }
        let Some(through) = self.write_queue.journal_synced(ticket) else {
            return;
        };
        self.written.arrived(Kind::Meta, through);
        self.persistence.entries_synced(Kind::Meta, through);
        self.begin_to_lead(effects);
    }

    fn tick(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.next_tick.is_none_or(|due| now < due) {
            return;
        }
        self.end_longest_sleep(now);
        // A late tick counts once: after a pause, messages from the others are processed before an
        // election begins.
        self.next_tick = Some(now + TICK);
        self.outbox.tick();
        match !self.awaits_election() && self.may_stand() {
            true => {
                self.stand_early();
                self.consensus.tick();
            }
            false => self.consensus.tick_without_standing(),
        }
        if let Leadership::Elected { ticks, .. } = &mut self.leadership {
            *ticks = ticks.saturating_add(1);
            self.begin_to_lead(effects);
        }
        self.tick_recovery();
        self.announce_recovery(effects);
        self.count_idle_ticks();
    }

    /// Counts a tick. Returns whether an election may be waiting for a disk, so that standing would only end it.
    fn awaits_election(&mut self) -> bool {
        if self.consensus.leader().is_some() {
            self.patience = Patience::default();
            return false;
        }
        let term = self.consensus.term();
        if !self.persistence.is_vote_durable() {
            self.patience.wait_for_disk(term);
            return true;
        }
        if self.consensus.is_refused() {
            self.patience.note_refusal(term);
        } else if self.consensus.is_candidate() {
            self.patience.stands_in(term);
        } else {
            self.patience.expect_no_votes(term);
        }
        self.patience.tick()
    }

    fn stand_early(&mut self) {
        if self.consensus.leader().is_some() {
            self.early_election.end();
        } else if self.last().index > LogIndex::ZERO {
            self.early_election.new_group_has_leader();
        }
        if self.consensus.is_refused() {
            self.early_election.lost();
        }
        if self.early_election.tick() {
            self.consensus.campaign();
        }
    }

    /// Called when the broker of the leader is down. Other followers may not know it yet and refuse
    /// their votes. So this replica grants its own vote immediately, and retries its election until
    /// the others know too.
    fn leader_unreachable(&mut self, leader: ReplicaId, newcomers: &[ReplicaId]) {
        if self.consensus.forget_leader(leader) {
            let voters = self.configurations.electorate(self.id).all_voters();
            let turn = CandidateOrder::of(self.id, leader, voters, newcomers);
            self.early_election.leader_is_gone(turn);
        }
    }

    /// Processes raft-rs' output until there is none, then moves the watermarks.
    fn settle(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        loop {
            // New members come first, so that former voters no longer take part in decisions.
            if self.enforce_members(effects) {
                continue;
            }
            if let Some(ready) = self.consensus.next_ready() {
                self.process_ready_with_noop(ready, effects);
            } else if let Some(number) = self.persistence.take_persisted() {
                self.consensus.persisted(number);
            } else if !self.leave_joint(effects) {
                break;
            }
        }
        self.notice_lost_leadership(effects);
        self.tell_followers_to_copy(effects);
        self.pass_on_writes(None, effects);
        self.move_watermarks(effects);
        self.notice_recovery(effects);
        self.fall_asleep_when_due(now);
        self.send(effects);
    }

    /// Processes a ready outside of a proposal. If it contains an entry, that is the no-op of a
    /// newly elected leader.
    fn process_ready_with_noop(&mut self, ready: StepOutput, effects: &mut Vec<Effect>) {
        if let Some(&(index, term)) = ready.entries.first() {
            assert_eq!(
                ready.entries.len(),
                1,
                "a new leader's only entry is its no-op"
            );
            self.push(LogEntry::Meta(MetaEntry {
                index,
                term,
                at_offset: self.last().offset,
                kind: MetaKind::Noop,
            }));
            self.leadership = Leadership::Elected {
                noop: index,
                ticks: 0,
            };
        }
        self.process_ready(ready, effects);
    }

    /// Appends an entry to the log.
    fn push(&mut self, entry: LogEntry) {
        self.expect(&entry);
        self.write_queue.push(entry);
    }

    fn expect(&mut self, entry: &LogEntry) {
        let index = entry.index();
        assert_eq!(
            entry.base_offset(),
            self.last().offset,
            "offsets have no gaps"
        );
        let offset = entry.next_offset();
        self.positions.push(Position { index, offset });
        self.note_membership(entry);
        self.note_archive(entry);
        self.note_log_start(entry);
        let kind = match entry {
            LogEntry::Records(_) => Kind::Batch,
            LogEntry::Meta(_) => Kind::Meta,
        };
        self.written.expect(kind, index);
        self.persistence.expect(kind, index);
    }

    /// Records what a ready waits for, and queues its messages. Its entries have already been
    /// appended.
    fn process_ready(&mut self, ready: StepOutput, effects: &mut Vec<Effect>) {
        self.pass_on_writes(ready.hard_state, effects);
        let last = self.positions.last().index;
        let through = match ready.entries.is_empty() {
            true => LogIndex::ZERO,
            false => last,
        };
        self.persistence.push(ready.number, through);
        let leader = self.consensus.leader();
        for envelope in ready.messages {
            // This log agrees with a leader's, so it does not need a copy.
            if let PeerMessage::Accepted { .. } = envelope.message {
                self.wants_copy = None;
            }
            if let PeerMessage::VoteResponse { granted: true, .. } = envelope.message {
                self.early_election.voted_for_other();
            }
            self.outbox.push(envelope, leader, last, &self.persistence);
        }
        self.consensus.recycle(ready.entries);
    }

    /// Passes on everything that can be written now.
    fn pass_on_writes(&mut self, hard_state: Option<HardState>, effects: &mut Vec<Effect>) {
        self.write_queue.release_batches(effects);
        let metas = self.write_queue.take_metas();
        if hard_state.is_none() && metas.is_empty() {
            return;
        }
        let has_vote = hard_state.is_some();
        let has_entries = !metas.is_empty();
        let ticket = self.persistence.issue_ticket(has_vote, has_entries);
        if let Some(last) = metas.last() {
            self.write_queue.journaled(ticket, last.index);
        }
        effects.push(Effect::Journal {
            ticket,
            hard_state,
            metas,
        });
    }

    fn send(&mut self, effects: &mut Vec<Effect>) {
        let flush_wanted = std::mem::take(&mut self.flush_wanted);
        if flush_wanted && self.persistence.durable() < self.last().index
            || self.outbox.wants_flush(&self.persistence)
        {
            effects.push(Effect::Flush);
        }
        let first = effects.len();
        let term = self.consensus.term();
        let ends = (self.write_queue.released(), self.written.reached());
        self.outbox.release(term, ends, &self.persistence, effects);
        for effect in &mut effects[first..] {
            if let Effect::Send(envelope) = effect {
                self.set_sleep_fields(&mut envelope.message);
                if self.consensus.is_leader() {
                    envelope.visible = self.visible.index;
                }
            }
        }
    }

    fn notice_lost_leadership(&mut self, effects: &mut Vec<Effect>) {
        if self.consensus.is_leader() {
            return;
        }
        let was_leading = self.is_leading();
        self.leadership = Leadership::None;
        self.peers.forget();
        if was_leading {
            let term = self.consensus.term();
            effects.push(Effect::LostLeadership { term });
        }
    }

    fn move_watermarks(&mut self, effects: &mut Vec<Effect>) {
        let committed = self.limit_to_log(self.consensus.committed());
        let commit_moved = committed > self.commit.index;
        if commit_moved {
            self.commit = self.positions.at(committed);
        }
        let visible = self
            .limit_to_log(self.visible_index())
            .max(self.commit.index);
        if visible > self.visible.index {
            self.visible = self.positions.at(visible);
            effects.push(Effect::Visible(self.visible));
        }
        if commit_moved {
            effects.push(Effect::Commit(self.commit));
            self.announce_archive(effects);
            self.announce_log_start(effects);
            self.begin_to_lead(effects);
            self.positions.drop_before(committed);
        }
    }

    /// Limits a watermark to the entries in this log. After a restart the watermark can be below
    /// the remembered positions. It then counts as unknown until it has risen, or the entries above
    /// it are truncated.
    fn limit_to_log(&self, watermark: LogIndex) -> LogIndex {
        let here = watermark.min(self.written.reached());
        match here < self.positions.base().index {
            true => LogIndex::ZERO,
            false => here,
        }
    }

    /// The last entry that can be shown to consumers.
    fn visible_index(&self) -> LogIndex {
        match (self.visible_when, self.consensus.is_leader()) {
            (VisibleWhen::Synced, _) => self.consensus.committed(),
            (VisibleWhen::Written, true) => self.written_by_majority(),
            (VisibleWhen::Written, false) => self.visible_at_leader(),
        }
    }
}

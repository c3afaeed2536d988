//! The wrapper around raft-rs. No other module uses raft-rs, and raft-rs sees only the headers of
//! entries: index, term and kind. The replica handles offsets, batches and durability.
//!
//! See [`config`] for the settings that differ from raft-rs' defaults, with the reasons. The memory
//! that raft-rs uses is bounded: entries leave it with the ready that contains them, and the store
//! answers from a table of terms.

#[cfg(test)]
mod allocations;
mod members;
mod store;
mod translate;

use std::fmt;

use klamm_model::raft::HardState;
use klamm_model::{LogIndex, Term};
use raft::eraftpb;
use raft::prelude::{Entry, Message, MessageType};
use raft::{Config, Inflights, ProgressState, RawNode, StateRole};

use crate::election::{ELECTION_TICKS, HEARTBEAT_TICKS};
use crate::envelope::{EntryId, Envelope};
use crate::terms::Terms;
use crate::{Members, ReplicaId, election};
use store::Store;

/// Largest number of unacknowledged messages to a replica.
const INFLIGHT_MESSAGES_MAX: usize = 256;

/// raft-rs with this crate's store and settings.
pub(crate) struct Consensus {
    node: RawNode<Store>,
    election: ElectionTimeout,
    /// Term and vote of the last [`StepOutput::hard_state`].
    term_and_vote: (u64, u64),
    /// Reused memory for [`StepOutput::entries`], returned by [`Consensus::recycle`].
    spare: Vec<(LogIndex, Term)>,
    /// The last entry whose commit a caller [waits for](Self::awaits).
    awaited: LogIndex,
}

/// How long this replica waits without a leader before it stands for election.
#[derive(Debug)]
struct ElectionTimeout {
    seed: u64,
    /// How many timeouts were drawn.
    draws: u64,
    ticks: usize,
    /// The role and term for which the timeout was drawn.
    role: StateRole,
    term: u64,
}

/// The state from which a new [`Consensus`] starts.
#[derive(Debug)]
pub(crate) struct Setup {
    pub(crate) id: ReplicaId,
    /// The members in force, which need not include this replica.
    pub(crate) members: Members,
    pub(crate) seed: u64,
    pub(crate) hard_state: HardState,
    pub(crate) terms: Terms,
    pub(crate) last_index: LogIndex,
}

/// The result of one step. The store already contains the entries.
#[derive(Debug)]
pub(crate) struct StepOutput {
    /// Passed to [`Consensus::persisted`] when everything in this ready is durable.
    pub(crate) number: u64,
    /// The new term and vote, if they changed.
    pub(crate) hard_state: Option<HardState>,
    /// New entries in order.
    pub(crate) entries: Vec<(LogIndex, Term)>,
    /// Messages to other replicas.
    pub(crate) messages: Vec<Envelope>,
}

impl Consensus {
    /// A list with more capacity is not reused, so that an idle partition does not keep the memory
    /// of its busiest second.
    const SPARE_MAX: usize = 64;

    pub(crate) fn new(setup: Setup) -> Self {
        let config = config(setup.id);
        let hard_state = loaded_hard_state(&setup);
        let config = Config {
            // Entries are never applied by raft-rs, so `applied` equals `commit`.
            applied: hard_state.commit,
            ..config
        };
        let term_and_vote = (hard_state.term, hard_state.vote);
        let store = Store::new(setup.terms, setup.last_index, hard_state, &setup.members);
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = RawNode::new(&config, store, &logger)
            .expect("the settings are constants and the store answers from memory");
        let mut consensus = Self {
            election: ElectionTimeout {
                seed: setup.seed,
                draws: 0,
                ticks: election::timeout_ticks(setup.seed, 0),
                role: node.raft.state,
                term: node.raft.term,
            },
            node,
            term_and_vote,
            spare: Vec::new(),
            awaited: LogIndex::ZERO,
        };
        consensus.draw_election_timeout(false);
        consensus
    }

    /// Stands for election, unless that is not allowed or an election is going on that this replica
    /// can still win.
    pub(crate) fn campaign(&mut self) {
        let may_win = self.node.raft.state == StateRole::Candidate && !self.is_refused();
        if self.may_campaign() && !may_win {
            // raft-rs refuses this only to a leader.
            let _ = self.node.campaign();
        }
        self.draw_election_timeout(false);
    }

    /// Whether this candidate has been refused so many votes that it needs those of all remaining
    /// voters. One of them is probably the former leader, which is down. This happens if two
    /// replicas stand in the same term, because each votes for itself.
    pub(crate) fn is_refused(&self) -> bool {
        if self.node.raft.state != StateRole::Candidate {
            return false;
        }
        let votes = self.node.raft.prs();
        let voters = votes.conf().voters().ids().len();
        let (_, refused, _) = votes.tally_votes();
        refused > 0 && voters - refused <= voters / 2 + 1
    }

    /// Whether this replica may stand for election. It must be a voter. A lone voter is elected as
    /// soon as it stands, and raft-rs then panics if its log is not durable. Other candidates send
    /// vote requests, which wait until the log is durable.
    fn may_campaign(&self) -> bool {
        let raft = &self.node.raft;
        let durable = raft.raft_log.persisted == raft.raft_log.last_index();
        raft.promotable() && (durable || !raft.prs().is_singleton())
    }

    pub(crate) fn tick(&mut self) {
        if !self.is_leader() && !self.may_campaign() {
            return self.tick_without_standing();
        }
        self.node.tick();
        let stood = !self.is_leader() && self.node.raft.election_elapsed == 0;
        self.draw_election_timeout(stood);
    }

    /// Like [`tick`](Self::tick), for a replica that may not stand for election. Only the time
    /// since the last message from a leader advances; otherwise the replica would refuse its vote
    /// to new candidates forever.
    pub(crate) fn tick_without_standing(&mut self) {
        let elapsed = &mut self.node.raft.election_elapsed;
        *elapsed = ELECTION_TICKS.min(*elapsed + 1);
    }

    /// Whether a leader has sent something within an election timeout. A replica that may not stand goes on naming a
    /// leader that has resigned.
    pub(crate) fn hears_leader(&self) -> bool {
        self.leader().is_some() && self.node.raft.election_elapsed < ELECTION_TICKS
    }

    /// Replaces the random election timeout that raft-rs draws whenever its role or term changes. A
    /// new timeout is drawn then, and for each election.
    fn draw_election_timeout(&mut self, stood: bool) {
        let role = self.node.raft.state;
        let term = self.node.raft.term;
        let election = &mut self.election;
        if stood || (role, term) != (election.role, election.term) {
            election.draws += 1;
            election.ticks = election::timeout_ticks(election.seed, election.draws);
            election.role = role;
            election.term = term;
        }
        let ticks = election.ticks;
        self.node.raft.set_randomized_election_timeout(ticks);
    }

    /// Processes a message, with the index and term of each of its entries.
    pub(crate) fn receive(
        &mut self,
        envelope: &Envelope,
        entries: impl Iterator<Item = (LogIndex, Term)>,
    ) {
        let entries = entries.map(|(index, term)| Entry {
            index: index.0,
            term: term.get(),
            ..Entry::default()
        });
        let Some(mut message) = translate::to_message(envelope, entries.collect()) else {
            return;
        };
        if message.get_msg_type() == MessageType::MsgTimeoutNow && !self.may_campaign() {
            return;
        }
        if message.get_msg_type() == MessageType::MsgHeartbeat {
            // The leader only counts entries that this replica has fsynced. If the disk lied and
            // lost some, raft-rs would panic.
            message.commit = message.commit.min(self.last_index().0);
        }
        // raft-rs returns an error for messages from unknown replicas and old terms. They are
        // dropped.
        let _ = self.node.step(message);
        self.draw_election_timeout(false);
    }

    /// Stops counting the entries up to `through` as in flight to a follower, and sends the next ones.
    /// raft-rs itself waits for the follower's fsync, and would stop sending when its window is full.
    pub(crate) fn free_window(&mut self, peer: ReplicaId, through: LogIndex) {
        let last_index = self.last_index().0;
        let Some(progress) = self.progress(peer) else {
            return;
        };
        progress.ins.free_to(through.0);
        if progress.state == ProgressState::Replicate && progress.next_idx <= last_index {
            self.node.raft.send_append(peer.get());
        }
    }

    /// Called when the last message to a follower contained only the entries up to `through`.
    pub(crate) fn sent_through(&mut self, peer: ReplicaId, through: LogIndex) {
        if let Some(progress) = self.progress(peer)
            && progress.state == ProgressState::Replicate
            && progress.next_idx > through.0 + 1
        {
            progress.optimistic_update(through.0);
            end_window_at(&mut progress.ins, through);
        }
    }

    /// Called when an append that begins with `first` was not sent. raft-rs has counted it as in flight,
    /// where it would fill the window for good. Only probing clears the window without lifting its limit.
    pub(crate) fn pause_at(&mut self, peer: ReplicaId, first: LogIndex) {
        let Some(progress) = self.progress(peer) else {
            return;
        };
        let next = progress.next_idx.min(first.0).max(progress.matched + 1);
        progress.become_probe();
        progress.next_idx = next;
        progress.pause();
    }

    /// Continues after [`pause_at`](Self::pause_at).
    pub(crate) fn resume(&mut self, peer: ReplicaId) {
        if let Some(progress) = self.progress(peer)
            && progress.state == ProgressState::Probe
        {
            progress.resume();
            self.node.raft.send_append(peer.get());
        }
    }

    /// Called when the entries from `first` on were not sent for lack of credit. Unlike after
    /// [`pause_at`](Self::pause_at), the follower is not probed, which would cost it an fsync for each turn.
    pub(crate) fn close_window(&mut self, peer: ReplicaId, first: LogIndex) {
        let Some(progress) = self.progress(peer) else {
            return;
        };
        if progress.state == ProgressState::Replicate {
            progress.next_idx = progress.next_idx.min(first.0).max(progress.matched + 1);
        }
        // The credit limits the messages that are still in flight. A window of no places is always full, even after a
        // heartbeat.
        progress.ins.reset();
        progress.ins.set_cap(0);
    }

    /// Continues after [`close_window`](Self::close_window).
    pub(crate) fn send_again(&mut self, peer: ReplicaId) {
        self.open_window(peer);
        let last_index = self.last_index().0;
        if let Some(progress) = self.progress(peer)
            && (progress.state == ProgressState::Probe || progress.next_idx <= last_index)
        {
            progress.resume();
            self.node.raft.send_append(peer.get());
        }
    }

    /// Also if this replica no longer leads: raft-rs keeps the size of a window for later terms.
    fn open_window(&mut self, peer: ReplicaId) {
        self.node
            .raft
            .adjust_max_inflight_msgs(peer.get(), INFLIGHT_MESSAGES_MAX);
    }

    /// Called when a follower may have lost entries. Finds out again how far its log agrees.
    pub(crate) fn peer_restarted(&mut self, peer: ReplicaId) {
        self.open_window(peer);
        let next = self.last_index().next().0;
        if let Some(progress) = self.progress(peer) {
            progress.become_probe();
            progress.matched = 0;
            progress.next_idx = next;
        }
    }

    /// Sends a heartbeat to all followers, if this replica leads.
    pub(crate) fn announce(&mut self) {
        self.node.ping();
    }

    /// Begins to transfer leadership. raft-rs ignores this for unknown replicas, learners and the
    /// leader itself.
    pub(crate) fn transfer_leadership(&mut self, to: ReplicaId) {
        self.node.transfer_leader(to.get());
    }

    /// The last entry up to which a follower's log agrees and is fsynced. `None` if this replica is
    /// not the leader, is not replicating to the follower, or does not know it.
    pub(crate) fn matched(&self, peer: ReplicaId) -> Option<LogIndex> {
        let progress = self.node.raft.prs().get(peer.get())?;
        let is_sent_to = self.is_leader() && progress.state == ProgressState::Replicate;
        is_sent_to.then_some(LogIndex(progress.matched))
    }

    /// Restarts the election timeout after the replica has slept.
    pub(crate) fn restart_election_timeout(&mut self) {
        self.node.raft.election_elapsed = 0;
    }

    /// Whether proposals are dropped because leadership is being transferred.
    pub(crate) fn is_transferring(&self) -> bool {
        self.node.raft.lead_transferee.is_some()
    }

    /// The progress of a follower; `None` if this replica is not the leader or does not know the
    /// follower.
    fn progress(&mut self, peer: ReplicaId) -> Option<&mut raft::Progress> {
        if !self.is_leader() {
            return None;
        }
        self.node.raft.mut_prs().get_mut(peer.get())
    }

    /// Proposes `count` entries in one message. Returns their first index, or `None` if they were
    /// dropped. Only a leader may call this, because raft-rs would forward the proposal of any
    /// other replica.
    pub(crate) fn propose(&mut self, count: usize) -> Option<LogIndex> {
        assert!(self.is_leader() && count > 0, "only a leader proposes");
        let before = self.node.raft.raft_log.last_index();
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.set_entries(vec![Entry::default(); count].into());
        self.node.step(message).ok()?;
        let after = self.node.raft.raft_log.last_index();
        assert_eq!(after, before + count as u64, "raft-rs took all of them");
        Some(LogIndex(before + 1))
    }

    /// Called when the entries before `first` were deleted from the log. `first` is the first
    /// existing entry, or the next one.
    pub(crate) fn log_begins(&mut self, first: LogIndex) {
        let committed = self.committed();
        assert!(
            first.0 - 1 <= committed.0,
            "only committed entries are deleted"
        );
        self.node.mut_store().begin_with(first);
    }

    /// The entry before the first one of the log.
    pub(crate) fn before_first(&self) -> EntryId {
        let index = self.node.store().before_first();
        let term = self.term_at(index).expect("its term is kept");
        EntryId { index, term }
    }

    /// Followers that need entries from before the start of the log, since the last call.
    pub(crate) fn take_too_far_behind(&mut self) -> Vec<ReplicaId> {
        self.node.mut_store().take_too_far_behind()
    }

    /// The next actions that raft-rs wants; `None` if there are none.
    pub(crate) fn next_ready(&mut self) -> Option<StepOutput> {
        if !self.node.has_ready() {
            return None;
        }
        let mut ready = self.node.ready();
        let messages = ready.take_messages();
        let persisted_messages = ready.take_persisted_messages();
        let messages = messages.iter().chain(&persisted_messages);
        let messages = messages.filter_map(|message| {
            let flush = self.wants_flush(message);
            translate::to_envelope(message, flush)
        });
        let messages = messages.collect();
        let mut entries = std::mem::take(&mut self.spare);
        entries.extend(ready.entries().iter().map(header));
        for &(index, term) in &entries {
            self.node.mut_store().append(index, term);
        }
        let number = ready.number();
        self.node.advance_append_async(ready);
        // `advance_apply` would stop at this replica's last fsync. Committed entries beyond it can be deleted, and
        // raft-rs panics if an entry that is not applied is missing when the replica stands for election.
        let log = &mut self.node.raft.raft_log;
        log.applied = log.committed;
        Some(StepOutput {
            number,
            hard_state: self.changed_hard_state(),
            entries,
            messages,
        })
    }

    /// Takes back the entries of a ready, so that the next one can reuse the memory.
    pub(crate) fn recycle(&mut self, mut entries: Vec<(LogIndex, Term)>) {
        if entries.capacity() <= Self::SPARE_MAX {
            entries.clear();
            self.spare = entries;
        }
    }

    /// Called when everything up to this ready is durable.
    pub(crate) fn persisted(&mut self, number: u64) {
        self.node.on_persist_ready(number);
    }

    /// Records that a caller waits until the proposed entry `index` is committed. Followers should
    /// then fsync it immediately.
    pub(crate) fn awaits(&mut self, index: LogIndex) {
        self.awaited = index;
    }

    /// Whether a follower should fsync immediately, because progress depends on it: it is being
    /// probed, receives the first entry of a term or one that a caller waits for, or is about to
    /// become leader.
    fn wants_flush(&self, message: &Message) -> bool {
        let is_to_lead = self.node.raft.lead_transferee == Some(message.to);
        let new_term = message.entries.last().map(|entry| entry.term) > Some(message.log_term);
        let probed = || {
            let progress = self.node.raft.prs().get(message.to);
            progress.is_some_and(|progress| progress.state == ProgressState::Probe)
        };
        let entries = message.index + 1..=message.index + message.entries.len() as u64;
        let has_awaited = entries.contains(&self.awaited.0);
        message.get_msg_type() == MessageType::MsgAppend
            && (is_to_lead || new_term || has_awaited || probed())
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    /// Whether this replica has raised its term, and waits for votes.
    pub(crate) fn is_candidate(&self) -> bool {
        self.node.raft.state == StateRole::Candidate
    }

    pub(crate) fn term(&self) -> Term {
        Term::new(self.node.raft.term)
    }

    pub(crate) fn committed(&self) -> LogIndex {
        LogIndex(self.node.raft.raft_log.committed)
    }

    pub(crate) fn last_index(&self) -> LogIndex {
        self.node.store().last_index()
    }

    /// The leader that this replica follows.
    pub(crate) fn leader(&self) -> Option<ReplicaId> {
        ReplicaId::new(self.node.raft.leader_id)
    }

    /// Forgets a leader that no longer exists, so that this replica can vote for another one
    /// immediately. Returns whether it was the leader.
    pub(crate) fn forget_leader(&mut self, gone: ReplicaId) -> bool {
        let follows = !self.is_leader() && self.leader() == Some(gone);
        if follows {
            self.node.raft.leader_id = raft::INVALID_ID;
        }
        follows
    }

    /// Advances the commit to an entry that another replica knows to be committed, if it is in this
    /// log.
    pub(crate) fn learn_commit(&mut self, entry: EntryId) {
        if !self.is_leader() && self.has(entry) {
            self.node.raft.raft_log.commit_to(entry.index.0);
        }
    }

    /// Whether the log contains exactly this entry.
    pub(crate) fn has(&self, entry: EntryId) -> bool {
        self.term_at(entry.index) == Some(entry.term)
    }

    pub(crate) fn term_at(&self, index: LogIndex) -> Option<Term> {
        self.node.store().term_at(index)
    }

    /// The new term and vote, if they changed. A new commit alone is not worth an fsync, because it
    /// only saves time after a restart.
    fn changed_hard_state(&mut self) -> Option<HardState> {
        let state = self.node.raft.hard_state();
        let term_and_vote = (state.term, state.vote);
        if term_and_vote == self.term_and_vote {
            return None;
        }
        self.term_and_vote = term_and_vote;
        Some(HardState {
            term: Term::new(state.term),
            vote: state.vote,
            commit: LogIndex(state.commit),
        })
    }
}

/// Corrects the window of messages in flight after the last one was cut. It has the index with which that
/// message should have ended. No answer would free that place, and after 256 cuts only heartbeats would
/// let the follower advance.
fn end_window_at(window: &mut Inflights, through: LogIndex) {
    let counted = window.count();
    window.free_to(through.0);
    let earlier = counted - window.count();
    window.reset();
    // raft-rs does not show the indexes of the earlier messages, so they stay in flight as long as the last.
    for _ in 0..counted.min(earlier + 1) {
        window.add(through.0);
    }
}

fn config(id: ReplicaId) -> Config {
    Config {
        id: id.get(),
        heartbeat_tick: HEARTBEAT_TICKS,
        election_tick: ELECTION_TICKS,
        // The range for election timeouts: see `election`.
        min_election_tick: ELECTION_TICKS,
        max_election_tick: 2 * ELECTION_TICKS,
        // Pre-votes keep terms small (they have 31 bits on disk). With `check_quorum`, a leader
        // without followers steps down.
        pre_vote: true,
        check_quorum: true,
        // The default, 0, means one entry per message.
        max_size_per_msg: 64 << 10,
        max_inflight_msgs: INFLIGHT_MESSAGES_MAX,
        // The high watermark is sent in this crate's own messages, so raft-rs need not announce
        // each commit.
        skip_bcast_commit: true,
        batch_append: true,
        ..Config::default()
    }
}

/// A hard state that raft-rs accepts. raft-rs panics if the commit is outside of the log, and the
/// stored commit may be older or newer than the log. For a lone voter, everything in the log is
/// committed.
fn loaded_hard_state(setup: &Setup) -> eraftpb::HardState {
    let before_first = setup.terms.first_index().0 - 1;
    let last = setup.last_index.0;
    let commit = if setup.members.has_lone_voter(setup.id) {
        last
    } else {
        setup.hard_state.commit.0.clamp(before_first, last)
    };
    eraftpb::HardState {
        term: setup.hard_state.term.get(),
        vote: setup.hard_state.vote,
        commit,
        ..Default::default()
    }
}

fn header(entry: &Entry) -> (LogIndex, Term) {
    (LogIndex(entry.index), Term::new(entry.term))
}

impl fmt::Debug for Consensus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consensus")
            .field("role", &self.node.raft.state)
            .field("term", &self.node.raft.term)
            .field("committed", &self.node.raft.raft_log.committed)
            .finish_non_exhaustive()
    }
}

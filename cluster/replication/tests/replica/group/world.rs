//! The simulated world of one history: time, random numbers, nodes and network.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;
use klamm_model::archive::{ArchivePlan, ArchiveState};
use klamm_model::raft::LogEntry;
use klamm_model::{Instant, LogIndex, Offset, Term};
use klamm_replication::{
    Effect, EntryId, Envelope, Event, Members, PeerMessage, Position, Replica, ReplicaId,
    UncleanElection, frame,
};
use klamm_simulation::members::draw_group;
use klamm_simulation::network::News;
use klamm_simulation::{Network, Pace, Packet, Random, Step, Tally, Trace};

use super::disk;
use super::faults::{Counts, Faults, KINDS, Sabotage, TargetedFaults};
use super::node::{Node, Start, Work};
use super::oracle::Oracle;
use crate::batch;

pub(super) struct World<'a> {
    pub(super) faults: Faults,
    pub(super) random: Random,
    pub(super) trace: &'a Trace,
    pace: Pace,
    pub(super) targeted: TargetedFaults,
    now: Instant,
    /// Whether one of the nodes is preferred as leader.
    preferred: bool,
    pub(super) nodes: Vec<Node>,
    /// The last membership entry that is known to be in force.
    changed: LogIndex,
    pub(super) network: Network<Bytes>,
    /// Whether connections run out of credit now and then.
    pub(super) is_credit_short: bool,
    /// The nodes that have no credit for a follower until the next tick.
    without_credit: BTreeSet<(usize, ReplicaId)>,
    /// The highest log start offset that a replica has applied in each term.
    deleted: BTreeMap<Term, Offset>,
    /// One oracle for each number of unclean elections.
    pub(super) oracles: Vec<Oracle>,
    pub(super) elections: Vec<UncleanElection>,
    pub(super) counts: Counts,
    pub(super) tally: Tally,
}

impl<'a> World<'a> {
    pub(super) fn new(seed: u64, faults: Faults, trace: &'a Trace) -> Self {
        let mut random = Random::new(seed);
        let (ids, first) = draw_group(&mut random, faults.changes);
        let node = |id: &ReplicaId| match first.voters.contains(id) {
            true => Node::new(*id, first.clone()),
            false => Node::new(*id, Members::default()),
        };
        Self {
            faults,
            pace: Pace::draw(&mut random, KINDS, faults.changes),
            targeted: TargetedFaults::draw(&mut random),
            preferred: random.one_in(2),
            is_credit_short: random.one_in(2),
            random,
            trace,
            now: Instant::START,
            nodes: ids.iter().map(node).collect(),
            changed: LogIndex::ZERO,
            network: Network::new(ids.len()),
            without_credit: BTreeSet::new(),
            deleted: BTreeMap::new(),
            oracles: vec![Oracle::default()],
            elections: Vec::new(),
            counts: Counts::default(),
            tally: Tally::default(),
        }
    }

    /// Runs a history: first this many steps with faults, then a period in which everything
    /// recovers.
    pub(super) fn run(&mut self, steps: usize) {
        for node in 0..self.nodes.len() {
            self.start(node);
        }
        for _ in 0..steps {
            self.step();
        }
        self.heal();
        self.tally.ended(self.now.since_start());
    }

    fn step(&mut self) {
        self.stop_targeted_leader();
        let node = self.random.place(&self.nodes);
        if self.faults.unclean {
            match self.random.below(1_000) {
                0 => return self.elect_uncleanly(node),
                1..=10 => return self.learn(node),
                _ => {}
            }
        }
        match self.pace.next(&mut self.random) {
            Step::Produce if self.random.one_in(8) => self.change_archive(node),
            Step::Produce if self.random.one_in(8) => self.delete_records(node),
            Step::Produce => self.propose(node),
            Step::Deliver => self.deliver(),
            Step::Write => self.work(node),
            Step::Sync => self.sync(node),
            Step::SyncJournal => self.sync_journal(node),
            Step::Tick => self.tick(),
            Step::Fault => self.disturb(node),
            Step::ChangeMembers => self.change_members(),
            Step::Start => self.start(node),
            Step::Lull => self.live_through_a_lull(),
        }
    }

    // ---- Events and effects ----

    pub(super) fn handle(&mut self, node: usize, event: Event) {
        let Some(replica) = self.nodes[node].replica.as_mut() else {
            return;
        };
        let mut effects = Vec::new();
        let slept = replica.is_asleep();
        replica.handle(self.now, event, &mut effects);
        if slept && !replica.is_asleep() {
            self.trace.note(format!("{}: wakes", node + 1));
        }
        if !slept && replica.is_asleep() {
            self.counts.sleeps += 1;
            self.trace.note(format!("{}: sleeps", node + 1));
        }
        for effect in effects {
            self.note(node, &effect);
            self.perform(node, effect);
        }
    }

    fn note(&self, node: usize, effect: &Effect) {
        let mut line = String::new();
        write!(line, "{}: {effect}", node + 1).unwrap();
        self.trace.note(line);
    }

    fn perform(&mut self, at: usize, effect: Effect) {
        let node = &mut self.nodes[at];
        match effect {
            Effect::Journal {
                ticket,
                hard_state,
                metas,
            } => {
                node.extend(metas.iter().cloned().map(LogEntry::Meta));
                node.work
                    .push_back(Work::Journal(ticket, hard_state, metas));
            }
            Effect::Append(entries) => {
                let entries: Vec<_> = entries.into_iter().map(LogEntry::Records).collect();
                node.extend(entries.clone());
                let last = entries.last().map(EntryId::of);
                node.work.push_back(Work::Append(entries));
                if self.sabotages(Sabotage::WriteIsALie)
                    && let Some(through) = last
                {
                    self.handle(at, Event::Written { through });
                }
            }
            Effect::Truncate {
                from,
                end,
                lost_visible,
            } => {
                assert!(!lost_visible, "visible records were truncated");
                self.counts.truncations += 1;
                node.log.truncate(from.0 as usize - 1);
                node.work.push_back(Work::Truncate(from, end));
            }
            Effect::Flush => node.flush_wanted = true,
            Effect::Send(envelope) => self.send(at, envelope),
            Effect::BecameLeader { term, .. } => {
                self.counts.elections += 1;
                self.oracles[node.known].leads(at, term, &node.log);
                self.check_deletions_are_known(at, term);
                self.target_new_leader(at);
            }
            Effect::Recovered => {
                self.counts.recoveries += 1;
                node.recovering = false;
            }
            Effect::Members { index, .. } => {
                if index > self.changed {
                    self.changed = index;
                    self.counts.configurations += 1;
                }
                node.work.push_back(Work::Hint(index));
            }
            Effect::Visible(position) => {
                self.check_held(at, position);
                let node = &mut self.nodes[at];
                let new = between(&mut node.shown, position.index);
                self.oracles[node.known].shows(node.term(), &node.log[new]);
                self.target_leader_that_acknowledges(at);
            }
            Effect::Commit(position) => {
                let new = between(&mut node.committed, position.index);
                self.oracles[node.known].commits(node.term(), &node.log[new]);
            }
            Effect::Archive(state) => self.check_archive(at, state),
            Effect::LogStart(offset) => self.check_log_start(at, offset),
            Effect::TakeCopy { .. } => unreachable!("no log is shortened"),
            Effect::LostLeadership { .. } | Effect::ProposalDropped => {}
        }
    }

    /// Checks that the reported archive state is the last committed one.
    fn check_archive(&mut self, at: usize, agreed: ArchiveState) {
        let node = &self.nodes[at];
        let committed = &node.log[..node.committed.0 as usize];
        let last = committed.iter().rev().find_map(|entry| match entry {
            LogEntry::Meta(meta) => disk::archive(meta),
            LogEntry::Records(_) => None,
        });
        assert_eq!(last.map(|(_, state)| state), Some(agreed));
        self.counts.archives += 1;
    }

    /// Checks that the reported log start offset is the last committed one.
    fn check_log_start(&mut self, at: usize, agreed: Offset) {
        let node = &self.nodes[at];
        let committed = &node.log[..node.committed.0 as usize];
        let last = committed.iter().rev().find_map(|entry| match entry {
            LogEntry::Meta(meta) => disk::log_start(meta),
            LogEntry::Records(_) => None,
        });
        assert_eq!(last.map(|start| start.offset), Some(agreed));
        let highest = self.deleted.entry(node.term()).or_insert(agreed);
        *highest = agreed.max(*highest);
        self.counts.deletions += 1;
    }

    /// Checks that a new leader knows every deletion of an earlier term.
    fn check_deletions_are_known(&self, at: usize, term: Term) {
        let replica = self.nodes[at].replica.as_ref().unwrap();
        let mut earlier = self.deleted.range(..term);
        let knows_all = earlier.all(|(_, deleted)| replica.proposed_log_start() >= *deleted);
        assert!(knows_all || self.faults.unclean, "deleted records return");
    }

    /// Asks a replica to delete all that it shows. If it does not lead, it must refuse by itself.
    fn delete_records(&mut self, at: usize) {
        if let Some(replica) = &self.nodes[at].replica {
            self.handle(at, Event::RaiseLogStart(replica.commit().offset));
        }
    }

    /// Makes the leader plan an object for the archive, or report that the last one is stored.
    fn change_archive(&mut self, at: usize) {
        let Some(replica) = self.nodes[at].replica.as_ref() else {
            return;
        };
        let state = replica.archive();
        let state = state.unwrap_or(ArchiveState::beginning_at(Offset::ZERO));
        let end = replica.commit().offset;
        let epoch = replica.term().leader_epoch();
        let next = match state.plan() {
            Some(_) => state.object_written(),
            None if end > state.end() => state.planned(ArchivePlan { end, epoch }),
            None => return,
        };
        // If the replica may not change the archive, it must refuse by itself.
        self.handle(at, Event::Archive(next));
    }

    /// Checks that the entries a leader shows are written on a majority, except where a power loss
    /// has removed them and the leader could not know.
    fn check_held(&self, at: usize, shown: Position) {
        let replica = self.nodes[at].replica.as_ref().unwrap();
        if !replica.is_leading() || shown.index <= replica.commit().index {
            return;
        }
        let entry = EntryId::of(&self.nodes[at].log[shown.index.0 as usize - 1]);
        let holds = |id: &&ReplicaId| {
            let seat = self.seat_of(**id);
            let node = &self.nodes[seat];
            // The node now has another replica, and has discarded the old log.
            let has_gone = node.id != **id;
            let is_known = node.replica.is_some() && self.network.knows_life(at, seat);
            has_gone || node.recovering && !is_known || node.disk.holds(entry)
        };
        let members = replica.members();
        for voters in [&members.voters, &members.outgoing] {
            let holding = voters.iter().filter(holds).count();
            assert!(
                voters.is_empty() || holding > voters.len() / 2,
                "{entry} is shown and not held"
            );
        }
    }

    pub(super) fn propose(&mut self, node: usize) {
        let Some(replica) = self.nodes[node].replica.as_ref() else {
            return;
        };
        if replica.is_leading() {
            let count = 1 + self.random.below(3);
            let batches = (0..count).map(|_| batch(1 + self.random.below(3) as usize));
            let batches = batches.collect();
            self.handle(
                node,
                Event::Propose {
                    batches,
                    sync: false,
                },
            );
        }
    }

    // ---- Messages ----

    /// Adds the entries that a message refers to; sometimes only the first of them.
    fn send(&mut self, at: usize, mut envelope: Envelope) {
        let to = self.seat_of(envelope.to);
        if self.id_as_known_by(to, at) != envelope.to {
            return;
        }
        let mut entries = Vec::new();
        let mut cut = None;
        if let PeerMessage::Append {
            previous, count, ..
        } = &mut envelope.message
        {
            let follower = envelope.to;
            let runs_out = *count > 0 && self.is_credit_short && self.random.one_in(16);
            if runs_out || self.without_credit.contains(&(at, follower)) {
                self.without_credit.insert((at, follower));
                let first = previous.index.next();
                return self.handle(
                    at,
                    Event::HeldBack {
                        to: follower,
                        first,
                    },
                );
            }
            if *count > 1 && self.random.one_in(4) {
                *count = 1 + self.random.below(u64::from(*count) - 1) as u32;
                cut = Some(LogIndex(previous.index.0 + u64::from(*count)));
            }
            let from = previous.index.0 as usize;
            entries = self.nodes[at].log[from..from + *count as usize].to_vec();
        }
        let mut bytes = Vec::new();
        frame::encode(&envelope, &entries, frame::Format::Three, &mut bytes);
        self.network.send(at, to, bytes.into());
        if let Some(through) = cut {
            let to = envelope.to;
            self.handle(at, Event::SentThrough { to, through });
        }
    }

    fn deliver(&mut self) {
        if let Some(packet) = self.network.next(&mut self.random) {
            self.arrive(packet);
        }
    }

    pub(super) fn arrive(&mut self, packet: Packet<Bytes>) {
        let arrival = self.network.arrive(&packet);
        for (at, peer) in arrival.greetings {
            self.greet(at, peer);
        }
        if !arrival.is_heard {
            return;
        }
        let from = packet.from;
        let to = packet.to;
        let (envelope, entries) = frame::decode(packet.message).unwrap();
        let peer = self.id_as_known_by(from, to);
        if envelope.from == peer && envelope.to == self.nodes[to].id {
            self.trace.note(format!("{}: got {envelope}", to + 1));
            self.handle(to, Event::Received(envelope, entries));
        }
    }

    fn greet(&mut self, at: usize, peer: usize) {
        let peer = self.id_as_known_by(peer, at);
        self.trace
            .note(format!("{}: greets {}", at + 1, peer.get()));
        self.handle(at, Event::PeerRestarted(peer));
    }

    // ---- Disks and time ----

    pub(super) fn work(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if node.replica.is_none() {
            return;
        }
        match node.work.pop_front() {
            Some(Work::Append(entries)) => {
                node.disk.append(entries);
                let through = node.disk.last_batch().unwrap();
                self.handle(at, Event::Written { through });
            }
            Some(Work::Truncate(from, end)) => node.disk.truncate(from, end),
            Some(Work::Hint(commit)) => node.disk.hint(commit),
            Some(Work::Journal(ticket, hard_state, metas)) => {
                node.disk.journal(ticket, hard_state, metas);
            }
            None => {}
        }
    }

    pub(super) fn sync(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if node.replica.is_none() {
            return;
        }
        let synced = match self.faults.sabotage {
            Some(Sabotage::SyncIsALie) => node.disk.last_batch(),
            _ => node.disk.sync(),
        };
        if let Some(through) = synced {
            self.handle(at, Event::Synced { through });
        }
    }

    pub(super) fn sync_journal(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if node.replica.is_none() {
            return;
        }
        let synced = match self.faults.sabotage {
            Some(Sabotage::JournalSyncIsALie) => node.disk.last_journaled(),
            _ => node.disk.sync_journal(),
        };
        if let Some(ticket) = synced {
            self.handle(at, Event::JournalSynced(ticket));
        }
    }

    pub(super) fn tick(&mut self) {
        self.now = self.now + Duration::from_millis(50);
        for (node, follower) in std::mem::take(&mut self.without_credit) {
            self.handle(node, Event::SendAgain(follower));
        }
        for node in 0..self.nodes.len() {
            self.handle(node, Event::Tick);
            if std::mem::take(&mut self.nodes[node].flush_wanted) {
                self.sync(node);
            }
        }
        if self.sabotages(Sabotage::LostLinksGoUnnoticed) {
            return;
        }
        for news in self.network.tick() {
            match news {
                News::Lost { at, of } => self.miss(at, of),
                News::Anew { at, of } => self.greet(at, of),
            }
        }
    }

    pub(super) fn start(&mut self, at: usize) {
        if self.nodes[at].replica.is_some() || !self.settle(at) {
            return;
        }
        self.network.started(at);
        let start = Start {
            life: self.network.life(at),
            strict: self.faults.strict,
            preferred: at == 0 && self.preferred,
            seed: self.random.below(1 << 32),
            forgets_members: self.sabotages(Sabotage::MembersAreForgotten),
        };
        self.nodes[at].start(start);
        self.trace.note(format!("{}: started", at + 1));
        self.handle(at, Event::Start);
    }

    /// Stops a node's process.
    pub(super) fn end(&mut self, at: usize) {
        self.nodes[at].replica = None;
        self.network.stopped(at);
    }

    // ---- Queries ----

    /// The leader among the nodes that know the most unclean elections.
    pub(super) fn leader(&self) -> Option<usize> {
        let leads = |node: &Node| node.replica.as_ref().is_some_and(Replica::is_leading);
        let leading = (0..self.nodes.len()).filter(|at| leads(&self.nodes[*at]));
        leading.max_by_key(|at| (self.nodes[*at].known, std::cmp::Reverse(*at)))
    }

    /// Number of visible entries that were not discarded.
    pub(super) fn shown(&self) -> u64 {
        let known = self.oracles.iter().map(Oracle::visible);
        known.max().unwrap_or(0)
    }

    pub(super) fn sabotages(&self, sabotage: Sabotage) -> bool {
        self.faults.sabotage == Some(sabotage)
    }
}

/// Advances `known` to `through`, and returns the range of entries that are new.
fn between(known: &mut LogIndex, through: LogIndex) -> std::ops::Range<usize> {
    let before = std::mem::replace(known, through.max(*known));
    before.0 as usize..known.0 as usize
}

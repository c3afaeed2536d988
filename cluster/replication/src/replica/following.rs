//! Handling messages from other replicas, and entries from a leader.

use klamm_model::raft::{LogEntry, MetaKind};
use klamm_model::{Instant, LogIndex};

use super::Replica;
use crate::consensus::StepOutput;
use crate::envelope::{EntryId, Envelope, PeerMessage};
use crate::inbox::Inbox;
use crate::{Effect, Members, Position};

impl Replica {
    pub(super) fn receive(
        &mut self,
        now: Instant,
        envelope: Envelope,
        entries: Vec<LogEntry>,
        effects: &mut Vec<Effect>,
    ) {
        if !entries_match(&envelope, &entries) {
            return;
        }
        if Inbox::needs_durable_vote(&envelope.message) && !self.persistence.is_vote_durable() {
            return self.inbox.hold(envelope);
        }
        self.learn_commit(&envelope.message);
        if !self.may_receive(&envelope) {
            return self.ask_candidate(&envelope, effects);
        }
        let headers = entries.iter().map(|entry| (entry.index(), entry.term()));
        self.consensus.receive(&envelope, headers);
        self.append_received(entries, effects);
        if envelope.term == self.consensus.term() && self.consensus.is_leader() {
            self.peers.heard(envelope.from, now);
        }
        match &envelope.message {
            PeerMessage::Recovering { life } => {
                return self.answer_recovering(envelope.from, *life, effects);
            }
            PeerMessage::Holds {
                life,
                last,
                configuration,
                ..
            } => self.note_holds(envelope.from, *life, *last, configuration, effects),
            PeerMessage::CatchUpTo { life, .. } => self.note_guarantor(&envelope, *life),
            _ => {}
        }
        // Messages with an older term were dropped, and newer ones have raised this replica's term.
        if envelope.term != self.consensus.term() {
            return;
        }
        match envelope.message {
            PeerMessage::Written { through } if self.consensus.is_leader() => {
                self.peer_wrote(envelope.from, through);
            }
            PeerMessage::Accepted { through, commit } if self.consensus.is_leader() => {
                self.peer_wrote(envelope.from, through);
                self.peers.knows_commit(envelope.from, commit);
            }
            PeerMessage::HeartbeatResponse { commit, .. } if self.consensus.is_leader() => {
                self.peers.knows_commit(envelope.from, commit);
                self.note_sleep_fields(&envelope);
            }
            PeerMessage::Append { flush, .. } => {
                self.note_leader_visible(&envelope);
                self.flush_wanted |= flush;
            }
            PeerMessage::TakeCopy { unless } => self.take_copy(envelope.from, unless, effects),
            PeerMessage::Heartbeat { .. } => {
                self.note_leader_visible(&envelope);
                self.note_sleep_fields(&envelope);
            }
            PeerMessage::CatchUpTo { life, through } => self.catch_up_to(life, through),
            _ => {}
        }
    }

    /// Accepts the commit of any message. Committed entries stay committed in every term, but
    /// raft-rs ignores messages with older terms. A replica that has left the group knows that, but
    /// does not stand for election. The remaining members may need no vote from it, and have no
    /// other way to learn that it has left.
    fn learn_commit(&mut self, message: &PeerMessage) {
        if let PeerMessage::VoteRequest { commit, .. }
        | PeerMessage::VoteResponse { commit, .. }
        | PeerMessage::Holds { commit, .. } = message
        {
            self.consensus.learn_commit(*commit);
        }
    }

    fn note_leader_visible(&mut self, leader: &Envelope) {
        let (term, visible) = &mut self.leader_visible;
        *visible = match *term == leader.term {
            true => leader.visible.max(*visible),
            false => leader.visible,
        };
        *term = leader.term;
    }

    /// Appends those of the received entries that raft-rs considers new.
    fn append_received(&mut self, mut entries: Vec<LogEntry>, effects: &mut Vec<Effect>) {
        if entries.is_empty() {
            return;
        }
        while let Some(ready) = self.consensus.next_ready() {
            if let Some(&(first, _)) = ready.entries.first() {
                let known = entries.iter().take_while(|entry| entry.index() < first);
                entries.drain(..known.count());
                self.replace(first, &ready, std::mem::take(&mut entries), effects);
            }
            self.process_ready(ready, effects);
        }
    }

    /// Appends `entries`, and removes existing entries from the first of them on.
    fn replace(
        &mut self,
        first: LogIndex,
        ready: &StepOutput,
        entries: Vec<LogEntry>,
        effects: &mut Vec<Effect>,
    ) {
        let expected = ready.entries.iter().copied();
        let received = entries.iter().map(|entry| (entry.index(), entry.term()));
        assert!(
            expected.eq(received),
            "raft-rs accepts the received entries"
        );
        if first <= self.last().index {
            let end = Position {
                index: LogIndex(first.0 - 1),
                offset: entries[0].base_offset(),
            };
            self.truncate(end, effects);
        }
        for entry in entries {
            self.push(entry);
        }
    }

    /// Truncates the log to `end`, because the entries after it conflict with the leader's.
    fn truncate(&mut self, end: Position, effects: &mut Vec<Effect>) {
        let from = end.index.next();
        assert!(
            from > self.commit.index,
            "committed entries are never truncated"
        );
        let lost_visible = from <= self.visible.index;
        if lost_visible {
            self.visible = end;
        }
        self.positions.truncate(end);
        if self.configurations.truncate(end.index) {
            self.change_electorate();
        }
        self.archives.truncate(end.index);
        self.log_starts.truncate(end.index);
        self.written.truncate(end.index);
        self.persistence.truncate(end.index);
        self.outbox.truncate(end.index);
        if self.write_queue.truncate(end.index) {
            effects.push(Effect::Truncate {
                from,
                end: end.offset,
                lost_visible,
            });
        }
    }

    /// Whether this follower has heard of a higher high watermark than its own.
    pub fn lacks_visible_entries(&self) -> bool {
        let (term, visible) = self.leader_visible;
        term == self.consensus.term() && visible > self.visible.index
    }

    /// The leader's high watermark, limited to the part of this log that is known to agree with the
    /// leader's.
    pub(super) fn visible_at_leader(&self) -> LogIndex {
        let term = self.consensus.term();
        match self.leader_visible {
            (of, visible) if of == term => visible.min(self.outbox.agreed(term)),
            _ => LogIndex::ZERO,
        }
    }
}

/// Whether the received entries are valid and match the message: without gaps, and with terms that
/// never decrease. They come from another broker.
fn entries_match(envelope: &Envelope, entries: &[LogEntry]) -> bool {
    let PeerMessage::Append {
        previous, count, ..
    } = envelope.message
    else {
        return entries.is_empty();
    };
    let mut end: (EntryId, Option<_>) = (previous, None);
    let follows = |entry: &LogEntry| {
        let (last, offset) = end;
        let fits = entry.index() == last.index.next()
            && entry.term() >= last.term
            && offset.is_none_or(|offset| entry.base_offset() == offset)
            && is_decodable(entry);
        end = (EntryId::of(entry), Some(entry.next_offset()));
        fits
    };
    entries.len() == count as usize && entries.iter().all(follows)
}

/// Whether the content of an entry can be decoded.
fn is_decodable(entry: &LogEntry) -> bool {
    match entry {
        LogEntry::Meta(entry) => match &entry.kind {
            MetaKind::Noop | MetaKind::Archive(_) => true,
            MetaKind::LogStart(offset) => *offset <= entry.at_offset,
            MetaKind::Membership(bytes) => Members::decode(bytes).is_ok(),
        },
        LogEntry::Records(_) => true,
    }
}

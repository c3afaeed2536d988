//! Holds messages back until everything they depend on is durable.
//!
//! | message | waits for |
//! |---|---|
//! | vote request | the fsync of the whole log, because a candidate must not lose its last entries |
//! | `Written` | journal, and the write of the log up to `through` |
//! | `Accepted` | journal, and the fsync of the log up to `through` |
//! | `Append` | journal, and the effects that append its entries: a batch waits for earlier entries in the journal |
//! | others | vote, because they may contain a new term or a vote |
//!
//! *Vote* is the term and vote in the journal. Entries in the journal can wait much longer, until a
//! full disk has room again.
//!
//! A vote request promises nothing about the candidate's own vote, which counts only once it is durable
//! ([`inbox`](crate::inbox)). Only a leader's chosen successor waits for that, so that a hanging disk there deposes nobody.
//!
//! Only the furthest acknowledgement matters. So there is only one, which advances as log and
//! journal do.

use std::collections::VecDeque;

use klamm_model::{LogIndex, Term};

use crate::election::ELECTION_TICKS;
use crate::envelope::{Envelope, PeerMessage};
use crate::persistence::Persistence;
use crate::{Effect, JournalTicket, ReplicaId};

/// The messages held back. Messages of the same kind are sent in order.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    /// Vote requests. On a full disk they can wait forever, so no other message waits behind them.
    vote_requests: VecDeque<HeldMessage>,
    /// Appends. Heartbeats do not wait behind them: during a slow fsync of the journal, the followers would elect
    /// another leader.
    appends: VecDeque<HeldMessage>,
    others: VecDeque<HeldMessage>,
    acknowledgement: Option<Acknowledgement>,
    /// The ticks since the last moment in which no append was held.
    blocked_ticks: usize,
}

#[derive(Debug)]
struct HeldMessage {
    envelope: Envelope,
    durable_through: LogIndex,
    /// The last entry that the message refers to.
    released_through: LogIndex,
    journal: JournalTicket,
}

/// The part of the log that agrees with the leader's, and the part that the leader knows about.
#[derive(Debug)]
struct Acknowledgement {
    /// The message that is sent when everything is durable.
    envelope: Envelope,
    through: LogIndex,
    commit: LogIndex,
    journal: JournalTicket,
    written_sent: LogIndex,
    durable_sent: LogIndex,
    /// Whether the leader waits for an answer, even if it contains nothing new.
    reply_due: bool,
}

impl Outbox {
    /// Further messages are dropped. For Raft that looks like an unreliable network.
    const HELD_MAX: usize = 1_024;

    /// Adds a message. `last` is the end of the log at this time, and `leader` the leader that this
    /// replica follows.
    pub(crate) fn push(
        &mut self,
        envelope: Envelope,
        leader: Option<ReplicaId>,
        last: LogIndex,
        persistence: &Persistence,
    ) {
        let journal = persistence.journal_issued();
        // raft-rs sends the same kind of message to a deposed leader, only to tell it the new term.
        if let PeerMessage::Accepted { through, commit } = envelope.message
            && leader == Some(envelope.to)
        {
            return self.acknowledge(envelope, through, commit, journal);
        }
        let (queue, durable_through, journal) = match envelope.message {
            PeerMessage::VoteRequest { transfer: true, .. } => {
                (&mut self.vote_requests, last, persistence.vote())
            }
            PeerMessage::VoteRequest { .. } => {
                (&mut self.vote_requests, last, JournalTicket::default())
            }
            PeerMessage::Append { .. } => (&mut self.appends, LogIndex::ZERO, journal),
            _ => (&mut self.others, LogIndex::ZERO, persistence.vote()),
        };
        if queue.len() < Self::HELD_MAX {
            queue.push_back(HeldMessage {
                released_through: last_referenced(&envelope),
                envelope,
                durable_through,
                journal,
            });
        }
    }

    fn acknowledge(
        &mut self,
        envelope: Envelope,
        through: LogIndex,
        commit: LogIndex,
        journal: JournalTicket,
    ) {
        let same_leader = |own: &&mut Acknowledgement| {
            (own.envelope.term, own.envelope.to) == (envelope.term, envelope.to)
        };
        match self.acknowledgement.as_mut().filter(same_leader) {
            Some(own) => {
                own.through = own.through.max(through);
                own.commit = own.commit.max(commit);
                own.journal = journal;
                own.reply_due = true;
            }
            None => {
                self.acknowledgement = Some(Acknowledgement {
                    envelope,
                    through,
                    commit,
                    journal,
                    written_sent: LogIndex::ZERO,
                    durable_sent: LogIndex::ZERO,
                    reply_due: true,
                });
            }
        }
    }

    /// The last entry up to which the log agrees with the leader of `term`, as far as known.
    pub(crate) fn agreed(&self, term: Term) -> LogIndex {
        let own = self.acknowledgement.as_ref();
        own.filter(|own| own.envelope.term == term)
            .map_or(LogIndex::ZERO, |own| own.through)
    }

    /// Counts the time for which appends have been held.
    pub(crate) fn tick(&mut self) {
        self.blocked_ticks = match self.appends.is_empty() {
            true => 0,
            false => self.blocked_ticks.saturating_add(1),
        };
    }

    /// Whether appends have been waiting for the journal for an election timeout.
    pub(crate) fn is_blocked(&self) -> bool {
        self.blocked_ticks >= ELECTION_TICKS && !self.appends.is_empty()
    }

    /// Whether a message waits for an fsync of the log.
    pub(crate) fn wants_flush(&self, persistence: &Persistence) -> bool {
        let waits = |held: &HeldMessage| held.durable_through > persistence.durable();
        self.vote_requests.iter().any(waits)
    }

    /// Sends the messages that no longer have to wait. `released` is the last entry passed to the
    /// driver, and `written` the last one that can be read back. Messages of terms before `term`
    /// are dropped: recipients would ignore them, and they may refer to entries that no longer
    /// exist.
    pub(crate) fn release(
        &mut self,
        term: Term,
        (released, written): (LogIndex, LogIndex),
        persistence: &Persistence,
        effects: &mut Vec<Effect>,
    ) {
        for queue in [&mut self.vote_requests, &mut self.appends, &mut self.others] {
            while let Some(oldest) = queue.front() {
                let is_current = oldest.envelope.term >= term;
                let waits = oldest.durable_through > persistence.durable()
                    || oldest.released_through > released
                    || !persistence.has_journaled(oldest.journal);
                if is_current && waits {
                    break;
                }
                let held = queue.pop_front().expect("there is a front");
                if is_current {
                    effects.push(Effect::Send(held.envelope));
                }
            }
        }
        self.acknowledgement.take_if(|own| own.envelope.term < term);
        if let Some(own) = &mut self.acknowledgement
            && persistence.has_journaled(own.journal)
        {
            own.release(written, persistence.durable(), effects);
        }
    }

    /// Called when the log is truncated to `last`. Drops vote requests that relied on removed
    /// entries, because there is a leader now.
    pub(crate) fn truncate(&mut self, last: LogIndex) {
        self.vote_requests
            .retain(|held| held.durable_through <= last);
    }
}

impl Acknowledgement {
    fn release(&mut self, written: LogIndex, durable: LogIndex, effects: &mut Vec<Effect>) {
        let durable = durable.min(self.through);
        let written = written.min(self.through);
        if durable > self.durable_sent || self.reply_due && durable == self.through {
            self.durable_sent = durable;
            self.written_sent = self.written_sent.max(durable);
            self.reply_due = durable < self.through;
            effects.push(self.reply(PeerMessage::Accepted {
                through: durable,
                commit: self.commit,
            }));
        }
        if written > self.written_sent {
            self.written_sent = written;
            effects.push(self.reply(PeerMessage::Written { through: written }));
        }
    }

    fn reply(&self, message: PeerMessage) -> Effect {
        Effect::Send(Envelope {
            message,
            ..self.envelope.clone()
        })
    }
}

/// The last entry that a message refers to.
fn last_referenced(envelope: &Envelope) -> LogIndex {
    match envelope.message {
        PeerMessage::Append {
            previous, count, ..
        } => LogIndex(previous.index.0 + u64::from(count)),
        _ => LogIndex::ZERO,
    }
}

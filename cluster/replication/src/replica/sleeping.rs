//! Falling asleep and waking up.
//!
//! An idle group sleeps. When nothing has happened for a while, and all followers have written,
//! committed and shown everything that the leader has:
//!
//! 1. The leader offers sleep with its heartbeats.
//! 2. A follower that is idle too stops its clock, and reports that in its answer.
//! 3. When all followers have answered, the leader stops its clock too.
//!
//! Any other event wakes a replica. Its clock and the heartbeats then continue.
//!
//! - A follower sleeps only under the leader of its term. So before there can be a leader of
//!   another term, the follower wakes the others, or they wake it.
//! - Answers may be lost, late or outdated. The leader then keeps offering sleep; a leader that is
//!   awake wakes its followers with each heartbeat; and a follower that is awake while its leader
//!   sleeps asks for votes after a timeout, which wakes the leader.
//! - A leader wakes when the broker of any other replica is lost or restarts. A follower wakes when
//!   this happens to the broker of its leader.

use klamm_model::{Instant, LogIndex};

use super::Replica;
use crate::envelope::{Envelope, PeerMessage};
use crate::{Effect, Event, ReplicaId};

impl Replica {
    /// Whether this replica sleeps: it waits neither for a time nor for a message.
    pub fn is_asleep(&self) -> bool {
        self.sleep.is_asleep()
    }

    /// Wakes this replica, or keeps it awake, if the event requires that.
    pub(super) fn notice_disturbance(&mut self, now: Instant, event: &Event) {
        if self.disturbs(event) && self.sleep.disturb() {
            self.wake(now);
        }
    }

    fn disturbs(&self, event: &Event) -> bool {
        match event {
            Event::Received(envelope, _) => !self.is_part_of_sleep(envelope),
            Event::PeerRestarted(peer) | Event::LeaderUnreachable { leader: peer, .. } => {
                self.consensus.is_leader() || self.consensus.leader() == Some(*peer)
            }
            Event::Start
            | Event::Propose { .. }
            | Event::ChangeMembers(_)
            | Event::Archive(_)
            | Event::RaiseLogStart(_)
            | Event::Resign
            | Event::TransferLeadership(_)
            | Event::Announce => true,
            // Before falling asleep, everything was written and fsynced, so all entries are visible
            // under any rule.
            Event::Written { .. }
            | Event::Synced { .. }
            | Event::JournalSynced(_)
            | Event::SentThrough { .. }
            | Event::Relayed { .. }
            | Event::NotSent { .. }
            | Event::EntriesLoaded(_)
            | Event::HeldBack { .. }
            | Event::SendAgain(_)
            | Event::LogBegins { .. }
            | Event::VisibleWhen(_)
            | Event::Tick => false,
        }
    }

    /// Whether a message belongs to the steps of falling asleep.
    fn is_part_of_sleep(&self, envelope: &Envelope) -> bool {
        let is_current = envelope.term == self.consensus.term();
        match envelope.message {
            PeerMessage::Heartbeat { sleep, .. } => {
                sleep && is_current && self.consensus.leader() == Some(envelope.from)
            }
            PeerMessage::HeartbeatResponse { asleep, .. } => {
                is_current && (asleep || !self.is_asleep())
            }
            _ => false,
        }
    }

    fn wake(&mut self, now: Instant) {
        // The brokers of all members were connected during the sleep.
        self.peers.heard_all(now);
        self.consensus.restart_election_timeout();
        self.next_tick = None;
    }

    /// Ends a sleep after its longest duration. A leader then offers sleep again, and a follower
    /// waits for a heartbeat.
    pub(super) fn end_longest_sleep(&mut self, now: Instant) {
        if !self.is_asleep() {
            return;
        }
        self.wake(now);
        match self.consensus.is_leader() {
            true => self.sleep.wake_briefly(),
            false => drop(self.sleep.disturb()),
        }
    }

    /// Counts the ticks during which a leader was idle.
    pub(super) fn count_idle_ticks(&mut self) {
        if !self.is_leading() {
            return;
        }
        match self.is_idle() && self.followers_have(self.last().index) {
            true => self.sleep.count_idle_tick(),
            false => drop(self.sleep.disturb()),
        }
    }

    /// Processes the sleep fields of a message: the sender may have fallen asleep, or may allow
    /// this replica to.
    pub(super) fn note_sleep_fields(&mut self, envelope: &Envelope) {
        let Envelope { from, visible, .. } = *envelope;
        match envelope.message {
            PeerMessage::Heartbeat {
                sleep: true,
                commit,
            } => {
                let last = self.last().index;
                if commit == last && visible == last && self.consensus.leader() == Some(from) {
                    self.sleep_offered = true;
                }
            }
            PeerMessage::HeartbeatResponse {
                asleep: true,
                commit,
            } if commit == self.last().index => self.sleep.accepted_by(from),
            _ => {}
        }
    }

    /// Falls asleep if nothing keeps this replica awake.
    pub(super) fn fall_asleep_when_due(&mut self, now: Instant) {
        let offered = std::mem::take(&mut self.sleep_offered);
        let due = match self.consensus.is_leader() {
            true => self.sleep.is_offering() && self.all_accepted_the_offer(),
            false => offered,
        };
        if due && self.is_idle() {
            self.sleep.fall_asleep();
            self.next_tick = Some(now + self.sleep.max_sleep(self.consensus.is_leader()));
        }
    }

    fn all_accepted_the_offer(&self) -> bool {
        let mut others = self.peers.written();
        others.all(|(peer, _)| self.sleep.is_accepted_by(peer))
    }

    /// Whether all entries of this log are durable, committed and visible, and nothing is in
    /// progress.
    fn is_idle(&self) -> bool {
        let last = self.last().index;
        last > LogIndex::ZERO
            && self.commit.index == last
            && self.visible.index == last
            && self.persistence.len() == 0
            && self.persistence.durable() == last
            && self.recovery.is_none()
            && !self.configurations.is_changing()
            && !self.members().is_joint()
            && !self.consensus.is_transferring()
    }

    /// Whether all other members are known to have fsynced the log up to `last`.
    fn followers_have(&self, last: LogIndex) -> bool {
        let mut others = self.peers.written();
        others.all(|(peer, _)| self.consensus.matched(peer) == Some(last))
    }

    /// Sets the sleep fields of a message: whether this replica offers sleep, or is asleep.
    pub(super) fn set_sleep_fields(&self, message: &mut PeerMessage) {
        match message {
            PeerMessage::Heartbeat { sleep, commit } => {
                *sleep = self.sleep.is_offering() && *commit == self.last().index;
            }
            PeerMessage::HeartbeatResponse { asleep, .. } => *asleep = self.is_asleep(),
            _ => {}
        }
    }

    /// The last messages of a replica that is about to stop, so that the other replicas do not
    /// continue to sleep: heartbeats from a leader, or an answer to the leader.
    pub fn farewell(&self) -> Vec<Effect> {
        let commit = LogIndex::ZERO;
        let (to, message): (Vec<ReplicaId>, _) = match self.consensus.is_leader() {
            true => (
                self.peers.written().map(|(peer, _)| peer).collect(),
                PeerMessage::Heartbeat {
                    commit,
                    sleep: false,
                },
            ),
            false => (
                self.consensus.leader().into_iter().collect(),
                PeerMessage::HeartbeatResponse {
                    commit,
                    asleep: false,
                },
            ),
        };
        to.into_iter()
            .map(|to| self.send_to(to, message.clone()))
            .collect()
    }
}

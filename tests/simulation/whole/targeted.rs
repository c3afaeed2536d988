//! Faults at the worst moments. The difficult cases in Raft and in the log require a certain order
//! of events, which rarely occurs with random faults.
//!
//! In some simulations, a leader is isolated from the other brokers soon after its election, while
//! clients can still reach it. It is reconnected as soon as another one leads. It then has batches
//! that no other broker has, and truncates them. During that it may crash, lose power a moment
//! later, or become leader again before its producers have found another one.
//!
//! In simulations with an operator, any step of a drain, a repair or a removal may be followed by a
//! fault of a broker that takes part in it.

use std::rc::Rc;

use klamm_data_plane::peer::Group;

use super::rules::broker_id;
use super::world::World;

/// A fault of one broker.
#[derive(Clone, Copy, Debug)]
enum TargetedFault {
    Isolate,
    Reconnect,
    Kill,
    LosePower,
    LeadAgain(Group),
}

/// How long a leader leads at most before it is isolated.
const LEADING_MS: u64 = 400;
/// How long an isolated leader hears nothing from its successor at most.
const BEHIND_MS: u64 = 400;
/// How long a broker is isolated at most.
const ISOLATED_MS: u64 = 4_000;
/// Number of disk operations within which a log is truncated.
const OPERATIONS: u64 = 12;

impl World {
    fn targets_leaders(&self) -> bool {
        self.pace.targets_leaders && !self.is_healed.get()
    }

    fn schedule_fault(self: &Rc<Self>, place: usize, within_ms: u64, fault: TargetedFault) {
        let life = self.hosts[place].life.get();
        self.after(self.millis(0, within_ms), move |world| {
            world.inject(place, life, fault);
        });
    }

    /// Called when a broker becomes the leader of a group.
    pub(super) fn target_new_leader(self: &Rc<Self>, place: usize) {
        match self.network.isolated.get() {
            _ if !self.targets_leaders() => {}
            Some(isolated) if isolated != place => {
                self.schedule_fault(isolated, BEHIND_MS, TargetedFault::Reconnect);
            }
            Some(_) => {}
            None => self.schedule_fault(place, LEADING_MS, TargetedFault::Isolate),
        }
    }

    /// Called when a broker is no longer the leader of a group.
    pub(super) fn target_deposed_leader(&self, place: usize) {
        if self.targets_leaders() && self.one_in(6) {
            self.crash_within(place, OPERATIONS);
        }
    }

    /// Called when a broker has truncated entries that the other replicas do not have.
    pub(super) fn target_truncated_log(self: &Rc<Self>, place: usize, group: Group) {
        match self.below(4) {
            _ if !self.targets_leaders() => {}
            0 => self.schedule_fault(place, 6, TargetedFault::LosePower),
            1 | 2 => self.schedule_fault(place, 6, TargetedFault::LeadAgain(group)),
            _ => {}
        }
    }

    /// Called when a broker takes part in a step of an operation.
    pub(super) fn target_step(self: &Rc<Self>, place: usize) {
        let fault = self.any_of(&[
            TargetedFault::Kill,
            TargetedFault::LosePower,
            TargetedFault::Isolate,
        ]);
        // Some strike before any message has left, others when the next step is under way.
        self.schedule_fault(place, self.any_of(&[1, 30, 500]), fault);
    }

    fn inject(self: &Rc<Self>, place: usize, life: u64, fault: TargetedFault) {
        let is_same = self.hosts[place].life.get() == life && self.is_in_use(place);
        let isolated = &self.network.isolated;
        match fault {
            _ if self.is_healed.get() => {}
            TargetedFault::Isolate if is_same && isolated.get().is_none() => {
                self.count("cuts");
                self.note(format!("{}: is isolated", place + 1));
                isolated.set(Some(place));
                // The others notice at once, and elect a successor while clients still write here.
                self.reset_peer_connections(place);
                self.schedule_fault(place, ISOLATED_MS, TargetedFault::Reconnect);
            }
            TargetedFault::Reconnect if isolated.get() == Some(place) => {
                self.note(format!("{}: is reconnected", place + 1));
                self.network.heal();
            }
            TargetedFault::Kill if is_same => self.kill(place),
            TargetedFault::LosePower if is_same => self.lose_power(place),
            TargetedFault::LeadAgain(group) if is_same => self.have_lead(group, place),
            _ => {}
        }
    }

    /// Has the current leader of a group hand over to a broker.
    pub(super) fn have_lead(&self, group: Group, to: usize) {
        if let Some(leader) = self.leader_of(group).filter(|leader| *leader != to) {
            self.count("leaderships handed over");
            self.note(format!(
                "{}: is asked to hand over to {}",
                leader + 1,
                to + 1
            ));
            let hand_over = async move |broker: klamm_broker::server::SimulatedBroker| {
                broker.shard().hand_over(group, broker_id(to));
            };
            drop(self.at_broker(leader, hand_over));
        }
    }
}

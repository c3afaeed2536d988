//! The steps of operations: counts them, and lets faults follow them.
//!
//! Only steps that are taken while there are faults count. A test that never reaches one proves
//! nothing about it.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use klamm_metadata::{Duty, MetadataImage};
use klamm_model::{BrokerId, Offset};
use klamm_operations::Goal;

use super::super::rules::place_of;
use super::super::world::World;

/// A step of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) enum Transition {
    /// A broker has registered with a cluster that has topics.
    Joined,
    /// A broker gets no new replicas, or no leaderships either.
    Cordoned,
    DrainBegun,
    Undrained,
    /// A draining broker has given up its last replica.
    Drained,
    /// A broker that is lost or removed is no longer a replica of any partition.
    Repaired,
    /// A broker was removed at the end of its drain.
    Left,
    RemovedEmpty,
    RemovedWithReplicas,
    /// A removal was refused, because partitions need the broker.
    RemovalRefused,
    /// The operator was told that a request is rejected.
    Rejected,
    BalancingBegun,
    BalancingEnded,
    /// A round has started moves with this goal.
    Move(Goal),
    JointConfiguration,
}

impl Transition {
    /// The transitions that have to occur in a normal run. Moves for racks are too rare.
    pub(in super::super) const EXPECTED: [Self; 19] = [
        Self::Joined,
        Self::Cordoned,
        Self::DrainBegun,
        Self::Undrained,
        Self::Drained,
        Self::Repaired,
        Self::Left,
        Self::RemovedEmpty,
        Self::RemovedWithReplicas,
        Self::RemovalRefused,
        Self::Rejected,
        Self::BalancingBegun,
        Self::BalancingEnded,
        Self::Move(Goal::Repair),
        Self::Move(Goal::Drain),
        Self::Move(Goal::Disk),
        Self::Move(Goal::Balance),
        Self::Move(Goal::Leaders),
        Self::JointConfiguration,
    ];
}

/// How often each transition has occurred.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct Transitions(BTreeMap<Transition, u64>);

impl Transitions {
    pub(super) fn count(&mut self, transition: Transition) {
        *self.0.entry(transition).or_default() += 1;
    }

    pub(in super::super) fn of(&self, transition: Transition) -> u64 {
        self.0.get(&transition).copied().unwrap_or(0)
    }

    pub(in super::super) fn sum<'a>(all: impl Iterator<Item = &'a Self>) -> Self {
        let mut sum = Self::default();
        for (transition, count) in all.flat_map(|transitions| &transitions.0) {
            *sum.0.entry(*transition).or_default() += count;
        }
        sum
    }
}

impl fmt::Display for Transitions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl World {
    /// Called when a broker has applied records of the metadata.
    pub(in super::super) fn notice_transitions(
        self: &Rc<Self>,
        by: usize,
        offset: Offset,
        image: Arc<MetadataImage>,
    ) {
        if Some(offset) <= self.operator.applied.get() {
            return;
        }
        self.operator.applied.set(Some(offset));
        super::super::interruption::note_metadata_change(by);
        let before = self.operator.image.replace(image.clone());
        match (before.is_balancing(), image.is_balancing()) {
            (false, true) => self.passed(Transition::BalancingBegun, by),
            (true, false) => self.passed(Transition::BalancingEnded, by),
            _ => {}
        }
        for broker in 0..self.hosts.len() {
            let id = super::broker_id(broker);
            if let Some(transition) = self.transition_of(id, &before, &image) {
                self.passed(transition, self.any_of(&[broker, by]));
            }
        }
    }

    fn transition_of(
        &self,
        id: BrokerId,
        before: &MetadataImage,
        after: &MetadataImage,
    ) -> Option<Transition> {
        let [held, holds] = [before, after].map(|image| holds_replicas(image, id));
        let old = before.duty(id);
        let new = after.duty(id);
        let is_gone = after.is_removed(id) || !self.is_in_use(place_of(id));
        match (before.broker(id).is_some(), after.broker(id).is_some()) {
            (false, true) => after.topics().next().map(|_| Transition::Joined),
            (true, false) if holds => Some(Transition::RemovedWithReplicas),
            (true, false) if old == Duty::Leaves => Some(Transition::Left),
            (true, false) => Some(Transition::RemovedEmpty),
            _ if held && !holds && is_gone => Some(Transition::Repaired),
            _ if held && !holds && new.drains() => Some(Transition::Drained),
            _ if !old.drains() && new.drains() => Some(Transition::DrainBegun),
            _ if old.drains() && !new.drains() => Some(Transition::Undrained),
            _ => (old == Duty::Full && new != old).then_some(Transition::Cordoned),
        }
    }

    /// Counts a transition. Sometimes a fault follows at a broker that takes part in it.
    pub(in super::super) fn passed(self: &Rc<Self>, transition: Transition, broker: usize) {
        if !self.rules.is_operated {
            return;
        }
        self.note(format!("{}: {transition:?}", broker + 1));
        if !self.is_healed.get() {
            self.operator.transitions.borrow_mut().count(transition);
            if self.one_in(self.operator.fault_one_in.get()) {
                self.target_step(broker);
            }
        }
    }
}

/// Whether a partition lists the broker.
pub(super) fn holds_replicas(image: &MetadataImage, broker: BrokerId) -> bool {
    let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.replica_on(broker).is_some())
}

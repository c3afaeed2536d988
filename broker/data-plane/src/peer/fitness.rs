//! Replicas that should not lead, as reported by the brokers that hold them. The causes are in
//! `shard::withdrawal`.
//!
//! Each broker sends the whole list to all others whenever it changes, and whenever it connects.
//! Brokers whose version does not send a list count as fit.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_model::{BrokerId, PartitionIndex, TopicId};

use super::Peers;
use super::wire::Group;

/// How badly a replica is suited to lead; later variants are worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unfitness {
    /// The replica can lead and vote, but others are better leaders.
    StepsDown,
    /// The replica's disk does not respond, so it may be unable even to vote.
    Hangs,
    /// The replica is offline. If it led, its followers have to elect another leader.
    Offline,
}

/// The replicas of one broker that should not lead.
pub(crate) type UnfitReplicas = BTreeMap<Group, Unfitness>;

/// The lists of all brokers, including this one.
#[derive(Debug, Default)]
pub(super) struct Fitness(RefCell<BTreeMap<BrokerId, Rc<UnfitReplicas>>>);

impl Fitness {
    pub(super) fn of(&self, broker: BrokerId) -> Rc<UnfitReplicas> {
        self.0.borrow().get(&broker).cloned().unwrap_or_default()
    }

    /// Replaces the list of a broker's replicas that should not lead. Returns the previous list.
    pub(super) fn replace(&self, broker: BrokerId, unfit: UnfitReplicas) -> Rc<UnfitReplicas> {
        let before = match unfit.is_empty() {
            true => self.0.borrow_mut().remove(&broker),
            false => self.0.borrow_mut().insert(broker, Rc::new(unfit)),
        };
        before.unwrap_or_default()
    }
}

impl Peers {
    /// The brokers whose replica of a partition should not lead.
    pub(crate) fn unfit_for(&self, group: Group) -> Vec<BrokerId> {
        let all = self.fitness.0.borrow();
        let unfit = all.iter().filter(|(_, unfit)| unfit.contains_key(&group));
        unfit.map(|(broker, _)| *broker).collect()
    }

    /// Replaces the list of a broker's replicas that should not lead, as that broker has reported
    /// it. Returns the previous list.
    pub(crate) fn update_unfit(
        &self,
        broker: BrokerId,
        replicas: UnfitReplicas,
    ) -> Rc<UnfitReplicas> {
        self.fitness.replace(broker, replicas)
    }

    /// Why a broker's replica of a partition should not lead; `None` if it can.
    pub(crate) fn unfit(&self, broker: BrokerId, group: Group) -> Option<Unfitness> {
        let fitness = self.fitness.0.borrow();
        fitness.get(&broker)?.get(&group).copied()
    }

    /// Whether a broker is reachable, and its replica is not offline.
    pub fn is_serving(&self, broker: BrokerId, group: Group) -> bool {
        self.is_alive(broker) && self.unfit(broker, group) != Some(Unfitness::Offline)
    }

    /// Whether a broker is reachable, and has not reported a disk that hangs.
    pub(crate) fn has_responsive_disks(&self, broker: BrokerId) -> bool {
        let unfit = self.fitness.of(broker);
        self.is_alive(broker) && !unfit.values().any(|why| *why == Unfitness::Hangs)
    }

    /// Whether a broker is reachable, and has not reported that its replica should not lead.
    pub fn can_lead(&self, broker: BrokerId, group: Group) -> bool {
        self.is_alive(broker) && self.unfit(broker, group).is_none()
    }

    /// The replicas of a topic that are offline, by partition and broker.
    pub(crate) fn failed_replicas(&self, topic_id: TopicId) -> Vec<(PartitionIndex, BrokerId)> {
        let fitness = self.fitness.0.borrow();
        let all = fitness.iter().flat_map(|(broker, unfit)| {
            let replicas = unfit.iter().map(|(group, why)| (*group, *why));
            replicas.map(|(group, why)| (*broker, group, why))
        });
        let failed =
            all.filter(|(_, group, why)| group.topic_id == topic_id && *why == Unfitness::Offline);
        failed
            .map(|(broker, group, _)| (group.partition, broker))
            .collect()
    }

    /// Notes which replicas on this broker should not lead. If the list has changed, the next
    /// [`flush`](Self::flush) sends it to all other brokers.
    pub(crate) fn tell_unfit(&self, unfit: UnfitReplicas) {
        let own = self.own.broker;
        if *self.fitness.of(own) == unfit {
            return;
        }
        for link in self.links.borrow().values() {
            link.send_unfit(&unfit);
        }
        self.fitness.replace(own, unfit);
    }
}

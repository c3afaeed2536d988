//! The rate limits for copies of logs: Kafka's (KIP-73), and the one for all reassignments.

use std::sync::Arc;

use klamm_metadata::topic_config::ThrottledReplicas;
use klamm_settings::ThrottleConfig;

use super::Shard;
use crate::clock::Clock;
use crate::partition::Partition;
use crate::throttle::Throttle;

/// One limit for each direction, shared by all copies.
#[derive(Debug)]
pub struct CopyThrottles {
    sent: Arc<Throttle>,
    received: Arc<Throttle>,
    moved: Arc<Throttle>,
    between_dirs: Throttle,
}

impl CopyThrottles {
    pub(super) fn new(clock: Clock) -> Self {
        Self {
            sent: Arc::new(Throttle::new(clock)),
            received: Arc::new(Throttle::new(clock)),
            moved: Arc::new(Throttle::new(clock)),
            between_dirs: Throttle::new(clock),
        }
    }

    pub(super) fn set_rates(&self, rates: &ThrottleConfig) {
        self.sent.set_rate(rates.leader);
        self.received.set_rate(rates.follower);
        self.moved.set_rate(rates.moves);
        self.between_dirs.set_rate(rates.between_dirs);
    }

    /// The limit for copying logs between the log directories of this broker.
    pub fn between_dirs(&self) -> &Throttle {
        &self.between_dirs
    }
}

impl Shard {
    /// The limit for copies that other brokers make of a replica here; `None` if it is not
    /// throttled.
    pub fn leader_throttle(&self, partition: &Partition) -> Option<Arc<Throttle>> {
        self.throttle(
            partition,
            &partition.config().leader_throttled,
            &self.copy_throttles.sent,
        )
    }

    /// The limit for copies to a replica here; `None` if it is not throttled.
    pub fn follower_throttle(&self, partition: &Partition) -> Option<Arc<Throttle>> {
        self.throttle(
            partition,
            &partition.config().follower_throttled,
            &self.copy_throttles.received,
        )
    }

    /// The limit for the copy to a replica that a reassignment adds here, and the factor by which
    /// that copy may exceed it. A replica that only catches up is not limited.
    pub fn move_throttle(&self, partition: &Partition) -> Option<(Arc<Throttle>, usize)> {
        let image = self.image();
        let topic = image.topic_by_id(partition.topic_id())?;
        let wanted = topic.partition(partition.id().partition)?;
        // Until a repair is done, another failure may stop the partition.
        let is_repair = wanted.removing.iter().any(|id| !self.peers.is_alive(*id));
        let throttle = self.copy_throttles.moved.clone();
        let is_added = wanted.adding.contains(&self.node_id);
        is_added.then_some((throttle, if is_repair { 2 } else { 1 }))
    }

    /// Whether a copy of this partition's log only moves a replica, so that it can give way to other work.
    /// Otherwise the partition has too few replicas until the copy is done.
    pub fn is_planned_move(&self, partition: &Partition) -> bool {
        let image = self.image();
        let topic = image.topic_by_id(partition.topic_id());
        let wanted = topic.and_then(|topic| topic.partition(partition.id().partition));
        wanted.is_some_and(|wanted| {
            let mut holders = wanted.broker_ids();
            !wanted.adding.is_empty() && holders.all(|broker| self.peers.is_alive(broker))
        })
    }

    fn throttle(
        &self,
        partition: &Partition,
        throttled: &ThrottledReplicas,
        throttle: &Arc<Throttle>,
    ) -> Option<Arc<Throttle>> {
        let is_throttled = throttled.covers(partition.id().partition, self.node_id);
        is_throttled.then(|| throttle.clone())
    }
}

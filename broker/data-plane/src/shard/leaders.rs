//! The leaders of a topic's partitions, as reported to clients.

use std::collections::BTreeSet;
use std::rc::Rc;

use klamm_metadata::TopicImage;
use klamm_model::{BrokerId, PartitionIndex, TopicId};
use klamm_protocol::ErrorCode;

use super::Shard;
use crate::peer::Group;

/// The leaders and in-sync replicas of one topic's partitions, at one moment.
pub struct TopicLeaders {
    states: Vec<PartitionState>,
    alive: BTreeSet<BrokerId>,
    /// Offline replicas on reachable brokers.
    failed: Vec<(PartitionIndex, BrokerId)>,
    /// By partition, as their leaders reported.
    in_sync: Vec<Option<Rc<[BrokerId]>>>,
}

/// The leader of one partition.
#[derive(Clone, Copy)]
pub struct PartitionState {
    /// `LEADER_NOT_AVAILABLE` if the partition has no leader that can be reached.
    pub error: ErrorCode,
    /// The ID of the broker that leads, or -1.
    pub leader: i32,
    /// The epoch of the last known leader, or -1.
    pub leader_epoch: i32,
}

impl TopicLeaders {
    /// Collects what this broker knows about the topic now.
    pub fn of(shard: &Shard, topic: &TopicImage) -> Self {
        let states = topic
            .partition_indexes()
            .map(|index| PartitionState::of(shard, topic.id, index));
        let in_sync = topic.partition_indexes().map(|partition| {
            shard.peers.in_sync(Group {
                topic_id: topic.id,
                partition,
            })
        });
        Self {
            states: states.collect(),
            alive: shard.peers.alive(),
            failed: shard.peers.failed_replicas(topic.id),
            in_sync: in_sync.collect(),
        }
    }

    /// The leader of the partition with this number. A partition that does not exist has none.
    pub fn partition(&self, index: usize) -> PartitionState {
        let state = self.states.get(index);
        state.copied().unwrap_or(PartitionState::UNKNOWN)
    }

    /// The `replicas` that are in sync: the last leader named them, and they are reachable. If
    /// there is no leader and none of them is reachable, all that the last leader named stay in
    /// sync, as in Kafka: they have the acknowledged records.
    pub fn in_sync(&self, index: usize, replicas: &[BrokerId]) -> Vec<BrokerId> {
        let mut in_sync = replicas.to_vec();
        if let Some(Some(named)) = self.in_sync.get(index) {
            in_sync.retain(|broker| named.contains(broker));
        }
        let reached = self.with(index, &in_sync, |is_alive| is_alive);
        match reached.is_empty() && self.partition(index).leader < 0 {
            true => in_sync,
            false => reached,
        }
    }

    /// The `replicas` that are offline or on unreachable brokers.
    pub fn offline(&self, index: usize, replicas: &[BrokerId]) -> Vec<BrokerId> {
        match (self.partition(index).leader, replicas) {
            // Its broker may be reachable: then the log could not be opened.
            (-1, [lone]) => vec![*lone],
            _ => self.with(index, replicas, |is_alive| !is_alive),
        }
    }

    fn with(
        &self,
        index: usize,
        replicas: &[BrokerId],
        wanted: impl Fn(bool) -> bool,
    ) -> Vec<BrokerId> {
        let has_failed = |broker: BrokerId| {
            let mut failed = self.failed.iter();
            failed.any(|(partition, holder)| partition.0 as usize == index && *holder == broker)
        };
        let is_alive = |broker: &BrokerId| self.alive.contains(broker) && !has_failed(*broker);
        let replicas = replicas.iter().copied();
        replicas.filter(|broker| wanted(is_alive(broker))).collect()
    }
}

impl PartitionState {
    const UNKNOWN: Self = Self {
        error: ErrorCode::LeaderNotAvailable,
        leader: -1,
        leader_epoch: -1,
    };

    fn of(shard: &Shard, topic_id: TopicId, index: PartitionIndex) -> Self {
        let group = Group {
            topic_id,
            partition: index,
        };
        let Some(leader) = shard.peers.leader(group) else {
            return Self::UNKNOWN;
        };
        let leader_epoch = leader.epoch.0;
        let is_here = leader.broker == shard.node_id;
        let leads = match is_here {
            true => shard
                .hosted(group)
                .is_some_and(|partition| partition.driver().is_leader()),
            false => {
                shard.peers.is_serving(leader.broker, group) && !shard.peers.has_resigned(group)
            }
        };
        match leads {
            true => Self {
                error: ErrorCode::None,
                leader: leader.broker.0,
                leader_epoch,
            },
            false => Self {
                leader_epoch,
                ..Self::UNKNOWN
            },
        }
    }
}

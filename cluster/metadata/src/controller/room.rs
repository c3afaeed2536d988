//! The limits for new partitions: one for the cluster, and one for the replicas of each broker.

use std::collections::BTreeMap;

use klamm_model::BrokerId;

use super::Controller;
use crate::placement::Placement;
use crate::refusal::Refusal;

/// The number of partitions and replicas that a request may still add.
pub(super) struct Room {
    partitions: Usage,
    /// Only brokers that have a limit.
    replicas: BTreeMap<BrokerId, Usage>,
}

#[derive(Clone, Copy)]
struct Usage {
    count: usize,
    max: usize,
}

impl Usage {
    fn is_exceeded_by(self, more: usize) -> bool {
        more > self.max.saturating_sub(self.count)
    }
}

impl Room {
    /// Checks that new partitions with these replicas fit.
    pub(super) fn check(&self, partitions: &[Vec<BrokerId>]) -> Result<(), Refusal> {
        if self.partitions.is_exceeded_by(partitions.len()) {
            return Err(Refusal::PartitionsMax(self.partitions.max));
        }
        match self.overflowing(partitions) {
            Some(id) => Err(Refusal::ReplicasMax {
                broker: id.0,
                max: self.replicas[&id].max,
            }),
            None => Ok(()),
        }
    }

    /// Counts new partitions, whether they fit or not.
    pub(super) fn take(&mut self, partitions: &[Vec<BrokerId>]) {
        self.partitions.count += partitions.len();
        for broker in partitions.iter().flatten() {
            self.count_replica(*broker);
        }
    }

    fn count_replica(&mut self, broker: BrokerId) {
        if let Some(usage) = self.replicas.get_mut(&broker) {
            usage.count += 1;
        }
    }

    /// A broker that has no room for its replicas of these partitions.
    fn overflowing(&self, partitions: &[Vec<BrokerId>]) -> Option<BrokerId> {
        let added = |id| {
            partitions
                .iter()
                .filter(|replicas| replicas.contains(id))
                .count()
        };
        let mut brokers = self.replicas.iter();
        let (id, _) = brokers.find(|(id, usage)| usage.is_exceeded_by(added(*id)))?;
        Some(*id)
    }
}

impl Controller<'_> {
    pub(super) fn room(&self) -> Room {
        let unused = |max| Usage { count: 0, max };
        let limits = self.replicas_max.iter();
        let mut room = Room {
            partitions: unused(self.rules.partitions_max),
            replicas: limits.map(|(id, max)| (*id, unused(*max))).collect(),
        };
        for partition in self.image.topics().flat_map(|topic| &topic.partitions) {
            room.partitions.count += 1;
            partition.broker_ids().for_each(|id| room.count_replica(id));
        }
        room
    }

    /// Calls `place`, and again without each broker that would get more than it has room for, as
    /// long as enough brokers, racks and machines are left. If none of that helps, returns the first
    /// result.
    pub(super) fn place_within(
        &self,
        room: &Room,
        factor: usize,
        place: impl Fn(&Placement) -> Vec<Vec<BrokerId>>,
    ) -> Vec<Vec<BrokerId>> {
        let all = self.placement(factor);
        let usual = place(&all);
        let mut full = Vec::from_iter(room.overflowing(&usual));
        while !full.is_empty() {
            let others = self.placement_without(factor, &full);
            let uses_avoided = others.brokers().any(|id| all.turn_of(id).is_none());
            if uses_avoided || !others.fits(factor) || !others.spreads_like(&all, factor) {
                break;
            }
            let placed = place(&others);
            match room.overflowing(&placed) {
                Some(broker) => full.push(broker),
                None => return placed,
            }
        }
        usual
    }
}

//! Places a topic, or other partitions that an operator has chosen, on given brokers or with another
//! replication factor, by copying as little as possible.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::BrokerId;

use super::Goal;
use super::layout::Layout;
use crate::cluster::Cluster;

/// The new replicas of each partition, with its position in the cluster's partitions.
pub(crate) type NewReplicas = Vec<(usize, Vec<BrokerId>)>;

/// An operator's request for the placement of some partitions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlacementRequest<'a> {
    /// Their positions in the cluster's partitions.
    pub(crate) partitions: &'a [usize],
    /// The brokers that may hold their replicas; at least as many as any partition needs.
    pub(crate) brokers: &'a [BrokerId],
    /// The number of replicas; `None` keeps it.
    pub(crate) factor: Option<usize>,
    /// Whether replicas also move to spread the partitions evenly over `brokers`.
    pub(crate) spreads: bool,
}

/// Places the partitions. Fails with the position of a partition that no broker can take.
pub(crate) fn place(
    cluster: &Cluster<'_>,
    request: PlacementRequest<'_>,
) -> Result<NewReplicas, usize> {
    let held = BTreeSet::new();
    let mut placer = TopicPlacer {
        layout: Layout::of(cluster, &held),
        counts: request.brokers.iter().map(|id| (*id, 0)).collect(),
    };
    let chosen = request.partitions;
    for position in chosen {
        for broker in &placer.layout.targets[*position] {
            placer.counts.entry(*broker).and_modify(|count| *count += 1);
        }
    }
    for position in chosen.iter().copied() {
        let factor = request
            .factor
            .unwrap_or(placer.layout.targets[position].len());
        placer.resize(position, factor).ok_or(position)?;
    }
    // Each move lowers the sum of the squared counts, so this ends.
    let mut may_improve = request.spreads;
    while may_improve {
        may_improve = false;
        for position in chosen {
            may_improve |= placer.spread(*position);
        }
    }
    let targets = &placer.layout.targets;
    let placed = chosen
        .iter()
        .map(|position| (*position, targets[*position].clone()));
    Ok(placed.collect())
}

struct TopicPlacer<'a> {
    layout: Layout<'a>,
    /// The replicas of the chosen partitions on each broker that may hold any.
    counts: BTreeMap<BrokerId, usize>,
}

/// The leaving broker for [`Layout::crowding`] when a replica is added, and none leaves.
const NO_BROKER: BrokerId = BrokerId(-1);

impl TopicPlacer<'_> {
    /// Gives a partition `factor` replicas, all on the wanted brokers.
    fn resize(&mut self, position: usize, factor: usize) -> Option<()> {
        for broker in self.layout.targets[position].clone() {
            if !self.counts.contains_key(&broker) {
                self.remove(position, broker);
            }
        }
        while self.layout.targets[position].len() > factor {
            let layout = &self.layout;
            let partition = self.layout.partition(position);
            let dispensable = layout.targets[position].iter().max_by_key(|id| {
                let is_behind = !partition.in_sync.contains(id);
                (
                    is_behind,
                    layout.crowding(position, **id, **id),
                    self.counts[id],
                )
            });
            self.remove(position, *dispensable?);
        }
        while self.layout.targets[position].len() < factor {
            let layout = &self.layout;
            let candidates = self.candidates(position);
            let best = candidates
                .min_by_key(|to| (layout.crowding(position, NO_BROKER, *to), self.counts[to]))?;
            self.layout.add(position, best);
            self.layout.targets[position].push(best);
            self.counts.entry(best).and_modify(|count| *count += 1);
        }
        Some(())
    }

    /// Moves one replica of a partition to a broker with fewer of the chosen ones, if there is one.
    fn spread(&mut self, position: usize) -> bool {
        let replicas = self.layout.targets[position].iter().copied();
        let pairs = replicas.flat_map(|from| self.candidates(position).map(move |to| (from, to)));
        let pairs = pairs.filter(|(from, to)| {
            self.counts[from] > self.counts[to] + 1
                && self.layout.allows(position, *from, *to, Goal::Drain)
        });
        let best = pairs.max_by_key(|(from, to)| self.counts[from] - self.counts[to]);
        let Some((from, to)) = best else {
            return false;
        };
        self.layout.replace(position, from, to, Goal::Balance);
        self.counts.entry(from).and_modify(|count| *count -= 1);
        self.counts.entry(to).and_modify(|count| *count += 1);
        true
    }

    /// The brokers that can take another replica of a partition.
    fn candidates(&self, position: usize) -> impl Iterator<Item = BrokerId> {
        let layout = &self.layout;
        self.counts.keys().copied().filter(move |to| {
            layout.cluster.brokers[to].can_receive()
                && !layout.targets[position].contains(to)
                && layout.has_room(position, *to, Goal::Drain)
        })
    }

    fn remove(&mut self, position: usize, broker: BrokerId) {
        self.layout.remove(position, broker);
        self.layout.targets[position].retain(|id| *id != broker);
        self.counts.entry(broker).and_modify(|count| *count -= 1);
    }
}

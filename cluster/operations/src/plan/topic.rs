//! Places a topic, or other partitions that an operator has chosen, on given brokers or with another
//! replication factor, by copying as little as possible.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::BrokerId;

use super::Goal;
use super::layout::Layout;
use crate::cluster::Cluster;

/// The new replicas of each partition, with its position in the cluster's partitions.
pub(crate) type NewReplicas = Vec<(usize, Vec<BrokerId>)>;

/// What an operator wants for some partitions.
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
    wish: PlacementRequest<'_>,
) -> Result<NewReplicas, usize> {
    let held = BTreeSet::new();
    let mut placing = TopicPlacer {
        layout: Layout::of(cluster, &held),
        counts: wish.brokers.iter().map(|id| (*id, 0)).collect(),
    };
    let chosen = wish.partitions;
    for at in chosen {
        for broker in &placing.layout.targets[*at] {
            placing
                .counts
                .entry(*broker)
                .and_modify(|count| *count += 1);
        }
    }
    for at in chosen.iter().copied() {
        let factor = wish.factor.unwrap_or(placing.layout.targets[at].len());
        placing.resize(at, factor).ok_or(at)?;
    }
    // Each move lowers the sum of the squared counts, so this ends.
    while wish.spreads && chosen.iter().filter(|at| placing.spread(**at)).count() > 0 {}
    let targets = &placing.layout.targets;
    let placed = chosen.iter().map(|at| (*at, targets[*at].clone()));
    Ok(placed.collect())
}

struct TopicPlacer<'a> {
    layout: Layout<'a>,
    /// The replicas of the chosen partitions on each broker that may hold any.
    counts: BTreeMap<BrokerId, usize>,
}

/// Stands for the replica that is replaced, where there is none.
const NOBODY: BrokerId = BrokerId(-1);

impl TopicPlacer<'_> {
    /// Gives a partition `factor` replicas, all on the wanted brokers.
    fn resize(&mut self, at: usize, factor: usize) -> Option<()> {
        for broker in self.layout.targets[at].clone() {
            if !self.counts.contains_key(&broker) {
                self.remove(at, broker);
            }
        }
        while self.layout.targets[at].len() > factor {
            let (layout, partition) = (&self.layout, self.layout.partition(at));
            let dispensable = layout.targets[at].iter().max_by_key(|id| {
                let is_behind = !partition.in_sync.contains(id);
                (is_behind, layout.crowding(at, **id, **id), self.counts[id])
            });
            self.remove(at, *dispensable?);
        }
        while self.layout.targets[at].len() < factor {
            let layout = &self.layout;
            let candidates = self.candidates(at);
            let best =
                candidates.min_by_key(|to| (layout.crowding(at, NOBODY, *to), self.counts[to]))?;
            self.layout.add(at, best);
            self.layout.targets[at].push(best);
            self.counts.entry(best).and_modify(|count| *count += 1);
        }
        Some(())
    }

    /// Moves one replica of a partition to a broker with fewer of the chosen ones, if there is one.
    fn spread(&mut self, at: usize) -> bool {
        let replicas = self.layout.targets[at].iter().copied();
        let pairs = replicas.flat_map(|from| self.candidates(at).map(move |to| (from, to)));
        let pairs = pairs.filter(|(from, to)| {
            self.counts[from] > self.counts[to] + 1
                && self.layout.allows(at, *from, *to, Goal::Drain)
        });
        let best = pairs.max_by_key(|(from, to)| self.counts[from] - self.counts[to]);
        let Some((from, to)) = best else {
            return false;
        };
        self.layout.replace(at, from, to, Goal::Balance);
        self.counts.entry(from).and_modify(|count| *count -= 1);
        self.counts.entry(to).and_modify(|count| *count += 1);
        true
    }

    /// The brokers that can take another replica of a partition.
    fn candidates(&self, at: usize) -> impl Iterator<Item = BrokerId> {
        let layout = &self.layout;
        self.counts.keys().copied().filter(move |to| {
            layout.cluster.brokers[to].can_receive()
                && !layout.targets[at].contains(to)
                && layout.has_room(at, *to, Goal::Drain)
        })
    }

    fn remove(&mut self, at: usize, broker: BrokerId) {
        self.layout.remove(at, broker);
        self.layout.targets[at].retain(|id| *id != broker);
        self.counts.entry(broker).and_modify(|count| *count -= 1);
    }
}

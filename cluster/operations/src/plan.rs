//! The planner: decides which replicas should move, and where to.
//!
//! [Goals](Goal) are pursued in the order of their priority. Every move obeys these constraints:
//!
//! - A broker holds at most one replica of a partition, and the number of replicas stays the same.
//! - The receiving broker is reachable, has the duty [`Full`](klamm_metadata::Duty::Full), and its
//!   disk stays below the limit, including everything that is on its way there.
//! - A replica goes to a rack without one if there is such a rack, and likewise to a machine. Only a
//!   repair settles for less.
//! - The partition has a leader. A reassignment in progress is changed only if it cannot succeed.
//!
//! Moves in progress count as done, so planning again right away finds nothing more to do.

mod balancing;
mod evacuating;
mod layout;
mod shares;
pub(crate) mod topic;

use std::collections::BTreeSet;

use klamm_metadata::MetadataRecord;
use klamm_model::{BrokerId, TopicId};

use self::layout::Layout;
pub(crate) use self::layout::MARGIN_PERCENT;
use crate::cluster::{Cluster, Partition};

/// Why a replica moves; the most urgent reason comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Goal {
    /// Its broker is lost or removed.
    Repair,
    /// Its partition has two replicas in one rack, and none in another.
    Racks,
    /// Its partition has more replicas on one machine than necessary.
    Machines,
    /// Its broker is being drained.
    Drain,
    /// Its broker's disk is above the limit.
    Disk,
    /// Its broker holds more than its share.
    Balance,
    /// Only the order of the replicas changes, because the preferred leader leads more than its
    /// share.
    Leaders,
}

impl Goal {
    /// The name in responses and logs.
    pub fn name(self) -> &'static str {
        match self {
            Self::Repair => "repair",
            Self::Racks => "racks",
            Self::Machines => "machines",
            Self::Drain => "drain",
            Self::Disk => "disk",
            Self::Balance => "balance",
            Self::Leaders => "leaders",
        }
    }
}

/// New replicas for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Move {
    /// The position in the cluster's partitions.
    pub(crate) partition: usize,
    pub(crate) goal: Goal,
    /// The new replicas, starting with the preferred leader.
    pub(crate) to: Vec<BrokerId>,
}

impl Move {
    /// The brokers that have to copy the partition and are not doing so yet.
    pub(crate) fn receivers(&self, partition: &Partition<'_>) -> Vec<BrokerId> {
        let new = self.to.iter().filter(|broker| !partition.is_on(**broker));
        new.copied().collect()
    }

    /// The record that starts the move.
    pub(crate) fn record(&self, partition: &Partition<'_>) -> MetadataRecord {
        let wanted = partition.image.reassigned_to(&self.to);
        MetadataRecord::partition(partition.topic.id, partition.index, wanted)
    }
}

/// Why a replica that has to leave its broker cannot move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    NoLeader,
    /// All brokers that take replicas have one already.
    NoBroker,
    /// The brokers that could take it have no room.
    NoRoom,
    /// The brokers that could take it are away, stopping, or have a bad disk.
    NotReady(Vec<BrokerId>),
}

/// A replica that has to leave its broker, but cannot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BlockedReplica {
    /// The position in the cluster's partitions.
    pub(crate) partition: usize,
    pub(crate) broker: BrokerId,
    pub(crate) obstacle: Obstacle,
}

/// Everything that should move.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Plan {
    /// In the order in which they should start; at most one for each partition.
    pub(crate) moves: Vec<Move>,
    pub(crate) blocked: Vec<BlockedReplica>,
    /// Whether the shares are so uneven that balancing is worth its cost.
    pub(crate) is_uneven: bool,
}

/// How far a plan goes; each scope includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    /// Only [`Goal::Repair`] and [`Goal::Drain`].
    Vacating,
    /// Without [`Goal::Balance`] and [`Goal::Leaders`].
    Necessary,
    /// With these two goals, if a broker is far enough from its share to start balancing.
    IfUneven,
    /// All goals.
    All,
}

/// Plans the moves for a cluster whose brokers have all reported. `held` are topics that an
/// operator has placed: they move only for repairs and drains.
pub(crate) fn plan(cluster: &Cluster<'_>, scope: Scope, held: &BTreeSet<TopicId>) -> Plan {
    let mut layout = Layout::of(cluster, held);
    let blocked = evacuating::vacate(&mut layout);
    if scope >= Scope::Necessary {
        evacuating::spread_over_racks(&mut layout);
        evacuating::spread_over_machines(&mut layout);
        evacuating::relieve_disks(&mut layout);
    }
    let is_uneven = cluster.unavailable_receivers().is_empty()
        && scope >= Scope::IfUneven
        && balancing::balance(&mut layout, scope);
    let mut moves = layout.into_moves();
    moves.sort_by_cached_key(|step| urgency(cluster, step));
    Plan {
        moves,
        blocked,
        is_uneven,
    }
}

/// Orders moves so that as many partitions as possible are safe if a machine disappears early:
/// those with the fewest replicas first, then Kafka's internal topics, then the small ones.
fn urgency(cluster: &Cluster<'_>, step: &Move) -> (Goal, usize, bool, u64) {
    let partition = &cluster.partitions[step.partition];
    (
        step.goal,
        partition.in_sync.len(),
        !partition.topic.name.is_internal(),
        partition.size_bytes,
    )
}

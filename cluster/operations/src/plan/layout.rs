//! Where replicas will be once the moves in progress and those planned so far are done, and which
//! further moves the constraints allow.

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::CrowdingScore;
use klamm_model::{BrokerId, TopicId};

use super::shares::{Amounts, Shares, fair_by_rack};
use super::{Goal, Move};
use crate::cluster::{Broker, Cluster, Partition};

/// The planner's working copy of the replica placement. A `position` is an index into the cluster's
/// partitions.
pub(super) struct Layout<'a> {
    pub(super) cluster: &'a Cluster<'a>,
    /// The replicas of each partition.
    pub(super) targets: Vec<Vec<BrokerId>>,
    /// The replicas on the brokers that have a share.
    pub(super) shares: Shares,
    /// The racks of these brokers.
    pub(super) racks: BTreeSet<Option<&'a str>>,
    held: &'a BTreeSet<TopicId>,
    disks: BTreeMap<BrokerId, Disk>,
    /// The number of replicas that brokers with a limit can still take.
    free_slots: BTreeMap<BrokerId, usize>,
    /// The partitions that the plan changes.
    goals: BTreeMap<usize, Goal>,
}

/// The disks of one broker.
#[derive(Clone, Copy, Debug)]
struct Disk {
    total_bytes: u64,
    /// In use when all moves are done.
    final_bytes: u64,
    /// In use when all replicas have arrived and none has left.
    peak_bytes: u64,
}

/// A repair may fill a disk this far, even if the limit is lower. Above it, a broker is about to
/// give up its leaderships.
const REPAIR_PERCENT: u8 = 90;
/// Moves that are not necessary keep disks this far below the limit, so that a little growth does
/// not cause the next move.
pub(crate) const MARGIN_PERCENT: u8 = 5;

/// The load that one replica adds to its broker. Every replica writes all records that producers send.
pub(super) fn replica_load(partition: &Partition<'_>) -> Amounts {
    [partition.size_bytes as f64, partition.in_rate as f64, 1.0]
}

impl<'a> Layout<'a> {
    pub(super) fn of(cluster: &'a Cluster<'a>, held: &'a BTreeSet<TopicId>) -> Self {
        let disks = cluster.brokers.values();
        let disks = disks.filter_map(|broker| Some((broker.id, Disk::without_replicas(broker)?)));
        let free_slots = cluster.brokers.values().filter_map(|broker| {
            let max = broker.report()?.replicas_max?;
            let held = cluster.held_by(broker.id);
            Some((broker.id, max.saturating_sub(held.count())))
        });
        let mut layout = Self {
            cluster,
            targets: cluster.partitions.iter().map(Partition::target).collect(),
            shares: Shares::default(),
            racks: cluster.racks_of(cluster.ids(Broker::has_share)),
            held,
            disks: disks.collect(),
            free_slots: free_slots.collect(),
            goals: BTreeMap::new(),
        };
        for (partition, target) in cluster.partitions.iter().zip(&layout.targets) {
            for broker in partition.image.broker_ids() {
                let stays = target.contains(&broker);
                if let Some(disk) = layout.disks.get_mut(&broker) {
                    disk.peak_bytes += partition.size_bytes;
                    disk.final_bytes += if stays { partition.size_bytes } else { 0 };
                }
            }
        }
        layout.count_shares();
        layout
    }

    /// Computes the fair values of the brokers that have a share, and counts their replicas.
    /// Replicas that stay on other brokers are not shared.
    pub(super) fn count_shares(&mut self) {
        let cluster = self.cluster;
        let mut racks: BTreeMap<_, Vec<BrokerId>> = BTreeMap::new();
        for id in cluster.ids(Broker::has_share) {
            // Within a single rack, machines limit the shares as racks would.
            let site = cluster.site(id);
            let rack = if self.racks.len() > 1 {
                site.rack
            } else {
                site.machine
            };
            racks.entry(rack).or_default().push(id);
        }
        let partitions = || {
            cluster
                .partitions
                .iter()
                .map(replica_load)
                .zip(&self.targets)
        };
        let is_shared =
            |id: &&BrokerId| cluster.must_be_emptied(**id) || cluster.brokers[id].has_share();
        let shared =
            partitions().map(|(load, target)| (load, target.iter().filter(is_shared).count()));
        let sizes: Vec<_> = racks.values().map(Vec::len).collect();
        let fair = fair_by_rack(&sizes, &shared.collect::<Vec<_>>());
        let by_rack = racks.into_values().zip(fair);
        let fair = by_rack.flat_map(|(ids, fair)| ids.into_iter().map(move |id| (id, fair)));
        self.shares = Shares::new(fair);
        for (load, target) in partitions() {
            target.iter().for_each(|id| self.shares.add(*id, load));
        }
    }

    pub(super) fn partition(&self, position: usize) -> &'a Partition<'a> {
        &self.cluster.partitions[position]
    }

    pub(super) fn is_held(&self, position: usize) -> bool {
        self.held.contains(&self.partition(position).topic.id)
    }

    /// Whether a partition may make a move that is not necessary.
    pub(super) fn is_movable(&self, position: usize) -> bool {
        let partition = self.partition(position);
        let is_settled = |broker: &BrokerId| {
            self.cluster.is_reachable(*broker) && !self.cluster.must_be_emptied(*broker)
        };
        self.goals
            .get(&position)
            .is_none_or(|goal| *goal == Goal::Leaders)
            && !self.is_held(position)
            && !partition.image.is_reassigning()
            && partition.leader.is_some()
            && self.targets[position].iter().all(is_settled)
    }

    /// The replicas of a partition in the rack and on the machine of `broker`, without the one on
    /// `leaving` and others that have to leave.
    pub(super) fn crowding(
        &self,
        position: usize,
        leaving: BrokerId,
        broker: BrokerId,
    ) -> CrowdingScore {
        let cluster = self.cluster;
        let others = self.targets[position].iter().copied();
        let staying = others.filter(|id| *id != leaving && !cluster.must_be_emptied(*id));
        let sites = staying.map(|id| cluster.site(id));
        cluster.site(broker).crowding(sites)
    }

    /// Whether the constraints allow an optional move of the replica on `from` to `to`. Such a move must
    /// not increase the crowding of racks and machines.
    pub(super) fn allows(&self, position: usize, from: BrokerId, to: BrokerId, goal: Goal) -> bool {
        !self.targets[position].contains(&to)
            && self.crowding(position, from, to) <= self.crowding(position, from, from)
            && self.has_room(position, to, goal)
    }

    pub(super) fn has_room(&self, position: usize, broker: BrokerId, goal: Goal) -> bool {
        let partition = self.partition(position);
        let limit = self.cluster.rules().disk_percent;
        let percent = match goal {
            Goal::Repair => limit.max(REPAIR_PERCENT),
            Goal::Drain => limit,
            Goal::Racks | Goal::Machines | Goal::Disk | Goal::Balance | Goal::Leaders => {
                limit - MARGIN_PERCENT
            }
        };
        let fits =
            |disk: &Disk| disk.peak_bytes + partition.size_bytes <= disk.bytes_at_percent(percent);
        // The limit on replicas reserves half of the open files for connections. A repair may use that
        // reserve.
        let has_free_slot = goal == Goal::Repair || self.free_slots.get(&broker) != Some(&0);
        partition.is_on(broker) || has_free_slot && self.disks.get(&broker).is_none_or(fits)
    }

    /// The bytes that have to leave a broker whose disks are above the limit.
    pub(super) fn overflow(&self, broker: BrokerId) -> Option<u64> {
        let disk = self.disks.get(&broker)?;
        let limit = self.cluster.rules().disk_percent;
        let is_above = disk.final_bytes > disk.bytes_at_percent(limit);
        is_above.then(|| disk.final_bytes - disk.bytes_at_percent(limit - MARGIN_PERCENT))
    }

    /// The best of these brokers for the replica on `from`: in the rack and on the machine with the
    /// fewest replicas, then one that has the data already, then the one that is furthest below its
    /// share.
    pub(super) fn best_receiver(
        &self,
        position: usize,
        from: BrokerId,
        candidates: impl Iterator<Item = BrokerId>,
    ) -> Option<BrokerId> {
        let partition = self.partition(position);
        let ranked = candidates.map(|to| {
            let rank = (self.crowding(position, from, to), !partition.is_on(to));
            (
                rank,
                self.shares.placement_cost(to, replica_load(partition)),
                to,
            )
        });
        let best = ranked.min_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        best.map(|(.., to)| to)
    }

    /// Plans that `to` takes the place of `from` among the replicas of a partition.
    pub(super) fn replace(&mut self, position: usize, from: BrokerId, to: BrokerId, goal: Goal) {
        self.remove(position, from);
        self.add(position, to);
        for broker in self.targets[position].iter_mut().filter(|id| **id == from) {
            *broker = to;
        }
        self.record_goal(position, goal);
    }

    /// Counts a new replica on a broker. The caller changes `targets`.
    pub(super) fn add(&mut self, position: usize, broker: BrokerId) {
        let partition = self.partition(position);
        self.shares.add(broker, replica_load(partition));
        if let Some(free_slots) = self.free_slots.get_mut(&broker) {
            *free_slots = free_slots.saturating_sub(usize::from(!partition.is_on(broker)));
        }
        if let Some(disk) = self.disks.get_mut(&broker) {
            disk.final_bytes += partition.size_bytes;
            if !partition.is_on(broker) {
                disk.peak_bytes += partition.size_bytes;
            }
        }
    }

    /// Counts that a replica leaves a broker. The caller changes `targets`.
    pub(super) fn remove(&mut self, position: usize, broker: BrokerId) {
        let partition = self.partition(position);
        self.shares.remove(broker, replica_load(partition));
        if let Some(disk) = self.disks.get_mut(&broker) {
            disk.final_bytes -= partition.size_bytes;
        }
    }

    /// Notes that the plan changes a partition.
    pub(super) fn record_goal(&mut self, position: usize, goal: Goal) {
        let known = self.goals.entry(position).or_insert(goal);
        *known = goal.min(*known);
    }

    pub(super) fn into_moves(self) -> Vec<Move> {
        let moves = self.goals.iter().map(|(position, goal)| Move {
            partition: *position,
            goal: *goal,
            to: self.targets[*position].clone(),
        });
        let is_change = |step: &Move| step.to != self.partition(step.partition).target();
        moves.filter(is_change).collect()
    }
}

impl Disk {
    /// The disks of a broker with only the files that no plan can move; `None` if their size is
    /// unknown. Replicas are counted from the metadata instead of the report, so it does not matter
    /// which of the two is newer.
    fn without_replicas(broker: &Broker<'_>) -> Option<Self> {
        let report = broker.report().filter(|report| report.total_bytes > 0)?;
        let replicas: u64 = report
            .replicas
            .iter()
            .map(|replica| replica.size_bytes)
            .sum();
        let accounted_bytes = report.free_bytes + report.deleted_bytes + replicas;
        let other_bytes = report.total_bytes.saturating_sub(accounted_bytes);
        Some(Self {
            total_bytes: report.total_bytes,
            final_bytes: other_bytes,
            peak_bytes: other_bytes,
        })
    }

    fn bytes_at_percent(&self, percent: u8) -> u64 {
        self.total_bytes * u64::from(percent) / 100
    }
}

//! The goals that protect data: replicas leave lost and draining brokers, crowded racks and
//! machines, and full disks.

use std::cmp::Reverse;
use std::time::Duration;

use klamm_metadata::CrowdingScore;
use klamm_model::BrokerId;

use super::layout::Layout;
use super::{BlockedReplica, Goal, Obstacle};
use crate::cluster::Broker;

/// A move whose receiver has been away for this long gets another one.
const RECEIVER_AWAY_MAX: Duration = Duration::from_secs(60);

/// Moves all replicas off lost and draining brokers. Returns those that cannot move.
pub(super) fn vacate(layout: &mut Layout<'_>) -> Vec<BlockedReplica> {
    let mut leaving = Vec::new();
    for (position, target) in layout.targets.iter().enumerate() {
        let goal = |broker: &BrokerId| {
            Some((
                reason_to_leave(layout, position, *broker)?,
                position,
                *broker,
            ))
        };
        leaving.extend(target.iter().filter_map(goal));
    }
    // Large replicas are placed first, so that small ones can fill the gaps.
    leaving.sort_by_key(|(goal, position, _)| {
        (*goal, Reverse(layout.partition(*position).size_bytes))
    });
    let mut blocked = Vec::new();
    for (goal, position, broker) in leaving {
        match destination(layout, position, broker, goal) {
            Ok(to) => layout.replace(position, broker, to, goal),
            Err(obstacle) => blocked.push(BlockedReplica {
                partition: position,
                broker,
                obstacle,
            }),
        }
    }
    blocked.sort_by_key(|replica| replica.partition);
    blocked
}

fn reason_to_leave(layout: &Layout<'_>, position: usize, id: BrokerId) -> Option<Goal> {
    let Some(broker) = layout
        .cluster
        .brokers
        .get(&id)
        .filter(|broker| !broker.is_lost)
    else {
        return Some(Goal::Repair);
    };
    let is_abandoned = broker.away_for() >= Some(RECEIVER_AWAY_MAX)
        && layout.partition(position).receivers().any(|to| to == id)
        && !layout.is_held(position);
    match broker.duty.drains() {
        true => Some(Goal::Drain),
        false => is_abandoned.then_some(Goal::Repair),
    }
}

/// The broker that takes a replica which has to leave `from`.
fn destination(
    layout: &Layout<'_>,
    position: usize,
    from: BrokerId,
    goal: Goal,
) -> Result<BrokerId, Obstacle> {
    let cluster = layout.cluster;
    if layout.partition(position).leader.is_none() {
        return Err(Obstacle::NoLeader);
    }
    let mut candidates =
        cluster.ids(|to| to.has_share() && !layout.targets[position].contains(&to.id));
    // A drain waits for the right rack and machine. A repair cannot afford to; a later move corrects
    // its choice.
    let sharing = |to: &BrokerId| {
        let CrowdingScore { rack, machine } = layout.crowding(position, from, *to);
        (rack > 0, machine > 0)
    };
    if goal == Goal::Drain {
        let least = candidates.iter().map(sharing).min();
        candidates.retain(|to| Some(sharing(to)) == least);
    }
    let (ready, not_ready): (Vec<_>, Vec<_>) = candidates
        .into_iter()
        .partition(|to| cluster.brokers[to].can_receive());
    let fitting = ready.iter().copied();
    let fitting = fitting.filter(|to| layout.has_room(position, *to, goal));
    let obstacle = match (ready.is_empty(), not_ready.is_empty()) {
        (true, true) => Obstacle::NoBroker,
        (_, false) => Obstacle::NotReady(not_ready),
        (false, true) => Obstacle::NoRoom,
    };
    layout
        .best_receiver(position, from, fitting)
        .ok_or(obstacle)
}

/// Moves one replica of each partition that has two in one rack and none in another.
pub(super) fn spread_over_racks(layout: &mut Layout<'_>) {
    // While racks are being configured, one broker at a time, the others only seem to share one.
    if layout.racks.len() < 2 || layout.racks.contains(&None) {
        return;
    }
    spread(layout, Goal::Racks, |from, to| {
        from.rack > 0 && to.rack == 0
    });
}

/// Moves one replica of each partition that has more on one machine than necessary.
pub(super) fn spread_over_machines(layout: &mut Layout<'_>) {
    let brokers = layout.cluster.ids(|_| true);
    let machines = layout.cluster.machine_count(brokers.iter().copied());
    if 1 < machines && machines < brokers.len() {
        spread(layout, Goal::Machines, |from, to| to.machine < from.machine);
    }
}

/// Moves one replica of each partition to a broker where its crowding `is_better`.
fn spread(
    layout: &mut Layout<'_>,
    goal: Goal,
    is_better: fn(CrowdingScore, CrowdingScore) -> bool,
) {
    let receivers = layout.cluster.ids(Broker::can_receive);
    for position in 0..layout.targets.len() {
        let current_crowding = |id: BrokerId| layout.crowding(position, id, id);
        let mut crowded = layout.targets[position].clone();
        crowded.retain(|id| is_better(current_crowding(*id), CrowdingScore::default()));
        if crowded.is_empty() || !layout.is_movable(position) {
            continue;
        }
        let excess = |id: &BrokerId| layout.shares.excess(*id);
        crowded.sort_by(|a, b| excess(a).total_cmp(&excess(b)));
        let step = crowded.into_iter().rev().find_map(|from| {
            let before = current_crowding(from);
            let candidates = receivers.iter().copied().filter(|to| {
                is_better(before, layout.crowding(position, from, *to))
                    && layout.allows(position, from, *to, goal)
            });
            Some((from, layout.best_receiver(position, from, candidates)?))
        });
        if let Some((from, to)) = step {
            layout.replace(position, from, to, goal);
        }
    }
}

/// Moves as few replicas as possible off disks that are above the limit.
pub(super) fn relieve_disks(layout: &mut Layout<'_>) {
    let receivers = layout.cluster.ids(Broker::can_receive);
    for from in layout.cluster.ids(|broker| !broker.duty.drains()) {
        let Some(mut overflow) = layout.overflow(from) else {
            continue;
        };
        let size = |position: &usize| layout.cluster.partitions[*position].size_bytes;
        let mut replicas: Vec<_> = (0..layout.targets.len())
            .filter(|position| {
                layout.targets[*position].contains(&from) && layout.is_movable(*position)
            })
            .map(|position| (size(&position), position))
            .filter(|(size, _)| *size > 0)
            .collect();
        replicas.sort_unstable();
        while overflow > 0 && !replicas.is_empty() {
            // The smallest replica that is enough, or else the largest.
            let enough = replicas.partition_point(|(size, _)| *size < overflow);
            let (size, position) = replicas.remove(enough.min(replicas.len() - 1));
            let candidates = receivers.iter().copied();
            let candidates = candidates.filter(|to| layout.allows(position, from, *to, Goal::Disk));
            if let Some(to) = layout.best_receiver(position, from, candidates) {
                layout.replace(position, from, to, Goal::Disk);
                overflow = overflow.saturating_sub(size);
            }
        }
    }
}

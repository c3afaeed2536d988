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
const RECEIVER_PATIENCE: Duration = Duration::from_secs(60);

/// Moves all replicas off lost and draining brokers. Returns those that cannot move.
pub(super) fn vacate(layout: &mut Layout<'_>) -> Vec<BlockedReplica> {
    let mut leaving = Vec::new();
    for (at, target) in layout.targets.iter().enumerate() {
        let goal = |broker: &BrokerId| Some((reason_to_leave(layout, at, *broker)?, at, *broker));
        leaving.extend(target.iter().filter_map(goal));
    }
    // Large replicas are placed first, so that small ones can fill the gaps.
    leaving.sort_by_key(|(goal, at, _)| (*goal, Reverse(layout.partition(*at).size_bytes)));
    let mut blocked = Vec::new();
    for (goal, at, broker) in leaving {
        match destination(layout, at, broker, goal) {
            Ok(to) => layout.replace(at, broker, to, goal),
            Err(obstacle) => blocked.push(BlockedReplica {
                partition: at,
                broker,
                obstacle,
            }),
        }
    }
    blocked.sort_by_key(|one| one.partition);
    blocked
}

fn reason_to_leave(layout: &Layout<'_>, at: usize, id: BrokerId) -> Option<Goal> {
    let Some(broker) = layout.cluster.brokers.get(&id).filter(|one| !one.is_lost) else {
        return Some(Goal::Repair);
    };
    let is_abandoned = broker.away_for() >= Some(RECEIVER_PATIENCE)
        && layout.partition(at).receivers().any(|to| to == id)
        && !layout.is_held(at);
    match broker.duty.drains() {
        true => Some(Goal::Drain),
        false => is_abandoned.then_some(Goal::Repair),
    }
}

/// The broker that takes a replica which has to leave `from`.
fn destination(
    layout: &Layout<'_>,
    at: usize,
    from: BrokerId,
    goal: Goal,
) -> Result<BrokerId, Obstacle> {
    let cluster = layout.cluster;
    if layout.partition(at).leader.is_none() {
        return Err(Obstacle::NoLeader);
    }
    let mut candidates = cluster.ids(|to| to.has_share() && !layout.targets[at].contains(&to.id));
    // A drain waits for the right rack and machine. A repair cannot afford to; a later move corrects
    // its choice.
    let sharing = |to: &BrokerId| {
        let CrowdingScore { rack, machine } = layout.crowding(at, from, *to);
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
    let fitting = fitting.filter(|to| layout.has_room(at, *to, goal));
    let obstacle = match (ready.is_empty(), not_ready.is_empty()) {
        (true, true) => Obstacle::NoBroker,
        (_, false) => Obstacle::NotReady(not_ready),
        (false, true) => Obstacle::NoRoom,
    };
    layout.best(at, from, fitting).ok_or(obstacle)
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
    for at in 0..layout.targets.len() {
        let here = |id: BrokerId| layout.crowding(at, id, id);
        let mut crowded = layout.targets[at].clone();
        crowded.retain(|id| is_better(here(*id), CrowdingScore::default()));
        if crowded.is_empty() || !layout.is_movable(at) {
            continue;
        }
        let excess = |id: &BrokerId| layout.shares.excess(*id);
        crowded.sort_by(|a, b| excess(a).total_cmp(&excess(b)));
        let step = crowded.into_iter().rev().find_map(|from| {
            let before = here(from);
            let candidates = receivers.iter().copied().filter(|to| {
                is_better(before, layout.crowding(at, from, *to))
                    && layout.allows(at, from, *to, goal)
            });
            Some((from, layout.best(at, from, candidates)?))
        });
        if let Some((from, to)) = step {
            layout.replace(at, from, to, goal);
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
        let size = |at: &usize| layout.cluster.partitions[*at].size_bytes;
        let mut replicas: Vec<_> = (0..layout.targets.len())
            .filter(|at| layout.targets[*at].contains(&from) && layout.is_movable(*at))
            .map(|at| (size(&at), at))
            .filter(|(size, _)| *size > 0)
            .collect();
        replicas.sort_unstable();
        while overflow > 0 && !replicas.is_empty() {
            // The smallest replica that is enough, or else the largest.
            let enough = replicas.partition_point(|(size, _)| *size < overflow);
            let (size, at) = replicas.remove(enough.min(replicas.len() - 1));
            let candidates = receivers.iter().copied();
            let candidates = candidates.filter(|to| layout.allows(at, from, *to, Goal::Disk));
            if let Some(to) = layout.best(at, from, candidates) {
                layout.replace(at, from, to, Goal::Disk);
                overflow = overflow.saturating_sub(size);
            }
        }
    }
}

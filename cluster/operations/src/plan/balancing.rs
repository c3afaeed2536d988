//! The goals that even out the brokers' work: replicas by size, traffic and number, and then
//! leaderships by traffic and number.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::BrokerId;

use super::layout::{Layout, replica_load};
use super::shares::{Amounts, GAIN_MIN, PLAN_GAIN_MIN, Shares};
use super::{Goal, Scope};
use crate::cluster::{Broker, Partition};

/// A step rates all replicas of a broker, and then makes one move for every this many replicas. One move
/// per step would take quadratic time. Stopping early is no option, because the plan's length is reported
/// as the work that is left.
const REPLICAS_PER_MOVE: usize = 128;
/// Limit for the passes over all partitions when leaders are chosen. Three are usually enough.
const PASSES_MAX: usize = 20;

/// Plans moves until none lowers the cost. Below [`Scope::All`], does nothing while all brokers are close
/// to their shares. Returns whether the moves are worth starting without an operator's command.
pub(super) fn balance(layout: &mut Layout<'_>, scope: Scope) -> bool {
    // Earlier goals may have moved replicas off brokers without a share, which changes the fair values.
    layout.count_shares();
    let leaders = leader_shares(layout);
    let is_triggered = layout.shares.is_triggered() || leaders.is_triggered();
    if !is_triggered && scope != Scope::All {
        return false;
    }
    let cost_before = layout.shares.cost();
    move_replicas(layout);
    let gain = cost_before - layout.shares.cost() + choose_leaders(layout);
    is_triggered && gain >= PLAN_GAIN_MIN
}

fn move_replicas(layout: &mut Layout<'_>) {
    let brokers = layout.cluster.ids(Broker::can_receive);
    let mut replicas: BTreeMap<BrokerId, BTreeSet<usize>> = BTreeMap::new();
    for position in (0..layout.targets.len()).filter(|position| layout.is_movable(*position)) {
        for broker in &layout.targets[position] {
            replicas.entry(*broker).or_default().insert(position);
        }
    }
    // Pairs of brokers between which no move helps. Skipping them keeps a step cheap; they are
    // tried again before the plan ends, because other moves may have changed that.
    let mut exhausted_pairs = BTreeSet::new();
    let mut has_moved = false;
    // This ends, because a partition moves at most once.
    loop {
        let mut pairs = pairs(&layout.shares, &brokers);
        pairs.retain(|pair| !exhausted_pairs.contains(pair));
        let moved = pairs.into_iter().find_map(|(from, to)| {
            let moved = move_best(layout, replicas.get(&from)?, from, to);
            if moved.is_empty() {
                exhausted_pairs.insert((from, to));
            }
            (!moved.is_empty()).then_some(moved)
        });
        match moved {
            Some(moved) => {
                for positions in replicas.values_mut() {
                    for position in &moved {
                        positions.remove(position);
                    }
                }
                has_moved = true;
            }
            None if has_moved => {
                exhausted_pairs.clear();
                has_moved = false;
            }
            None => return,
        }
    }
}

/// The pairs of brokers between which a move may help, from the fullest to the emptiest first.
fn pairs(shares: &Shares, brokers: &[BrokerId]) -> Vec<(BrokerId, BrokerId)> {
    let all = brokers.iter();
    let all: Vec<_> = all
        .map(|id| (*id, shares.excess(*id), shares.is_out_of_tolerance(*id)))
        .collect();
    let mut pairs = Vec::new();
    for (from, above, is_from_off) in &all {
        let others = all.iter().filter(|(to, ..)| to != from);
        let others = others.filter(|(.., is_to_off)| *is_from_off || *is_to_off);
        pairs.extend(others.map(|(to, below, _)| (above - below, (*from, *to))));
    }
    pairs.sort_by(|(left_gap, _), (right_gap, _)| right_gap.total_cmp(left_gap));
    pairs.into_iter().map(|(_, pair)| pair).collect()
}

/// Moves the replicas that lower the cost most for their weight, and returns them. Their mix of
/// bytes and traffic is closest to what the two brokers lack, so all measures reach their shares
/// together. Preferring small replicas instead would overshoot the count, and later moves would have
/// to undo that.
fn move_best(
    layout: &mut Layout<'_>,
    replicas: &BTreeSet<usize>,
    from: BrokerId,
    to: BrokerId,
) -> Vec<usize> {
    let rating = |layout: &Layout<'_>, position: usize| {
        let amounts = replica_load(layout.partition(position));
        let gain = layout.shares.gain(from, to, amounts);
        let helps = gain > GAIN_MIN && layout.allows(position, from, to, Goal::Balance);
        helps.then(|| gain / layout.shares.weight(to, amounts))
    };
    let rated = replicas.iter();
    let mut rated: Vec<_> = rated
        .filter_map(|position| Some((rating(layout, *position)?, *position)))
        .collect();
    rated.sort_by(|a, b| a.0.total_cmp(&b.0));
    // Each move changes the ratings of the others.
    let moved = rated.into_iter().rev().filter_map(|(_, position)| {
        rating(layout, position)?;
        layout.replace(position, from, to, Goal::Balance);
        Some(position)
    });
    let count = replicas.len().div_ceil(REPLICAS_PER_MOVE);
    moved.take(count).collect()
}

/// The load that leading a partition adds to a broker.
fn leader_load(partition: &Partition<'_>) -> Amounts {
    [0.0, (partition.in_rate + partition.out_rate) as f64, 1.0]
}

fn may_lead(layout: &Layout<'_>, id: BrokerId) -> bool {
    let broker = layout.cluster.brokers.get(&id);
    broker.is_some_and(|broker| broker.duty.leads() && broker.is_reachable())
}

fn preferred_leader(layout: &Layout<'_>, position: usize) -> Option<BrokerId> {
    let mut replicas = layout.targets[position].iter().copied();
    replicas.find(|id| may_lead(layout, *id))
}

fn leader_shares(layout: &Layout<'_>) -> Shares {
    let brokers = layout.cluster.ids(|broker| may_lead(layout, broker.id));
    let partitions = &layout.cluster.partitions;
    let total = |measure: usize| {
        partitions
            .iter()
            .map(|partition| leader_load(partition)[measure])
            .sum::<f64>()
    };
    let fair = std::array::from_fn(|measure| total(measure) / brokers.len() as f64);
    let mut shares = Shares::new(brokers.iter().map(|id| (*id, fair)));
    for (position, partition) in partitions.iter().enumerate() {
        if let Some(leader) = preferred_leader(layout, position) {
            shares.add(leader, leader_load(partition));
        }
    }
    shares
}

/// Changes preferred leaders, which copies nothing. Returns how much the cost has fallen.
fn choose_leaders(layout: &mut Layout<'_>) -> f64 {
    let mut shares = leader_shares(layout);
    let cost_before = shares.cost();
    for _ in 0..PASSES_MAX {
        let mut has_changed = false;
        for position in 0..layout.targets.len() {
            let Some(from) =
                preferred_leader(layout, position).filter(|_| layout.is_movable(position))
            else {
                continue;
            };
            let amounts = leader_load(layout.partition(position));
            let others = layout.targets[position].iter().enumerate();
            let others = others.filter(|(_, to)| **to != from);
            let gains = others.map(|(rank, to)| (shares.gain(from, *to, amounts), rank, *to));
            let best = gains.max_by(|a, b| a.0.total_cmp(&b.0));
            if let Some((_, rank, to)) = best.filter(|(gain, ..)| *gain > GAIN_MIN) {
                shares.remove(from, amounts);
                shares.add(to, amounts);
                layout.targets[position][..=rank].rotate_right(1);
                layout.record_goal(position, Goal::Leaders);
                has_changed = true;
            }
        }
        if !has_changed {
            break;
        }
    }
    cost_before - shares.cost()
}

//! The goals that even out the brokers' work: replicas by size, traffic and number, and then
//! leaderships by traffic and number.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::BrokerId;

use super::Goal;
use super::layout::{Layout, amounts};
use super::shares::{Amounts, GAIN_MIN, Shares, WORTHWHILE};
use crate::cluster::{Broker, Partition};

/// A step rates all replicas of a broker, and moves one for each this many. Single moves would take
/// quadratic time, and a plan that stops early does not know how much is left.
const REPLICAS_PER_MOVE: usize = 128;
/// Limit for the passes over all partitions when leaders are chosen. Three are usually enough.
const PASSES_MAX: usize = 20;

/// Plans moves until none lowers the cost. Unless `is_ordered`, does nothing while all brokers are
/// close to their shares. Returns whether the moves are worth starting without an order.
pub(super) fn balance(layout: &mut Layout<'_>, is_ordered: bool) -> bool {
    // Replicas that have just left brokers without a share are shared now.
    layout.count_shares();
    let leaders = leader_shares(layout);
    let is_triggered = layout.shares.is_triggered() || leaders.is_triggered();
    if !is_triggered && !is_ordered {
        return false;
    }
    let before = layout.shares.cost();
    move_replicas(layout);
    let gain = before - layout.shares.cost() + choose_leaders(layout);
    is_triggered && gain >= WORTHWHILE
}

fn move_replicas(layout: &mut Layout<'_>) {
    let brokers = layout.cluster.ids(Broker::can_receive);
    let mut replicas: BTreeMap<BrokerId, BTreeSet<usize>> = BTreeMap::new();
    for at in (0..layout.targets.len()).filter(|at| layout.is_movable(*at)) {
        for broker in &layout.targets[at] {
            replicas.entry(*broker).or_default().insert(at);
        }
    }
    // Pairs of brokers between which no move helps. Skipping them keeps a step cheap; they are
    // tried again before the plan ends, because other moves may have changed that.
    let mut fruitless = BTreeSet::new();
    let mut has_moved = false;
    // This ends, because a partition moves at most once.
    loop {
        let mut pairs = pairs(&layout.shares, &brokers);
        pairs.retain(|pair| !fruitless.contains(pair));
        let moved = pairs.into_iter().find_map(|(from, to)| {
            let moved = move_best(layout, replicas.get(&from)?, from, to);
            if moved.is_empty() {
                fruitless.insert((from, to));
            }
            (!moved.is_empty()).then_some(moved)
        });
        match moved {
            Some(moved) => {
                for held in replicas.values_mut() {
                    for at in &moved {
                        held.remove(at);
                    }
                }
                has_moved = true;
            }
            None if has_moved => {
                fruitless.clear();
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
        .map(|id| (*id, shares.excess(*id), shares.is_off(*id)))
        .collect();
    let mut pairs = Vec::new();
    for (from, above, is_from_off) in &all {
        let others = all.iter().filter(|(to, ..)| to != from);
        let others = others.filter(|(.., is_to_off)| *is_from_off || *is_to_off);
        pairs.extend(others.map(|(to, below, _)| (above - below, (*from, *to))));
    }
    pairs.sort_by(|a, b| b.0.total_cmp(&a.0));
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
    let rating = |layout: &Layout<'_>, at: usize| {
        let amounts = amounts(layout.partition(at));
        let gain = layout.shares.gain(from, to, amounts);
        let helps = gain > GAIN_MIN && layout.allows(at, from, to, Goal::Balance);
        helps.then(|| gain / layout.shares.weight(to, amounts))
    };
    let rated = replicas.iter();
    let mut rated: Vec<_> = rated
        .filter_map(|at| Some((rating(layout, *at)?, *at)))
        .collect();
    rated.sort_by(|a, b| a.0.total_cmp(&b.0));
    // Each move changes the ratings of the others.
    let moved = rated.into_iter().rev().filter_map(|(_, at)| {
        rating(layout, at)?;
        layout.replace(at, from, to, Goal::Balance);
        Some(at)
    });
    let count = replicas.len().div_ceil(REPLICAS_PER_MOVE);
    moved.take(count).collect()
}

/// What leading a partition adds to a broker.
fn leading(partition: &Partition<'_>) -> Amounts {
    [0.0, (partition.in_rate + partition.out_rate) as f64, 1.0]
}

fn may_lead(layout: &Layout<'_>, id: BrokerId) -> bool {
    let broker = layout.cluster.brokers.get(&id);
    broker.is_some_and(|broker| broker.duty.leads() && broker.is_reached())
}

fn preferred_leader(layout: &Layout<'_>, at: usize) -> Option<BrokerId> {
    let mut replicas = layout.targets[at].iter().copied();
    replicas.find(|id| may_lead(layout, *id))
}

fn leader_shares(layout: &Layout<'_>) -> Shares {
    let brokers = layout.cluster.ids(|broker| may_lead(layout, broker.id));
    let partitions = &layout.cluster.partitions;
    let total = |m: usize| partitions.iter().map(|one| leading(one)[m]).sum::<f64>();
    let fair = std::array::from_fn(|m| total(m) / brokers.len() as f64);
    let mut shares = Shares::new(brokers.iter().map(|id| (*id, fair)));
    for (at, partition) in partitions.iter().enumerate() {
        if let Some(leader) = preferred_leader(layout, at) {
            shares.add(leader, leading(partition));
        }
    }
    shares
}

/// Changes preferred leaders, which copies nothing. Returns how much the cost has fallen.
fn choose_leaders(layout: &mut Layout<'_>) -> f64 {
    let mut shares = leader_shares(layout);
    let before = shares.cost();
    for _ in 0..PASSES_MAX {
        let mut has_changed = false;
        for at in 0..layout.targets.len() {
            let Some(from) = preferred_leader(layout, at).filter(|_| layout.is_movable(at)) else {
                continue;
            };
            let amounts = leading(layout.partition(at));
            let others = layout.targets[at].iter().enumerate();
            let others = others.filter(|(_, to)| **to != from);
            let gains = others.map(|(place, to)| (shares.gain(from, *to, amounts), place, *to));
            let best = gains.max_by(|a, b| a.0.total_cmp(&b.0));
            if let Some((_, place, to)) = best.filter(|(gain, ..)| *gain > GAIN_MIN) {
                shares.remove(from, amounts);
                shares.add(to, amounts);
                layout.targets[at][..=place].rotate_right(1);
                layout.note(at, Goal::Leaders);
                has_changed = true;
            }
        }
        if !has_changed {
            break;
        }
    }
    before - shares.cost()
}

//! The assignor `uniform`, if members have different topics.
//!
//! Free partitions go to the subscribers with the fewest partitions. Then partitions move, one topic
//! at a time, from the subscribers with the most to those with the fewest. This finds a good balance
//! quickly, but not always the best one.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use klamm_model::TopicId;

use super::{PartitionCounts, PreviousTarget, Subscriber, subscribers};
use crate::record::modern::Partitions;

/// How often all topics are balanced at most, as in Kafka.
const ROUNDS_MAX: usize = 16;

pub(super) fn assign(counts: &PartitionCounts, members: &[Subscriber<'_>]) -> Vec<Partitions> {
    let PreviousTarget { kept, free } = PreviousTarget::of(counts, members);
    let mut targets: Vec<Partitions> = kept.into_iter().map(Partitions::from_iter).collect();
    let topics = hardest_first(counts, members);
    for (topic, places) in &topics {
        let start = free.partition_point(|(other, _)| other < topic);
        let mut takers = Takers::new(&by_load(places, &targets), &targets);
        for partition in free[start..].iter().take_while(|(other, _)| other == topic) {
            targets[takers.next()].insert(*partition);
        }
    }
    for _ in 0..ROUNDS_MAX {
        let topics = topics.iter();
        let moved = topics.map(|(topic, places)| balance(*topic, places, &mut targets));
        if moved.sum::<usize>() == 0 {
            break;
        }
    }
    targets
}

/// The topics with their subscribers. Those that leave the least choice come first.
fn hardest_first(
    counts: &PartitionCounts,
    members: &[Subscriber<'_>],
) -> Vec<(TopicId, Vec<usize>)> {
    let mut topics: Vec<_> = subscribers(members, 0..members.len()).into_iter().collect();
    let per_subscriber = |topic, places: &[usize]| f64::from(counts[&topic]) / places.len() as f64;
    // Java compares the halves of an id as signed numbers.
    let signed = |topic: &TopicId| {
        let id = u128::from_be_bytes(*topic.as_bytes());
        ((id >> 64) as i64, id as i64)
    };
    topics.sort_by(|(a, of_a), (b, of_b)| {
        (per_subscriber(*b, of_b).total_cmp(&per_subscriber(*a, of_a)))
            .then(of_a.len().cmp(&of_b.len()))
            .then(signed(a).cmp(&signed(b)))
    });
    topics
}

/// Moves partitions of a topic until no subscriber that has one has two partitions more than another.
/// Returns how many were moved.
fn balance(topic: TopicId, places: &[usize], targets: &mut [Partitions]) -> usize {
    let mut givers = by_load(places, targets);
    let mut takers = Takers::new(&givers, targets);
    let mut moved = 0;
    while let Some(last) = givers.last() {
        let most = targets[*last].len();
        let is_fullest = |place: &&usize| targets[**place].len() == most;
        let fullest = givers.iter().rev().take_while(is_fullest).count();
        for rank in (givers.len() - fullest..givers.len()).rev() {
            if most <= takers.fewest() + 1 {
                return moved;
            }
            let giver = &mut targets[givers[rank]];
            let Some(&partition) = giver.range((topic, 0)..=(topic, i32::MAX)).next_back() else {
                givers.swap_remove(rank);
                continue;
            };
            giver.remove(&partition);
            targets[takers.next()].insert(partition);
            moved += 1;
        }
    }
    moved
}

/// The members, from the one with the fewest partitions to the one with the most.
fn by_load(places: &[usize], targets: &[Partitions]) -> Vec<usize> {
    let mut sorted = places.to_vec();
    sorted.sort_by_key(|place| targets[*place].len());
    sorted
}

/// The subscribers of a topic, each as its number of partitions, its rank for ties, and its place.
struct Takers(BinaryHeap<Reverse<(usize, usize, usize)>>);

impl Takers {
    fn new(places: &[usize], targets: &[Partitions]) -> Self {
        let ranked = places.iter().enumerate();
        let takers = ranked.map(|(rank, place)| Reverse((targets[*place].len(), rank, *place)));
        Self(takers.collect())
    }

    /// The number of partitions of the next member.
    fn fewest(&self) -> usize {
        let Reverse((load, ..)) = self.0.peek().expect("a topic has a subscriber");
        *load
    }

    /// The member that gets the next partition.
    fn next(&mut self) -> usize {
        let mut first = self.0.peek_mut().expect("a topic has a subscriber");
        let Reverse((load, _, place)) = &mut *first;
        *load += 1;
        *place
    }
}

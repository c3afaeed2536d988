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
    let PreviousTarget { kept, free } = PreviousTarget::new(counts, members);
    let mut targets: Vec<Partitions> = kept.into_iter().map(Partitions::from_iter).collect();
    let topics = most_constrained_first(counts, members);
    for (topic, indexes) in &topics {
        let start = free.partition_point(|(other, _)| other < topic);
        let mut receivers = Receivers::new(&by_load(indexes, &targets), &targets);
        for partition in free[start..].iter().take_while(|(other, _)| other == topic) {
            targets[receivers.next()].insert(*partition);
        }
    }
    for _ in 0..ROUNDS_MAX {
        let topics = topics.iter();
        let moved = topics.map(|(topic, indexes)| balance(*topic, indexes, &mut targets));
        if moved.sum::<usize>() == 0 {
            break;
        }
    }
    targets
}

/// The topics with their subscribers. Those that leave the least choice come first.
fn most_constrained_first(
    counts: &PartitionCounts,
    members: &[Subscriber<'_>],
) -> Vec<(TopicId, Vec<usize>)> {
    let mut topics: Vec<_> = subscribers(members, 0..members.len()).into_iter().collect();
    let per_subscriber =
        |topic, indexes: &[usize]| f64::from(counts[&topic]) / indexes.len() as f64;
    // Java compares the halves of an id as signed numbers.
    let signed = |topic: &TopicId| {
        let id = u128::from_be_bytes(*topic.as_bytes());
        ((id >> 64) as i64, id as i64)
    };
    topics.sort_by(|(a, a_subscribers), (b, b_subscribers)| {
        (per_subscriber(*b, b_subscribers).total_cmp(&per_subscriber(*a, a_subscribers)))
            .then(a_subscribers.len().cmp(&b_subscribers.len()))
            .then(signed(a).cmp(&signed(b)))
    });
    topics
}

/// Moves partitions of a topic until no subscriber that has one has two partitions more than another.
/// Returns how many were moved.
fn balance(topic: TopicId, indexes: &[usize], targets: &mut [Partitions]) -> usize {
    let mut donors = by_load(indexes, targets);
    let mut receivers = Receivers::new(&donors, targets);
    let mut moved = 0;
    while let Some(last) = donors.last() {
        let most = targets[*last].len();
        let is_fullest = |index: &&usize| targets[**index].len() == most;
        let fullest = donors.iter().rev().take_while(is_fullest).count();
        for rank in (donors.len() - fullest..donors.len()).rev() {
            if most <= receivers.fewest() + 1 {
                return moved;
            }
            let donor = &mut targets[donors[rank]];
            let Some(&partition) = donor.range((topic, 0)..=(topic, i32::MAX)).next_back() else {
                donors.swap_remove(rank);
                continue;
            };
            donor.remove(&partition);
            targets[receivers.next()].insert(partition);
            moved += 1;
        }
    }
    moved
}

/// The members, from the one with the fewest partitions to the one with the most.
fn by_load(indexes: &[usize], targets: &[Partitions]) -> Vec<usize> {
    let mut sorted = indexes.to_vec();
    sorted.sort_by_key(|index| targets[*index].len());
    sorted
}

/// The subscribers of a topic, beginning with the one that has the fewest partitions.
struct Receivers(BinaryHeap<Reverse<Receiver>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Receiver {
    partition_count: usize,
    /// Breaks ties.
    rank: usize,
    member_index: usize,
}

impl Receivers {
    fn new(indexes: &[usize], targets: &[Partitions]) -> Self {
        let ranked = indexes.iter().enumerate();
        let receivers = ranked.map(|(rank, index)| {
            Reverse(Receiver {
                partition_count: targets[*index].len(),
                rank,
                member_index: *index,
            })
        });
        Self(receivers.collect())
    }

    /// The number of partitions of the next member.
    fn fewest(&self) -> usize {
        let Reverse(receiver) = self.0.peek().expect("a topic has a subscriber");
        receiver.partition_count
    }

    /// The member that gets the next partition.
    fn next(&mut self) -> usize {
        let mut first = self.0.peek_mut().expect("a topic has a subscriber");
        let Reverse(receiver) = &mut *first;
        receiver.partition_count += 1;
        receiver.member_index
    }
}

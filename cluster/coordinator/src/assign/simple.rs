//! The assignor of share groups. With more members than partitions, several read each partition.
//!
//! As in Kafka, all partitions get the same number of readers, and all members nearly the same number
//! of partitions. Members with different topics are balanced topic by topic.

use std::collections::{BTreeMap, VecDeque};

use super::{PartitionCounts, Subscriber, subscribers};
use crate::record::modern::{Partition, Partitions};

/// The new target of each member, in the order of `members`.
pub fn assign(counts: &PartitionCounts, members: &[Subscriber<'_>]) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); members.len()];
    let partitions_of = |topic| (0..counts[&topic]).map(move |number| (topic, number));
    let topics = subscribers(members, 0..members.len());
    if topics
        .values()
        .all(|indexes| indexes.len() == members.len())
    {
        let pool = topics.keys().copied().flat_map(partitions_of);
        divide(
            pool,
            members,
            &Vec::from_iter(0..members.len()),
            &mut targets,
        );
    } else {
        for (topic, indexes) in topics {
            divide(partitions_of(topic), members, &indexes, &mut targets);
        }
    }
    targets
}

/// Divides partitions among the members at `indexes`, who keep as many as they can.
fn divide(
    pool: impl Iterator<Item = Partition>,
    members: &[Subscriber<'_>],
    indexes: &[usize],
    targets: &mut [Partitions],
) {
    let mut missing_readers: BTreeMap<Partition, usize> =
        pool.map(|partition| (partition, 0)).collect();
    let (Some((&first, _)), Some((&last, _))) = (
        missing_readers.first_key_value(),
        missing_readers.last_key_value(),
    ) else {
        return;
    };
    let readers = indexes.len().div_ceil(missing_readers.len());
    missing_readers
        .values_mut()
        .for_each(|count| *count = readers);
    let total = readers * missing_readers.len();
    let previous = |index: usize| members[index].target.range(first..=last);
    // The extra partitions go to the members that have the most.
    let mut order = indexes.to_vec();
    order.sort_by_cached_key(|index| std::cmp::Reverse(previous(*index).count()));
    let mut below_quota = VecDeque::new();
    for (rank, index) in order.into_iter().enumerate() {
        let mut quota = total / indexes.len() + usize::from(rank < total % indexes.len());
        for partition in previous(index) {
            if let Some(missing @ 1..) = missing_readers.get_mut(partition).filter(|_| quota > 0) {
                *missing -= 1;
                quota -= 1;
                targets[index].insert(*partition);
            }
        }
        below_quota.extend((quota > 0).then_some((index, quota)));
    }
    for (partition, missing) in missing_readers {
        for _ in 0..missing {
            let lacks = |(index, _): &(usize, usize)| !targets[*index].contains(&partition);
            let found = below_quota
                .iter()
                .position(lacks)
                .and_then(|position| below_quota.remove(position));
            let Some((index, quota)) = found else { break };
            targets[index].insert(partition);
            below_quota.extend((quota > 1).then_some((index, quota - 1)));
        }
    }
}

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
    if topics.values().all(|places| places.len() == members.len()) {
        let pool = topics.keys().copied().flat_map(partitions_of);
        divide(
            pool,
            members,
            &Vec::from_iter(0..members.len()),
            &mut targets,
        );
    } else {
        for (topic, places) in topics {
            divide(partitions_of(topic), members, &places, &mut targets);
        }
    }
    targets
}

/// Divides partitions among the members at `places`, who keep as many as they can.
fn divide(
    pool: impl Iterator<Item = Partition>,
    members: &[Subscriber<'_>],
    places: &[usize],
    targets: &mut [Partitions],
) {
    let mut vacancies: BTreeMap<Partition, usize> = pool.map(|one| (one, 0)).collect();
    let (Some((&first, _)), Some((&last, _))) =
        (vacancies.first_key_value(), vacancies.last_key_value())
    else {
        return;
    };
    let readers = places.len().div_ceil(vacancies.len());
    vacancies.values_mut().for_each(|count| *count = readers);
    let total = readers * vacancies.len();
    let previous = |place: usize| members[place].target.range(first..=last);
    // The extra partitions go to the members that have the most.
    let mut order = places.to_vec();
    order.sort_by_cached_key(|place| std::cmp::Reverse(previous(*place).count()));
    let mut wanting = VecDeque::new();
    for (rank, place) in order.into_iter().enumerate() {
        let mut quota = total / places.len() + usize::from(rank < total % places.len());
        for partition in previous(place) {
            if let Some(vacant @ 1..) = vacancies.get_mut(partition).filter(|_| quota > 0) {
                (*vacant, quota) = (*vacant - 1, quota - 1);
                targets[place].insert(*partition);
            }
        }
        wanting.extend((quota > 0).then_some((place, quota)));
    }
    for (partition, vacant) in vacancies {
        for _ in 0..vacant {
            let lacks = |(place, _): &(usize, usize)| !targets[*place].contains(&partition);
            let found = wanting
                .iter()
                .position(lacks)
                .and_then(|at| wanting.remove(at));
            let Some((place, quota)) = found else { break };
            targets[place].insert(partition);
            wanting.extend((quota > 1).then_some((place, quota - 1)));
        }
    }
}

//! The assignor `range`.

use super::{PartitionCounts, Subscriber, subscribers};
use crate::record::modern::Partitions;

pub(super) fn assign(counts: &PartitionCounts, members: &[Subscriber<'_>]) -> Vec<Partitions> {
    // Static members come first, by instance id, so that they keep their ranges after a restart.
    let mut order: Vec<usize> = (0..members.len()).collect();
    order.sort_by_key(|index| {
        let instance_id = members[*index].instance_id;
        (instance_id.is_none(), instance_id)
    });
    let mut targets = vec![Partitions::new(); members.len()];
    for (topic, indexes) in subscribers(members, order) {
        let mut partitions = (0..counts[&topic]).map(|number| (topic, number));
        let share = partitions.len() / indexes.len();
        let extras = partitions.len() % indexes.len();
        for (rank, index) in indexes.into_iter().enumerate() {
            let quota = share + usize::from(rank < extras);
            targets[index].extend(partitions.by_ref().take(quota));
        }
    }
    targets
}

//! The assignor `uniform`, if all members have the same topics.

use super::PreviousTarget;
use crate::record::modern::Partitions;

pub(super) fn assign(PreviousTarget { mut kept, mut free }: PreviousTarget) -> Vec<Partitions> {
    let members = kept.len();
    let total = free.len() + kept.iter().map(Vec::len).sum::<usize>();
    let share = total / members;
    let mut extras = total % members;
    let mut quotas = Vec::with_capacity(members);
    for (index, partitions) in kept.iter_mut().enumerate() {
        // An extra partition goes to a member that has it already, unless too few members are left.
        let gets_extra = extras > 0 && (partitions.len() > share || members - index <= extras);
        extras -= usize::from(gets_extra);
        let quota = share + usize::from(gets_extra);
        free.extend(partitions.drain(quota.min(partitions.len())..));
        quotas.push(quota);
    }
    let mut free = free.into_iter();
    let targets = kept.into_iter().zip(quotas).map(|(partitions, quota)| {
        let added = free.by_ref().take(quota - partitions.len());
        partitions.into_iter().chain(added).collect()
    });
    targets.collect()
}

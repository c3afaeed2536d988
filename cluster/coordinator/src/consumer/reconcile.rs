//! Moves one member towards its target: first it gives up partitions, then it gets new ones.

use std::collections::BTreeMap;

use super::ConsumerGroup;
use crate::modern::Member;
use crate::record::modern::{MemberAssignment, Partition, Partitions};
use crate::{Catalog, Epoch};

type OwnedPartitions = BTreeMap<Partition, Epoch>;

impl ConsumerGroup {
    pub(super) fn next_assignment(
        &self,
        catalog: &dyn Catalog,
        member: &Member<Partition>,
        owned: Option<&Partitions>,
    ) -> MemberAssignment<Partition> {
        let old = member.assignment();
        let may_own = |partitions: &OwnedPartitions| {
            let mut partitions = partitions.keys();
            partitions.any(|one| owned.is_none_or(|owned| owned.contains(one)))
        };
        let is_subscribed = |topic| {
            let name = catalog.topic_name(topic);
            name.is_some_and(|name| self.reads(member.profile(), name))
        };
        // An unconfirmed revocation grows only by topics that the member no longer reads.
        let is_unconfirmed = may_own(&old.revoking);
        let (mut assigned, mut revoking): (OwnedPartitions, OwnedPartitions) =
            old.assigned.iter().partition(|(one, _)| {
                is_subscribed(one.0) && (is_unconfirmed || member.target.contains(one))
            });
        if is_unconfirmed {
            revoking.extend(&old.revoking);
        }
        if may_own(&revoking) {
            return MemberAssignment {
                epoch: old.epoch,
                previous_epoch: old.epoch,
                is_waiting: false,
                assigned,
                revoking,
            };
        }
        let mut is_waiting = false;
        for partition in member.target.iter().filter(|one| is_subscribed(one.0)) {
            if member.owns_since(partition).is_none() && self.members.is_owned(partition) {
                is_waiting = true;
            } else {
                assigned.entry(*partition).or_insert(self.target_epoch());
            }
        }
        MemberAssignment {
            epoch: self.target_epoch(),
            previous_epoch: old.epoch,
            is_waiting,
            assigned,
            revoking: OwnedPartitions::new(),
        }
    }
}

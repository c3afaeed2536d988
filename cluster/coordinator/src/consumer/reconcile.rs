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
        // A heartbeat without a list of partitions confirms no revocation.
        let may_own = |partitions: &OwnedPartitions| {
            let mut partitions = partitions.keys();
            partitions.any(|partition| owned.is_none_or(|owned| owned.contains(partition)))
        };
        let is_subscribed = |topic| {
            let name = catalog.topic_name(topic);
            name.is_some_and(|name| self.reads(member.profile(), name))
        };

        // 1. Find the partitions to revoke. While an earlier revocation is unconfirmed, it grows only by topics
        //    that the member no longer reads.
        let is_unconfirmed = may_own(&old.revoking);
        let (mut assigned, mut revoking): (OwnedPartitions, OwnedPartitions) =
            old.assigned.iter().partition(|(partition, _)| {
                is_subscribed(partition.0) && (is_unconfirmed || member.target.contains(partition))
            });
        if is_unconfirmed {
            revoking.extend(&old.revoking);
        }

        // 2. The member keeps its epoch, and stays the owner, until it reports a list without these partitions.
        //    So it can still commit their offsets, and no other member reads them yet.
        if may_own(&revoking) {
            return MemberAssignment {
                epoch: old.epoch,
                previous_epoch: old.epoch,
                is_waiting: false,
                assigned,
                revoking,
            };
        }

        // 3. Move to the target's epoch, and add the partitions that no other member owns. The rest follows in
        //    later heartbeats.
        let mut is_waiting = false;
        for partition in member
            .target
            .iter()
            .filter(|partition| is_subscribed(partition.0))
        {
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

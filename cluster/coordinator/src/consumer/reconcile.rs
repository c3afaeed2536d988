//! Moves one member towards its target: first it gives up partitions, then it gets new ones.

use super::ConsumerGroup;
use super::roster::Member;
use crate::context::GroupContext;
use crate::record::consumer::{MemberAssignment, OwnedPartitions, Part, Partitions};
use crate::{Catalog, MemberId};

impl ConsumerGroup {
    /// Takes the member as far as it can go now. `owned` is what it reports, if it does. Returns
    /// whether its assigned partitions have changed.
    pub(super) fn reconcile(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        owned: Option<&Partitions>,
    ) -> bool {
        let member = &self.members[member_id];
        // While the target is outdated, it may have topics that the member no longer reads.
        let is_current = member.epoch() == self.target_epoch && self.epoch == self.target_epoch;
        if is_current && member.is_settled() {
            return false;
        }
        let (old, new) = (
            member.assignment(),
            self.next_assignment(&**context.catalog, member, owned),
        );
        let has_moved = new.assigned != old.assigned;
        if has_moved
            || (new.epoch, new.is_waiting) != (old.epoch, old.is_waiting)
            || new.revoking != old.revoking
        {
            self.set_assignment(context, member_id, new);
        }
        has_moved
    }

    pub(super) fn set_assignment(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        assignment: MemberAssignment,
    ) {
        self.members.set_assignment(member_id, assignment);
        self.note(context, Part::Assignment(member_id.clone()));
    }

    fn next_assignment(
        &self,
        catalog: &dyn Catalog,
        member: &Member,
        owned: Option<&Partitions>,
    ) -> MemberAssignment {
        let old = member.assignment();
        let may_own = |partitions: &OwnedPartitions| {
            let mut partitions = partitions.keys();
            partitions.any(|one| owned.is_none_or(|owned| owned.contains(one)))
        };
        let is_read = |topic| {
            let name = catalog.topic_name(topic);
            name.is_some_and(|name| self.reads(member.profile(), name))
        };
        // An unconfirmed revocation grows only by topics that the member no longer reads.
        let is_unconfirmed = may_own(&old.revoking);
        let (mut assigned, mut revoking): (OwnedPartitions, OwnedPartitions) =
            old.assigned.iter().partition(|(one, _)| {
                is_read(one.0) && (is_unconfirmed || member.target.contains(one))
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
        for partition in member.target.iter().filter(|one| is_read(one.0)) {
            if member.owns_since(partition).is_none() && self.members.is_owned(partition) {
                is_waiting = true;
            } else {
                assigned.entry(*partition).or_insert(self.target_epoch);
            }
        }
        MemberAssignment {
            epoch: self.target_epoch,
            previous_epoch: old.epoch,
            is_waiting,
            assigned,
            revoking: OwnedPartitions::new(),
        }
    }
}

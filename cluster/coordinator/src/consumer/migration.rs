//! Converts a classic group to a consumer group and back, while its members continue.
//!
//! The generation of one is the epoch of the other, so commits stay valid throughout.

use std::sync::Arc;

use super::ConsumerGroup;
use super::classic_members::{by_id, embedded_assignment};
use crate::classic::{ClassicGroup, MigratingMember};
use crate::context::GroupContext;
use crate::modern::{Member, hash};
use crate::record::embedded::{Assignment, CONSUMER, Subscription};
use crate::record::modern::{ClassicProfile, MemberAssignment, MemberProfile, Partition};
use crate::reply::Refusal;
use crate::request::MemberHeartbeat;
use crate::writes::Key;
use crate::{Catalog, Epoch, GroupError, GroupState, MigrationPolicy};

impl ConsumerGroup {
    /// The consumer group that replaces a classic one, because the sender of `request` joins.
    pub(crate) fn upgraded(
        context: &GroupContext<'_>,
        classic: &ClassicGroup,
        request: &MemberHeartbeat<Partition>,
    ) -> Result<Self, Refusal> {
        if classic.state() == GroupState::Empty {
            return Ok(Self::new(classic.id().clone()));
        }
        let refused = |reason| {
            let message = format!(
                "the classic group cannot change its protocol, because {reason}: stop its members first, or use another group.id"
            );
            Refusal::new(GroupError::GroupIdNotFound, message)
        };
        let policy = context.config.consumer.migration;
        if matches!(
            policy,
            MigrationPolicy::Downgrade | MigrationPolicy::Disabled
        ) {
            return Err(refused("group.consumer.migration.policy forbids it"));
        }
        if classic.protocol_type() != CONSUMER {
            return Err(refused("its members are not consumers"));
        }
        let epoch = Epoch(classic.generation());
        let catalog = &**context.catalog;
        // Before its first generation, a classic group has the number that means "join" here.
        let mut group = Self::at(classic.id().clone(), epoch.max(Epoch::FIRST));
        for member in classic.migrating_members() {
            let id = member.id.clone();
            let member = upgrade_member(member, epoch, catalog).map_err(refused)?;
            group.members.insert(id, member);
        }
        if group.members.len() > context.config.consumer.max_size {
            return Err(refused("it is larger than group.consumer.max.size"));
        }
        let instance_id = request.instance_id.as_deref();
        group.check_room(context.config, &request.member_id, instance_id)?;
        group.set_hash(hash(group.existing_topics(catalog)));
        Ok(group)
    }

    /// Ends this group and returns the classic one that replaces it, if only classic members are left.
    ///
    /// A classic group has one generation. Kafka converts at once, and members with another epoch lose
    /// their next commit. Here the group waits until all have the same, which takes one heartbeat.
    pub(crate) fn downgrade(&self, context: &mut GroupContext<'_>) -> Option<ClassicGroup> {
        let policy = context.config.consumer.migration;
        let (_, first) = self.members.iter().next()?;
        let is_possible = self.members.are_all_classic()
            && matches!(
                policy,
                MigrationPolicy::Bidirectional | MigrationPolicy::Downgrade
            )
            && self.members.len() <= context.config.group_max_size
            && self
                .members
                .iter()
                .all(|(_, member)| member.epoch() == first.epoch());
        if !is_possible {
            return None;
        }
        let members = self.members.iter().filter_map(|(id, member)| {
            let profile = member.profile();
            let classic = profile.classic.clone()?;
            let subscription = &classic.protocols.first()?.metadata;
            Some(MigratingMember {
                id: id.clone(),
                instance_id: profile.instance_id.clone(),
                client_id: profile.client_id.clone(),
                client_host: profile.client_host.clone(),
                rebalance_timeout_ms: profile.rebalance_timeout_ms,
                session_timeout_ms: classic.session_timeout_ms,
                assignment: embedded_assignment(member, subscription, &**context.catalog),
                protocols: classic.protocols,
            })
        });
        let members = members.collect();
        context.deadlines.cancel_group(self.id());
        self.mark_all_outdated(context);
        context.writes.mark_outdated(self.id(), Key::Classic);
        let id = self.id().clone();
        let generation = first.epoch().0;
        let mut classic = ClassicGroup::downgraded(context, id, generation, members);
        if self.state() != GroupState::Stable {
            classic.prepare_rebalance(context);
        }
        Some(classic)
    }
}

/// Converts a classic member, which keeps its partitions. The error says why that is impossible.
fn upgrade_member(
    member: MigratingMember,
    epoch: Epoch,
    catalog: &dyn Catalog,
) -> Result<Member<Partition>, &'static str> {
    const MALFORMED: &str = "a member's subscription or assignment cannot be read";
    let first = member.protocols.first().ok_or(MALFORMED)?;
    let subscription = Subscription::decode(&first.metadata).map_err(|_| MALFORMED)?;
    // An interrupted rebalance leaves no assignments, but cooperative members keep their partitions.
    let mut partitions = subscription.owned;
    if !member.assignment.is_empty() {
        let assignment = Assignment::decode(&member.assignment).map_err(|_| MALFORMED)?;
        if assignment.has_user_data {
            return Err("its assignor adds data of its own to the assignments");
        }
        partitions = assignment.partitions;
    }
    let target = by_id(&partitions, catalog);
    let assignment = MemberAssignment {
        epoch,
        previous_epoch: epoch,
        assigned: target.iter().map(|partition| (*partition, epoch)).collect(),
        ..MemberAssignment::default()
    };
    let profile = MemberProfile {
        instance_id: member.instance_id,
        rack: subscription.rack,
        client_id: member.client_id,
        client_host: member.client_host,
        topics: Arc::new(subscription.topics),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        classic: Some(ClassicProfile {
            session_timeout_ms: member.session_timeout_ms,
            protocols: member.protocols,
        }),
        ..MemberProfile::default()
    };
    Ok(Member::new(profile, assignment, target))
}

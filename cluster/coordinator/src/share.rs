//! A share group (KIP-932): a [modern](crate::modern) group whose members read the same partitions.
//! Nobody owns a partition, so a member gets its whole target at once.
//!
//! The group also stores the [state of each partition](crate::share_partition) for the partition's leader.

mod offsets;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::assign::{PartitionCounts, simple};
use crate::consumer::prepare_partition_assignor;
use crate::context::GroupContext;
use crate::modern::{
    AssignorRun, HeartbeatStart, Kind, Member, MemberChange, ModernGroup, Ownership, TopicSummary,
    check_names, hash,
};
use crate::record::modern::{MemberAssignment, Part, PartValue, Partition, Partitions};
use crate::reply::{Membership, Refusal};
use crate::request::ShareHeartbeat;
use crate::share_partition::SharePartitionState;
use crate::{Catalog, Config, Epoch, GroupState, GroupType, MemberId};

/// The name of the only assignor.
pub const ASSIGNOR: &str = "simple";

pub(crate) type ShareGroup = ModernGroup<ShareKind>;

/// The state that only share groups have.
#[derive(Debug, Default)]
pub(crate) struct ShareKind {
    partition_states: BTreeMap<Partition, SharePartitionState>,
}

impl Kind for ShareKind {
    const TYPE: GroupType = GroupType::Share;
    type Unit = Partition;

    fn max_size(config: &Config) -> usize {
        config.share_max_size
    }

    fn refresh_topics(group: &mut ShareGroup, context: &mut GroupContext<'_>) -> TopicSummary {
        let topics = group.existing_topics(&**context.catalog);
        group.add_partitions(context, &topics);
        TopicSummary {
            hash: hash(topics),
            unit_count: None,
        }
    }

    fn prepare_assignor(group: &ShareGroup, context: &GroupContext<'_>) -> AssignorRun {
        let counts = group.existing_topics(&**context.catalog);
        prepare_partition_assignor(group, context, counts, |_| None, simple::assign)
    }

    fn next_assignment(
        group: &ShareGroup,
        catalog: &dyn Catalog,
        _: &MemberId,
        member: &Member<Partition>,
        _owned: Option<&Partitions>,
    ) -> MemberAssignment<Partition> {
        let topics = &member.profile().topics;
        let epoch = group.target_epoch();
        let is_subscribed = |topic| {
            catalog
                .topic_name(topic)
                .is_some_and(|name| topics.contains(name))
        };
        let assigned = member
            .target
            .iter()
            .filter(|(topic, _)| is_subscribed(*topic));
        MemberAssignment {
            epoch,
            assigned: assigned.map(|partition| (*partition, epoch)).collect(),
            ..MemberAssignment::default()
        }
    }

    fn unit_of(&self, _topic: &str, _partition: Partition) -> Option<Partition> {
        None
    }

    fn state(&self) -> Option<GroupState> {
        Some(GroupState::Stable)
    }

    fn parts(&self) -> Vec<Part> {
        self.partition_states
            .keys()
            .copied()
            .map(Part::Delivery)
            .collect()
    }

    fn value_of(&self, part: &Part) -> Option<PartValue> {
        match part {
            Part::Delivery(partition) => self
                .partition_states
                .get(partition)
                .cloned()
                .map(PartValue::Delivery),
            _ => None,
        }
    }

    fn restore(group: &mut ShareGroup, part: Part, value: PartValue) {
        if let (Part::Delivery(partition), PartValue::Delivery(state)) = (part, value) {
            group.kind.partition_states.insert(partition, state);
        }
    }
}

impl ShareHeartbeat {
    /// Validates the request by itself, before its group is looked up.
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        self.member.check(Ownership::Shared)?;
        check_names(self.topics.as_ref())?;
        match self.member.epoch == Epoch::JOIN
            && self.topics.as_ref().is_none_or(BTreeSet::is_empty)
        {
            true => Err(Refusal::invalid(
                "a member that joins must send topic names",
            )),
            false => Ok(()),
        }
    }
}

impl ShareGroup {
    /// Handles a heartbeat that has passed its [check](ShareHeartbeat::check).
    pub(crate) fn heartbeat(
        &mut self,
        context: &mut GroupContext<'_>,
        mut request: ShareHeartbeat,
    ) -> Result<Membership<Partition>, Refusal> {
        let mut accepted = match self.begin_heartbeat(context, &request.member)? {
            HeartbeatStart::Stays(accepted) => accepted,
            HeartbeatStart::Left(left) => return Ok(left),
        };
        accepted.is_full_request = request.topics.is_some();
        let mut profile =
            (request.member).updated_profile(self.members[&accepted.member_id].profile());
        profile.topics = request.topics.map_or(profile.topics, Arc::new);
        let topics = profile.topics.clone();
        let old = self.set_profile(context, &accepted.member_id, profile);
        let has_changed = old.is_some_and(|old| old.topics != topics);
        self.update_epoch(context, MemberChange::needs_target_if(has_changed));
        self.update_target(context);
        Ok(self.finish_heartbeat(context, accepted, Some(&Partitions::new())))
    }

    fn existing_topics(&self, catalog: &dyn Catalog) -> PartitionCounts {
        let names = self.members.named_topics();
        names.filter_map(|name| catalog.topic(name)).collect()
    }
}

//! A consumer group (KIP-848): a [modern](crate::modern) group whose members own partitions.
//!
//! Members of the classic protocol can take part, too (`classic_members`), so that an application can
//! change its protocol in a rolling restart (`migration`).
//!
//! Invariant: a partition has one owner until that owner reports a list without it, leaves, or times
//! out.

mod assignor_input;
mod classic_members;
mod heartbeat;
mod migration;
mod patterns;
mod reconcile;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use assignor_input::prepare_partition_assignor;

use self::patterns::Resolution;
use crate::assign::PartitionCounts;
use crate::context::GroupContext;
use crate::modern::{AssignorRun, Kind, Member, ModernGroup, TopicSummary, hash};
use crate::record::modern::{
    MemberAssignment, MemberProfile, Part, PartValue, Partition, Partitions,
};
use crate::{Assignor, Catalog, Config, GroupType, MemberId};

pub(crate) type ConsumerGroup = ModernGroup<ConsumerKind>;

/// The state that only consumer groups have.
#[derive(Debug, Default)]
pub(crate) struct ConsumerKind {
    /// The topics of the members' regular expressions.
    patterns: BTreeMap<String, Resolution>,
}

impl Kind for ConsumerKind {
    const TYPE: GroupType = GroupType::Consumer;
    type Unit = Partition;

    fn max_size(config: &Config) -> usize {
        config.consumer.max_size
    }

    fn refresh_topics(group: &mut ConsumerGroup, context: &mut GroupContext<'_>) -> TopicSummary {
        let topics = group.existing_topics(&**context.catalog);
        let partitions = topics.values().map(|count| *count as usize).sum();
        TopicSummary {
            hash: hash(topics),
            unit_count: Some(partitions),
        }
    }

    fn prepare_assignor(group: &ConsumerGroup, context: &GroupContext<'_>) -> AssignorRun {
        let assignor = group.assignor(context.config);
        let counts = group.existing_topics(&**context.catalog);
        let matched = |pattern: &str| Some(group.kind.patterns.get(pattern)?.topics.clone());
        prepare_partition_assignor(group, context, counts, matched, move |counts, members| {
            assignor.assign(counts, members)
        })
    }

    fn next_assignment(
        group: &ConsumerGroup,
        catalog: &dyn Catalog,
        _: &MemberId,
        member: &Member<Partition>,
        owned: Option<&Partitions>,
    ) -> MemberAssignment<Partition> {
        group.next_assignment(catalog, member, owned)
    }

    fn unit_of(&self, _topic: &str, partition: Partition) -> Option<Partition> {
        Some(partition)
    }

    /// Deletes the topics of a regular expression that no member has any longer.
    fn profile_dropped(
        group: &mut ConsumerGroup,
        context: &mut GroupContext<'_>,
        MemberProfile { pattern, .. }: &MemberProfile,
    ) {
        if !group.members.uses_pattern(pattern) && group.kind.patterns.remove(pattern).is_some() {
            group.mark_outdated(context, Part::Pattern(pattern.clone()));
        }
    }

    fn parts(&self) -> Vec<Part> {
        self.patterns.keys().cloned().map(Part::Pattern).collect()
    }

    fn value_of(&self, part: &Part) -> Option<PartValue> {
        let Part::Pattern(pattern) = part else {
            return None;
        };
        let resolution = self.patterns.get(pattern)?;
        Some(PartValue::Pattern {
            topics: resolution.topics.clone(),
            resolved_at: resolution.resolved_at,
        })
    }

    fn restore(group: &mut ConsumerGroup, part: Part, value: PartValue) {
        if let Part::Pattern(pattern) = part
            && let PartValue::Pattern {
                topics,
                resolved_at,
            } = value
            && group.members.uses_pattern(&pattern)
        {
            let resolution = Resolution {
                topics,
                resolved_at,
                catalog_version: None,
            };
            group.kind.patterns.insert(pattern, resolution);
        }
    }
}

impl ConsumerGroup {
    /// Whether a member reads the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        let mut patterns = self.kind.patterns.values();
        self.members.names_topic(topic)
            || patterns.any(|resolution| resolution.topics.contains(topic))
    }

    /// The assignor that most members prefer; the first one of the settings if there is no majority.
    pub(crate) fn assignor(&self, config: &Config) -> Assignor {
        let assignors = config.consumer.assignors.iter().rev().copied();
        let preferred = assignors.max_by_key(|assignor| self.members.votes_for(assignor.name()));
        preferred.expect("the settings name an assignor")
    }

    /// Stores a member's profile. Returns whether that needs a new target.
    fn subscribe(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        profile: MemberProfile,
    ) -> bool {
        let assignor = self.assignor(context.config);
        self.set_profile(context, member_id, profile)
            .is_some_and(|old| {
                let new = self.members[member_id].profile();
                (&new.topics, &new.pattern) != (&old.topics, &old.pattern)
                    || self.assignor(context.config) != assignor
            })
    }

    /// The subscribed topics that exist.
    fn existing_topics(&self, catalog: &dyn Catalog) -> PartitionCounts {
        let matched = self
            .kind
            .patterns
            .values()
            .flat_map(|resolution| resolution.topics.iter());
        let names: BTreeSet<_> = self.members.named_topics().chain(matched).collect();
        names
            .into_iter()
            .filter_map(|name| catalog.topic(name))
            .collect()
    }
}

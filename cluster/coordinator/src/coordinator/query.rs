//! Answers read-only requests.

use std::collections::BTreeMap;

use klamm_model::{Offset, Timestamp, TopicId};

use super::GroupCoordinator;
use crate::group::Group;
use crate::offsets::Slot;
use crate::record::modern::Partition;
use crate::record::{CommittedOffset, STRING_LENGTH_MAX};
use crate::reply::{
    DescribedGroup, DescribedModernGroup, FetchedOffset, FetchedTopic, GroupOffsets, ListedGroup,
    StreamsDetails,
};
use crate::request::{ConsumerHeartbeat, FetchTopic, OffsetFetch};
use crate::share_partition::SharePartitionState;
use crate::streams::Task;
use crate::{Assignor, Epoch, GroupError, GroupState, GroupType};

impl GroupCoordinator {
    /// Checks the member that an OffsetFetch names. Classic groups do not.
    pub fn check_fetch(&self, fetch: &OffsetFetch) -> Result<(), GroupError> {
        match self.groups.get(fetch.group_id.as_str()) {
            Some(Group::Consumer(group)) => group.check_fetch(fetch, &*self.shared.catalog),
            Some(Group::Streams(group)) => group.check_fetch(fetch, &*self.shared.catalog),
            Some(Group::Classic(_) | Group::Share(_)) | None => Ok(()),
        }
    }

    /// OffsetFetch for one group: the committed offsets, in the order of the request, or sorted by
    /// name if all are requested. An unknown group has no offsets.
    ///
    /// `id_of` returns the current id of a topic; zero if unknown. The offsets of an earlier topic
    /// with the same name are ignored. They remain if the coordinator missed the topic's deletion.
    pub fn fetch_offsets(
        &self,
        fetch: &OffsetFetch,
        id_of: impl Fn(&str) -> TopicId,
    ) -> Vec<FetchedTopic> {
        match &fetch.topics {
            Some(topics) => topics
                .iter()
                .map(|topic| self.fetch_topic(fetch, topic, id_of(&topic.name)))
                .collect(),
            None => self.fetch_all(fetch, id_of),
        }
    }

    /// The topics for which the group has offsets, but that `id_of` does not know. Either they are deleted, or
    /// the broker's metadata is behind.
    pub fn unknown_topics(
        &self,
        group_id: &str,
        id_of: impl Fn(&str) -> TopicId,
    ) -> impl Iterator<Item = &str> {
        let topics = self.offsets.group(group_id).into_iter().flatten();
        topics.filter_map(move |(name, slots)| {
            // An offset without an id was committed or restored for a topic that may be created later.
            let mut offsets = slots.values().filter_map(Slot::committed);
            let is_unknown =
                id_of(name).is_zero() && offsets.any(|offset| !offset.topic_id.is_zero());
            is_unknown.then_some(&**name)
        })
    }

    fn fetch_topic(
        &self,
        fetch: &OffsetFetch,
        topic: &FetchTopic,
        topic_id: TopicId,
    ) -> FetchedTopic {
        let partitions = topic.partitions.iter().map(|&partition| {
            let slot = self.offsets.slot(&fetch.group_id, &topic.name, partition);
            let fetched = slot.map_or(Ok(None), |slot| fetched(slot, topic_id, fetch));
            (partition, fetched)
        });
        FetchedTopic {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        }
    }

    /// As in Kafka, a partition without a committed offset is left out, even if a transaction holds
    /// one.
    fn fetch_all(&self, fetch: &OffsetFetch, id_of: impl Fn(&str) -> TopicId) -> Vec<FetchedTopic> {
        let topics = self.offsets.group(&fetch.group_id).into_iter().flatten();
        let fetched_topics = topics.map(|(name, slots)| {
            let topic_id = id_of(name);
            let partitions = slots
                .iter()
                .filter(|(_, slot)| committed(slot, topic_id).is_some())
                .map(|(partition, slot)| (*partition, fetched(slot, topic_id, fetch)));
            FetchedTopic {
                name: name.to_string(),
                partitions: partitions.collect(),
            }
        });
        fetched_topics
            .filter(|topic| !topic.partitions.is_empty())
            .collect()
    }

    /// The committed offsets of all groups. `id_of` is as for
    /// [`fetch_offsets`](Self::fetch_offsets).
    pub fn committed_offsets(&self, id_of: impl Fn(&str) -> TopicId) -> Vec<GroupOffsets> {
        let mut all = Vec::new();
        for group in self.offsets.group_ids() {
            for (topic, slots) in self.offsets.group(group.as_str()).into_iter().flatten() {
                let id = id_of(topic);
                let offsets = slots.iter();
                let offsets =
                    offsets.filter_map(|(index, slot)| Some((*index, committed(slot, id)?.offset)));
                let offsets: Vec<_> = offsets.collect();
                if !offsets.is_empty() {
                    let group = group.to_string();
                    let topic = topic.to_string();
                    all.push(GroupOffsets {
                        group,
                        topic,
                        offsets,
                    });
                }
            }
        }
        all
    }

    /// The regular expression whose topics the driver has to add to a heartbeat, if there is one.
    pub fn pattern_to_resolve(
        &self,
        request: &ConsumerHeartbeat,
        now: Timestamp,
    ) -> Option<String> {
        let catalog = &*self.shared.catalog;
        let pattern = match self.groups.get(request.member.group_id.as_str()) {
            _ if request.member.epoch < Epoch::JOIN => None,
            Some(Group::Consumer(group)) => {
                group.pattern_to_resolve(request, catalog, &self.shared.config, now)
            }
            _ => request.pattern.as_deref(),
        };
        // A longer one is refused with the heartbeat.
        let is_valid = |pattern: &&str| (1..=STRING_LENGTH_MAX).contains(&pattern.len());
        pattern.filter(is_valid).map(str::to_owned)
    }

    /// DescribeGroups for one group. The error is the type of the group, if there is one.
    pub fn describe_group(&self, group_id: &str) -> Result<DescribedGroup, Option<GroupType>> {
        match self.groups.get(group_id) {
            Some(Group::Classic(group)) => Ok(group.describe()),
            other => Err(other.map(Group::group_type)),
        }
    }

    /// ConsumerGroupDescribe for one group. The error is the type of the group, if there is one.
    pub fn describe_consumer_group(
        &self,
        group_id: &str,
    ) -> Result<DescribedModernGroup<Partition, Assignor>, Option<GroupType>> {
        match self.groups.get(group_id) {
            Some(Group::Consumer(group)) => Ok(group.describe(group.assignor(&self.shared.config))),
            other => Err(other.map(Group::group_type)),
        }
    }

    /// ShareGroupDescribe for one group. The error is the type of the group, if there is one.
    pub fn describe_share_group(
        &self,
        group_id: &str,
    ) -> Result<DescribedModernGroup<Partition, ()>, Option<GroupType>> {
        match self.groups.get(group_id) {
            Some(Group::Share(group)) => Ok(group.describe(())),
            other => Err(other.map(Group::group_type)),
        }
    }

    /// StreamsGroupDescribe for one group. The error is the type of the group, if there is one.
    pub fn describe_streams_group(
        &self,
        group_id: &str,
    ) -> Result<DescribedModernGroup<Task, StreamsDetails>, Option<GroupType>> {
        match self.groups.get(group_id) {
            Some(Group::Streams(group)) => Ok(group.describe(group.details(&*self.shared.catalog))),
            other => Err(other.map(Group::group_type)),
        }
    }

    /// The states of a share group's partitions; `None` if there is no such group.
    pub fn deliveries(&self, group_id: &str) -> Option<&BTreeMap<Partition, SharePartitionState>> {
        match self.groups.get(group_id)? {
            Group::Share(group) => Some(group.partition_states()),
            _ => None,
        }
    }

    /// The offsets of all share groups. `offset_of` derives a partition's offset from its state, or leaves it out.
    pub fn share_offsets(
        &self,
        offset_of: impl Fn(&SharePartitionState) -> Option<Offset>,
    ) -> Vec<GroupOffsets> {
        let mut all = Vec::new();
        for group in self.groups.keys() {
            let states = Vec::from_iter(self.deliveries(group.as_str()).into_iter().flatten());
            for states in states.chunk_by(|(a, _), (b, _)| a.0 == b.0) {
                let offsets = states
                    .iter()
                    .filter_map(|((_, index), state)| Some((*index, offset_of(state)?.get())));
                let offsets = Vec::from_iter(offsets);
                let ((topic, _), _) = states[0];
                if let Some(topic) = self
                    .shared
                    .catalog
                    .topic_name(*topic)
                    .filter(|_| !offsets.is_empty())
                {
                    let group = group.to_string();
                    let topic = topic.to_owned();
                    all.push(GroupOffsets {
                        group,
                        topic,
                        offsets,
                    });
                }
            }
        }
        all
    }

    /// Whether a group exists, and is not empty.
    pub fn has_members(&self, group_id: &str) -> bool {
        let group = self.groups.get(group_id);
        group.is_some_and(|group| group.state() != GroupState::Empty)
    }

    /// Whether a member of a group reads the topic. The members of share groups do not count.
    pub fn has_subscriber(&self, group_id: &str, topic: &str) -> bool {
        let group = self.groups.get(group_id);
        self.has_members(group_id) && group.is_some_and(|group| group.is_subscribed_to(topic))
    }

    /// Number of groups of each type in each state. Those without groups are omitted.
    pub fn count_groups(&self) -> BTreeMap<(GroupType, GroupState), usize> {
        let mut counts = BTreeMap::new();
        for group in self.groups.values() {
            *counts
                .entry((group.group_type(), group.state()))
                .or_default() += 1;
        }
        counts
    }

    /// ListGroups, sorted by name. Empty filters match all groups, and case is ignored.
    pub fn list_groups(&self, states: &[String], types: &[String]) -> Vec<ListedGroup> {
        let passes = |filter: &[String], value: &str| {
            filter.is_empty()
                || filter
                    .iter()
                    .any(|wanted| wanted.eq_ignore_ascii_case(value))
        };
        let groups = self.groups.values().filter(|group| {
            passes(states, group.state().as_str()) && passes(types, group.group_type().as_str())
        });
        let listed = groups.map(|group| ListedGroup {
            group_id: group.id().to_string(),
            protocol_type: group.protocol_type().to_owned(),
            group_type: group.group_type(),
            state: group.state(),
        });
        listed.collect()
    }
}

/// Whether an offset belongs to the current topic, as far as both ids are known.
fn is_same_topic(committed: TopicId, current: TopicId) -> bool {
    committed.is_zero() || current.is_zero() || committed == current
}

/// The committed offset of a partition, if it belongs to the topic with this id.
fn committed(slot: &Slot, topic_id: TopicId) -> Option<&CommittedOffset> {
    let committed = slot.committed();
    committed.filter(|offset| is_same_topic(offset.topic_id, topic_id))
}

/// The result for one partition of the topic with this id.
fn fetched(
    slot: &Slot,
    topic_id: TopicId,
    fetch: &OffsetFetch,
) -> Result<Option<FetchedOffset>, GroupError> {
    let mut held = slot.held();
    if fetch.require_stable && held.any(|offset| is_same_topic(offset.topic_id, topic_id)) {
        return Err(GroupError::UnstableOffsetCommit);
    }
    Ok(committed(slot, topic_id).map(|offset| FetchedOffset {
        offset: offset.offset,
        leader_epoch: offset.leader_epoch,
        metadata: offset.metadata.clone(),
    }))
}

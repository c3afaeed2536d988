//! Handles OffsetCommit, TxnOffsetCommit and OffsetDelete.

use std::sync::Arc;

use klamm_model::{Timestamp, TopicId};

use super::GroupCoordinator;
use crate::append::Purpose;
use crate::group::Group;
use crate::offsets::{Change, Offsets, Slot};
use crate::record::{CommittedOffset, STRING_LENGTH_MAX, offset_record};
use crate::reply::TopicResult;
use crate::request::{CommitPartition, OffsetCommit, OffsetDelete};
use crate::transactions::Producer;
use crate::{AppendId, CurrentTime, Effect, GroupError, GroupId, LogRecord, Reply, Token};

/// A partition and the change of its offset.
pub(super) type PartitionChange = (Arc<str>, i32, Change);

impl GroupCoordinator {
    /// Commits offsets. If there is a producer, its transaction holds them until it ends.
    pub(super) fn commit_offsets(
        &mut self,
        now: CurrentTime,
        token: Token,
        commit: OffsetCommit,
        producer: Option<Producer>,
        effects: &mut Vec<Effect>,
    ) {
        let reply = match producer {
            Some(_) => Reply::TxnOffsetCommit,
            None => Reply::OffsetCommit,
        };
        if let Err(error) = self.check_commit(now, &commit, producer, effects) {
            effects.push(Effect::Reply {
                token,
                reply: reply(Err(error)),
            });
            return;
        }
        let group_id = GroupId::new(&commit.group_id);
        let mut changes: Vec<PartitionChange> = Vec::new();
        let mut results = Vec::with_capacity(commit.topics.len());
        for topic in commit.topics {
            let name: Arc<str> = topic.name.as_str().into();
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for partition in topic.partitions {
                let index = partition.partition;
                if self.is_metadata_too_long(partition.metadata.as_deref().unwrap_or("")) {
                    partitions.push((index, Some(GroupError::OffsetMetadataTooLarge)));
                    continue;
                }
                if commit.only_missing
                    && self
                        .offsets
                        .slot(&commit.group_id, &name, index)
                        .is_some_and(Slot::will_exist)
                {
                    partitions.push((index, None));
                    continue;
                }
                let retention_time_ms = commit.retention_time_ms;
                let value = committed(now.wall, retention_time_ms, topic.topic_id, partition);
                changes.push((name.clone(), index, Change::new(Some(value), producer)));
                partitions.push((index, None));
            }
            results.push(TopicResult {
                name: topic.name,
                topic_id: topic.topic_id,
                partitions,
            });
        }
        self.append_changes_and_reply(now, token, &group_id, changes, reply(Ok(results)), effects);
    }

    /// Checks whether the sender may commit. A sender without a generation may create the group.
    fn check_commit(
        &mut self,
        now: CurrentTime,
        commit: &OffsetCommit,
        producer: Option<Producer>,
        effects: &mut Vec<Effect>,
    ) -> Result<(), GroupError> {
        if commit
            .topics
            .iter()
            .any(|topic| topic.name.len() > STRING_LENGTH_MAX)
        {
            return Err(GroupError::UnknownServerError);
        }
        let is_being_created = |offsets: &Offsets| {
            let mut slots = offsets.slots(&commit.group_id);
            slots.any(|(_, _, slot)| slot.will_exist())
        };
        let mut context = self.shared.context(now, effects);
        match self.groups.get(commit.group_id.as_str()) {
            Some(Group::Share(_)) => Err(GroupError::GroupIdNotFound),
            Some(_) if commit.only_missing => Ok(()),
            Some(Group::Consumer(group)) => group.check_commit(commit, producer.is_some()),
            Some(Group::Streams(group)) => group.check_commit(commit, producer.is_some()),
            Some(Group::Classic(group)) if producer.is_some() => {
                group.check_transactional_commit(commit)
            }
            Some(Group::Classic(group)) => group.commit(&mut context, commit),
            None if commit.generation < 0 => Ok(()),
            // An earlier commit that is still being written creates the group, without members.
            None if is_being_created(&self.offsets) => Err(GroupError::UnknownMemberId),
            None if commit.knows_member_epochs => Err(GroupError::GroupIdNotFound),
            None => Err(GroupError::IllegalGeneration),
        }
    }

    fn is_metadata_too_long(&self, metadata: &str) -> bool {
        metadata.len() > STRING_LENGTH_MAX
            || metadata.encode_utf16().count() > self.shared.config.offset_metadata_max
    }

    pub(super) fn delete_offsets(
        &mut self,
        now: CurrentTime,
        token: Token,
        delete: OffsetDelete,
        effects: &mut Vec<Effect>,
    ) {
        let Some(group) = self.groups.get(delete.group_id.as_str()) else {
            let reply = Reply::OffsetDelete(Err(GroupError::GroupIdNotFound));
            effects.push(Effect::Reply { token, reply });
            return;
        };
        if let Err(error) = group.check_offset_delete() {
            effects.push(Effect::Reply {
                token,
                reply: Reply::OffsetDelete(Err(error)),
            });
            return;
        }
        let group_id = group.id().clone();
        let mut changes: Vec<PartitionChange> = Vec::new();
        let mut results = Vec::with_capacity(delete.topics.len());
        for (name, partitions) in delete.topics {
            let subscribed = group.is_subscribed_to(&name);
            let error = subscribed.then_some(GroupError::GroupSubscribedToTopic);
            for &partition in partitions.iter().filter(|_| !subscribed) {
                let slot = self.offsets.slot(&delete.group_id, &name, partition);
                if slot.is_some_and(Slot::will_exist) {
                    changes.push((name.as_str().into(), partition, Change::Delete));
                }
            }
            let partitions = partitions
                .into_iter()
                .map(|partition| (partition, error))
                .collect();
            results.push(TopicResult {
                name,
                topic_id: TopicId::ZERO,
                partitions,
            });
        }
        let reply = Reply::OffsetDelete(Ok(results));
        self.append_changes_and_reply(now, token, &group_id, changes, reply, effects);
    }

    /// Writes the changes, if there are any, before the reply is sent.
    fn append_changes_and_reply(
        &mut self,
        now: CurrentTime,
        token: Token,
        group_id: &GroupId,
        changes: Vec<PartitionChange>,
        reply: Reply,
        effects: &mut Vec<Effect>,
    ) {
        if changes.is_empty() {
            effects.push(Effect::Reply { token, reply });
            return;
        }
        let append_id = self.append_changes(now, group_id, changes, effects);
        self.shared
            .context(now, effects)
            .hold(append_id, token, reply);
    }

    /// Writes the changes in one append.
    pub(super) fn append_changes(
        &mut self,
        now: CurrentTime,
        group_id: &GroupId,
        changes: Vec<PartitionChange>,
        effects: &mut Vec<Effect>,
    ) -> AppendId {
        let records = records_of(group_id, &changes);
        let partitions = partitions_of(&changes);
        let purpose = Purpose::Offsets {
            group_id: group_id.clone(),
            partitions,
        };
        // All changes of an append come from the same request.
        let producer = changes.iter().find_map(|(_, _, change)| change.producer());
        let mut context = self.shared.context(now, effects);
        let append_id = context.append_for(producer, records, purpose);
        self.stage(append_id, group_id, changes);
        append_id
    }

    /// Records the changes as pending.
    pub(super) fn stage(
        &mut self,
        append_id: AppendId,
        group_id: &GroupId,
        changes: Vec<PartitionChange>,
    ) {
        for (topic, partition, change) in changes {
            self.offsets
                .stage(append_id, group_id, &topic, partition, change);
        }
    }
}

/// The records for these changes.
pub(super) fn records_of(group_id: &GroupId, changes: &[PartitionChange]) -> Vec<LogRecord> {
    let records = changes.iter().map(|(topic, partition, change)| {
        offset_record(group_id.as_str(), topic, *partition, change.value())
    });
    records.collect()
}

/// The partitions that the changes concern.
pub(super) fn partitions_of(changes: &[PartitionChange]) -> Vec<(Arc<str>, i32)> {
    changes
        .iter()
        .map(|(topic, partition, _)| (topic.clone(), *partition))
        .collect()
}

fn committed(
    now: Timestamp,
    retention_time_ms: Option<i64>,
    topic_id: TopicId,
    partition: CommitPartition,
) -> CommittedOffset {
    CommittedOffset {
        offset: partition.offset,
        leader_epoch: partition.leader_epoch.max(-1),
        metadata: partition.metadata.unwrap_or_default(),
        commit_timestamp: now,
        expire_timestamp: retention_time_ms.map(|retention| now.plus_millis(retention)),
        topic_id,
    }
}

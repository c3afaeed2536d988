//! Deletes groups on request or because they are unused, and offsets of deleted partitions.

use klamm_model::{Limit, TopicPartition};

use super::GroupCoordinator;
use super::offset_requests::{PartitionChange, partitions_of, records_of};
use crate::append::Purpose;
use crate::group::Group;
use crate::offsets::{Change, Slot};
use crate::{AppendId, CurrentTime, Effect, GroupError, GroupId, Reply, Token};

/// Limit for the deletions in one append, so that those of a group with many offsets do not exceed
/// the maximum size of a batch.
const DELETIONS_PER_APPEND_MAX: Limit<usize> = Limit::new(1_000, 1);

impl GroupCoordinator {
    pub(super) fn delete_group(
        &mut self,
        now: CurrentTime,
        token: Token,
        group_id: &str,
        effects: &mut Vec<Effect>,
    ) {
        let checked = match self.groups.get(group_id) {
            Some(group) => group.check_delete().map(|()| group.id().clone()),
            None => Err(GroupError::GroupIdNotFound),
        };
        match checked {
            Ok(group_id) => {
                let append_id = self.append_group_deletion(now, &group_id, effects);
                self.shared.context(now, effects).hold(
                    append_id,
                    token,
                    Reply::DeleteGroup(Ok(())),
                );
            }
            Err(error) => {
                effects.push(Effect::Reply {
                    token,
                    reply: Reply::DeleteGroup(Err(error)),
                });
            }
        }
    }

    /// Deletes an empty group with its offsets. New members no longer find it from now on, but it
    /// returns if the append fails. Returns the last append.
    pub(super) fn append_group_deletion(
        &mut self,
        now: CurrentTime,
        group_id: &GroupId,
        effects: &mut Vec<Effect>,
    ) -> AppendId {
        let mut deletions: Vec<PartitionChange> = self
            .offsets
            .slots(group_id.as_str())
            .filter(|(_, _, slot)| slot.will_exist())
            .map(|(topic, partition, _)| (topic.clone(), partition, Change::Delete))
            .collect();
        while deletions.len() > DELETIONS_PER_APPEND_MAX.get() {
            let rest = deletions.split_off(DELETIONS_PER_APPEND_MAX.get());
            self.append_changes(
                now,
                group_id,
                std::mem::replace(&mut deletions, rest),
                effects,
            );
        }
        let mut group = self
            .groups
            .remove(group_id)
            .expect("the caller found the group");
        let mut context = self.shared.context(now, effects);
        if let Group::Classic(group) = &mut group {
            group.clear_pending(&mut context);
        }
        context.deadlines.cancel_group(group_id);

        let mut records = records_of(group_id, &deletions);
        records.extend(group.tombstones());
        let partitions = partitions_of(&deletions);
        let purpose = Purpose::GroupDeleted { group, partitions };
        let append_id = context.append(records, purpose);
        self.stage(append_id, group_id, deletions);
        append_id
    }

    /// Deletes the offsets that all groups have committed for deleted partitions.
    pub(super) fn partitions_deleted(
        &mut self,
        now: CurrentTime,
        deleted: &[TopicPartition],
        effects: &mut Vec<Effect>,
    ) {
        let group_ids: Vec<GroupId> = self.offsets.group_ids().cloned().collect();
        for group_id in group_ids {
            let has_offset = |partition: &&TopicPartition| {
                let TopicPartition { topic, partition } = partition;
                let slot = self
                    .offsets
                    .slot(group_id.as_str(), topic.as_str(), partition.0);
                slot.is_some_and(Slot::will_exist)
            };
            let deletions: Vec<PartitionChange> = deleted
                .iter()
                .filter(has_offset)
                .map(|TopicPartition { topic, partition }| {
                    (topic.as_str().into(), partition.0, Change::Delete)
                })
                .collect();
            self.append_deletions(now, &group_id, deletions, effects);
        }
    }

    /// Deletes offsets of a group. No reply waits for this.
    pub(super) fn append_deletions(
        &mut self,
        now: CurrentTime,
        group_id: &GroupId,
        mut deletions: Vec<PartitionChange>,
        effects: &mut Vec<Effect>,
    ) {
        while !deletions.is_empty() {
            let rest = deletions.split_off(deletions.len().min(DELETIONS_PER_APPEND_MAX.get()));
            self.append_changes(
                now,
                group_id,
                std::mem::replace(&mut deletions, rest),
                effects,
            );
        }
    }
}

//! The committed offsets of all groups, those that open transactions hold, and the changes whose
//! records are being appended.

mod slot;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::{Offset, ProducerId};

pub(crate) use slot::{Change, Slot};

use crate::{AppendId, GroupId};

/// The offsets of all groups.
///
/// Reads return the committed offsets. Writes are based on the offsets that will exist if all
/// pending appends succeed, so that a deletion directly after a commit deletes the offset of that
/// commit.
#[derive(Debug, Default)]
pub(crate) struct Offsets {
    groups: BTreeMap<GroupId, Topics>,
    transactions: BTreeMap<ProducerId, OpenTransaction>,
}

/// A transaction that holds offsets.
#[derive(Debug)]
struct OpenTransaction {
    /// Where the log has the first of its offsets.
    since: Offset,
    /// The partitions for which it holds an offset, or held one that was deleted.
    partitions: BTreeSet<(GroupId, Arc<str>, i32)>,
}

pub(crate) type Topics = BTreeMap<Arc<str>, BTreeMap<i32, Slot>>;

impl Offsets {
    /// Applies a change whose record is in the log at `logged_at`.
    pub(crate) fn apply(
        &mut self,
        group_id: &GroupId,
        topic: &str,
        partition: i32,
        change: Change,
        logged_at: Offset,
    ) {
        if let Some(producer) = change.producer() {
            let transaction = self.transactions.entry(producer.id);
            let transaction = transaction.or_insert_with(|| OpenTransaction {
                since: logged_at,
                partitions: BTreeSet::new(),
            });
            let partition = (group_id.clone(), topic.into(), partition);
            transaction.partitions.insert(partition);
        }
        self.update(group_id, topic, partition, |slot| {
            slot.apply(change, logged_at);
        });
    }

    /// Puts the offsets that a transaction holds into effect, or drops them, because the log has
    /// its marker at `marker`. Ignored if that is the marker of an earlier transaction of the
    /// producer.
    pub(crate) fn end_transaction(
        &mut self,
        producer_id: ProducerId,
        commits: bool,
        marker: Offset,
    ) {
        let Entry::Occupied(transaction) = self.transactions.entry(producer_id) else {
            return;
        };
        if transaction.get().since > marker {
            return;
        }
        for (group_id, topic, partition) in transaction.remove().partitions {
            self.update(&group_id, &topic, partition, |slot| {
                slot.end_transaction(producer_id, commits);
            });
        }
    }

    /// Adds a pending change.
    pub(crate) fn stage(
        &mut self,
        append_id: AppendId,
        group_id: &GroupId,
        topic: &str,
        partition: i32,
        change: Change,
    ) {
        self.update(group_id, topic, partition, |slot| {
            slot.stage(append_id, change);
        });
    }

    /// Applies the pending changes of an append, whose records are in the log at `logged_at`.
    pub(crate) fn commit(
        &mut self,
        append_id: AppendId,
        group_id: &GroupId,
        topic: &str,
        partition: i32,
        logged_at: Offset,
    ) {
        // A request may contain a partition twice. The last offset counts.
        while let Some(change) = self.take(append_id, group_id, topic, partition) {
            self.apply(group_id, topic, partition, change, logged_at);
        }
    }

    fn take(
        &mut self,
        append_id: AppendId,
        group_id: &GroupId,
        topic: &str,
        partition: i32,
    ) -> Option<Change> {
        let topics = self.groups.get_mut(group_id)?;
        let slot = topics.get_mut(topic)?.get_mut(&partition)?;
        slot.take(append_id)
    }

    /// Discards the changes of a failed append.
    pub(crate) fn abort(
        &mut self,
        append_id: AppendId,
        group_id: &GroupId,
        topic: &str,
        partition: i32,
    ) {
        self.update(group_id, topic, partition, |slot| slot.abort(append_id));
    }

    /// The offsets of a group by topic. No slot is vacant.
    pub(crate) fn group(&self, group_id: &str) -> Option<&Topics> {
        self.groups.get(group_id)
    }

    /// The groups that have offsets, even if these are held or pending.
    pub(crate) fn group_ids(&self) -> impl Iterator<Item = &GroupId> {
        self.groups.keys()
    }

    /// The partitions of a group.
    pub(crate) fn slots(&self, group_id: &str) -> impl Iterator<Item = (&Arc<str>, i32, &Slot)> {
        let topics = self.groups.get(group_id).into_iter().flatten();
        topics.flat_map(|(topic, partitions)| {
            let slots = partitions.iter();
            slots.map(move |(partition, slot)| (topic, *partition, slot))
        })
    }

    /// The state of a partition's offset.
    pub(crate) fn slot(&self, group_id: &str, topic: &str, partition: i32) -> Option<&Slot> {
        self.groups.get(group_id)?.get(topic)?.get(&partition)
    }

    /// Changes a slot, and removes it if it is vacant afterwards.
    fn update(
        &mut self,
        group_id: &GroupId,
        topic: &str,
        partition: i32,
        update: impl FnOnce(&mut Slot),
    ) {
        let topics = self.groups.entry(group_id.clone()).or_default();
        let topic = topics
            .get_key_value(topic)
            .map_or_else(|| topic.into(), |(topic, _)| topic.clone());
        let partitions = topics.entry(topic.clone()).or_default();
        let slot = partitions.entry(partition).or_default();
        update(slot);
        if slot.is_vacant() {
            partitions.remove(&partition);
            if partitions.is_empty() {
                topics.remove(&topic);
            }
            if topics.is_empty() {
                self.groups.remove(group_id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::{ProducerEpoch, Timestamp, TopicId};

    use super::*;
    use crate::record::CommittedOffset;
    use crate::transactions::Producer;

    fn commit(offset: i64) -> Change {
        Change::Commit(CommittedOffset {
            offset,
            leader_epoch: -1,
            metadata: String::new(),
            commit_timestamp: Timestamp(0),
            expire_timestamp: None,
            topic_id: TopicId::ZERO,
        })
    }

    fn seen(offsets: &Offsets) -> (Option<i64>, Option<i64>) {
        let slot = offsets.slot("g", "t", 0);
        (
            slot.and_then(Slot::committed).map(|offset| offset.offset),
            slot.and_then(Slot::latest).map(|offset| offset.offset),
        )
    }

    #[test]
    fn readers_see_committed_offsets_and_writers_the_latest() {
        let group = GroupId::new("g");
        let mut offsets = Offsets::default();
        offsets.stage(AppendId(1), &group, "t", 0, commit(1));
        offsets.stage(AppendId(2), &group, "t", 0, Change::Delete);
        offsets.stage(AppendId(3), &group, "t", 0, commit(3));
        assert_eq!(seen(&offsets), (None, Some(3)));
        offsets.commit(AppendId(1), &group, "t", 0, Offset::new(1));
        assert_eq!(seen(&offsets), (Some(1), Some(3)));
        let producer = Producer {
            id: ProducerId(1),
            epoch: ProducerEpoch(0),
        };
        let held = Change::new(commit(4).value().cloned(), Some(producer));
        offsets.stage(AppendId(4), &group, "t", 0, held);
        assert_eq!(seen(&offsets), (Some(1), Some(3)), "it may never count");
        offsets.abort(AppendId(4), &group, "t", 0);
        offsets.abort(AppendId(3), &group, "t", 0);
        assert_eq!(seen(&offsets), (Some(1), None));
        offsets.commit(AppendId(2), &group, "t", 0, Offset::new(2));
        assert_eq!(seen(&offsets), (None, None));
        assert!(offsets.group("g").is_none(), "nothing vacant is kept");
    }
}

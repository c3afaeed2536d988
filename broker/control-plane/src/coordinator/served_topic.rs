//! The coordinators of one topic on this broker, one for each of its partitions.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_coordinator::partition_for_group;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_model::{PartitionIndex, TopicId};

use super::machine::Machine;
use super::served_log::ServedLog;

/// The id of a coordinators' topic, and the partition whose coordinator is responsible for `key`;
/// `None` if the topic does not exist.
pub fn place_of(shard: &Shard, topic: &str, key: &str) -> Option<(TopicId, PartitionIndex)> {
    let image = shard.image();
    let topic = image.topic(topic)?;
    let count = i32::try_from(topic.partitions.len()).ok()?;
    Some((topic.id, partition_for_group(key, count)))
}

/// The served logs of one internal topic.
pub(super) struct ServedTopic<M: Machine> {
    topic: &'static str,
    shard: Rc<Shard>,
    context: M::Context,
    partitions: RefCell<BTreeMap<PartitionIndex, Rc<ServedLog<M>>>>,
}

impl<M: Machine> ServedTopic<M> {
    pub(super) fn new(topic: &'static str, shard: Rc<Shard>, context: M::Context) -> Self {
        Self {
            topic,
            shard,
            context,
            partitions: RefCell::default(),
        }
    }

    /// A partition was opened. One of this topic gets a coordinator.
    pub(super) fn opened(&self, partition: &Rc<Partition>) {
        if self.has(partition) {
            let served = ServedLog::open(&self.shard, partition.clone(), self.context.clone());
            let mut partitions = self.partitions.borrow_mut();
            partitions.insert(partition.id().partition, served);
        }
    }

    /// A partition was closed.
    pub(super) fn closed(&self, partition: &Partition) {
        if self.has(partition) {
            let closed = self
                .partitions
                .borrow_mut()
                .remove(&partition.id().partition);
            if let Some(closed) = closed {
                closed.close();
            }
        }
    }

    /// This broker has become the leader of a partition.
    pub(super) fn led(&self, partition: &Partition) {
        if let Some(served) = self.on(partition) {
            served.led();
        }
    }

    /// This broker no longer leads a partition.
    pub(super) fn lost(&self, partition: &Partition) {
        if let Some(served) = self.on(partition) {
            served.lost();
        }
    }

    /// The partition that is responsible for `key`, if this broker holds it.
    pub(super) fn find(&self, key: &str) -> Option<Rc<ServedLog<M>>> {
        let (_, index) = place_of(&self.shard, self.topic, key)?;
        self.at(index)
    }

    /// The coordinator of the partition with this number, if this broker holds the partition.
    pub(super) fn at(&self, index: PartitionIndex) -> Option<Rc<ServedLog<M>>> {
        self.partitions.borrow().get(&index).cloned()
    }

    pub(super) fn all(&self) -> Vec<Rc<ServedLog<M>>> {
        self.partitions.borrow().values().cloned().collect()
    }

    /// The coordinator of a partition, if it is one of this topic.
    pub(super) fn on(&self, partition: &Partition) -> Option<Rc<ServedLog<M>>> {
        let index = partition.id().partition;
        self.has(partition).then(|| self.at(index)).flatten()
    }

    fn has(&self, partition: &Partition) -> bool {
        partition.id().topic.as_str() == self.topic
    }
}

//! The partitions of this broker, found by the topic's name or ID.

use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_model::{PartitionIndex, TopicId, TopicName, TopicPartition};

use crate::partition::Partition;

/// A topic with partitions on this broker.
#[derive(Clone)]
pub struct Topic {
    /// Distinguishes the topic from earlier ones with the same name.
    pub id: TopicId,
    /// By partition number; `None` for a partition that could not be opened.
    partitions: Vec<Option<Rc<Partition>>>,
}

impl Topic {
    /// The partition with this number; `None` if it is not open on this broker.
    pub fn partition(&self, index: i32) -> Option<&Rc<Partition>> {
        let index = usize::try_from(index).ok()?;
        self.partitions.get(index)?.as_ref()
    }

    /// The open partitions, sorted by number.
    pub fn partitions(&self) -> impl Iterator<Item = &Rc<Partition>> {
        self.partitions.iter().flatten()
    }
}

/// All topics with partitions on this broker.
#[derive(Default)]
pub struct Topics {
    by_name: BTreeMap<TopicName, Topic>,
    names: BTreeMap<TopicId, TopicName>,
}

impl Topics {
    /// The topic with this name; `None` if none of its partitions is open on this broker.
    pub fn by_name(&self, name: &str) -> Option<&Topic> {
        self.by_name.get(name)
    }

    /// The partition with this topic name and number; `None` if it is not open on this broker.
    pub fn partition(&self, id: &TopicPartition) -> Option<&Rc<Partition>> {
        self.by_name(id.topic.as_str())?.partition(id.partition.0)
    }

    /// The topic with this ID; `None` if none of its partitions is open on this broker.
    pub fn by_id(&self, id: TopicId) -> Option<&Topic> {
        self.names.get(&id).and_then(|name| self.by_name.get(name))
    }

    /// Every partition, sorted by topic and number.
    pub fn partitions(&self) -> impl Iterator<Item = &Rc<Partition>> {
        self.by_name.values().flat_map(Topic::partitions)
    }

    pub(crate) fn insert(&mut self, partition: Rc<Partition>) {
        let id = partition.id();
        let topic = self
            .by_name
            .entry(id.topic.clone())
            .or_insert_with(|| Topic {
                id: partition.topic_id(),
                partitions: Vec::new(),
            });
        assert_eq!(
            topic.id,
            partition.topic_id(),
            "a name has one topic at a time"
        );
        self.names.insert(partition.topic_id(), id.topic.clone());
        let PartitionIndex(index) = id.partition;
        let index = usize::try_from(index).expect("partitions are numbered from 0");
        if topic.partitions.len() <= index {
            topic.partitions.resize(index + 1, None);
        }
        let before = topic.partitions[index].replace(partition);
        assert!(before.is_none(), "a partition is opened once");
    }

    /// Removes a topic with all its partitions, and returns it.
    pub(crate) fn remove(&mut self, id: TopicId) -> Option<Topic> {
        let name = self.names.remove(&id)?;
        self.by_name.remove(&name)
    }

    /// Removes one partition, and the topic with its last partition.
    pub(crate) fn remove_partition(&mut self, partition: &Rc<Partition>) {
        let id = partition.id();
        let Some(topic) = self.by_name.get_mut(&id.topic) else {
            return;
        };
        let index = usize::try_from(id.partition.0).expect("partitions are numbered from 0");
        if let Some(place) = topic.partitions.get_mut(index) {
            place.take();
        }
        if topic.partitions().next().is_none() {
            self.remove(partition.topic_id());
        }
    }

    /// Removes and returns all partitions, when the process ends.
    pub fn take_all(&mut self) -> Vec<Rc<Partition>> {
        self.names.clear();
        std::mem::take(&mut self.by_name)
            .into_values()
            .flat_map(|topic| topic.partitions.into_iter().flatten())
            .collect()
    }
}

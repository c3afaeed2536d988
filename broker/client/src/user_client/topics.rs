//! Topics with their partitions and leaders.

use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_model::BrokerId;
use klamm_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use klamm_protocol::messages::metadata_response::MetadataResponseTopic;

use super::{UserClient, topic_name};
use crate::{ClientError, code_of};

/// A topic's name, and the number of one of its partitions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionId {
    /// The topic's name.
    pub topic: Rc<str>,
    /// The partition's number within the topic.
    pub number: i32,
}

impl PartitionId {
    /// Identifies partition `number` of `topic`.
    pub fn new(topic: Rc<str>, number: i32) -> Self {
        Self { topic, number }
    }
}

/// A topic in a Metadata response.
#[derive(Debug)]
pub struct Topic {
    /// The topic's name.
    pub name: Rc<str>,
    /// In the order of their numbers.
    pub partitions: Vec<Partition>,
}

/// A partition in a Metadata response.
#[derive(Clone, Debug)]
pub struct Partition {
    /// The topic and number.
    pub id: PartitionId,
    /// `None` while the partition has no leader.
    pub leader: Option<BrokerId>,
    /// The ids of the brokers with a replica.
    pub replicas: Vec<i32>,
    /// The ids of the brokers whose replicas are in sync.
    pub in_sync: Vec<i32>,
}

impl UserClient {
    /// All topics that the caller may see, by name.
    pub async fn topics(&self) -> Result<BTreeMap<Rc<str>, Topic>, ClientError> {
        let response = self.call_any(&request(None)).await?;
        let topics = response.topics.into_iter().map(Topic::from_response);
        Ok(topics.map(|topic| (topic.name.clone(), topic)).collect())
    }

    /// Looks up one topic. A missing topic is an error, and is not created.
    pub async fn topic(&self, name: &str) -> Result<Topic, ClientError> {
        let wanted = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let mut response = self.call_any(&request(Some(vec![wanted]))).await?;
        let topic = response.topics.pop().unwrap_or_default();
        ClientError::check(&format!("topic {name}"), code_of(topic.error_code))?;
        Ok(Topic::from_response(topic))
    }
}

fn request(topics: Option<Vec<MetadataRequestTopic>>) -> MetadataRequest {
    MetadataRequest::default()
        .with_topics(topics)
        .with_allow_auto_topic_creation(false)
}

impl Topic {
    fn from_response(topic: MetadataResponseTopic) -> Self {
        let name: Rc<str> = topic.name.unwrap_or_default().as_str().into();
        let partitions = topic.partitions.into_iter().map(|partition| Partition {
            id: PartitionId::new(name.clone(), partition.partition_index),
            leader: (partition.leader_id.0 >= 0).then_some(BrokerId(partition.leader_id.0)),
            replicas: partition.replica_nodes.iter().map(|id| id.0).collect(),
            in_sync: partition.isr_nodes.iter().map(|id| id.0).collect(),
        });
        let mut partitions: Vec<_> = partitions.collect();
        partitions.sort_by_key(Partition::number);
        Self { name, partitions }
    }

    /// The number of partitions.
    pub fn partition_count(&self) -> i32 {
        i32::try_from(self.partitions.len()).expect("numbers of partitions have 31 bits")
    }

    /// Finds a partition by its number.
    pub fn partition(&self, number: i32) -> Result<&Partition, ClientError> {
        let index = usize::try_from(number).ok();
        let found = index.and_then(|index| self.partitions.get(index));
        found.ok_or_else(|| ClientError::NoPartition {
            topic: self.name.to_string(),
            number,
        })
    }
}

impl Partition {
    /// The partition's number within its topic.
    pub fn number(&self) -> i32 {
        self.id.number
    }

    /// The partition's name in messages.
    pub fn name(&self) -> String {
        format!("{}-{}", self.id.topic, self.id.number)
    }

    /// The leader, or an error that names the partition's brokers.
    pub fn leader(&self) -> Result<BrokerId, ClientError> {
        self.leader.ok_or_else(|| ClientError::NoLeader {
            partition: self.name(),
            replicas: self.replicas.iter().map(i32::to_string).collect(),
        })
    }
}

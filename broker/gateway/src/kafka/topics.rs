//! Topics with their partitions and leaders.

use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_http::number;
use klamm_model::BrokerId;
use klamm_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use klamm_protocol::messages::metadata_response::MetadataResponseTopic;

use super::{UserClient, topic_name};
use crate::error::ApiError;
use crate::input::malformed;

/// A topic's name, and the number of one of its partitions.
pub(crate) type PartitionId = (Rc<str>, i32);

#[derive(Debug)]
pub(crate) struct Topic {
    pub(crate) name: Rc<str>,
    /// In the order of their numbers.
    pub(crate) partitions: Vec<Partition>,
}

#[derive(Clone, Debug)]
pub(crate) struct Partition {
    pub(crate) id: PartitionId,
    pub(crate) leader: Option<BrokerId>,
    pub(crate) replicas: Vec<i32>,
    pub(crate) in_sync: Vec<i32>,
}

impl UserClient {
    /// All topics that the caller may see, by name.
    pub(crate) async fn topics(&self) -> Result<BTreeMap<Rc<str>, Topic>, ApiError> {
        let response = self.call_any(&request(None)).await?;
        let topics = response.topics.into_iter().map(Topic::from_response);
        Ok(topics.map(|topic| (topic.name.clone(), topic)).collect())
    }

    pub(crate) async fn topic(&self, name: &str) -> Result<Topic, ApiError> {
        let wanted = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let mut response = self.call_any(&request(Some(vec![wanted]))).await?;
        let topic = response.topics.pop().unwrap_or_default();
        ApiError::check(&format!("topic {name}"), topic.error_code, None)?;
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
            id: (name.clone(), partition.partition_index),
            leader: (partition.leader_id.0 >= 0).then_some(BrokerId(partition.leader_id.0)),
            replicas: partition.replica_nodes.iter().map(|id| id.0).collect(),
            in_sync: partition.isr_nodes.iter().map(|id| id.0).collect(),
        });
        let mut partitions: Vec<_> = partitions.collect();
        partitions.sort_by_key(Partition::number);
        Self { name, partitions }
    }

    pub(crate) fn partition_count(&self) -> i32 {
        i32::try_from(self.partitions.len()).expect("numbers of partitions have 31 bits")
    }

    pub(crate) fn partition(&self, number: i32) -> Result<&Partition, ApiError> {
        let index = usize::try_from(number).ok();
        let found = index.and_then(|index| self.partitions.get(index));
        let name = &self.name;
        found.ok_or_else(|| ApiError::NotFound(format!("topic {name} has no partition {number}")))
    }

    /// The partitions in a list such as `0,2`, each of them once; all if there is no list.
    pub(crate) fn select(&self, list: Option<&str>) -> Result<Vec<&Partition>, ApiError> {
        let Some(list) = list else {
            return Ok(self.partitions.iter().collect());
        };
        if list.is_empty() {
            return Err(malformed("give partitions as 0,1,2"));
        }
        let numbers = list.split(',').map(|one| number("a partition", one.trim()));
        let mut numbers = numbers.collect::<Result<Vec<i32>, _>>()?;
        numbers.sort_unstable();
        numbers.dedup();
        numbers.into_iter().map(|one| self.partition(one)).collect()
    }
}

impl Partition {
    pub(crate) fn number(&self) -> i32 {
        self.id.1
    }

    /// The partition's name in messages.
    pub(crate) fn name(&self) -> String {
        format!("{}-{}", self.id.0, self.id.1)
    }

    pub(crate) fn leader(&self) -> Result<BrokerId, ApiError> {
        self.leader.ok_or_else(|| {
            let replicas: Vec<_> = self.replicas.iter().map(i32::to_string).collect();
            let (name, replicas) = (self.name(), replicas.join(" and broker "));
            ApiError::Unavailable(format!("{name} has no leader; it is on broker {replicas}"))
        })
    }
}

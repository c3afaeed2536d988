//! The brokers and topics of a source, and the routing of requests to the partitions' leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use futures_util::future::{LocalBoxFuture, join_all};
use klamm_model::{LeaderEpoch, TopicId, TopicName};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use klamm_protocol::messages::metadata_response::MetadataResponseTopic;
use klamm_protocol::messages::{self, text_of, topic_id_of};

use crate::error::printable;
use crate::{Address, Source, SourceError};

/// The name of a topic, and the number of a partition.
pub type PartitionKey = (String, i32);

/// The result for each partition of a request.
pub(crate) type ByPartition<T> = BTreeMap<PartitionKey, Result<T, SourceError>>;

/// The metadata of a source.
#[derive(Debug)]
pub struct SourceMetadata {
    /// The id of the cluster; empty if it has none.
    pub cluster_id: String,
    /// Its live brokers, by id.
    pub brokers: BTreeMap<i32, Address>,
    /// Its topics, by name.
    pub topics: BTreeMap<String, Result<Rc<SourceTopic>, SourceError>>,
}

/// A topic of a source.
#[derive(Debug)]
pub struct SourceTopic {
    /// The id of the topic; zero if the source has no topic ids.
    pub id: TopicId,
    /// The leader of each partition, if it has one.
    pub leaders: Vec<Option<Route>>,
    /// The number of replicas of its first partition.
    pub replicas: usize,
    pub(crate) operations: Option<i32>,
}

/// The leader to which a partition's requests are sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The address of its leader.
    pub address: Address,
    /// The leader's epoch; unknown for some sources.
    pub epoch: LeaderEpoch,
    /// The id of its topic.
    pub topic_id: TopicId,
}

/// One partition in a request to its leader.
pub(crate) struct RoutedPartition {
    /// The partition's index in the list that was given to [`Source::call_leaders`].
    pub(crate) list_index: usize,
    pub(crate) leader_epoch: LeaderEpoch,
}

/// Whether a Metadata request asks for the operations that the user may perform on each topic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operations {
    Include,
    Omit,
}

pub(crate) fn metadata_request(
    topics: Option<&[String]>,
    version: i16,
    operations: Operations,
) -> MetadataRequest {
    let topic = |name: &String| MetadataRequestTopic::default().with_name(Some(name_of(name)));
    MetadataRequest::default()
        .with_topics(topics.map(|names| names.iter().map(topic).collect()))
        .with_allow_auto_topic_creation(false)
        .with_include_topic_authorized_operations(operations == Operations::Include && version >= 8)
}

pub(crate) fn name_of(topic: &str) -> messages::TopicName {
    messages::TopicName(text_of(topic))
}

/// Collects the consecutive partitions of each topic.
pub(crate) fn by_topic<'a, P>(
    partitions: impl IntoIterator<Item = (&'a str, P)>,
) -> Vec<(messages::TopicName, Vec<P>)> {
    let mut topics: Vec<(messages::TopicName, Vec<P>)> = Vec::new();
    for (topic, partition) in partitions {
        match topics.last_mut() {
            Some((last, partitions)) if last.as_str() == topic => partitions.push(partition),
            _ => topics.push((name_of(topic), vec![partition])),
        }
    }
    topics
}

impl SourceTopic {
    fn of(
        mut topic: MetadataResponseTopic,
        brokers: &BTreeMap<i32, Address>,
    ) -> Result<Rc<Self>, SourceError> {
        SourceError::check(topic.error_code, None)?;
        topic
            .partitions
            .sort_by_key(|partition| partition.partition_index);
        if topic.partitions.is_empty()
            || (0..)
                .zip(&topic.partitions)
                .any(|(index, partition)| partition.partition_index != index)
        {
            return Err(SourceError::Malformed(
                "a topic's partitions are not numbered from 0".to_owned(),
            ));
        }
        let topic_id = topic_id_of(topic.topic_id);
        let leaders = topic.partitions.iter().map(|partition| {
            let address = brokers.get(&partition.leader_id.0)?.clone();
            Some(Route {
                address,
                epoch: LeaderEpoch(partition.leader_epoch.max(-1)),
                topic_id,
            })
        });
        Ok(Rc::new(Self {
            id: topic_id,
            leaders: leaders.collect(),
            replicas: topic.partitions[0].replica_nodes.len(),
            operations: Some(topic.topic_authorized_operations).filter(|bits| *bits != i32::MIN),
        }))
    }
}

impl Source {
    /// Asks for the metadata of some topics, or of all that the user may see.
    pub fn metadata<'a>(
        &'a self,
        topics: Option<&'a [String]>,
    ) -> LocalBoxFuture<'a, Result<SourceMetadata, SourceError>> {
        Box::pin(async move { self.request_metadata(topics, Operations::Omit).await })
    }

    pub(crate) async fn request_metadata(
        &self,
        topics: Option<&[String]>,
        operations: Operations,
    ) -> Result<SourceMetadata, SourceError> {
        let response = self
            .call_any(|version| metadata_request(topics, version, operations))
            .await?;
        let brokers = response.brokers.iter();
        let brokers = BTreeMap::from_iter(brokers.filter_map(|broker| {
            Some((broker.node_id.0, Address::new(&broker.host, broker.port)?))
        }));
        let topics = response
            .topics
            .into_iter()
            .filter(|topic| !topic.is_internal)
            .filter_map(|topic| {
                let name = TopicName::new(topic.name.as_ref()?).ok()?;
                Some((name.to_string(), SourceTopic::of(topic, &brokers)))
            });
        let topics = BTreeMap::from_iter(topics);
        self.update_known_brokers(&brokers);
        let mut cached = self.topics.borrow_mut();
        for (name, topic) in &topics {
            if let (Some(old), Ok(topic)) = (cached.get_mut(name), topic) {
                *old = topic.clone();
            }
        }
        Ok(SourceMetadata {
            cluster_id: printable(response.cluster_id.as_deref().unwrap_or_default()),
            brokers,
            topics,
        })
    }

    /// Adds and removes brokers, and keeps the order in which the remaining ones are tried.
    fn update_known_brokers(&self, brokers: &BTreeMap<i32, Address>) {
        let mut known = self.brokers.borrow_mut();
        known.retain(|address| brokers.values().any(|broker| broker == address));
        let new: Vec<_> = brokers
            .values()
            .filter(|address| !known.contains(address))
            .cloned()
            .collect();
        known.extend(new);
    }

    /// The route to each partition's leader. The source is asked only about topics that are not cached.
    pub fn routes<'a>(
        &'a self,
        partitions: &'a [PartitionKey],
    ) -> LocalBoxFuture<'a, Vec<Result<Route, SourceError>>> {
        Box::pin(async move {
            let topics = self.cached_or_fetched_topics(partitions).await;
            let route = |(name, index): &PartitionKey| {
                let topic = topics[name].clone()?;
                let route = match usize::try_from(*index)
                    .ok()
                    .and_then(|index| topic.leaders.get(index))
                {
                    None => Err(ErrorCode::UnknownTopicOrPartition),
                    Some(leader) => leader.clone().ok_or(ErrorCode::LeaderNotAvailable),
                };
                route
                    .map_err(|code| SourceError::Refused(code, None))
                    .inspect_err(|_| self.invalidate_routes(name))
            };
            partitions.iter().map(route).collect()
        })
    }

    async fn cached_or_fetched_topics(
        &self,
        partitions: &[PartitionKey],
    ) -> BTreeMap<String, Result<Rc<SourceTopic>, SourceError>> {
        let mut topics = BTreeMap::new();
        let mut unknown = BTreeSet::new();
        for (name, _) in partitions {
            match self.topics.borrow().get(name) {
                Some(topic) => {
                    topics.insert(name.clone(), Ok(topic.clone()));
                }
                None => {
                    unknown.insert(name.clone());
                }
            }
        }
        let unknown = Vec::from_iter(unknown);
        if !unknown.is_empty() {
            let metadata = self.metadata(Some(&unknown)).await;
            for name in unknown {
                let found = metadata.as_ref().map_err(Clone::clone);
                let found = found.and_then(|metadata| {
                    metadata
                        .topics
                        .get(&name)
                        .cloned()
                        .unwrap_or(Err(SourceError::incomplete()))
                });
                self.topics
                    .borrow_mut()
                    .extend(found.iter().map(|topic| (name.clone(), topic.clone())));
                topics.insert(name, found);
            }
        }
        topics
    }

    /// Makes the next request look for the leaders of a topic.
    pub fn invalidate_routes(&self, topic: &str) {
        self.topics.borrow_mut().remove(topic);
    }

    /// Calls `call` once for each leader, with that leader's partitions. Returns the results in the order of
    /// `partitions`.
    pub(crate) async fn call_leaders<T>(
        &self,
        partitions: &[PartitionKey],
        call: impl AsyncFn(&Address, &[RoutedPartition]) -> Result<ByPartition<T>, SourceError>,
    ) -> Vec<Result<T, SourceError>> {
        let routes = self.routes(partitions).await;
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for (list_index, route) in routes.iter().enumerate() {
            if let Ok(route) = route {
                by_leader
                    .entry(route.address.clone())
                    .or_default()
                    .push(RoutedPartition {
                        list_index,
                        leader_epoch: route.epoch,
                    });
            }
        }
        let responses = join_all(
            by_leader
                .iter()
                .map(|(address, partitions)| call(address, partitions)),
        )
        .await;
        let mut responses = BTreeMap::from_iter(by_leader.keys().zip(responses));
        let results = partitions.iter().zip(routes).map(|(key, route)| {
            let result = match responses
                .get_mut(&route?.address)
                .expect("each leader was asked")
            {
                Ok(response) => response
                    .remove(key)
                    .unwrap_or(Err(SourceError::incomplete())),
                Err(error) => Err(error.clone()),
            };
            result.inspect_err(|_| self.invalidate_routes(&key.0))
        });
        results.collect()
    }
}

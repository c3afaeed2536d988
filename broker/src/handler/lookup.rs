//! Finds the partitions that requests name, and the error code for those that are missing or that
//! the client may not use.

use std::rc::Rc;
use std::sync::Arc;

use klamm_data_plane::partition::Partition;
use klamm_data_plane::partition::errors;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::lost_cluster;
use klamm_data_plane::shard::topics::Topic;
use klamm_metadata::TopicImage;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::{PartitionIndex, TopicId, TopicPartition};
use klamm_protocol::ErrorCode;

use crate::handler::call::Call;

/// Checks whether the client may perform an operation on a topic, which the request names by `id`
/// or, if there is none, by name. This comes before all lookups: the client must not learn which
/// names exist. It may learn which ids do, as in Kafka.
pub(crate) fn check_permission(
    call: &Call,
    operation: Operation,
    id: Option<TopicId>,
    name: &str,
) -> Result<(), ErrorCode> {
    let Some(id) = id else {
        return call.rights.check(operation, Resource::topic(name));
    };
    if !call.rights.are_restricted() {
        return Ok(());
    }
    let shard = &call.broker.shard;
    match shard.image().topic_by_id(id) {
        Some(topic) => {
            let resource = Resource::topic(topic.name.as_str());
            call.rights.check(operation, resource)
        }
        None => Err(unknown(shard, ErrorCode::UnknownTopicId)),
    }
}

/// Finds a partition by the name of its topic.
pub(crate) fn by_name(shard: &Shard, name: &str, index: i32) -> Result<Rc<Partition>, ErrorCode> {
    under_lease(shard, open_by_name(shard, name, index)?)
}

/// Like [`by_name`], for a caller that checks the lease itself.
pub(crate) fn open_by_name(
    shard: &Shard,
    name: &str,
    index: i32,
) -> Result<Rc<Partition>, ErrorCode> {
    let topics = shard.topics.borrow();
    match topics.by_name(name) {
        Some(topic) => open_of_topic(shard, topic, index),
        None => match shard.image().topic(name) {
            Some(topic) => Err(absent(shard, Some(topic), index)),
            None => Err(unknown(shard, ErrorCode::UnknownTopicOrPartition)),
        },
    }
}

/// Finds a partition by the id of its topic (KIP-516).
pub(crate) fn by_id(shard: &Shard, id: TopicId, index: i32) -> Result<Rc<Partition>, ErrorCode> {
    under_lease(shard, open_by_id(shard, id, index)?)
}

/// Like [`by_id`], for a caller that checks the lease itself.
pub(crate) fn open_by_id(
    shard: &Shard,
    id: TopicId,
    index: i32,
) -> Result<Rc<Partition>, ErrorCode> {
    let topics = shard.topics.borrow();
    match topics.by_id(id) {
        Some(topic) => open_of_topic(shard, topic, index),
        None => match shard.image().topic_by_id(id) {
            Some(topic) => Err(absent(shard, Some(topic), index)),
            None => Err(unknown(shard, ErrorCode::UnknownTopicId)),
        },
    }
}

/// The error code for a topic that does not exist. While the cluster waits for a recovery the topic
/// may come back, so clients are told to ask for its leader again.
fn unknown(shard: &Shard, error: ErrorCode) -> ErrorCode {
    match lost_cluster::is_awaited(shard) {
        true => ErrorCode::NotLeaderOrFollower,
        false => error,
    }
}

/// Finds a partition of a topic that the caller has looked up already, for requests that name many
/// partitions of one topic.
pub(crate) fn of_topic(
    shard: &Shard,
    topic: &Topic,
    index: i32,
) -> Result<Rc<Partition>, ErrorCode> {
    under_lease(shard, open_of_topic(shard, topic, index)?)
}

/// Without the lease, the client may mean a new topic with the same name.
fn under_lease(shard: &Shard, partition: Rc<Partition>) -> Result<Rc<Partition>, ErrorCode> {
    match shard.has_lease_on(partition.group().topic_id) {
        true => Ok(partition),
        false => Err(ErrorCode::NotLeaderOrFollower),
    }
}

fn open_of_topic(shard: &Shard, topic: &Topic, index: i32) -> Result<Rc<Partition>, ErrorCode> {
    if let Some(partition) = topic.partition(index) {
        return match partition.driver().offline() {
            Some(reason) => Err(errors::of_offline(reason)),
            None => Ok(partition.clone()),
        };
    }
    let image = shard.image();
    Err(absent(
        shard,
        image.topic_by_id(topic.id).map(Arc::as_ref),
        index,
    ))
}

/// The error code for a partition that is not open here: another broker holds it, its log could not
/// be opened or is being replaced, or it does not exist.
fn absent(shard: &Shard, topic: Option<&TopicImage>, index: i32) -> ErrorCode {
    match topic.and_then(|topic| topic.partition(PartitionIndex(index))) {
        Some(partition) if partition.replica_on(shard.node_id).is_some() => {
            let is_closed_for_a_moment = topic.is_some_and(|topic| {
                let id = TopicPartition::new(topic.name.clone(), PartitionIndex(index));
                shard.hosting.is_replacing(&id)
            });
            match is_closed_for_a_moment {
                true => ErrorCode::NotLeaderOrFollower,
                false => ErrorCode::KafkaStorageError,
            }
        }
        Some(_) => ErrorCode::NotLeaderOrFollower,
        None => ErrorCode::UnknownTopicOrPartition,
    }
}

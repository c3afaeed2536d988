//! Topics with their partitions, sizes and settings.

mod changes;
mod preview;

use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_client::{
    Bounds, GATHER_TIMEOUT, Isolation, Partition, PartitionId, Topic, UnreachableBroker, topic_name,
};
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::OffsetSpec;
use klamm_protocol::config_codes::TOPIC_RESOURCE;
use klamm_protocol::messages::describe_configs_request::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use klamm_protocol::messages::describe_log_dirs_request::{
    DescribableLogDirTopic, DescribeLogDirsRequest,
};
use klamm_protocol::messages::text_of;
use serde_json::{Value, json};

pub(super) use self::changes::{configure, create, delete, empty, grow};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::host::DISCONNECTED;

/// The offsets and sizes of partitions, from their leaders.
struct Contents {
    bounds: BTreeMap<PartitionId, Bounds>,
    bytes: BTreeMap<PartitionId, i64>,
}

pub(super) async fn list(caller: &Caller) -> Result<Value, ApiError> {
    let topics = caller.kafka.topics().await?;
    let partitions: Vec<_> = topics
        .values()
        .flat_map(|topic| &topic.partitions)
        .collect();
    let contents = Contents::read(caller, &partitions).await;
    let topics = topics
        .values()
        .map(|topic| summary(caller, topic, &contents));
    let topics: Vec<_> = topics.collect();
    Ok(json!({ "topics": topics, "unreachable": caller.unreachable_brokers() }))
}

pub(super) async fn describe(caller: &Caller, name: &str) -> Result<Value, ApiError> {
    let topic = caller.kafka.topic(name).await?;
    let partitions = Vec::from_iter(&topic.partitions);
    let contents = Contents::read(caller, &partitions).await;
    let local_begins = caller
        .kafka
        .look_up_offsets(&partitions, OffsetSpec::LocalLogStart)
        .await;
    let rows = partitions.iter().map(|partition| {
        let bounds = contents.bounds.get(&partition.id);
        json!({
            "partition": partition.number(),
            "leader": partition.leader.map(|leader| leader.0),
            "replicas": partition.replicas,
            "isr": partition.in_sync,
            "begin": bounds.map(|bounds| bounds.begin),
            "local_begin": local_begins.get(&partition.id),
            "end": bounds.map(|bounds| bounds.end),
            "bytes": contents.bytes.get(&partition.id),
        })
    });
    let mut described = summary(caller, &topic, &contents);
    described["partitions"] = rows.collect();
    described["configs"] = configs(caller, name).await?;
    described["unreachable"] = caller.unreachable_brokers();
    Ok(described)
}

fn summary(caller: &Caller, topic: &Topic, contents: &Contents) -> Value {
    let partitions = || topic.partitions.iter();
    let sum = |amount: fn(&Bounds) -> i64| {
        let amounts = partitions().map(|partition| contents.bounds.get(&partition.id).map(amount));
        amounts.sum::<Option<i64>>()
    };
    json!({
        "topic": *topic.name,
        "partitions": partitions().len(),
        "replication": partitions().map(|partition| partition.replicas.len()).max(),
        "under_replicated": partitions().filter(|partition| partition.in_sync.len() < partition.replicas.len()).count(),
        "without_leader": partitions().filter(|partition| partition.leader.is_none()).count(),
        "internal": topic.name.starts_with("__"),
        "records": sum(|bounds| bounds.end - bounds.begin),
        "appended": sum(|bounds| bounds.end),
        "bytes": partitions().map(|partition| contents.bytes.get(&partition.id)).sum::<Option<i64>>(),
        "may": caller.operations(Resource::topic(&topic.name)),
    })
}

impl Contents {
    async fn read(caller: &Caller, partitions: &[&Partition]) -> Self {
        mark_down_replicas_unreachable(caller, partitions);
        Self {
            bounds: caller
                .kafka
                .bounds(partitions, Isolation::Uncommitted)
                .await,
            bytes: sizes(caller, partitions).await,
        }
    }
}

/// Reports the brokers that are down and have a replica of these partitions. No request would reveal them, because
/// other brokers have taken over as leaders.
fn mark_down_replicas_unreachable(caller: &Caller, partitions: &[&Partition]) {
    for broker in &caller.cluster().down {
        if partitions
            .iter()
            .any(|partition| partition.replicas.contains(&broker.0))
        {
            caller.kafka.mark_unreachable(UnreachableBroker {
                broker: *broker,
                reason: DISCONNECTED.to_owned(),
            });
        }
    }
}

/// The sizes of partitions on the disks of their leaders.
async fn sizes(caller: &Caller, partitions: &[&Partition]) -> BTreeMap<PartitionId, i64> {
    let mut sizes = BTreeMap::new();
    if !caller.may(Operation::Describe, Resource::CLUSTER) {
        return sizes;
    }
    let mut by_leader: BTreeMap<_, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    for (leader, partition) in partitions
        .iter()
        .filter_map(|partition| Some((partition.leader?, partition)))
    {
        let topics = by_leader.entry(leader).or_default();
        topics
            .entry(&partition.id.topic)
            .or_default()
            .push(partition.number());
    }
    let requests = by_leader.into_iter().map(|(leader, topics)| {
        let topics = topics.into_iter().map(|(name, numbers)| {
            DescribableLogDirTopic::default()
                .with_topic(topic_name(name))
                .with_partitions(numbers)
        });
        let request = DescribeLogDirsRequest::default().with_topics(Some(topics.collect()));
        (leader, request)
    });
    let responses = caller.kafka.gather(GATHER_TIMEOUT, requests).await;
    let dirs = responses
        .into_iter()
        .flat_map(|(_, response)| response.results);
    for topic in dirs.flat_map(|dir| dir.topics) {
        let name: Rc<str> = topic.name.as_str().into();
        let current = topic
            .partitions
            .iter()
            .filter(|partition| !partition.is_future_key);
        sizes.extend(current.map(|partition| {
            (
                PartitionId::new(name.clone(), partition.partition_index),
                partition.partition_size,
            )
        }));
    }
    sizes
}

async fn configs(caller: &Caller, topic: &str) -> Result<Value, ApiError> {
    if !caller.may(Operation::DescribeConfigs, Resource::topic(topic)) {
        return Ok(Value::Null);
    }
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(text_of(topic))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default()
        .with_resources(vec![resource])
        .with_include_documentation(true);
    let mut response = caller.kafka.call_any(&request).await?;
    let mut result = response.results.pop().unwrap_or_default();
    let subject = format!("topic {topic}");
    ApiError::check(&subject, result.error_code, result.error_message.as_ref())?;
    result
        .configs
        .sort_by(|left, right| left.name.cmp(&right.name));
    let rows = result.configs.iter().map(|config| {
        let source = source(config.config_source);
        json!({
            "name": config.name.as_str(),
            "value": config.value.as_deref(),
            "source": source,
            "default": source == "default",
            "read_only": config.read_only,
            "sensitive": config.is_sensitive,
            "description": config.documentation.as_deref(),
        })
    });
    Ok(rows.collect())
}

/// The name of Kafka's `ConfigSource`.
fn source(code: i8) -> &'static str {
    match code {
        1 => "topic",
        2 => "broker",
        3 => "all brokers",
        4 => "broker's start",
        5 => "default",
        _ => "unknown",
    }
}

//! Moves the offsets of a group, and deletes groups.

use std::collections::BTreeMap;

use hyper::body::Incoming;
use klamm_client::{Isolation, Partition, PartitionId, group_id, topic_name};
use klamm_model::BrokerId;
use klamm_protocol::messages::delete_groups_request::DeleteGroupsRequest;
use klamm_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use serde_json::{Value, json};

use super::{Group, coordinator};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Fields, text};
use crate::selection::{check_not_a_timestamp, parse_position, select_partitions};

/// Shows new offsets, and commits them if asked to. The coordinator accepts them only while the
/// group has no members, so a consumer that joins meanwhile is safe.
pub(crate) async fn reset(caller: &Caller, name: &str, body: Incoming) -> Result<Value, ApiError> {
    let mut fields = Fields::read(body).await?;
    let kafka = &caller.kafka;
    let choices = fields.list("topics")?;
    let executes = fields.flag("execute")?;
    let position = parse_position("to", &fields.required("to")?)?;
    fields.end()?;
    let coordinator = coordinator(caller, name).await?;
    let group = Group::find(caller, coordinator, name).await?;
    if let members @ 1.. = group.described.members.len() {
        let text = format!("the group has {members} members; stop its consumers first");
        return Err(ApiError::Refused(text));
    }
    let chosen = choose(caller, choices).await?;
    let partitions: Vec<_> = chosen.values().collect();
    let bounds = kafka.bounds(&partitions, Isolation::Committed).await;
    check_not_a_timestamp(position, &partitions, &bounds)?;
    let positions: Vec<_> = partitions
        .iter()
        .map(|partition| (*partition, position))
        .collect();
    let offsets = kafka.resolve(&positions, &bounds).await;
    if let Some(unknown) = partitions
        .iter()
        .find(|partition| !offsets.contains_key(&partition.id))
    {
        return Err(kafka.missing_offset_error(unknown).into());
    }
    if executes {
        commit(caller, coordinator, name, &offsets).await?;
    }
    let rows = offsets.iter().map(|(id, new)| {
        json!({
            "group": name,
            "topic": *id.topic,
            "partition": id.number,
            "committed": group.committed.get(id),
            "new": new,
            "end": bounds[id].end,
            "executed": executes,
        })
    });
    Ok(json!({ "partitions": rows.collect::<Vec<_>>() }))
}

/// The partitions that are named as `TOPIC` or `TOPIC:0,1`.
async fn choose(
    caller: &Caller,
    choices: Vec<Value>,
) -> Result<BTreeMap<PartitionId, Partition>, ApiError> {
    let mut lists: BTreeMap<String, Vec<Option<String>>> = BTreeMap::new();
    for choice in choices {
        let choice = text("a topic", choice)?;
        let (name, list) = match choice.split_once(':') {
            Some((name, list)) => (name.to_owned(), Some(list.to_owned())),
            None => (choice, None),
        };
        lists.entry(name).or_default().push(list);
    }
    let mut chosen = BTreeMap::new();
    for (name, mut lists) in lists {
        let topic = caller.kafka.topic(&name).await?;
        lists.sort();
        lists.dedup();
        for list in lists {
            let partitions = select_partitions(&topic, list.as_deref())?.into_iter();
            chosen.extend(partitions.map(|partition| (partition.id.clone(), partition.clone())));
        }
    }
    Ok(chosen)
}

async fn commit(
    caller: &Caller,
    coordinator: BrokerId,
    group: &str,
    offsets: &BTreeMap<PartitionId, i64>,
) -> Result<(), ApiError> {
    let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (PartitionId { topic, number }, offset) in offsets {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(*number)
            .with_committed_offset(*offset);
        topics.entry(topic).or_default().push(partition);
    }
    let topics = topics.into_iter().map(|(name, partitions)| {
        OffsetCommitRequestTopic::default()
            .with_name(topic_name(name))
            .with_partitions(partitions)
    });
    let request = OffsetCommitRequest::default()
        .with_group_id(group_id(group))
        .with_topics(topics.collect());
    for topic in caller.kafka.call(coordinator, &request).await?.topics {
        let subject = format!("offsets of group {group} in topic {}", topic.name.as_str());
        let mut partitions = topic.partitions.iter();
        partitions
            .try_for_each(|partition| ApiError::check(&subject, partition.error_code, None))?;
    }
    Ok(())
}

pub(crate) async fn delete(caller: &Caller, name: &str) -> Result<Value, ApiError> {
    let coordinator = coordinator(caller, name).await?;
    let request = DeleteGroupsRequest::default().with_groups_names(vec![group_id(name)]);
    for result in caller.kafka.call(coordinator, &request).await?.results {
        ApiError::check(&format!("group {name}"), result.error_code, None)?;
    }
    Ok(json!({ "group": name, "result": "deleted" }))
}

//! DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets: where a share group
//! stands in its partitions (KIP-932, KIP-1226).

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_coordinator::record::modern::Partition;
use klamm_coordinator::request::ShareAction;
use klamm_coordinator::share_partition::SharePartitionState;
use klamm_coordinator::{GroupError, Reply, Request};
use klamm_data_plane::tasks;
use klamm_maintenance::operations::lag::{self, EndOffsets};
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::{Offset, PartitionIndex, TopicId};
use klamm_protocol::messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequest;
use klamm_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponse, AlterShareGroupOffsetsResponsePartition as AlteredPartition,
    AlterShareGroupOffsetsResponseTopic as AlteredTopic,
};
use klamm_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequest;
use klamm_protocol::messages::delete_share_group_offsets_response::{
    DeleteShareGroupOffsetsResponse, DeleteShareGroupOffsetsResponseTopic as DeletedTopic,
};
use klamm_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup as RequestedGroup,
};
use klamm_protocol::messages::share::{
    DescribeShareGroupOffsetsResponse, GroupOffsets, PartitionOffsets, TopicOffsets,
};
use klamm_protocol::messages::{text_of, uuid_of};
use klamm_protocol::{ErrorCode, Response};

use super::groups::{self, Failure};
use crate::handler::call::Call;

/// How long leaders may take to name their end offsets. The lag is unknown after that.
const LAG_TIMEOUT: Duration = Duration::from_secs(2);
/// The first version with lags.
const LAG_VERSION_MIN: i16 = 1;
const UNKNOWN: i64 = -1;

pub(crate) fn describe(call: Call, request: DescribeShareGroupOffsetsRequest) {
    tasks::spawn(async move {
        let has_states = |group: &RequestedGroup| {
            states(&call, &group.group_id, Operation::Describe)
                .is_ok_and(|states| !states.is_empty())
        };
        let ends = match call.version() >= LAG_VERSION_MIN && request.groups.iter().any(has_states)
        {
            true => lag::end_offsets(&call.broker.operations, LAG_TIMEOUT).await,
            false => EndOffsets::new(),
        };
        let described = request.groups.iter().map(|group| {
            let group_id = group.group_id.0.clone();
            match described_topics(&call, group, &ends) {
                Ok(topics) => GroupOffsets {
                    group_id,
                    topics,
                    ..Default::default()
                },
                Err((error_code, error_message)) => GroupOffsets {
                    group_id,
                    error_code,
                    error_message,
                    ..Default::default()
                },
            }
        });
        let groups = described.collect();
        call.reply(DescribeShareGroupOffsetsResponse {
            groups,
            ..Default::default()
        });
    });
}

/// The states of a group's partitions, for a client that may perform `operation` on the group.
fn states(
    call: &Call,
    group_id: &str,
    operation: Operation,
) -> Result<BTreeMap<Partition, SharePartitionState>, Failure> {
    groups::check_group(call, group_id, operation)?;
    let found = call.broker.coordinators.read(group_id, |coordinator| {
        coordinator.deliveries(group_id).cloned()
    });
    found.map(Option::unwrap_or_default).map_err(group_failure)
}

fn described_topics(
    call: &Call,
    group: &RequestedGroup,
    ends: &EndOffsets,
) -> Result<Vec<TopicOffsets>, Failure> {
    let states = states(call, &group.group_id, Operation::Describe)?;
    let image = call.broker.shard.image();
    let requested: Vec<(&str, Vec<i32>)> = match &group.topics {
        Some(topics) => topics
            .iter()
            .map(|topic| (topic.topic_name.as_str(), topic.partitions.clone()))
            .collect(),
        None => groups::named(&image, states.keys().copied())
            .filter(|(_, name, _)| {
                call.rights
                    .shows(Operation::Describe, Resource::topic(name))
            })
            .map(|(_, name, numbers)| (name, numbers))
            .collect(),
    };
    let topics = requested.into_iter().map(|(name, numbers)| {
        let denial = call
            .rights
            .check(Operation::Describe, Resource::topic(name))
            .err();
        let topic_id = image
            .topic(name)
            .filter(|_| denial.is_none())
            .map_or(TopicId::ZERO, |topic| topic.id);
        let partitions = numbers.into_iter().map(|number| {
            let state = states.get(&(topic_id, number));
            let end = ends.get(&(topic_id, PartitionIndex(number)));
            let progress = state.and_then(SharePartitionState::progress);
            PartitionOffsets {
                partition_index: number,
                start_offset: state
                    .and_then(|state| state.start)
                    .map_or(UNKNOWN, Offset::get),
                leader_epoch: state
                    .and_then(|state| state.leader_epoch)
                    .map_or(0, |epoch| epoch.0),
                lag: progress
                    .zip(end)
                    .map_or(UNKNOWN, |(progress, end)| (end - progress.get()).max(0)),
                error_code: denial.map_or(0, ErrorCode::code),
                error_message: denial.map(|error| text_of(error.message())),
            }
        });
        TopicOffsets {
            topic_name: text_of(name),
            topic_id,
            partitions: partitions.collect(),
        }
    });
    Ok(topics.collect())
}

pub(crate) fn alter(call: Call, request: AlterShareGroupOffsetsRequest) {
    let refused: fn(Failure) -> Response = |(code, message)| {
        AlterShareGroupOffsetsResponse::default()
            .with_error_code(code)
            .with_error_message(message)
            .into()
    };
    if let Err(failure) = groups::check_group(&call, &request.group_id, Operation::Read) {
        return call.reply(refused(failure));
    }
    let mut starts = Vec::new();
    let mut topics = Vec::new();
    for topic in request.topics {
        let found = readable_topic(&call, &topic.topic_name);
        let partitions = topic.partitions.iter().map(|partition| {
            let number = partition.partition_index;
            let start = partition.start_offset;
            let key = found.and_then(|(id, count)| match (0..count).contains(&number) {
                true if start < UNKNOWN => Err(ErrorCode::InvalidRequest),
                true => Ok((id, number)),
                false => Err(ErrorCode::UnknownTopicOrPartition),
            });
            starts.extend(key.map(|key| (key, Offset::checked(start))));
            let (code, message) = key.err().map(groups::explained).unwrap_or_default();
            AlteredPartition::default()
                .with_partition_index(number)
                .with_error_code(code)
                .with_error_message(message)
        });
        let id = uuid_of(found.map_or(TopicId::ZERO, |(id, _)| id));
        topics.push(
            AlteredTopic::default()
                .with_partitions(partitions.collect())
                .with_topic_id(id)
                .with_topic_name(topic.topic_name),
        );
    }
    let accepted = AlterShareGroupOffsetsResponse::default().with_responses(topics);
    send_action(
        call,
        &request.group_id,
        ShareAction::SetStarts(starts),
        accepted.into(),
        refused,
    );
}

pub(crate) fn delete(call: Call, request: DeleteShareGroupOffsetsRequest) {
    let refused: fn(Failure) -> Response = |(code, message)| {
        DeleteShareGroupOffsetsResponse::default()
            .with_error_code(code)
            .with_error_message(message)
            .into()
    };
    let states = match states(&call, &request.group_id, Operation::Delete) {
        Ok(states) => states,
        Err(failure) => return call.reply(refused(failure)),
    };
    let mut ids = Vec::new();
    let mut topics = Vec::new();
    for topic in request.topics {
        let found = readable_topic(&call, &topic.topic_name)
            .map_err(groups::explained)
            .and_then(|(id, _)| {
                let no_offsets = (
                    ErrorCode::UnknownTopicOrPartition.code(),
                    Some(text_of("the group has no offsets in this topic")),
                );
                states
                    .range((id, 0)..=(id, i32::MAX))
                    .next()
                    .map(|_| id)
                    .ok_or(no_offsets)
            });
        ids.extend(found.clone());
        let id = uuid_of(found.clone().unwrap_or(TopicId::ZERO));
        let (code, message) = found.err().unwrap_or_default();
        topics.push(
            DeletedTopic::default()
                .with_topic_name(topic.topic_name)
                .with_topic_id(id)
                .with_error_code(code)
                .with_error_message(message),
        );
    }
    let accepted = DeleteShareGroupOffsetsResponse::default().with_responses(topics);
    send_action(
        call,
        &request.group_id,
        ShareAction::DeleteTopics(ids.into_iter().collect()),
        accepted.into(),
        refused,
    );
}

/// The id of a topic that the client may read, and the number of its partitions.
fn readable_topic(call: &Call, name: &str) -> Result<(TopicId, i32), ErrorCode> {
    call.rights.check(Operation::Read, Resource::topic(name))?;
    let image = call.broker.shard.image();
    let topic = image
        .topic(name)
        .ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok((
        topic.id,
        topic.partitions.len().try_into().unwrap_or(i32::MAX),
    ))
}

fn send_action(
    call: Call,
    group_id: &str,
    action: ShareAction,
    accepted: Response,
    refused: fn(Failure) -> Response,
) {
    let group_id = group_id.to_owned();
    groups::ask(
        call,
        Request::Share { group_id, action },
        move |call, reply| match reply {
            Reply::Share(Err(error)) => call.reply(refused(group_failure(error))),
            _ => call.reply(accepted),
        },
    );
}

fn group_failure(error: GroupError) -> Failure {
    let message = match error {
        GroupError::NonEmptyGroup => text_of("the group has members: stop its consumers first"),
        GroupError::GroupIdNotFound => text_of("there is no share group with this id"),
        error => groups::message(error),
    };
    (error.code(), Some(message))
}

//! OffsetFetch: the offsets that groups have committed.
//!
//! The response has three forms: up to version 7 for one group, with its topics at the top level;
//! from version 8 for many groups; from version 10 with topics by id.

use std::time::Duration;

use futures_util::future::join_all;
use klamm_control_plane::coordinator::topic_ids;
use klamm_coordinator::reply::{FetchedOffset, FetchedTopic};
use klamm_coordinator::request::{FetchTopic, OffsetFetch};
use klamm_coordinator::{Epoch, GroupError};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::confirmation::confirm_metadata;
use klamm_metadata::acl::{Operation, Resource};
use klamm_mirror_service::Purpose;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::offset_fetch_request::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use klamm_protocol::messages::offset_fetch_response::{
    OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions, OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use klamm_protocol::messages::{StrBytes, TopicName, text_of, topic_id_of, uuid_of};

use crate::broker::Broker;
use crate::handler::call::Call;
use crate::handler::{groups, own_tools};

/// The first version in which a request may name many groups.
const BATCH_FROM: i16 = 8;
/// The first version in which a group's error is at the top level, not with each partition.
const GROUP_ERROR_FROM: i16 = 2;
/// The first version in which topics are named by id only.
const TOPIC_IDS_FROM: i16 = 10;
/// The groups of one request whose offsets are first copied from a mirror's source.
const REFRESHED_MAX: usize = 8;
/// Stands for "no offset is committed".
const NO_OFFSET: i64 = -1;
/// How long a request waits for the broker's lease. Less than the 30 s that clients wait for a response.
const LEASE_TIMEOUT: Duration = Duration::from_secs(20);
/// How often it checks meanwhile.
const PAUSE: Duration = Duration::from_millis(20);

pub(crate) fn handle(call: Call, request: OffsetFetchRequest) {
    let ids = group_ids(call.version(), &request);
    // Two clusters that mirror each other would pass the question back and forth.
    let may_ask = call.broker.mirrors.exist() && call.client_id() != klamm_mirror_client::CLIENT_ID;
    let permitted =
        ids.filter(|id| may_ask && call.rights.shows(Operation::Describe, Resource::group(id)));
    let copies: Vec<_> = permitted
        .filter_map(|id| call.broker.mirrors.admission(id, Purpose::Read))
        .take(REFRESHED_MAX)
        .collect();
    match copies.is_empty() {
        true => answer_under_lease(call, request),
        // After a failure, the last copy is returned.
        false => groups::after(call, join_all(copies), move |call, _| {
            answer_under_lease(call, request)
        }),
    }
}

fn group_ids(version: i16, request: &OffsetFetchRequest) -> impl Iterator<Item = &str> {
    let listed = request.groups.iter().map(|group| &group.group_id);
    let single = (version < BATCH_FROM).then_some(&request.group_id);
    listed.chain(single).map(|id| id.as_str())
}

/// Waits while this broker may have missed the deletion of a topic, or the creation of one with the same name. An error
/// would stop a consumer of librdkafka for good: it asks again only if the connection has ended.
fn answer_under_lease(call: Call, request: OffsetFetchRequest) {
    let may_be_behind = meets_unknown_topic(&call, &request);
    if !may_be_behind && call.broker.shard.has_lease_on_all() {
        return answer(call, &request);
    }
    let broker = call.broker.clone();
    let ids = Vec::from_iter(group_ids(call.version(), &request).map(str::to_owned));
    let waiting = async move {
        let current = await_current_topics(&broker, &ids, may_be_behind);
        tokio::time::timeout(LEASE_TIMEOUT, current).await.is_ok()
    };
    groups::after(call, waiting, move |call, is_current| match is_current {
        true => answer(call, &request),
        false => call.close(),
    });
}

/// Whether the request would return offsets of a topic that this broker does not know. They outlast a topic if their
/// coordinator changes during its deletion. Only current metadata can tell them from the offsets of a new topic.
fn meets_unknown_topic(call: &Call, request: &OffsetFetchRequest) -> bool {
    let id_of = topic_ids(&call.broker.shard);
    let meets = |group_id: &str, is_requested: &dyn Fn(&str) -> bool| {
        let found = call.broker.coordinators.read(group_id, |coordinator| {
            coordinator
                .unknown_topics(group_id, &id_of)
                .any(is_requested)
        });
        // A coordinator that is loading may have such offsets a moment later.
        found != Ok(false)
    };
    if call.version() < BATCH_FROM {
        let topics = request.topics.as_ref();
        return meets(&request.group_id, &|name| {
            topics.is_none_or(|topics| topics.iter().any(|topic| topic.name.as_str() == name))
        });
    }
    request.groups.iter().any(|group| {
        let topics = group.topics.as_ref();
        meets(&group.group_id, &|name| {
            topics.is_none_or(|topics| topics.iter().any(|topic| topic.name.as_str() == name))
        })
    })
}

/// Waits until this broker has its lease and is not behind, or coordinates none of these groups.
async fn await_current_topics(broker: &Broker, group_ids: &[String], mut may_be_behind: bool) {
    let is_coordinated_here = |id: &String| broker.coordinators.read(id, |_| ()).is_ok();
    while group_ids.iter().any(is_coordinated_here) {
        may_be_behind = may_be_behind && !confirm_metadata(&broker.shard).await;
        if !may_be_behind && broker.shard.has_lease_on_all() {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn answer(call: Call, request: &OffsetFetchRequest) {
    let response = if call.version() >= BATCH_FROM {
        let groups = request.groups.iter();
        let groups = groups.map(|group| fetch_group(&call, group, request.require_stable));
        OffsetFetchResponse::default().with_groups(groups.collect())
    } else {
        fetch_one(&call, request)
    };
    call.reply(response);
}

// ---- One group, before version 8 ----

fn fetch_one(call: &Call, request: &OffsetFetchRequest) -> OffsetFetchResponse {
    let group = Resource::group(&request.group_id);
    if let Err(error) = call.rights.check(Operation::Describe, group) {
        return refuse_one(call.version(), request, error.code());
    }
    let mut refused = Vec::new();
    let topics = request.topics.as_ref().map(|topics| {
        let mut known = Vec::with_capacity(topics.len());
        for topic in topics {
            let resource = Resource::topic(&topic.name);
            match call.rights.check(Operation::Describe, resource) {
                Ok(()) => known.push(FetchTopic {
                    name: topic.name.to_string(),
                    partitions: topic.partition_indexes.clone(),
                }),
                Err(error) => refused.push(refused_old_topic(topic, error.code())),
            }
        }
        known
    });
    let asked = OffsetFetch {
        group_id: request.group_id.to_string(),
        member: None,
        topics,
        require_stable: request.require_stable,
    };
    match fetch(call, &asked) {
        Ok(fetched) => {
            let topics = fetched.into_iter().map(old_topic).chain(refused);
            OffsetFetchResponse::default().with_topics(topics.collect())
        }
        Err(error) => refuse_one(call.version(), request, error.code()),
    }
}

/// The response with an error for the group.
fn refuse_one(version: i16, request: &OffsetFetchRequest, code: i16) -> OffsetFetchResponse {
    let response = OffsetFetchResponse::default();
    if version >= GROUP_ERROR_FROM {
        return response.with_error_code(code);
    }
    let topics = request.topics.iter().flatten();
    response.with_topics(topics.map(|topic| refused_old_topic(topic, code)).collect())
}

fn old_topic(topic: FetchedTopic) -> OffsetFetchResponseTopic {
    let partitions = topic.partitions.into_iter().map(|(index, offset)| {
        let PartitionAnswer {
            offset,
            leader_epoch,
            metadata,
            code,
        } = offset.into();
        OffsetFetchResponsePartition::default()
            .with_partition_index(index)
            .with_committed_offset(offset)
            .with_committed_leader_epoch(leader_epoch)
            .with_metadata(Some(metadata))
            .with_error_code(code)
    });
    OffsetFetchResponseTopic::default()
        .with_name(TopicName(text_of(&topic.name)))
        .with_partitions(partitions.collect())
}

fn refused_old_topic(topic: &OffsetFetchRequestTopic, code: i16) -> OffsetFetchResponseTopic {
    let partitions = topic.partition_indexes.iter().map(|index| {
        OffsetFetchResponsePartition::default()
            .with_partition_index(*index)
            .with_committed_offset(NO_OFFSET)
            .with_metadata(Some(StrBytes::default()))
            .with_error_code(code)
    });
    OffsetFetchResponseTopic::default()
        .with_name(topic.name.clone())
        .with_partitions(partitions.collect())
}

// ---- Many groups ----

fn fetch_group(
    call: &Call,
    group: &OffsetFetchRequestGroup,
    require_stable: bool,
) -> OffsetFetchResponseGroup {
    let response = OffsetFetchResponseGroup::default().with_group_id(group.group_id.clone());
    let resource = Resource::group(&group.group_id);
    if let Err(error) = call.rights.check(Operation::Describe, resource) {
        return response.with_error_code(error.code());
    }
    let mut refused = Vec::new();
    let topics = group.topics.as_ref().map(|topics| {
        let mut known = Vec::with_capacity(topics.len());
        for topic in topics {
            match known_topic(call, topic) {
                Ok(topic) => known.push(topic),
                Err(error) => refused.push(refused_topic(topic, error)),
            }
        }
        known
    });
    let member_id = group.member_id.as_deref().unwrap_or_default();
    let is_member = !member_id.is_empty() || group.member_epoch >= 0;
    let asked = OffsetFetch {
        group_id: group.group_id.to_string(),
        member: is_member.then(|| (member_id.to_owned(), Epoch(group.member_epoch))),
        topics,
        require_stable,
    };
    match fetch(call, &asked) {
        Ok(fetched) => {
            let topics = fetched
                .into_iter()
                .filter_map(|topic| new_topic(&call.broker.shard, call.version(), topic));
            response.with_topics(topics.chain(refused).collect())
        }
        Err(error) => response.with_error_code(error.code()),
    }
}

/// The requested topic, if the client may describe it. A topic that is named by name need not
/// exist.
fn known_topic(call: &Call, topic: &OffsetFetchRequestTopics) -> Result<FetchTopic, ErrorCode> {
    let name = if call.version() < TOPIC_IDS_FROM {
        topic.name.to_string()
    } else {
        let image = call.broker.shard.image();
        let found = image.topic_by_id(topic_id_of(topic.topic_id));
        let found = found.ok_or(ErrorCode::UnknownTopicId)?;
        found.name.as_str().to_owned()
    };
    let resource = Resource::topic(&name);
    call.rights.check(Operation::Describe, resource)?;
    let partitions = topic.partition_indexes.clone();
    Ok(FetchTopic { name, partitions })
}

fn refused_topic(topic: &OffsetFetchRequestTopics, error: ErrorCode) -> OffsetFetchResponseTopics {
    let partitions = topic.partition_indexes.iter().map(|index| {
        OffsetFetchResponsePartitions::default()
            .with_partition_index(*index)
            .with_committed_offset(NO_OFFSET)
            .with_committed_leader_epoch(-1)
            .with_metadata(Some(StrBytes::default()))
            .with_error_code(error.code())
    });
    OffsetFetchResponseTopics::default()
        .with_name(topic.name.clone())
        .with_topic_id(topic.topic_id)
        .with_partitions(partitions.collect())
}

/// The response for one topic; `None` if the response needs the topic's id and the topic no longer
/// exists.
fn new_topic(
    shard: &Shard,
    version: i16,
    topic: FetchedTopic,
) -> Option<OffsetFetchResponseTopics> {
    let response = OffsetFetchResponseTopics::default();
    let response = if version >= TOPIC_IDS_FROM {
        let image = shard.image();
        let topic_id = image.topic(&topic.name)?.id;
        response.with_topic_id(uuid_of(topic_id))
    } else {
        response.with_name(TopicName(text_of(&topic.name)))
    };
    let partitions = topic.partitions.into_iter().map(|(index, offset)| {
        let PartitionAnswer {
            offset,
            leader_epoch,
            metadata,
            code,
        } = offset.into();
        OffsetFetchResponsePartitions::default()
            .with_partition_index(index)
            .with_committed_offset(offset)
            .with_committed_leader_epoch(leader_epoch)
            .with_metadata(Some(metadata))
            .with_error_code(code)
    });
    Some(response.with_partitions(partitions.collect()))
}

// ---- Both ----

/// The offsets for the requested topics or, if there are none, for all that the client may describe.
fn fetch(call: &Call, fetch: &OffsetFetch) -> Result<Vec<FetchedTopic>, GroupError> {
    let id_of = topic_ids(&call.broker.shard);
    let coordinators = &call.broker.coordinators;
    let mut fetched = coordinators.read(&fetch.group_id, |coordinator| {
        coordinator.check_fetch(fetch)?;
        if let Some(shared) = own_tools::offsets(call, coordinator, fetch) {
            return Ok(shared);
        }
        let mut fetched = coordinator.fetch_offsets(fetch, &id_of);
        // The metadata is confirmed if there are such topics, so they are deleted.
        for deleted in coordinator.unknown_topics(&fetch.group_id, &id_of) {
            hide_offsets(&mut fetched, deleted, fetch);
        }
        Ok::<_, GroupError>(fetched)
    })??;
    if fetch.topics.is_none() {
        let rights = &call.rights;
        fetched.retain(|topic| rights.shows(Operation::Describe, Resource::topic(&topic.name)));
    }
    Ok(fetched)
}

/// Makes the result look as if the group had no offsets for a topic.
fn hide_offsets(fetched: &mut Vec<FetchedTopic>, name: &str, fetch: &OffsetFetch) {
    if fetch.topics.is_none() {
        return fetched.retain(|topic| topic.name != name);
    }
    for topic in fetched.iter_mut().filter(|topic| topic.name == name) {
        for (_, offset) in &mut topic.partitions {
            *offset = Ok(None);
        }
    }
}

/// The committed offset of one partition, as the response shows it.
struct PartitionAnswer {
    offset: i64,
    leader_epoch: i32,
    metadata: StrBytes,
    code: i16,
}

impl From<Result<Option<FetchedOffset>, GroupError>> for PartitionAnswer {
    fn from(stored: Result<Option<FetchedOffset>, GroupError>) -> Self {
        let code = groups::code(stored.as_ref().err().copied());
        match stored.ok().flatten() {
            Some(FetchedOffset {
                offset,
                leader_epoch,
                metadata,
            }) => Self {
                offset,
                leader_epoch,
                metadata: metadata.into(),
                code,
            },
            None => Self {
                offset: NO_OFFSET,
                leader_epoch: -1,
                metadata: StrBytes::default(),
                code,
            },
        }
    }
}

//! Metadata: the brokers, the topics, and the leaders of their partitions.

mod asked;

use std::sync::Arc;

use klamm_control_plane::controller::requests::auto_create;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::leaders::TopicLeaders;
use klamm_data_plane::shard::lost_cluster;
use klamm_data_plane::tasks;
use klamm_metadata::TopicImage;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::{PartitionIndex, TopicName};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use klamm_protocol::messages::metadata_response::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use klamm_protocol::messages::{self, BrokerId, text_of, topic_id_of, uuid_of};

use self::asked::{AskedTopic, MetadataQuery, name_of, unknown_id};
use super::{cluster, succession};
use crate::handler::call::Call;

/// The first version in which topics may be requested by id. The few versions before it have the
/// field, but may not use it.
const TOPIC_IDS_FROM: i16 = 12;

pub(crate) fn handle(call: Call, mut request: MetadataRequest) {
    if names_topics_by_id_too_early(call.version(), &request) {
        return call.reply(refusal(&request));
    }
    let mut asked = MetadataQuery::new(&call, &mut request);
    let mut missing = std::mem::take(&mut asked.missing);
    // The source may have the topic, or get it soon.
    missing.retain(|name| !call.broker.mirrors.selects(name.as_str()));
    if missing.is_empty() && call.broker.shard.peers.is_alone() {
        let response = answer(&call, &request, &asked);
        return call.reply(response);
    }
    tasks::spawn(async move {
        if !missing.is_empty() {
            auto_create(&call.broker.controller, missing).await;
        }
        // Clients send this request as soon as they lose the connection to a leader. Let this
        // broker notice first that its own connection to that leader has ended, too: naming the old
        // leader once more would cost the client a second.
        tokio::task::yield_now().await;
        succession::ended(|| is_succession_open(&call, &asked)).await;
        let response = answer(&call, &request, &asked);
        call.reply(response);
    });
}

/// Whether a topic is named by id in a version that does not support it.
fn names_topics_by_id_too_early(version: i16, request: &MetadataRequest) -> bool {
    let mut topics = request.topics.iter().flatten();
    version < TOPIC_IDS_FROM && topics.any(|topic| topic.name.is_none() || !topic.topic_id.is_nil())
}

/// Kafka's response to a request that contradicts itself: the same error for every topic.
fn refusal(request: &MetadataRequest) -> MetadataResponse {
    let topics = request.topics.iter().flatten().map(|topic| {
        MetadataResponseTopic::default()
            .with_error_code(ErrorCode::InvalidRequest.code())
            .with_name(Some(topic.name.clone().unwrap_or_default()))
    });
    MetadataResponse::default().with_topics(topics.collect())
}

/// Whether a requested topic has just lost a leader, and may soon have another.
fn is_succession_open(call: &Call, asked: &MetadataQuery) -> bool {
    let shard = &call.broker.shard;
    if !succession::is_open(shard) {
        return false;
    }
    let image = shard.image();
    let is_open = |topic: &TopicImage| succession::is_open_for_topic(shard, topic);
    let Some(asked) = &asked.topics else {
        return image.topics().any(|topic| is_open(topic));
    };
    let shown = asked.iter().filter(|asked| asked.refused.is_none());
    let mut topics = shown.filter_map(|AskedTopic { topic, .. }| match name_of(topic) {
        Some(name) => image.topic(name),
        None => image.topic_by_id(topic_id_of(topic.topic_id)),
    });
    topics.any(|topic| is_open(topic))
}

fn answer(call: &Call, request: &MetadataRequest, asked: &MetadataQuery) -> MetadataResponse {
    let shard = &call.broker.shard;
    let image = shard.image();
    let brokers = cluster::brokers(shard, &image, call.origin())
        .into_iter()
        .map(|broker| {
            MetadataResponseBroker::default()
                .with_node_id(BrokerId(broker.id.0))
                .with_host(text_of(&broker.host))
                .with_port(i32::from(broker.port))
                .with_rack(broker.rack.as_deref().map(text_of))
        });
    let mut response = MetadataResponse::default()
        .with_brokers(brokers.collect())
        .with_cluster_id(image.cluster_id().map(text_of))
        .with_controller_id(BrokerId(cluster::controller(shard).0))
        .with_topics(topics(call, request, asked));
    if (8..=10).contains(&call.version()) && request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = call.rights.cluster_operations();
    }
    response
}

fn topics(
    call: &Call,
    request: &MetadataRequest,
    asked: &MetadataQuery,
) -> Vec<MetadataResponseTopic> {
    let shard = &call.broker.shard;
    let rights = &call.rights;
    let with_operations = |topic: MetadataResponseTopic| match &topic.name {
        Some(name) if request.include_topic_authorized_operations => {
            let operations = rights.operations(Resource::topic(name));
            topic.with_topic_authorized_operations(operations)
        }
        _ => topic,
    };
    let Some(asked) = &asked.topics else {
        let image = shard.image();
        let is_shown = |topic: &&Arc<TopicImage>| {
            rights.shows(Operation::Describe, Resource::topic(topic.name.as_str()))
        };
        let shown = image.topics().filter(is_shown);
        return shown
            .map(|topic| with_operations(describe(shard, topic)))
            .collect();
    };
    let topics = asked.iter().map(|asked| match &asked.refused {
        Some(refused) => refused.clone(),
        None => with_operations(find(shard, &asked.topic)),
    });
    topics.collect()
}

fn find(shard: &Shard, asked: &MetadataRequestTopic) -> MetadataResponseTopic {
    let image = shard.image();
    let Some(name) = name_of(asked) else {
        return match image.topic_by_id(topic_id_of(asked.topic_id)) {
            Some(topic) => describe(shard, topic),
            None => unknown_id(shard, asked.topic_id),
        };
    };
    if let Some(topic) = image.topic(name) {
        return describe(shard, topic);
    }
    let error = match TopicName::new(name) {
        Ok(_) if lost_cluster::is_awaited(shard) => ErrorCode::LeaderNotAvailable,
        Ok(_) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopicException,
    };
    MetadataResponseTopic::default()
        .with_error_code(error.code())
        .with_name(Some(name.clone()))
}

fn describe(shard: &Shard, topic: &TopicImage) -> MetadataResponseTopic {
    let leaders = TopicLeaders::of(shard, topic);
    let partitions = topic
        .partitions
        .iter()
        .enumerate()
        .map(|(index, partition)| {
            let mut state = leaders.partition(index);
            let number = PartitionIndex(index as i32);
            if state.leader < 0
                && let Some(presumed) = cluster::presumed_leader(shard, topic.id, number)
            {
                state.error = ErrorCode::None;
                state.leader = presumed.0;
            }
            let replicas = partition.brokers_for_clients(klamm_model::BrokerId(state.leader));
            let ids = |ids: &[klamm_model::BrokerId]| ids.iter().map(|id| BrokerId(id.0)).collect();
            MetadataResponsePartition::default()
                .with_error_code(state.error.code())
                .with_partition_index(index as i32)
                .with_leader_id(BrokerId(state.leader))
                .with_leader_epoch(state.leader_epoch)
                .with_replica_nodes(ids(&replicas))
                .with_isr_nodes(ids(&leaders.in_sync(index, &replicas)))
                .with_offline_replicas(ids(&leaders.offline(index, &replicas)))
        });
    MetadataResponseTopic::default()
        .with_name(Some(messages::TopicName(text_of(topic.name.as_str()))))
        .with_topic_id(uuid_of(topic.id))
        .with_is_internal(topic.name.is_internal())
        .with_partitions(partitions.collect())
}

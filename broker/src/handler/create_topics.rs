//! CreateTopics (KIP-4): creates topics with their partitions and settings.

use klamm_control_plane::controller::requests::{await_founders, await_leaders};
use klamm_control_plane::controller::warnings::of_two_replicas;
use klamm_control_plane::controller::{Controller, change_topics, with_timeout};
use klamm_data_plane::shard::lost_cluster;
use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::controller::{CreateReply, CreatedTopic, METADATA_TOPIC};
use klamm_metadata::{ConfigEntry, NewTopic, Refusal};
use klamm_model::BrokerId;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use klamm_protocol::messages::create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult, CreateTopicsResponse,
};
use klamm_protocol::messages::{TopicName, text_of, uuid_of};

use super::{permissions, refusal};
use crate::access::Rights;
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: CreateTopicsRequest) {
    let controller = call.broker.controller.clone();
    let rights = call.rights.clone();
    call.reply_later(async move {
        let topics = request.topics.iter().map(wanted).collect();
        let (topics, denied) = permissions::divide(
            topics,
            |topic| topic.name.clone(),
            |topic| check(&rights, &topic.name),
        );
        await_founders(&controller).await;
        let decided = change_topics(&controller, |decider| {
            decider.create_topics(&topics, request.validate_only)
        });
        let mut results: Vec<_> = match with_timeout(request.timeout_ms, decided).await {
            Ok(outcomes) => {
                if !request.validate_only {
                    warn(&controller, &topics, &outcomes);
                    let created = outcomes.iter().filter(|(_, outcome)| outcome.is_ok());
                    let created: Vec<_> = created.map(|(name, _)| name.clone()).collect();
                    await_leaders(&controller, &created).await;
                }
                outcomes
                    .iter()
                    .map(|(name, outcome)| result(&rights, name, outcome))
                    .collect()
            }
            Err(error) => {
                let (code, text) = match lost_cluster::is_awaited(&controller.shard) {
                    true => (error.code(), Some(text_of(lost_cluster::ADVICE))),
                    false => refusal::undecided(error),
                };
                let failed = |topic: &NewTopic| {
                    named(&topic.name)
                        .with_error_code(code)
                        .with_error_message(text.clone())
                };
                topics.iter().map(failed).collect()
            }
        };
        results.extend(denied.iter().map(|(topic, error)| {
            named(&topic.name)
                .with_error_code(error.code())
                .with_error_message(Some(text_of("Authorization failed.")))
        }));
        CreateTopicsResponse::default().with_topics(results)
    });
}

fn warn(controller: &Controller, topics: &[NewTopic], outcomes: &CreateReply) {
    let warnings = &controller.warnings;
    let now = controller.shard.clock.now();
    warnings.of_refusals(outcomes, now);
    of_two_replicas(outcomes);
    for topic in topics {
        for (setting, _) in &topic.configs {
            warnings.of_setting(&controller.shard, &topic.name, setting);
        }
    }
}

/// Checks whether the client may create a topic. Nobody may use the name of the metadata log, so the
/// controller refuses that.
fn check(rights: &Rights, name: &str) -> Result<(), ErrorCode> {
    match name == METADATA_TOPIC || rights.holds_on_cluster(Operation::Create) {
        true => Ok(()),
        false => rights.check(Operation::Create, Resource::topic(name)),
    }
}

fn wanted(topic: &CreatableTopic) -> NewTopic {
    let assignments = topic.assignments.iter().map(|assignment| {
        let replicas = assignment
            .broker_ids
            .iter()
            .map(|id| BrokerId(id.0))
            .collect();
        (assignment.partition_index, replicas)
    });
    let configs = topic.configs.iter().map(|config| {
        let value = config.value.as_ref().map(|value| value.to_string());
        (config.name.to_string(), value)
    });
    NewTopic {
        name: topic.name.to_string(),
        num_partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: assignments.collect(),
        configs: configs.collect(),
        is_needed: false,
    }
}

fn named(name: &str) -> CreatableTopicResult {
    CreatableTopicResult::default()
        .with_name(TopicName(text_of(name)))
        .with_error_message(None)
}

fn result(
    rights: &Rights,
    name: &str,
    outcome: &Result<CreatedTopic, Refusal>,
) -> CreatableTopicResult {
    match outcome {
        Ok(created) if !rights.shows(Operation::DescribeConfigs, Resource::topic(name)) => {
            named(name)
                .with_topic_id(uuid_of(created.id))
                .with_topic_config_error_code(ErrorCode::TopicAuthorizationFailed.code())
        }
        Ok(created) => named(name)
            .with_topic_id(uuid_of(created.id))
            .with_num_partitions(created.num_partitions)
            .with_replication_factor(created.replication_factor)
            .with_configs(Some(created.configs.iter().map(config).collect())),
        Err(refused) => {
            let (code, text) = refusal::told(refused);
            named(name).with_error_code(code).with_error_message(text)
        }
    }
}

fn config(entry: &ConfigEntry) -> CreatableTopicConfigs {
    CreatableTopicConfigs::default()
        .with_name(text_of(&entry.name))
        .with_value(entry.value.as_deref().map(text_of))
        .with_read_only(entry.read_only)
        .with_config_source(entry.source as i8)
        .with_is_sensitive(entry.row.sensitive)
}

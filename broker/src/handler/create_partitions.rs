//! CreatePartitions (KIP-195): adds partitions to existing topics.

use klamm_control_plane::controller::requests::await_leaders;
use klamm_control_plane::controller::{change_topics, with_timeout};
use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::controller::NewPartitions;
use klamm_model::BrokerId;
use klamm_protocol::messages::create_partitions_request::{
    CreatePartitionsRequest, CreatePartitionsTopic,
};
use klamm_protocol::messages::create_partitions_response::{
    CreatePartitionsResponse, CreatePartitionsTopicResult,
};
use klamm_protocol::messages::{TopicName, text_of};

use super::{permissions, refusal};
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: CreatePartitionsRequest) {
    let controller = call.broker.controller.clone();
    let rights = call.rights.clone();
    call.reply_later(async move {
        let topics = request.topics.iter().map(wanted).collect();
        let (topics, denied) = permissions::divide(
            topics,
            |topic: &NewPartitions| topic.topic.clone(),
            |topic| rights.check(Operation::Alter, Resource::topic(&topic.topic)),
        );
        let decided = change_topics(&controller, |decider| {
            decider.create_partitions(&topics, request.validate_only)
        });
        let result = |name: &str, (code, text)| {
            CreatePartitionsTopicResult::default()
                .with_name(TopicName(text_of(name)))
                .with_error_code(code)
                .with_error_message(text)
        };
        let mut results: Vec<_> = match with_timeout(request.timeout_ms, decided).await {
            Ok(outcomes) => {
                if !request.validate_only {
                    let grown = outcomes.iter().filter(|(_, outcome)| outcome.is_ok());
                    let grown: Vec<_> = grown.map(|(name, _)| name.clone()).collect();
                    await_leaders(&controller, &grown).await;
                }
                outcomes
                    .iter()
                    .map(|(name, outcome)| result(name, refusal::of_outcome(outcome)))
                    .collect()
            }
            Err(error) => topics
                .iter()
                .map(|topic| result(&topic.topic, refusal::undecided(error)))
                .collect(),
        };
        let denied = denied.iter();
        results.extend(denied.map(|(topic, error)| result(&topic.topic, (error.code(), None))));
        CreatePartitionsResponse::default().with_results(results)
    });
}

fn wanted(topic: &CreatePartitionsTopic) -> NewPartitions {
    let assignments = topic.assignments.as_ref().map(|assignments| {
        let replicas = assignments.iter().map(|assignment| {
            assignment
                .broker_ids
                .iter()
                .map(|id| BrokerId(id.0))
                .collect()
        });
        replicas.collect()
    });
    NewPartitions {
        topic: topic.name.to_string(),
        count: topic.count,
        assignments,
    }
}

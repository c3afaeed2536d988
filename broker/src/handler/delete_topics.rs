//! DeleteTopics: deletes topics by name or by id (KIP-516).

use klamm_control_plane::controller::{change_topics, with_timeout};
use klamm_metadata::Refusal;
use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::controller::{DeletedTopic, DeletionRights, TopicRef};
use klamm_model::TopicId;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::delete_topics_request::DeleteTopicsRequest;
use klamm_protocol::messages::delete_topics_response::{
    DeletableTopicResult, DeleteTopicsResponse,
};
use klamm_protocol::messages::{TopicName, text_of, topic_id_of, uuid_of};
use klamm_supervisor::replays;

use super::refusal;
use crate::access::Rights;
use crate::handler::call::Call;

/// The first version in which topics may be named by id.
const IDS_FROM: i16 = 6;
/// The first version with an error code for "deletion is disabled".
const DELETION_DISABLED_FROM: i16 = 3;

pub(crate) fn handle(call: Call, request: DeleteTopicsRequest) {
    let broker = call.broker.clone();
    let version = call.version();
    let rights = call.rights.clone();
    call.reply_later(async move {
        let topics = wanted(&request, version);
        let decided = change_topics(&broker.controller, |decider| {
            let rights_on = |name: &str| rights_on(&rights, name);
            replays::delete_topics(&broker.replays, decider, &topics, &rights_on)
        });
        let results = match with_timeout(request.timeout_ms, decided).await {
            Ok(deleted) => deleted.iter().map(|topic| result(topic, version)).collect(),
            Err(error) => topics.iter().map(|topic| failed(topic, error)).collect(),
        };
        DeleteTopicsResponse::default().with_responses(results)
    });
}

/// What the client may do with a topic. A refusal is reported once.
fn rights_on(rights: &Rights, name: &str) -> DeletionRights {
    if rights.holds_on_cluster(Operation::Delete) {
        return DeletionRights::ALL;
    }
    let topic = Resource::topic(name);
    let may_delete = rights.allow(Operation::Delete, topic);
    DeletionRights {
        may_describe: match may_delete {
            true => rights.allow(Operation::Describe, topic),
            false => rights.shows(Operation::Describe, topic),
        },
        may_delete,
    }
}

fn wanted(request: &DeleteTopicsRequest, version: i16) -> Vec<TopicRef> {
    if version < IDS_FROM {
        let named = |name: &TopicName| TopicRef {
            name: Some(name.to_string()),
            id: TopicId::ZERO,
        };
        return request.topic_names.iter().map(named).collect();
    }
    let topics = request.topics.iter().map(|topic| TopicRef {
        name: topic.name.as_ref().map(|name| name.to_string()),
        id: topic_id_of(topic.topic_id),
    });
    topics.collect()
}

fn result(topic: &DeletedTopic, version: i16) -> DeletableTopicResult {
    let (code, text) = match &topic.outcome {
        Err(refused @ Refusal::DeletionDisabled) if version < DELETION_DISABLED_FROM => {
            (ErrorCode::InvalidRequest.code(), refusal::told(refused).1)
        }
        outcome => refusal::of_outcome(outcome),
    };
    result_for(topic.name.as_deref(), topic.id)
        .with_error_code(code)
        .with_error_message(text)
}

fn failed(topic: &TopicRef, error: ErrorCode) -> DeletableTopicResult {
    let (code, text) = refusal::undecided(error);
    result_for(topic.name.as_deref(), topic.id)
        .with_error_code(code)
        .with_error_message(text)
}

fn result_for(name: Option<&str>, id: TopicId) -> DeletableTopicResult {
    DeletableTopicResult::default()
        .with_name(name.map(|name| TopicName(text_of(name))))
        .with_topic_id(uuid_of(id))
}

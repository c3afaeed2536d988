//! Creates, changes and deletes topics.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use hyper::body::Incoming;
use klamm_client::{OPERATION_TIMEOUT_MS, topic_name};
use klamm_protocol::ErrorCode;
use klamm_protocol::config_codes::{TOPIC_RESOURCE, operation_for};
use klamm_protocol::messages::create_partitions_request::{
    CreatePartitionsRequest, CreatePartitionsTopic,
};
use klamm_protocol::messages::create_topics_request::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use klamm_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use klamm_protocol::messages::delete_topics_request::DeleteTopicsRequest;
use klamm_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use klamm_protocol::messages::{StrBytes, text_of};
use serde_json::{Value, json};

use super::preview;
use crate::api::route::Target;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{BODY_BYTES_MAX, Fields, malformed, missing, read_body};

pub(crate) async fn create(caller: &Caller, body: Incoming) -> Result<Value, ApiError> {
    let mut fields = Fields::read(body).await?;
    let name = fields.required("topic")?;
    let configs = match fields.value("configs") {
        Some(configs) => Fields::from_value("configs", configs)?.into_texts()?,
        None => Vec::new(),
    };
    let configs = configs.iter().map(|(name, value)| {
        CreatableTopicConfig::default()
            .with_name(text_of(name))
            .with_value(value.as_deref().map(text_of))
    });
    // -1 stands for the default of the brokers.
    let topic = CreatableTopic::default()
        .with_name(topic_name(&name))
        .with_num_partitions(fields.number("partitions")?.unwrap_or(-1))
        .with_replication_factor(fields.number("replication")?.unwrap_or(-1))
        .with_configs(configs.collect());
    fields.end()?;
    let request = CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(OPERATION_TIMEOUT_MS);
    let response = caller.kafka.call_any(&request).await?;
    let errors = response.topics.into_iter();
    let errors = errors.map(|result| (result.error_code, result.error_message));
    outcome(&name, errors, "created")
}

pub(crate) async fn delete(caller: &Caller, name: &str) -> Result<Value, ApiError> {
    let request = DeleteTopicsRequest::default()
        .with_topic_names(vec![topic_name(name)])
        .with_timeout_ms(OPERATION_TIMEOUT_MS);
    let response = caller.kafka.call_any(&request).await?;
    let errors = response.responses.into_iter();
    let errors = errors.map(|result| (result.error_code, result.error_message));
    outcome(name, errors, "deleted")
}

/// Deletes all records, and keeps the topic. Nothing is deleted while a partition has no leader.
pub(crate) async fn empty(caller: &Caller, name: &str, body: Incoming) -> Result<Value, ApiError> {
    const HIGH_WATERMARK: i64 = -1;
    // Refuse any field. A user who names a partition or an offset does not mean to delete all records.
    let body = read_body(body, BODY_BYTES_MAX).await?;
    if !matches!(body.trim_ascii(), b"" | b"null") {
        Fields::parse(&body)?.end().map_err(|error| {
            malformed(format!(
                "{error}: this request deletes all records of the topic"
            ))
        })?;
    }
    let mut by_leader: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for partition in caller.kafka.topic(name).await?.partitions {
        let deletion = DeleteRecordsPartition::default()
            .with_partition_index(partition.number())
            .with_offset(HIGH_WATERMARK);
        by_leader
            .entry(partition.leader()?)
            .or_default()
            .push(deletion);
    }
    let calls = by_leader.into_iter().map(async |(leader, partitions)| {
        let topic = DeleteRecordsTopic::default()
            .with_name(topic_name(name))
            .with_partitions(partitions);
        let request = DeleteRecordsRequest::default()
            .with_topics(vec![topic])
            .with_timeout_ms(OPERATION_TIMEOUT_MS);
        caller.kafka.call(leader, &request).await
    });
    for response in join_all(calls).await {
        let response = response.map_err(|error| {
            ApiError::Unavailable(format!("{error}; some partitions may have been emptied"))
        })?;
        for result in response.topics.iter().flat_map(|topic| &topic.partitions) {
            if result.error_code == ErrorCode::PolicyViolation.code() {
                let text =
                    format!("topic {name} is only compacted: add delete to its cleanup.policy");
                return Err(ApiError::Refused(text));
            }
            let subject = format!("{name}-{} is not emptied", result.partition_index);
            ApiError::check(&subject, result.error_code, None)?;
        }
    }
    Ok(json!({ "topic": name, "result": "emptied" }))
}

pub(crate) async fn grow(caller: &Caller, name: &str, body: Incoming) -> Result<Value, ApiError> {
    let mut fields = Fields::read(body).await?;
    let count = fields.number("partitions")?;
    let count = count.ok_or_else(|| missing("partitions"))?;
    fields.end()?;
    let topic = CreatePartitionsTopic::default()
        .with_name(topic_name(name))
        .with_count(count)
        .with_assignments(None);
    let request = CreatePartitionsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(OPERATION_TIMEOUT_MS);
    let response = caller.kafka.call_any(&request).await?;
    let errors = response.results.into_iter();
    let errors = errors.map(|result| (result.error_code, result.error_message));
    outcome(name, errors, &format!("has {count} partitions"))
}

/// Changes a topic's settings. A preview only validates the changes, and reports which records they would delete.
pub(crate) async fn configure(
    caller: &Caller,
    target: &Target,
    body: Incoming,
) -> Result<Value, ApiError> {
    let name = &target.name;
    let is_preview = target.is_preview;
    let changes = Fields::read(body).await?.into_texts()?;
    let configs = changes.iter().map(|(name, value)| {
        AlterableConfig::default()
            .with_name(text_of(name))
            .with_config_operation(operation_for(value.as_ref()))
            .with_value(value.as_deref().map(text_of))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(text_of(name))
        .with_configs(configs.collect());
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource])
        .with_validate_only(true);
    let mut response = caller.kafka.call_any(&request).await?;
    // The protocol accepts changes without effect, but a validation names them in the text of a valid result.
    let valid = response
        .responses
        .iter()
        .find(|result| result.error_code == 0);
    if let Some(reason) = valid.and_then(|result| result.error_message.as_deref()) {
        return Err(malformed(format!("topic {name} is unchanged: {reason}")));
    }
    if valid.is_some() && !is_preview {
        let request = request.with_validate_only(false);
        response = caller.kafka.call_any(&request).await?;
    }
    let errors = response.responses.into_iter();
    let errors = errors.map(|result| (result.error_code, result.error_message));
    if !is_preview {
        return outcome(name, errors, "changed");
    }
    let mut outcome = outcome(name, errors, "not changed")?;
    outcome["deletes"] = preview::deletions(caller, name, &changes).await?.into();
    Ok(outcome)
}

fn outcome(
    topic: &str,
    errors: impl Iterator<Item = (i16, Option<StrBytes>)>,
    result: &str,
) -> Result<Value, ApiError> {
    for (code, message) in errors {
        ApiError::check(&format!("topic {topic}"), code, message.as_ref())?;
    }
    Ok(json!({ "topic": topic, "result": result }))
}

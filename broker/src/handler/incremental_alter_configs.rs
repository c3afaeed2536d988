//! IncrementalAlterConfigs (KIP-339): sets or deletes single settings, and adds values to lists or
//! removes them.

use klamm_control_plane::controller::change;
use klamm_metadata::controller::{AlterResource, ConfigChange};
use klamm_protocol::messages::incremental_alter_configs_request::IncrementalAlterConfigsRequest;
use klamm_protocol::messages::incremental_alter_configs_response::{
    AlterConfigsResourceResponse, IncrementalAlterConfigsResponse,
};

use super::{broker_loggers, permissions, refusal, without_effect};
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: IncrementalAlterConfigsRequest) {
    let broker = call.broker.clone();
    let rights = call.rights.clone();
    call.reply_later(async move {
        let (loggers, others): (Vec<_>, Vec<_>) = request
            .resources
            .iter()
            .partition(|resource| resource.resource_type == broker_loggers::KIND);
        let loggers = loggers.into_iter().map(|resource| {
            broker_loggers::alter(&broker, &rights, resource, request.validate_only)
        });
        let mut responses: Vec<_> = loggers.collect();
        if others.is_empty() {
            return IncrementalAlterConfigsResponse::default().with_responses(responses);
        }
        let resources = others.into_iter().map(|resource| {
            let changes = resource.configs.iter().map(|config| ConfigChange {
                key: config.name.to_string(),
                operation: config.config_operation,
                value: config.value.as_ref().map(|value| value.to_string()),
            });
            AlterResource {
                kind: resource.resource_type,
                name: resource.resource_name.to_string(),
                changes: changes.collect(),
            }
        });
        let (resources, denied) = permissions::divide_resources(&rights, resources.collect());
        let mut records = Vec::new();
        let decided = change(&broker.controller, |decider| {
            let decision = decider.incremental_alter_configs(&resources, request.validate_only);
            records.clone_from(&decision.records);
            decision
        });
        let decided = decided.await;
        if decided.is_ok() {
            permissions::report_alterations(&rights, &records);
        }
        let mut results = refusal::of_alterations(decided, &resources);
        if request.validate_only {
            without_effect::describe(&broker.shard, &mut results, &resources);
        } else {
            without_effect::warn(&broker.controller, &results, &resources, |change| {
                change.value.is_some().then_some(&change.key)
            });
        }
        responses.extend(results.into_iter().chain(denied).map(|altered| {
            AlterConfigsResourceResponse::default()
                .with_resource_type(altered.kind)
                .with_resource_name(altered.name)
                .with_error_code(altered.code)
                .with_error_message(altered.text)
        }));
        IncrementalAlterConfigsResponse::default().with_responses(responses)
    });
}

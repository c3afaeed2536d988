//! AlterConfigs (KIP-133): replaces all settings of a resource; those that the request omits return
//! to their defaults. Superseded by IncrementalAlterConfigs, but still in use.

use klamm_control_plane::controller::change;
use klamm_metadata::controller::AlterResource;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::alter_configs_request::AlterConfigsRequest;
use klamm_protocol::messages::alter_configs_response::{
    AlterConfigsResourceResponse, AlterConfigsResponse,
};
use klamm_protocol::messages::text_of;

use super::refusal::AlterOutcome;
use super::{broker_loggers, permissions, refusal, without_effect};
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: AlterConfigsRequest) {
    let controller = call.broker.controller.clone();
    let rights = call.rights.clone();
    call.reply_later(async move {
        let resources = request.resources.iter().map(|resource| {
            let changes = resource.configs.iter().map(|config| {
                let value = config.value.as_ref().map(|value| value.to_string());
                (config.name.to_string(), value)
            });
            AlterResource {
                kind: resource.resource_type,
                name: resource.resource_name.to_string(),
                changes: changes.collect(),
            }
        });
        let (loggers, resources): (Vec<_>, Vec<_>) =
            resources.partition(|resource| resource.kind == broker_loggers::KIND);
        let loggers = loggers.iter().map(refused_logger);
        let (resources, denied) = permissions::divide_resources(&rights, resources);
        let mut records = Vec::new();
        let decided = change(&controller, |decider| {
            let decision = decider.alter_configs(&resources, request.validate_only);
            records.clone_from(&decision.records);
            decision
        });
        let decided = decided.await;
        if decided.is_ok() {
            permissions::report_alterations(&rights, &records);
        }
        let results = refusal::of_alterations(decided, &resources);
        if !request.validate_only {
            without_effect::warn(&controller, &results, &resources, |(key, _)| Some(key));
        }
        let responses = results
            .into_iter()
            .chain(denied)
            .chain(loggers)
            .map(|altered| {
                AlterConfigsResourceResponse::default()
                    .with_resource_type(altered.kind)
                    .with_resource_name(altered.name)
                    .with_error_code(altered.code)
                    .with_error_message(altered.text)
            });
        AlterConfigsResponse::default().with_responses(responses.collect())
    });
}

/// This request cannot change loggers, whatever the client may do.
fn refused_logger<C>(resource: &AlterResource<C>) -> AlterOutcome {
    AlterOutcome {
        kind: resource.kind,
        name: text_of(&resource.name),
        code: ErrorCode::InvalidRequest.code(),
        text: Some(text_of("loggers are changed with IncrementalAlterConfigs")),
    }
}

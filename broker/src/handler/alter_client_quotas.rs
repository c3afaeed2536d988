//! AlterClientQuotas (KIP-546): sets and removes quotas of users and client-ids.

use klamm_control_plane::controller::change;
use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::controller::{AlterQuotasReply, QuotaAlteration, QuotaOp};
use klamm_protocol::RefusableRequest;
use klamm_protocol::messages::alter_client_quotas_request::AlterClientQuotasRequest;
use klamm_protocol::messages::alter_client_quotas_response::{
    AlterClientQuotasResponse, EntityData, EntryData,
};
use klamm_protocol::messages::text_of;

use super::refusal;
use crate::access::Rights;
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: AlterClientQuotasRequest) {
    let controller = call.broker.controller.clone();
    let rights = call.rights.clone();
    call.reply_later(async move {
        let alterations = alterations(&request);
        let decided = change(&controller, |decider| {
            decider.alter_client_quotas(&alterations, request.validate_only)
        });
        match decided.await {
            Ok(reply) => {
                if !request.validate_only {
                    report(&rights, &reply);
                }
                AlterClientQuotasResponse::default()
                    .with_entries(entries(reply))
                    .into()
            }
            Err(error) => {
                let (code, text) = refusal::undecided(error);
                request.refuse(code, text)
            }
        }
    });
}

fn alterations(request: &AlterClientQuotasRequest) -> Vec<QuotaAlteration> {
    let entries = request.entries.iter().map(|entry| {
        let entity = entry.entity.iter().map(|part| {
            let name = part.entity_name.as_ref().map(|name| name.to_string());
            (part.entity_type.to_string(), name)
        });
        let ops = entry.ops.iter().map(|op| QuotaOp {
            key: op.key.to_string(),
            value: (!op.remove).then_some(op.value),
        });
        QuotaAlteration {
            entity: entity.collect(),
            ops: ops.collect(),
        }
    });
    entries.collect()
}

/// Adds changed quotas to the audit log.
fn report(rights: &Rights, reply: &AlterQuotasReply) {
    for (entity, _) in reply.iter().filter(|(_, outcome)| outcome.is_ok()) {
        let parts = entity.iter().map(|(entity_type, name)| {
            let name = name.as_deref().unwrap_or("<default>");
            format!("{entity_type}={name}")
        });
        let parts: Vec<_> = parts.collect();
        let change = format!("quotas of {}", parts.join(", "));
        rights.report_change(Operation::AlterConfigs, Resource::CLUSTER, change);
    }
}

fn entries(reply: AlterQuotasReply) -> Vec<EntryData> {
    let entries = reply.into_iter().map(|(entity, outcome)| {
        let parts = entity.iter().map(|(entity_type, name)| {
            EntityData::default()
                .with_entity_type(text_of(entity_type))
                .with_entity_name(name.as_deref().map(text_of))
        });
        let (code, text) = match outcome {
            Ok(()) => (0, None),
            Err(refusal) => (refusal.code(), Some(text_of(&refusal.to_string()))),
        };
        EntryData::default()
            .with_error_code(code)
            .with_error_message(text)
            .with_entity(parts.collect())
    });
    entries.collect()
}

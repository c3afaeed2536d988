//! CreateAcls (KIP-140): allows and denies clients operations on resources.

use klamm_control_plane::controller::change;
use klamm_metadata::Refusal;
use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::controller::NewAcl;
use klamm_protocol::RefusableRequest;
use klamm_protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use klamm_protocol::messages::create_acls_response::{AclCreationResult, CreateAclsResponse};

use super::{authorizer, refusal};
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: CreateAclsRequest) {
    if !authorizer::is_configured(&call.broker) {
        let (code, text) = authorizer::missing();
        return call.reply(request.refuse(code, text));
    }
    let controller = call.broker.controller.clone();
    let rights = call.rights.clone();
    call.reply_later(async move {
        let acls: Vec<_> = request.creations.iter().map(new_acl).collect();
        let decided = change(&controller, |decider| decider.create_acls(&acls));
        match decided.await {
            Ok(outcomes) => {
                let created = acls
                    .iter()
                    .zip(&outcomes)
                    .filter(|(_, outcome)| outcome.is_ok());
                for acl in created.filter_map(|(acl, _)| acl.parse().ok()) {
                    let change = format!("created ACL: {acl}");
                    rights.report_change(Operation::Alter, Resource::CLUSTER, change);
                }
                let results = outcomes.iter().map(result);
                CreateAclsResponse::default()
                    .with_results(results.collect())
                    .into()
            }
            Err(error) => {
                let (code, text) = refusal::undecided(error);
                request.refuse(code, text)
            }
        }
    });
}

fn new_acl(acl: &AclCreation) -> NewAcl {
    NewAcl {
        resource_type: acl.resource_type,
        pattern_type: acl.resource_pattern_type,
        name: acl.resource_name.to_string(),
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        operation: acl.operation,
        permission: acl.permission_type,
    }
}

fn result(outcome: &Result<(), Refusal>) -> AclCreationResult {
    let (code, text) = refusal::of_outcome(outcome);
    AclCreationResult::default()
        .with_error_code(code)
        .with_error_message(text)
}

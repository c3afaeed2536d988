//! DeleteAcls (KIP-140): deletes all ACLs that match one of several filters.

use std::sync::Arc;

use klamm_control_plane::controller::change;
use klamm_metadata::Refusal;
use klamm_metadata::acl::{Acl, AclFilter, Operation, Resource};
use klamm_protocol::RefusableRequest;
use klamm_protocol::messages::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use klamm_protocol::messages::delete_acls_response::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsResponse,
};
use klamm_protocol::messages::{StrBytes, text_of};

use super::{authorizer, refusal};
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: DeleteAclsRequest) {
    if !authorizer::is_configured(&call.broker) {
        let (code, text) = authorizer::missing();
        return call.reply(request.refuse(code, text));
    }
    let controller = call.broker.controller.clone();
    let rights = call.rights.clone();
    call.reply_later(async move {
        let filters: Vec<_> = request.filters.iter().map(filter).collect();
        let decided = change(&controller, |decider| decider.delete_acls(&filters));
        match decided.await {
            Ok(outcomes) => {
                for acl in outcomes.iter().flatten().flatten() {
                    let change = format!("deleted ACL: {acl}");
                    rights.report_change(Operation::Alter, Resource::CLUSTER, change);
                }
                let results = outcomes.iter().map(result);
                DeleteAclsResponse::default()
                    .with_filter_results(results.collect())
                    .into()
            }
            Err(error) => {
                let (code, text) = refusal::undecided(error);
                request.refuse(code, text)
            }
        }
    });
}

fn filter(filter: &DeleteAclsFilter) -> AclFilter {
    let text = |text: &Option<StrBytes>| text.as_ref().map(ToString::to_string);
    AclFilter {
        resource_type: filter.resource_type_filter,
        pattern_type: filter.pattern_type_filter,
        name: text(&filter.resource_name_filter),
        principal: text(&filter.principal_filter),
        host: text(&filter.host_filter),
        operation: filter.operation,
        permission: filter.permission_type,
    }
}

/// The outcome of one filter, with the ACLs that it deleted.
fn result(outcome: &Result<Vec<Arc<Acl>>, Refusal>) -> DeleteAclsFilterResult {
    let (code, text) = refusal::of_outcome(outcome);
    let acls = outcome.iter().flatten().map(|acl| {
        DeleteAclsMatchingAcl::default()
            .with_error_message(None)
            .with_resource_type(acl.resource_type as i8)
            .with_resource_name(text_of(&acl.name))
            .with_pattern_type(acl.pattern_type as i8)
            .with_principal(text_of(&acl.principal.to_string()))
            .with_host(text_of(acl.host.as_str()))
            .with_operation(acl.operation as i8)
            .with_permission_type(acl.permission as i8)
    });
    DeleteAclsFilterResult::default()
        .with_error_code(code)
        .with_error_message(text)
        .with_matching_acls(acls.collect())
}

//! DescribeAcls (KIP-140): the ACLs that match a filter.

use klamm_metadata::MetadataImage;
use klamm_metadata::acl::{Acl, AclFilter};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::describe_acls_request::DescribeAclsRequest;
use klamm_protocol::messages::describe_acls_response::{
    AclDescription, DescribeAclsResource, DescribeAclsResponse,
};
use klamm_protocol::messages::{StrBytes, text_of};

use super::authorizer;
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: &DescribeAclsRequest) {
    let response = DescribeAclsResponse::default();
    let response = match authorizer::is_configured(&call.broker) {
        true => response
            .with_error_message(None)
            .with_resources(resources(&call.broker.shard.image(), request)),
        false => response
            .with_error_code(ErrorCode::SecurityDisabled.code())
            .with_error_message(Some(text_of("No Authorizer is configured on the broker"))),
    };
    call.reply(response);
}

/// The ACLs, grouped by their patterns. The image has them in this order.
fn resources(image: &MetadataImage, request: &DescribeAclsRequest) -> Vec<DescribeAclsResource> {
    let text = |text: &Option<StrBytes>| text.as_ref().map(ToString::to_string);
    let filter = AclFilter {
        resource_type: request.resource_type_filter,
        pattern_type: request.pattern_type_filter,
        name: text(&request.resource_name_filter),
        principal: text(&request.principal_filter),
        host: text(&request.host_filter),
        operation: request.operation,
        permission: request.permission_type,
    };
    let found: Vec<&Acl> = image.acls().find(&filter).map(|acl| &**acl).collect();
    let by_pattern = found.chunk_by(|acl, next| pattern(acl) == pattern(next));
    let resources = by_pattern.map(|acls| {
        let (resource_type, pattern_type, name) = pattern(acls[0]);
        DescribeAclsResource::default()
            .with_resource_type(resource_type)
            .with_resource_name(text_of(name))
            .with_pattern_type(pattern_type)
            .with_acls(acls.iter().map(|acl| description(acl)).collect())
    });
    resources.collect()
}

fn pattern(acl: &Acl) -> (i8, i8, &str) {
    (acl.resource_type as i8, acl.pattern_type as i8, &acl.name)
}

fn description(acl: &Acl) -> AclDescription {
    AclDescription::default()
        .with_principal(text_of(&acl.principal.to_string()))
        .with_host(text_of(acl.host.as_str()))
        .with_operation(acl.operation as i8)
        .with_permission_type(acl.permission as i8)
}

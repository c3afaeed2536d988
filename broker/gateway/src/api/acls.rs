//! Lists, adds and removes ACLs.

use std::net::IpAddr;

use hyper::body::Incoming;
use klamm_metadata::acl::{
    CLUSTER_NAME, Operation, PatternType, Permission, Resource, ResourceType,
};
use klamm_model::TopicName;
use klamm_protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use klamm_protocol::messages::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use klamm_protocol::messages::describe_acls_request::DescribeAclsRequest;
use klamm_protocol::messages::text_of;
use serde_json::{Value, json};

use crate::acl_names::{AclTerm, check_operation};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Fields, malformed, missing};

const SUBJECT: &str = "ACLs";

pub(super) async fn list(caller: &Caller) -> Result<Value, ApiError> {
    const ANY: i8 = 1;
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let response = caller.kafka.call_any(&request).await?;
    ApiError::check(
        SUBJECT,
        response.error_code,
        response.error_message.as_ref(),
    )?;
    let acls = response.resources.iter().flat_map(|resource| {
        resource.acls.iter().map(|acl| {
            AclCreation::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name.clone())
                .with_resource_pattern_type(resource.pattern_type)
                .with_principal(acl.principal.clone())
                .with_host(acl.host.clone())
                .with_operation(acl.operation)
                .with_permission_type(acl.permission_type)
        })
    });
    let mut acls: Vec<_> = acls.collect();
    acls.sort_by(|left, right| left.principal.cmp(&right.principal));
    Ok(to_json(&acls))
}

pub(super) async fn add(caller: &Caller, body: Incoming) -> Result<Value, ApiError> {
    let acls = parse_all(Fields::read(body).await?)?;
    acls.iter().try_for_each(check_can_apply)?;
    check_denials(caller, &acls)?;
    let request = CreateAclsRequest::default().with_creations(acls);
    for result in caller.kafka.call_any(&request).await?.results {
        ApiError::check(SUBJECT, result.error_code, result.error_message.as_ref())?;
    }
    Ok(to_json(&request.creations))
}

/// Removes exactly the given ACLs: each filter has all fields, so it matches at most one.
pub(super) async fn remove(caller: &Caller, body: Incoming) -> Result<Value, ApiError> {
    let acls = parse_all(Fields::read(body).await?)?;
    let filters = acls.iter().map(|acl| {
        DeleteAclsFilter::default()
            .with_resource_type_filter(acl.resource_type)
            .with_resource_name_filter(Some(acl.resource_name.clone()))
            .with_pattern_type_filter(acl.resource_pattern_type)
            .with_principal_filter(Some(acl.principal.clone()))
            .with_host_filter(Some(acl.host.clone()))
            .with_operation(acl.operation)
            .with_permission_type(acl.permission_type)
    });
    let request = DeleteAclsRequest::default().with_filters(filters.collect());
    let results = caller.kafka.call_any(&request).await?.filter_results;
    let mut removed = Vec::new();
    for (acl, result) in acls.into_iter().zip(results) {
        ApiError::check(SUBJECT, result.error_code, result.error_message.as_ref())?;
        if let Some(found) = result.matching_acls.first() {
            ApiError::check(SUBJECT, found.error_code, found.error_message.as_ref())?;
            removed.push(acl);
        }
    }
    Ok(to_json(&removed))
}

fn parse_all(mut fields: Fields) -> Result<Vec<AclCreation>, ApiError> {
    let acls = fields.list("acls")?.into_iter();
    fields.end()?;
    acls.map(|acl| parse(Fields::from_value("an ACL", acl)?))
        .collect()
}

fn parse(mut fields: Fields) -> Result<AclCreation, ApiError> {
    fn named<T: AclTerm>(fields: &mut Fields, field: &str) -> Result<T, ApiError> {
        T::parse(field, &fields.required(field)?).map_err(malformed)
    }
    let resource: ResourceType = named(&mut fields, "resource")?;
    let default_name = (resource == ResourceType::Cluster).then(|| CLUSTER_NAME.to_owned());
    let name = fields.text("name")?.or(default_name);
    let acl = AclCreation::default()
        .with_resource_type(resource as i8)
        .with_resource_name(text_of(&name.ok_or_else(|| missing("name"))?))
        .with_resource_pattern_type(named::<PatternType>(&mut fields, "pattern")? as i8)
        .with_principal(text_of(&fields.required("principal")?))
        .with_host(text_of(fields.text("host")?.as_deref().unwrap_or("*")))
        .with_operation(named::<Operation>(&mut fields, "operation")? as i8)
        .with_permission_type(named::<Permission>(&mut fields, "permission")? as i8);
    fields.end().map(|()| acl)
}

/// Refuses an ACL that brokers would accept, although it can never apply.
fn check_can_apply(acl: &AclCreation) -> Result<(), ApiError> {
    let resource =
        ResourceType::from_wire(acl.resource_type).expect("the code comes from the enum");
    let operation = Operation::from_wire(acl.operation).expect("the code comes from the enum");
    if operation != Operation::All {
        check_operation(resource, operation).map_err(malformed)?;
    }
    let is_prefix = acl.resource_pattern_type == PatternType::Prefixed as i8;
    if is_prefix && acl.resource_name.as_str() == "*" {
        return Err(malformed("* already means all names, and is no prefix"));
    }
    let name = acl.resource_name.as_str();
    // A prefix may be `.`, which no topic is called.
    let is_topic_name = ["*", ".", ".."].contains(&name) || TopicName::new(name).is_ok();
    if resource == ResourceType::Topic && !is_topic_name {
        return Err(malformed(
            "no topic can have this name; * is a wildcard only on its own",
        ));
    }
    if !acl.principal.starts_with("User:") {
        return Err(malformed("a principal has the form User:NAME"));
    }
    // Brokers check the length of a range's prefix.
    let address = acl.host.split('/').next().unwrap_or_default();
    if acl.host.as_str() != "*" && address.parse::<IpAddr>().is_err() {
        return Err(malformed(
            "the host must be *, an address, or a range such as 10.0.0.0/8",
        ));
    }
    Ok(())
}

/// Refuses a request whose ACLs only deny something to super users, because brokers check no ACLs for those.
fn check_denials(caller: &Caller, acls: &[AclCreation]) -> Result<(), ApiError> {
    // Brokers refuse other callers anyway, and those must not learn who is a super user.
    if !caller.may(Operation::Alter, Resource::CLUSTER) {
        return Ok(());
    }
    let authorizer = caller.cluster().authorizer.iter();
    let super_users = authorizer.flat_map(|config| config.settings.super_users());
    let super_users = Vec::from_iter(super_users.map(ToString::to_string));
    let denies_super_user = |acl: &AclCreation| {
        acl.permission_type == Permission::Deny as i8
            && super_users.iter().any(|user| *acl.principal == **user)
    };
    match acls.first() {
        Some(first) if acls.iter().all(denies_super_user) => Err(malformed(format!(
            "{} may do everything, whatever ACLs deny: remove it from super.users first",
            first.principal
        ))),
        _ => Ok(()),
    }
}

fn to_json(acls: &[AclCreation]) -> Value {
    let acls = acls.iter().map(|acl| {
        json!({
            "principal": acl.principal.as_str(),
            "permission": Permission::from_wire(acl.permission_type).map(AclTerm::name),
            "operation": Operation::from_wire(acl.operation).map(AclTerm::name),
            "resource": ResourceType::from_wire(acl.resource_type).map(AclTerm::name),
            "name": acl.resource_name.as_str(),
            "pattern": PatternType::from_wire(acl.resource_pattern_type).map(AclTerm::name),
            "host": acl.host.as_str(),
        })
    });
    json!({ "acls": acls.collect::<Vec<_>>() })
}

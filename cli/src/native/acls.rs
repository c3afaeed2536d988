//! Lists, creates and deletes ACLs.
#![expect(unsafe_code, reason = "see the parent module")]

use std::ffi::{CString, c_char};
use std::ptr;

use clap::ValueEnum;
use rdkafka::bindings as native;
use rdkafka::bindings::rd_kafka_AclOperation_t as NativeOperation;
use rdkafka::bindings::rd_kafka_AclPermissionType_t as NativePermission;
use rdkafka::bindings::rd_kafka_ResourcePatternType_t as NativePattern;
use rdkafka::bindings::rd_kafka_ResourceType_t as NativeResource;
use rdkafka::bindings::rd_kafka_admin_op_t as Request;

use super::topics::Refusal;
use super::{call, construct, copy_c_string, failure, refused, to_c_string};
use crate::acl::binding::{Binding, Operation, Pattern, Permission, Resource};
use crate::cluster::Cluster;
use crate::error::CliError;

/// The cluster's ACLs that match the filter. Empty also if the request was refused: librdkafka drops
/// the error code of the response.
///
/// # Errors
/// The request was not answered in time.
pub(crate) fn describe(cluster: &Cluster, filter: &Binding) -> Result<Vec<Binding>, CliError> {
    const WHAT: &str = "listing ACLs";
    let filter = NativeAcl::filter(filter)?;
    let api = Request::RD_KAFKA_ADMIN_OP_DESCRIBEACLS;
    let event = call(cluster, WHAT, api, None, |client, options, queue| {
        // SAFETY: all pointers are valid, and librdkafka copies the filter before it returns.
        unsafe { native::rd_kafka_DescribeAcls(client, filter.0, options, queue) }
    })?;
    let result = event.result(WHAT, native::rd_kafka_event_DescribeAcls_result)?;
    // SAFETY: the result is valid, and its array has `count` ACLs, which live as long.
    unsafe {
        let mut count = 0;
        let acls = native::rd_kafka_DescribeAcls_result_acls(result, &mut count);
        Ok((0..count).map(|index| binding(*acls.add(index))).collect())
    }
}

/// Creates ACLs, and returns a result for each. Those that exist already count as created.
///
/// # Errors
/// The request was not answered in time.
pub(crate) fn create(
    cluster: &Cluster,
    acls: &[Binding],
) -> Result<Vec<Result<(), Refusal>>, CliError> {
    const WHAT: &str = "creating ACLs";
    let new: Vec<_> = acls.iter().map(NativeAcl::new).collect::<Result<_, _>>()?;
    let mut new: Vec<_> = new.iter().map(|acl| acl.0).collect();
    let api = Request::RD_KAFKA_ADMIN_OP_CREATEACLS;
    let event = call(cluster, WHAT, api, None, |client, options, queue| {
        // SAFETY: all pointers are valid, and librdkafka copies the ACLs before it returns.
        unsafe { native::rd_kafka_CreateAcls(client, new.as_mut_ptr(), new.len(), options, queue) }
    })?;
    let result = event.result(WHAT, native::rd_kafka_event_CreateAcls_result)?;
    // SAFETY: the result is valid, and its array has `count` results in the order of the request,
    // which live as long.
    unsafe {
        let mut count = 0;
        let results = native::rd_kafka_CreateAcls_result_acls(result, &mut count);
        let results = (0..count).map(|index| *results.add(index));
        let results = acls.iter().zip(results).map(|(acl, result)| {
            let error = native::rd_kafka_acl_result_error(result);
            failure(acl.to_string(), error).map_or(Ok(()), Err)
        });
        Ok(results.collect())
    }
}

/// Deletes all ACLs that match one of the filters, and returns them.
///
/// # Errors
/// The cluster refuses, or does not answer in time.
pub(crate) fn delete(
    cluster: &Cluster,
    filters: &[Binding],
) -> Result<Vec<Result<Binding, Refusal>>, CliError> {
    const WHAT: &str = "removing ACLs";
    let filters: Vec<_> = filters
        .iter()
        .map(NativeAcl::filter)
        .collect::<Result<_, _>>()?;
    let mut filters: Vec<_> = filters.iter().map(|filter| filter.0).collect();
    let api = Request::RD_KAFKA_ADMIN_OP_DELETEACLS;
    let event = call(cluster, WHAT, api, None, |client, options, queue| {
        let count = filters.len();
        // SAFETY: all pointers are valid, and librdkafka copies the filters before it returns.
        unsafe { native::rd_kafka_DeleteAcls(client, filters.as_mut_ptr(), count, options, queue) }
    })?;
    let result = event.result(WHAT, native::rd_kafka_event_DeleteAcls_result)?;
    let mut deleted = Vec::new();
    // SAFETY: the result is valid. Its array has a response for each filter, and each of these an
    // array of ACLs; they live as long as the result.
    unsafe {
        let mut count = 0;
        let responses = native::rd_kafka_DeleteAcls_result_responses(result, &mut count);
        for response in (0..count).map(|index| *responses.add(index)) {
            let error = native::rd_kafka_DeleteAcls_result_response_error(response);
            if let Some(refusal) = failure(String::new(), error) {
                return Err(refused(WHAT, refusal.explanation()));
            }
            let mut count = 0;
            let acls =
                native::rd_kafka_DeleteAcls_result_response_matching_acls(response, &mut count);
            for acl in (0..count).map(|index| *acls.add(index)) {
                let binding = binding(acl);
                let error = native::rd_kafka_AclBinding_error(acl);
                deleted.push(failure(binding.to_string(), error).map_or(Ok(binding), Err));
            }
        }
    }
    Ok(deleted)
}

/// # Safety
/// The ACL must be valid.
unsafe fn binding(acl: *const native::rd_kafka_AclBinding_t) -> Binding {
    // SAFETY: the caller guarantees that the ACL is valid, and the texts are copied.
    unsafe {
        let resource = native::rd_kafka_AclBinding_restype(acl);
        let pattern = native::rd_kafka_AclBinding_resource_pattern_type(acl);
        let operation = native::rd_kafka_AclBinding_operation(acl);
        let permission = native::rd_kafka_AclBinding_permission_type(acl);
        Binding {
            principal: Some(copy_c_string(native::rd_kafka_AclBinding_principal(acl))),
            resource: find_variant(|variant| native_resource(Some(variant)) == resource),
            name: Some(copy_c_string(native::rd_kafka_AclBinding_name(acl))),
            pattern: find_variant(|variant| native_pattern(Some(variant)) == pattern),
            permission: find_variant(|variant| native_permission(Some(variant)) == permission),
            operation: find_variant(|variant| native_operation(Some(variant)) == operation),
            host: Some(copy_c_string(native::rd_kafka_AclBinding_host(acl))),
        }
    }
}

fn find_variant<T: ValueEnum + Copy>(matches: impl Fn(T) -> bool) -> Option<T> {
    T::value_variants()
        .iter()
        .copied()
        .find(|variant| matches(*variant))
}

/// An ACL or a filter in librdkafka's form.
struct NativeAcl(*mut native::rd_kafka_AclBinding_t);

/// `rd_kafka_AclBinding_new` or `rd_kafka_AclBindingFilter_new`.
type Constructor = unsafe extern "C" fn(
    NativeResource,
    *const c_char,
    NativePattern,
    *const c_char,
    *const c_char,
    NativeOperation,
    NativePermission,
    *mut c_char,
    usize,
) -> *mut native::rd_kafka_AclBinding_t;

impl NativeAcl {
    fn new(acl: &Binding) -> Result<Self, CliError> {
        Self::construct(acl, native::rd_kafka_AclBinding_new)
    }

    fn filter(filter: &Binding) -> Result<Self, CliError> {
        Self::construct(filter, native::rd_kafka_AclBindingFilter_new)
    }

    fn construct(acl: &Binding, constructor: Constructor) -> Result<Self, CliError> {
        let optional = |value: &Option<String>| value.as_deref().map(to_c_string).transpose();
        let name = optional(&acl.name)?;
        let principal = optional(&acl.principal)?;
        let host = optional(&acl.host)?;
        let pointer =
            |text: &Option<CString>| text.as_ref().map_or(ptr::null(), |text| text.as_ptr());
        let object = construct(&acl.to_string(), |why, length| {
            // SAFETY: the texts are valid or null, librdkafka copies them, and the buffer has the
            // given length.
            unsafe {
                constructor(
                    native_resource(acl.resource),
                    pointer(&name),
                    native_pattern(acl.pattern),
                    pointer(&principal),
                    pointer(&host),
                    native_operation(acl.operation),
                    native_permission(acl.permission),
                    why,
                    length,
                )
            }
        });
        object.map(Self)
    }
}

impl Drop for NativeAcl {
    fn drop(&mut self) {
        // SAFETY: created by us, and destroyed only here.
        unsafe { native::rd_kafka_AclBinding_destroy(self.0) }
    }
}

fn native_resource(resource: Option<Resource>) -> NativeResource {
    match resource {
        None => NativeResource::RD_KAFKA_RESOURCE_ANY,
        Some(Resource::Topic) => NativeResource::RD_KAFKA_RESOURCE_TOPIC,
        Some(Resource::Group) => NativeResource::RD_KAFKA_RESOURCE_GROUP,
        // librdkafka names it after the resource of settings with the same number.
        Some(Resource::Cluster) => NativeResource::RD_KAFKA_RESOURCE_BROKER,
        Some(Resource::TransactionalId) => NativeResource::RD_KAFKA_RESOURCE_TRANSACTIONAL_ID,
    }
}

fn native_pattern(pattern: Option<Pattern>) -> NativePattern {
    match pattern {
        None => NativePattern::RD_KAFKA_RESOURCE_PATTERN_ANY,
        Some(Pattern::Match) => NativePattern::RD_KAFKA_RESOURCE_PATTERN_MATCH,
        Some(Pattern::Literal) => NativePattern::RD_KAFKA_RESOURCE_PATTERN_LITERAL,
        Some(Pattern::Prefixed) => NativePattern::RD_KAFKA_RESOURCE_PATTERN_PREFIXED,
    }
}

fn native_permission(permission: Option<Permission>) -> NativePermission {
    match permission {
        None => NativePermission::RD_KAFKA_ACL_PERMISSION_TYPE_ANY,
        Some(Permission::Allow) => NativePermission::RD_KAFKA_ACL_PERMISSION_TYPE_ALLOW,
        Some(Permission::Deny) => NativePermission::RD_KAFKA_ACL_PERMISSION_TYPE_DENY,
    }
}

fn native_operation(operation: Option<Operation>) -> NativeOperation {
    match operation {
        None => NativeOperation::RD_KAFKA_ACL_OPERATION_ANY,
        Some(Operation::All) => NativeOperation::RD_KAFKA_ACL_OPERATION_ALL,
        Some(Operation::Read) => NativeOperation::RD_KAFKA_ACL_OPERATION_READ,
        Some(Operation::Write) => NativeOperation::RD_KAFKA_ACL_OPERATION_WRITE,
        Some(Operation::Create) => NativeOperation::RD_KAFKA_ACL_OPERATION_CREATE,
        Some(Operation::Delete) => NativeOperation::RD_KAFKA_ACL_OPERATION_DELETE,
        Some(Operation::Alter) => NativeOperation::RD_KAFKA_ACL_OPERATION_ALTER,
        Some(Operation::Describe) => NativeOperation::RD_KAFKA_ACL_OPERATION_DESCRIBE,
        Some(Operation::ClusterAction) => NativeOperation::RD_KAFKA_ACL_OPERATION_CLUSTER_ACTION,
        Some(Operation::DescribeConfigs) => {
            NativeOperation::RD_KAFKA_ACL_OPERATION_DESCRIBE_CONFIGS
        }
        Some(Operation::AlterConfigs) => NativeOperation::RD_KAFKA_ACL_OPERATION_ALTER_CONFIGS,
        Some(Operation::IdempotentWrite) => {
            NativeOperation::RD_KAFKA_ACL_OPERATION_IDEMPOTENT_WRITE
        }
    }
}

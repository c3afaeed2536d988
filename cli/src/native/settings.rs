//! Changes single settings, with the request IncrementalAlterConfigs.
//!
//! The crate `rdkafka` offers only the older AlterConfigs, which replaces *all* settings of a topic
//! or broker. Settings that are not repeated are lost, and secrets cannot be read in order to
//! repeat them.
#![expect(unsafe_code, reason = "see the parent module")]

use std::ptr;

use rdkafka::bindings as native;
use rdkafka::bindings::rd_kafka_AlterConfigOpType_t as Operation;
use rdkafka::bindings::rd_kafka_ResourceType_t as Kind;
use rdkafka::types::RDKafkaErrorCode;

use super::{call, copy_c_string, refused, to_c_string};
use crate::cluster::Cluster;
use crate::config::Resource;
use crate::error::CliError;

/// A change of one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Set { key: String, value: String },
    Unset { key: String },
}

impl Change {
    pub(crate) fn key(&self) -> &str {
        match self {
            Self::Set { key, .. } | Self::Unset { key } => key,
        }
    }
}

/// Changes the named settings, and no others.
///
/// # Errors
/// The cluster refuses, with its own explanation, or does not answer in time.
pub(crate) fn alter(
    cluster: &Cluster,
    resource: &Resource,
    changes: &[Change],
) -> Result<(), CliError> {
    send(cluster, resource, changes, false)
}

/// Asks whether [`alter`] would succeed, and changes nothing.
///
/// # Errors
/// As for [`alter`].
pub(crate) fn validate(
    cluster: &Cluster,
    resource: &Resource,
    changes: &[Change],
) -> Result<(), CliError> {
    send(cluster, resource, changes, true)
}

fn send(
    cluster: &Cluster,
    resource: &Resource,
    changes: &[Change],
    only_validates: bool,
) -> Result<(), CliError> {
    let what = format!("settings of {resource}");
    let request = Request::new(resource, changes)?;
    let broker = match resource {
        Resource::Broker(id) => Some(*id),
        Resource::Topic(_) => None,
    };
    let mut resources = [request.0];
    let api = native::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_INCREMENTALALTERCONFIGS;
    let event = call(cluster, &what, api, broker, |client, options, queue| {
        // SAFETY: all pointers are valid, and librdkafka copies the resources before it returns.
        // The option exists for this request, so no error is written.
        unsafe {
            native::rd_kafka_AdminOptions_set_validate_only(
                options.cast_mut(),
                only_validates.into(),
                ptr::null_mut(),
                0,
            );
            native::rd_kafka_IncrementalAlterConfigs(
                client,
                resources.as_mut_ptr(),
                resources.len(),
                options,
                queue,
            );
        }
    })?;
    let result = event.result(&what, native::rd_kafka_event_IncrementalAlterConfigs_result)?;
    // SAFETY: the result is valid; the event still exists.
    unsafe { refusal(result, &what) }.map_or(Ok(()), Err)
}

/// The cluster's error for the only resource in the request, if it was refused.
///
/// # Safety
/// The result must be valid.
unsafe fn refusal(
    result: *const native::rd_kafka_IncrementalAlterConfigs_result_t,
    what: &str,
) -> Option<CliError> {
    // SAFETY: the array has `count` valid resources, which live as long as the result.
    unsafe {
        let mut count = 0;
        let resources =
            native::rd_kafka_IncrementalAlterConfigs_result_resources(result, &mut count);
        let all = (0..count).map(|index| *resources.add(index));
        all.map(|resource| {
            let code = RDKafkaErrorCode::from(native::rd_kafka_ConfigResource_error(resource));
            (
                code,
                copy_c_string(native::rd_kafka_ConfigResource_error_string(resource)),
            )
        })
        .find(|(code, _)| *code != RDKafkaErrorCode::NoError)
        .map(|(_, why)| refused(what, why))
    }
}

/// The settings to change.
struct Request(*mut native::rd_kafka_ConfigResource_t);

impl Request {
    fn new(resource: &Resource, changes: &[Change]) -> Result<Self, CliError> {
        let (kind, name) = match resource {
            Resource::Topic(name) => (Kind::RD_KAFKA_RESOURCE_TOPIC, name.clone()),
            Resource::Broker(id) => (Kind::RD_KAFKA_RESOURCE_BROKER, id.to_string()),
        };
        let name = to_c_string(&name)?;
        // SAFETY: the name is a valid text, which librdkafka copies.
        let request = Self(unsafe { native::rd_kafka_ConfigResource_new(kind, name.as_ptr()) });
        for change in changes {
            request.add(change)?;
        }
        Ok(request)
    }

    fn add(&self, change: &Change) -> Result<(), CliError> {
        let (key, value, operation) = match change {
            Change::Set { key, value } => (
                key,
                Some(to_c_string(value)?),
                Operation::RD_KAFKA_ALTER_CONFIG_OP_TYPE_SET,
            ),
            Change::Unset { key } => (key, None, Operation::RD_KAFKA_ALTER_CONFIG_OP_TYPE_DELETE),
        };
        let key_text = to_c_string(key)?;
        let value = value.as_ref().map_or(ptr::null(), |value| value.as_ptr());
        // SAFETY: the resource is ours, and the texts live until after the call, which copies them.
        // The operation DELETE requires a null value. The error, if any, is ours to destroy.
        let refused = unsafe {
            let error = native::rd_kafka_ConfigResource_add_incremental_config(
                self.0,
                key_text.as_ptr(),
                operation,
                value,
            );
            (!error.is_null()).then(|| {
                let why = copy_c_string(native::rd_kafka_error_string(error));
                native::rd_kafka_error_destroy(error);
                why
            })
        };
        refused.map_or(Ok(()), |why| {
            Err(CliError::Usage(format!("setting {key}: {why}")))
        })
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        // SAFETY: created by us, and destroyed only here.
        unsafe { native::rd_kafka_ConfigResource_destroy(self.0) }
    }
}

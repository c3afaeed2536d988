//! Saves and restores access control lists, together with the settings.

use std::rc::Rc;

use klamm_metadata::MetadataImage;
use klamm_metadata::controller::NewAcl;
use klamm_protocol::ErrorCode;
use serde_json::{Value, json};

use super::Recovery;
use crate::controller;

/// The ACLs restored by one change.
const AT_ONCE: usize = 1_000;

/// All ACLs, with Kafka's numbers.
pub(super) fn written(image: &MetadataImage) -> Value {
    let acls = image.acls().iter().map(|acl| {
        json!({
            "resource_type": acl.resource_type as i8,
            "pattern_type": acl.pattern_type as i8,
            "name": acl.name,
            "principal": acl.principal.to_string(),
            "host": acl.host.as_str(),
            "operation": acl.operation as i8,
            "permission": acl.permission as i8,
        })
    });
    acls.collect()
}

/// Restores all ACLs. Logs those that this version of Klamm does not accept.
pub(super) async fn restore(recovery: &Rc<Recovery>, written: &Value) -> Result<(), ErrorCode> {
    let acls = written.as_array().into_iter().flatten();
    let acls: Vec<_> = acls.map(acl).collect();
    for some in acls.chunks(AT_ONCE) {
        let created = controller::change(&recovery.controller, |decider| decider.create_acls(some));
        for refusal in created.await?.into_iter().filter_map(Result::err) {
            tracing::warn!(%refusal, "an ACL could not be restored");
        }
    }
    Ok(())
}

fn acl(written: &Value) -> NewAcl {
    let text = |key| written[key].as_str().unwrap_or_default().to_owned();
    // 0 is Kafka's number for unknown values.
    let code = |key| {
        let code = written[key].as_i64();
        code.and_then(|code| i8::try_from(code).ok()).unwrap_or(0)
    };
    NewAcl {
        resource_type: code("resource_type"),
        pattern_type: code("pattern_type"),
        name: text("name"),
        principal: text("principal"),
        host: text("host"),
        operation: code("operation"),
        permission: code("permission"),
    }
}

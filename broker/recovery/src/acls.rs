//! Saves and restores access control lists, together with the settings.

use std::rc::Rc;

use klamm_control_plane::controller;
use klamm_metadata::MetadataImage;
use klamm_metadata::controller::NewAcl;
use klamm_model::Limit;
use klamm_protocol::ErrorCode;
use serde_json::{Value, json};

use super::Recovery;

/// The maximum number of ACLs that one metadata change restores.
const ACLS_PER_CHANGE: Limit<usize> = Limit::new(1_000, 2);

/// Serializes all ACLs. Enums are written as their codes in Kafka's protocol.
pub(super) fn to_json(image: &MetadataImage) -> Value {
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
pub(super) async fn restore(recovery: &Rc<Recovery>, saved: &Value) -> Result<(), ErrorCode> {
    let acls = saved.as_array().into_iter().flatten();
    let acls: Vec<_> = acls.map(parse_acl).collect();
    for chunk in acls.chunks(ACLS_PER_CHANGE.get()) {
        let created =
            controller::change(&recovery.controller, |decider| decider.create_acls(chunk));
        for refusal in created.await?.into_iter().filter_map(Result::err) {
            tracing::warn!(%refusal, "an ACL could not be restored");
        }
    }
    Ok(())
}

fn parse_acl(saved: &Value) -> NewAcl {
    let text = |key| saved[key].as_str().unwrap_or_default().to_owned();
    // 0 is Kafka's number for unknown values.
    let code = |key| {
        let code = saved[key].as_i64();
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

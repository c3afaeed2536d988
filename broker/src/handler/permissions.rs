//! Permissions for the items of administrative requests: topics to change, and resources with
//! settings.

use std::collections::BTreeMap;

use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::controller::AlterResource;
use klamm_metadata::{MetadataRecord, ResourceKind};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::text_of;

use super::refusal::AlterOutcome;
use crate::access::Rights;

/// Divides the items of a request into those for the controller, and those that the client may not
/// change, with their errors. Items with the same key are for the controller, which refuses them
/// whatever the client may do, as in Kafka.
pub(super) fn divide<T, K: Ord>(
    items: Vec<T>,
    key: impl Fn(&T) -> K,
    check: impl Fn(&T) -> Result<(), ErrorCode>,
) -> (Vec<T>, Vec<(T, ErrorCode)>) {
    let mut times = BTreeMap::new();
    for item in &items {
        *times.entry(key(item)).or_insert(0) += 1;
    }
    let mut accepted = Vec::new();
    let mut denied = Vec::new();
    for item in items {
        let checked = match times[&key(&item)] {
            1 => check(&item),
            _ => Ok(()),
        };
        match checked {
            Ok(()) => accepted.push(item),
            Err(error) => denied.push((item, error)),
        }
    }
    (accepted, denied)
}

/// Like [`divide`], for resources whose settings the client wants to change.
pub(super) fn divide_resources<C>(
    rights: &Rights,
    resources: Vec<AlterResource<C>>,
) -> (Vec<AlterResource<C>>, Vec<AlterOutcome>) {
    let key = |resource: &AlterResource<C>| (resource.kind, resource.name.clone());
    let check = |resource: &AlterResource<C>| {
        let AlterResource { kind, name, .. } = resource;
        check_settings(rights, Operation::AlterConfigs, *kind, name)
    };
    let (accepted, denied) = divide(resources, key, check);
    let denied = denied.into_iter().map(|(resource, error)| AlterOutcome {
        kind: resource.kind,
        name: text_of(&resource.name),
        code: error.code(),
        text: Some(text_of(error.message())),
    });
    (accepted, denied.collect())
}

/// Checks whether the client may read or change the settings of a resource.
pub(super) fn check_settings(
    rights: &Rights,
    operation: Operation,
    kind: i8,
    name: &str,
) -> Result<(), ErrorCode> {
    rights.check(operation, protecting(kind, name))
}

/// The resource whose ACLs protect settings: the topic or group itself, and the cluster for
/// everything else, such as brokers and their loggers.
fn protecting(kind: i8, name: &str) -> Resource<'_> {
    match ResourceKind::from_wire(kind) {
        Some(ResourceKind::Topic) => Resource::topic(name),
        Some(ResourceKind::Group) => Resource::group(name),
        Some(ResourceKind::Broker | ResourceKind::ClientMetrics) | None => Resource::CLUSTER,
    }
}

/// Adds changed settings to the audit log: only their names, because values may be secret. `written`
/// are the records of the change, so settings that a request only repeats are left out.
pub(super) fn report_alterations(rights: &Rights, written: &[MetadataRecord]) {
    let mut changed: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for record in written {
        if let MetadataRecord::Config { resource, key, .. } = record {
            changed.entry(resource).or_default().push(key);
        }
    }
    for (resource, keys) in changed {
        let name = match resource.name.as_str() {
            "" => "<default>",
            name => name,
        };
        let change = format!(
            "settings of {:?}:{name}: {}",
            resource.kind,
            keys.join(", ")
        );
        let protecting = protecting(resource.kind as i8, &resource.name);
        rights.report_change(Operation::AlterConfigs, protecting, change);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_items_are_refused_by_the_controller() {
        let check = |items: &[&'static str], accepted: &[&str], denied: &[&str]| {
            let is_secret = |item: &&str| item.starts_with("secret");
            let permission = |item: &&str| match is_secret(item) {
                true => Err(ErrorCode::TopicAuthorizationFailed),
                false => Ok(()),
            };
            let divided = divide(items.to_vec(), |item| *item, permission);
            assert_eq!(divided.0, accepted);
            let items: Vec<_> = divided.1.iter().map(|(item, _)| *item).collect();
            assert_eq!(items, denied);
        };
        check(&["a", "secret", "b"], &["a", "b"], &["secret"]);
        check(&["secret", "a", "secret"], &["secret", "a", "secret"], &[]);
    }
}

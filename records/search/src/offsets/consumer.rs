//! Shows the records of consumer groups as JSON.

use klamm_coordinator::record::consumer::{MemberProfile, Part, PartValue};
use klamm_model::{Timestamp, TopicId};
use klamm_view::json::Object;

pub(super) fn write(object: &mut Object<'_>, group: &str, part: &Part, value: Option<&PartValue>) {
    let (kind, name) = match part {
        Part::Epoch => ("consumer_group", None),
        Part::PartitionCounts => ("consumer_group_topics", None),
        Part::Pattern(pattern) => ("consumer_group_regex", Some(("regex", pattern.as_str()))),
        Part::Member(id) => ("consumer_group_member", Some(("member", id.as_str()))),
        Part::TargetEpoch => ("consumer_group_target_epoch", None),
        Part::Target(id) => ("consumer_group_target", Some(("member", id.as_str()))),
        Part::Assignment(id) => ("consumer_group_assignment", Some(("member", id.as_str()))),
    };
    object.text("type", kind);
    object.text("group", group);
    if let Some((field, name)) = name {
        object.text(field, name);
    }
    match value {
        None => object.value("deleted", true),
        Some(PartValue::Epoch { epoch, .. }) => object.value("epoch", epoch.0),
        Some(PartValue::PartitionCounts) => {}
        Some(PartValue::Pattern { topics, .. }) => {
            object.value("topics", Vec::from_iter(topics.iter().cloned()))
        }
        Some(PartValue::Member(profile)) => write_profile(object, profile),
        Some(PartValue::TargetEpoch { epoch, assigned_at }) => {
            object.value("epoch", epoch.0);
            object.value("timestamp", assigned_at.map(Timestamp::millis));
        }
        Some(PartValue::Target(target)) => object.value("partitions", names(target.iter())),
        Some(PartValue::Assignment(assignment)) => {
            object.value("epoch", assignment.epoch.0);
            object.value("partitions", names(assignment.assigned.keys()));
            object.value("revoking", names(assignment.revoking.keys()));
            object.value("waiting", assignment.is_waiting);
        }
    }
}

fn write_profile(object: &mut Object<'_>, profile: &MemberProfile) {
    object.value("instance_id", profile.instance_id.as_deref());
    object.value("rack", profile.rack.as_deref());
    object.text("client_id", &profile.client_id);
    object.text("host", &profile.client_host);
    object.value("topics", Vec::from_iter(profile.topics.iter().cloned()));
    object.text("regex", &profile.pattern);
    object.value("rebalance_timeout_ms", profile.rebalance_timeout_ms);
    object.value("assignor", profile.assignor.as_deref());
    object.value("classic", profile.classic.is_some());
}

/// The records have only the ids of topics.
fn names<'a>(partitions: impl Iterator<Item = &'a (TopicId, i32)>) -> Vec<String> {
    let names = partitions.map(|(topic, number)| format!("{topic}:{number}"));
    names.collect()
}

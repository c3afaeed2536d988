//! Shows the records of consumer, share and streams groups as JSON.

use klamm_coordinator::GroupType;
use klamm_coordinator::record::modern::{MemberProfile, Part, PartValue};
use klamm_coordinator::streams::Task;
use klamm_model::{Offset, Timestamp, TopicId};
use klamm_view::json::Object;

pub(super) fn write(
    object: &mut Object<'_>,
    group_type: GroupType,
    group: &str,
    part: &Part,
    value: Option<&PartValue>,
) {
    let (kind, name) = match part {
        Part::Epoch => ("group", None),
        Part::PartitionCounts => ("group_topics", None),
        Part::Pattern(pattern) => ("group_regex", Some(("regex", pattern.as_str()))),
        Part::Member(id) => ("group_member", Some(("member", id.as_str()))),
        Part::Topology => ("group_topology", None),
        Part::Delivery(_) => ("group_partition", None),
        Part::TargetEpoch => ("group_target_epoch", None),
        Part::Target(id) => ("group_target", Some(("member", id.as_str()))),
        Part::Assignment(id) => ("group_assignment", Some(("member", id.as_str()))),
    };
    object.text("type", &format!("{}_{kind}", group_type.as_str()));
    object.text("group", group);
    if let Some((field, name)) = name {
        object.text(field, name);
    }
    if let Part::Delivery((topic, number)) = part {
        object.text("partition", &format!("{topic}:{number}"));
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
        Some(PartValue::Topology(topology)) => {
            object.value("epoch", topology.epoch);
            object.value("topics", Vec::from_iter(topology.required_topics()));
        }
        Some(PartValue::Delivery(state)) => {
            object.value("start", state.start.map(Offset::get));
            object.value("progress", state.progress().map(Offset::get));
        }
        Some(PartValue::TaskTarget(target)) => object.value("tasks", tasks(target.iter())),
        Some(PartValue::TaskAssignment(assignment)) => {
            object.value("epoch", assignment.epoch.0);
            object.value("tasks", tasks(assignment.assigned.keys()));
            object.value("revoking", tasks(assignment.revoking.keys()));
            object.value("waiting", assignment.is_waiting);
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

/// Formats partitions as `topic id:number`, because the records do not contain the names of topics.
fn names<'a>(partitions: impl Iterator<Item = &'a (TopicId, i32)>) -> Vec<String> {
    let names = partitions.map(|(topic, number)| format!("{topic}:{number}"));
    names.collect()
}

fn tasks<'a>(tasks: impl Iterator<Item = &'a Task>) -> Vec<String> {
    let names =
        tasks.map(|task| format!("{}_{} {:?}", task.subtopology, task.partition, task.role));
    names.collect()
}

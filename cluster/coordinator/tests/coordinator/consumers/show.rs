//! Formats replies and records of consumer groups as short texts.

use klamm_coordinator::record::modern::{MemberProfile, Part, PartValue, Partition};
use klamm_coordinator::reply::{DescribedModernGroup, Membership, Refusal};
use klamm_coordinator::{Assignor, GroupType};
use klamm_model::TopicId;

use crate::catalog::name_of;

pub(crate) fn reply(result: &Result<Membership<Partition>, Refusal>) -> String {
    match result {
        Ok(member) => {
            let assignment = member.assignment.as_ref();
            let assignment = assignment.map(|all| format!(" {}", partitions(all.iter())));
            format!(
                "{}: epoch={} next={:?}{}",
                member.member_id,
                member.epoch,
                member.heartbeat_interval,
                assignment.unwrap_or_default()
            )
        }
        Err(Refusal { error, message }) => format!("{error:?}: {message}"),
    }
}

pub(crate) fn described(
    group: Result<DescribedModernGroup<Partition, Assignor>, Option<GroupType>>,
) -> String {
    let group = match group {
        Ok(group) => group,
        Err(found) => return format!("no consumer group, but {found:?}"),
    };
    let mut text = format!(
        "{} epoch={} target={} assignor={}",
        group.state,
        group.epoch,
        group.target_epoch,
        group.details.name()
    );
    for member in &group.members {
        text += &format!(
            "\n  {} {} epoch={} owned={} target={}",
            member.member_id,
            profile(&member.profile),
            member.epoch,
            partitions(member.assigned.union(&member.revoking)),
            partitions(member.target.iter())
        );
    }
    text
}

pub(crate) fn part(part: &Part, value: Option<&PartValue>) -> String {
    let value = match value {
        None => "deleted".to_owned(),
        Some(PartValue::Epoch { epoch, .. } | PartValue::TargetEpoch { epoch, .. }) => {
            epoch.to_string()
        }
        Some(PartValue::PartitionCounts) => String::new(),
        Some(PartValue::Pattern { topics, .. }) => format!("{topics:?}"),
        Some(PartValue::Member(member)) => profile(member),
        Some(PartValue::Topology(topology)) => topology.epoch.to_string(),
        Some(PartValue::Delivery(state)) => crate::sharers::show_state(state),
        Some(PartValue::TaskTarget(target)) => crate::streams::show_tasks(target.iter()),
        Some(PartValue::TaskAssignment(own)) => crate::streams::show_tasks(own.assigned.keys()),
        Some(PartValue::Target(target)) => partitions(target.iter()),
        Some(PartValue::Assignment(own)) => format!(
            "epoch={} {} revoking={}{}",
            own.epoch,
            partitions(own.assigned.keys()),
            partitions(own.revoking.keys()),
            if own.is_waiting { " waiting" } else { "" }
        ),
    };
    format!("{part:?} {value}")
}

fn profile(profile: &MemberProfile) -> String {
    let parts = [
        Some(format!(
            "topics={}",
            String::from_iter(profile.topics.iter().cloned())
        )),
        (!profile.pattern.is_empty()).then(|| format!("regex={}", profile.pattern)),
        profile
            .instance_id
            .as_ref()
            .map(|id| format!("instance={id}")),
        profile.classic.as_ref().map(|_| "classic".to_owned()),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(" ")
}

fn partitions<'a>(all: impl Iterator<Item = &'a (TopicId, i32)>) -> String {
    let names = all.map(|(id, number)| format!("{}{number}", name_of(*id)));
    format!("[{}]", Vec::from_iter(names).join(" "))
}

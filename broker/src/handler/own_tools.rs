//! Shows groups of all types to Klamm's command line and console as if they were classic ones.
//!
//! librdkafka has no requests for share and streams groups, and so both tools need only one way to
//! list, describe and reset a group. The permissions are those of the types' own requests.

use klamm_coordinator::record::embedded::{Assignment, NamedPartitions};
use klamm_coordinator::record::modern::Partition;
use klamm_coordinator::reply::{
    DescribedGroup, DescribedMember, DescribedModernGroup, DescribedModernMember, FetchedOffset,
    FetchedTopic,
};
use klamm_coordinator::request::{OffsetCommit, OffsetFetch};
use klamm_coordinator::streams::Role;
use klamm_coordinator::{GroupCoordinator, GroupType, Request, share, streams};
use klamm_metadata::acl::{Operation, Resource};

use super::groups;
use crate::handler::call::Call;

/// The software of the command line, whose client id users can change.
const COMMAND_LINE: &str = "klamm";
/// The client id of the gateway.
const CONSOLE: &str = "klamm-console";

fn is_own(call: &Call) -> bool {
    call.client_id() == CONSOLE || call.slot.connection().client.is_software(COMMAND_LINE)
}

/// A modern group, with `klamm:` and its type as the protocol type; `None` for other clients.
pub(super) fn describe(
    call: &Call,
    coordinator: &GroupCoordinator,
    id: &str,
) -> Option<DescribedGroup> {
    let image = is_own(call).then(|| call.broker.shard.image())?;
    let partitions = |member: &DescribedModernMember<Partition>| {
        let topics = groups::named(&image, member.assigned.iter().copied());
        topics
            .map(|(_, name, numbers)| (name.to_owned(), numbers))
            .collect()
    };
    if let Ok(group) = coordinator.describe_consumer_group(id) {
        return Some(classic(
            call,
            &group,
            (GroupType::Consumer, group.details.name()),
            partitions,
        ));
    }
    if let Ok(group) = coordinator.describe_share_group(id) {
        return Some(classic(
            call,
            &group,
            (GroupType::Share, share::ASSIGNOR),
            partitions,
        ));
    }
    let group = coordinator.describe_streams_group(id).ok()?;
    Some(classic(
        call,
        &group,
        (GroupType::Streams, streams::ASSIGNOR),
        |member| {
            let mut inputs = NamedPartitions::new();
            for subtopology in &group.details.topology.subtopologies {
                let tasks = member
                    .assigned
                    .iter()
                    .filter(|task| task.role == Role::Active && task.subtopology == subtopology.id);
                for topic in subtopology.inputs().filter_map(|name| image.topic(name)) {
                    let numbers = tasks
                        .clone()
                        .map(|task| task.partition)
                        .filter(|at| (*at as usize) < topic.partitions.len());
                    inputs.push((topic.name.as_str().to_owned(), numbers.collect()));
                }
            }
            inputs
        },
    ))
}

fn classic<U, D>(
    call: &Call,
    group: &DescribedModernGroup<U, D>,
    (group_type, assignor): (GroupType, &str),
    partitions: impl Fn(&DescribedModernMember<U>) -> NamedPartitions,
) -> DescribedGroup {
    let members = group.members.iter().map(|member| {
        let mut topics = partitions(member);
        topics.retain(|(name, _)| {
            call.rights
                .shows(Operation::Describe, Resource::topic(name))
        });
        DescribedMember {
            member_id: member.member_id.to_string(),
            instance_id: member.profile.instance_id.clone(),
            client_id: member.profile.client_id.clone(),
            client_host: member.profile.client_host.clone(),
            metadata: Default::default(),
            assignment: Assignment::encode(&topics, &[]),
        }
    });
    DescribedGroup {
        state: group.state,
        protocol_type: format!("klamm:{}", group_type.as_str()),
        protocol_name: assignor.to_owned(),
        members: members.collect(),
    }
}

/// The [progress](klamm_coordinator::share_partition::SharePartitionState::progress) of a share group, as committed
/// offsets whose metadata names the oldest unfinished record; `None` for other groups and other clients.
pub(super) fn offsets(
    call: &Call,
    coordinator: &GroupCoordinator,
    fetch: &OffsetFetch,
) -> Option<Vec<FetchedTopic>> {
    let states = coordinator
        .deliveries(&fetch.group_id)
        .filter(|_| is_own(call))?;
    let image = call.broker.shard.image();
    let is_asked = |name: &str| {
        fetch
            .topics
            .as_ref()
            .is_none_or(|all| all.iter().any(|requested| requested.name == name))
    };
    let begun = states.iter().filter(|(_, state)| state.start.is_some());
    let topics =
        groups::named(&image, begun.map(|(key, _)| *key)).filter(|(_, name, _)| is_asked(name));
    let topics = topics.map(|(id, name, numbers)| {
        let partitions = numbers.into_iter().map(|number| {
            let state = &states[&(id, number)];
            let offset = state.progress().zip(state.start);
            let offset = offset.map(|(progress, start)| FetchedOffset {
                offset: progress.get(),
                leader_epoch: -1,
                metadata: format!("klamm:oldest={}", start.get()),
            });
            (number, Ok(offset))
        });
        FetchedTopic {
            name: name.to_owned(),
            partitions: partitions.collect(),
        }
    });
    Some(topics.collect())
}

/// The request that moves a share group to the offsets of a commit; `None` for other groups and other
/// clients.
pub(super) fn reset(call: &Call, commit: &OffsetCommit) -> Option<Request> {
    let is_shared =
        |coordinator: &GroupCoordinator| coordinator.deliveries(&commit.group_id).is_some();
    let applies = commit.generation < 0
        && is_own(call)
        && call.broker.coordinators.read(&commit.group_id, is_shared) == Ok(true);
    applies.then(|| commit.for_share_group())
}

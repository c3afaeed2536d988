//! StreamsGroupDescribe: state, topology, members and tasks of streams groups (KIP-1071).

use std::collections::BTreeMap;

use klamm_coordinator::GroupType;
use klamm_coordinator::reply::DescribedModernMember;
use klamm_coordinator::streams::{
    self, InternalTopic, Role, Task, TaskId, TaskOffsets, Tasks, Topology,
};
use klamm_metadata::acl::Resource;
use klamm_protocol::messages::streams::{
    self as wire, DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use klamm_protocol::messages::{StrBytes, text_of};

use super::groups::{self, Failure};
use super::streams_group_heartbeat::{endpoint, task_ids};
use crate::handler::call::Call;

/// Stands for operations that the client has not asked for.
const NO_OPERATIONS: i32 = i32::MIN;

pub(crate) fn handle(call: Call, request: StreamsGroupDescribeRequest) {
    let described = request.group_ids.into_iter().map(|group_id| {
        let mut group = describe(&call, &group_id).unwrap_or_else(|(error_code, error_message)| {
            DescribedGroup {
                error_code,
                error_message,
                ..Default::default()
            }
        });
        let exists = group.error_code == 0;
        group.authorized_operations = match exists && request.include_authorized_operations {
            true => call.rights.operations(Resource::group(&group_id)),
            false => NO_OPERATIONS,
        };
        // 1 says that no description is stored, and 0 that none was requested.
        group.topology_description_status = (exists && request.include_topology_description).into();
        DescribedGroup { group_id, ..group }
    });
    let groups = described.collect();
    call.reply(StreamsGroupDescribeResponse {
        groups,
        ..Default::default()
    });
}

fn describe(call: &Call, group_id: &str) -> Result<DescribedGroup, Failure> {
    let group = groups::described(call, (group_id, GroupType::Streams), |coordinator| {
        coordinator.describe_streams_group(group_id)
    })?;
    let mut details = group.details;
    groups::check_shown(call, details.topology.required_topics().into_iter())?;
    let members = group.members.into_iter().map(|described| {
        let offsets = details.offsets.remove(&described.member_id);
        member(described, &offsets.unwrap_or_default())
    });
    Ok(DescribedGroup {
        group_state: text_of(group.state.as_str()),
        group_epoch: group.epoch.0,
        assignment_epoch: group.target_epoch.0,
        members: members.collect(),
        topology: Some(topology(details.topology)),
        assignor_name: Some(text_of(streams::ASSIGNOR)),
        ..Default::default()
    })
}

fn topology(topology: Topology) -> wire::DescribedTopology {
    let names = |names: Vec<String>| names.into_iter().map(StrBytes::from).collect();
    let internal = |topic: InternalTopic| wire::TopicInfo {
        name: topic.name.into(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        topic_configs: pairs(topic.configs),
    };
    let subtopologies =
        topology
            .subtopologies
            .into_iter()
            .map(|subtopology| wire::DescribedSubtopology {
                subtopology_id: text_of(&subtopology.id),
                source_topics: names(subtopology.sources),
                repartition_sink_topics: names(subtopology.repartition_sinks),
                state_changelog_topics: subtopology.changelogs.into_iter().map(internal).collect(),
                repartition_source_topics: subtopology
                    .repartition_sources
                    .into_iter()
                    .map(internal)
                    .collect(),
            });
    wire::DescribedTopology {
        epoch: topology.epoch,
        subtopologies: Some(subtopologies.collect()),
    }
}

fn member(member: DescribedModernMember<Task>, reported: &TaskOffsets) -> wire::Member {
    let profile = member.profile;
    let instance = profile.streams.unwrap_or_default();
    wire::Member {
        member_id: text_of(member.member_id.as_str()),
        member_epoch: member.epoch.0,
        instance_id: profile.instance_id.map(Into::into),
        rack_id: profile.rack.map(Into::into),
        client_id: profile.client_id.into(),
        client_host: profile.client_host.into(),
        topology_epoch: instance.topology_epoch,
        process_id: instance.process_id.into(),
        user_endpoint: instance.endpoint.map(endpoint),
        client_tags: pairs(instance.tags),
        task_offsets: offsets(&reported.offsets),
        task_end_offsets: offsets(&reported.end_offsets),
        assignment: assignment(&member.assigned),
        target_assignment: assignment(&member.target),
        is_classic: false,
    }
}

fn assignment(tasks: &Tasks) -> wire::Assignment {
    let [active_tasks, standby_tasks, warmup_tasks] = Role::ALL.map(|role| task_ids(tasks, role));
    wire::Assignment {
        active_tasks,
        standby_tasks,
        warmup_tasks,
    }
}

fn offsets(offsets: &BTreeMap<TaskId, i64>) -> Vec<wire::TaskOffset> {
    let all = offsets
        .iter()
        .map(|((id, partition), offset)| wire::TaskOffset {
            subtopology_id: text_of(id),
            partition: *partition,
            offset: *offset,
        });
    all.collect()
}

fn pairs(pairs: BTreeMap<String, String>) -> Vec<wire::KeyValue> {
    pairs
        .into_iter()
        .map(|(key, value)| wire::KeyValue {
            key: key.into(),
            value: value.into(),
        })
        .collect()
}

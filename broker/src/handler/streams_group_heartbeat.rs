//! StreamsGroupHeartbeat: joins a streams group, stays in it, or leaves it (KIP-1071). The broker
//! creates the internal topics of the group's topology.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_control_plane::controller::requests::create_topic;
use klamm_coordinator::reply::{StreamsMembership, StreamsStatusCode};
use klamm_coordinator::request::StreamsHeartbeat;
use klamm_coordinator::streams::{
    CopartitionGroup, Endpoint, InternalTopic, Role, Subtopology, Task, TaskId, Tasks, Topology,
};
use klamm_coordinator::{Epoch, Reply, Request};
use klamm_data_plane::tasks;
use klamm_metadata::NewTopic;
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::streams::{
    self as wire, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
};
use klamm_protocol::messages::{StrBytes, text_of};

use super::groups::{self, Failure};
use crate::handler::call::Call;

/// Kafka's defaults for what members report about their state, and when.
const TASK_OFFSET_INTERVAL_MS: i32 = 60_000;
const ACCEPTABLE_RECOVERY_LAG: i64 = 10_000;
/// How long a response waits for new topics. The next heartbeat goes on with the rest.
const CREATION_TIME: Duration = Duration::from_secs(3);

pub(crate) fn handle(call: Call, request: StreamsGroupHeartbeatRequest) {
    let heartbeat = match heartbeat_of(&call, request) {
        Ok(heartbeat) => heartbeat,
        Err(failure) => return call.reply(refused(failure)),
    };
    groups::ask(
        call,
        Request::StreamsHeartbeat(Box::new(heartbeat)),
        |call, reply| match reply {
            Reply::StreamsHeartbeat(Ok(reply)) if reply.missing_topics.is_empty() => {
                call.reply(accepted(reply))
            }
            Reply::StreamsHeartbeat(Ok(reply)) => drop(tasks::spawn(create_and_reply(call, reply))),
            Reply::StreamsHeartbeat(Err(refusal)) => call.reply(refused(groups::failure(refusal))),
            _ => unreachable!("a heartbeat is answered as one"),
        },
    );
}

fn heartbeat_of(
    call: &Call,
    request: StreamsGroupHeartbeatRequest,
) -> Result<StreamsHeartbeat, Failure> {
    let invalid = |message| Err((ErrorCode::InvalidRequest.code(), Some(text_of(message))));
    let topology = request.topology.as_ref().map(topology_of);
    groups::check_member(
        call,
        &request.group_id,
        topology.iter().flat_map(Topology::required_topics),
    )?;
    let mut subtopologies = request
        .topology
        .iter()
        .flat_map(|subtopology| &subtopology.subtopologies);
    if subtopologies.any(|subtopology| !subtopology.source_topic_regex.is_empty()) {
        return invalid(
            "a streams group cannot read a pattern: name the topics, or use group.protocol=classic",
        );
    }
    let mut member = groups::member_of(
        call,
        &request.group_id,
        &request.member_id,
        request.member_epoch,
    );
    member.owned = match (
        request.active_tasks,
        request.standby_tasks,
        request.warmup_tasks,
    ) {
        (Some(active), Some(standby), Some(warmup)) => Some(tasks_of([active, standby, warmup])),
        (None, None, None) => None,
        _ => return invalid("a member must send all three lists of tasks, or none"),
    };
    member.instance_id = groups::owned(request.instance_id.as_ref());
    member.rack = groups::owned(request.rack_id.as_ref());
    member.rebalance_timeout_ms = groups::changed(request.rebalance_timeout_ms);
    Ok(StreamsHeartbeat {
        member,
        topology,
        process_id: groups::owned(request.process_id.as_ref()),
        endpoint: request.user_endpoint.map(|endpoint| Endpoint {
            host: endpoint.host.to_string(),
            port: endpoint.port,
        }),
        endpoint_epoch: request.endpoint_information_epoch,
        tags: request.client_tags.as_deref().map(pairs_of),
        offsets: request.task_offsets.map(offsets_of),
        end_offsets: request.task_end_offsets.map(offsets_of),
        shuts_down: request.shutdown_application,
    })
}

fn topology_of(topology: &wire::Topology) -> Topology {
    let names = |names: &[StrBytes]| names.iter().map(|name| name.to_string()).collect();
    let internal = |topic: &wire::TopicInfo| InternalTopic {
        name: topic.name.to_string(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        configs: pairs_of(&topic.topic_configs),
    };
    let joined = |group: &wire::CopartitionGroup| CopartitionGroup {
        sources: group.source_topics.clone(),
        repartition_sources: group.repartition_source_topics.clone(),
    };
    let subtopologies = topology
        .subtopologies
        .iter()
        .map(|subtopology| Subtopology {
            id: subtopology.subtopology_id.as_str().into(),
            sources: names(&subtopology.source_topics),
            changelogs: subtopology
                .state_changelog_topics
                .iter()
                .map(internal)
                .collect(),
            repartition_sinks: names(&subtopology.repartition_sink_topics),
            repartition_sources: subtopology
                .repartition_source_topics
                .iter()
                .map(internal)
                .collect(),
            copartition_groups: subtopology.copartition_groups.iter().map(joined).collect(),
        });
    Topology {
        epoch: topology.epoch,
        subtopologies: subtopologies.collect(),
    }
}

fn tasks_of(lists: [Vec<wire::TaskIds>; 3]) -> Tasks {
    let mut tasks = Tasks::new();
    for (role, ids) in Role::ALL
        .into_iter()
        .zip(lists)
        .flat_map(|(role, list)| list.into_iter().map(move |ids| (role, ids)))
    {
        let subtopology: std::sync::Arc<str> = ids.subtopology_id.as_str().into();
        tasks.extend(
            ids.partitions
                .iter()
                .map(|number| Task::new(subtopology.clone(), *number, role)),
        );
    }
    tasks
}

fn pairs_of(pairs: &[wire::KeyValue]) -> BTreeMap<String, String> {
    pairs
        .iter()
        .map(|pair| (pair.key.to_string(), pair.value.to_string()))
        .collect()
}

fn offsets_of(offsets: Vec<wire::TaskOffset>) -> BTreeMap<TaskId, i64> {
    offsets
        .iter()
        .map(|task| {
            (
                (task.subtopology_id.as_str().into(), task.partition),
                task.offset,
            )
        })
        .collect()
}

/// Creates the missing topics. The status tells the member about the first one that is refused.
async fn create_and_reply(call: Call, mut reply: StreamsMembership) {
    let topics = std::mem::take(&mut reply.missing_topics);
    if let Ok(Err(reason)) = tokio::time::timeout(CREATION_TIME, create(&call, topics)).await {
        let mut statuses = reply.status.iter_mut();
        if let Some(status) =
            statuses.find(|status| status.code == StreamsStatusCode::MissingInternalTopics)
        {
            status.detail += &format!("; {reason}");
        }
    }
    call.reply(accepted(reply));
}

async fn create(call: &Call, topics: Vec<InternalTopic>) -> Result<(), String> {
    let rights = &call.rights;
    for topic in topics {
        let name = topic.name.clone();
        if !rights.holds_on_cluster(Operation::Create)
            && !rights.allow(Operation::Create, Resource::topic(&name))
        {
            return Err(format!(
                "this user lacks the permission Create for topic {name}"
            ));
        }
        let topic = NewTopic {
            num_partitions: topic.partitions,
            replication_factor: if topic.replication_factor == 0 {
                -1
            } else {
                topic.replication_factor
            },
            configs: topic
                .configs
                .into_iter()
                .map(|(key, value)| (key, Some(value)))
                .collect(),
            ..NewTopic::with_defaults(&name)
        };
        // A change of the metadata must not be dropped halfway.
        let controller = call.broker.controller.clone();
        let (sender, created) = tokio::sync::oneshot::channel();
        tasks::spawn(async move { drop(sender.send(create_topic(&controller, topic).await)) });
        if let Ok(Err(refusal)) = created.await {
            return Err(format!("topic {name} cannot be created: {refusal}"));
        }
    }
    Ok(())
}

fn accepted(reply: StreamsMembership) -> StreamsGroupHeartbeatResponse {
    let membership = reply.membership;
    let stays = membership.epoch >= Epoch::JOIN;
    let [active_tasks, standby_tasks, warmup_tasks] = Role::ALL.map(|role| {
        membership
            .assignment
            .as_ref()
            .map(|tasks| task_ids(tasks, role))
    });
    let status = reply.status.into_iter().map(|status| wire::Status {
        status_code: status.code as i8,
        status_detail: status.detail.into(),
    });
    let lists = |topics: BTreeMap<String, Vec<i32>>| {
        topics
            .into_iter()
            .map(|(topic, partitions)| wire::TopicPartitions {
                topic: topic.into(),
                partitions,
            })
            .collect()
    };
    let endpoints = reply.endpoints.map(|all| {
        let all = all.into_iter().map(|entry| wire::EndpointToPartitions {
            user_endpoint: endpoint(entry.endpoint),
            active_partitions: lists(entry.active),
            standby_partitions: lists(entry.standby),
        });
        all.collect()
    });
    StreamsGroupHeartbeatResponse {
        member_id: text_of(membership.member_id.as_str()),
        member_epoch: membership.epoch.0,
        heartbeat_interval_ms: groups::millis(membership.heartbeat_interval),
        acceptable_recovery_lag: if stays { ACCEPTABLE_RECOVERY_LAG } else { -1 },
        task_offset_interval_ms: if stays { TASK_OFFSET_INTERVAL_MS } else { 0 },
        status: Some(status.collect()),
        active_tasks,
        standby_tasks,
        warmup_tasks,
        endpoint_information_epoch: reply.endpoint_epoch,
        partitions_by_user_endpoint: endpoints,
        ..Default::default()
    }
}

/// The tasks with one role.
pub(super) fn task_ids(tasks: &Tasks, role: Role) -> Vec<wire::TaskIds> {
    let tasks = tasks.iter().filter(|task| task.role == role);
    let lists = groups::gather(tasks.map(|task| (&*task.subtopology, task.partition))).into_iter();
    lists
        .map(|(id, partitions)| wire::TaskIds {
            subtopology_id: text_of(id),
            partitions,
        })
        .collect()
}

pub(super) fn endpoint(Endpoint { host, port }: Endpoint) -> wire::Endpoint {
    wire::Endpoint {
        host: host.into(),
        port,
    }
}

fn refused((error_code, error_message): Failure) -> StreamsGroupHeartbeatResponse {
    StreamsGroupHeartbeatResponse {
        error_code,
        error_message,
        acceptable_recovery_lag: -1,
        status: Some(Vec::new()),
        ..Default::default()
    }
}

//! ConsumerGroupHeartbeat: joins a consumer group, stays in it, or leaves it (KIP-848).

use std::collections::BTreeSet;

use klamm_coordinator::pattern::{InvalidPattern, TopicPattern};
use klamm_coordinator::record::consumer::Partitions;
use klamm_coordinator::reply::Membership;
use klamm_coordinator::request::{ConsumerHeartbeat, ResolvedPattern};
use klamm_coordinator::{ConnectionId, Epoch, Reply, Request};
use klamm_data_plane::tasks;
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::consumer_group_heartbeat_request::ConsumerGroupHeartbeatRequest;
use klamm_protocol::messages::consumer_group_heartbeat_response::{
    Assignment, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use klamm_protocol::messages::{text_of, topic_id_of, uuid_of};

use super::groups;
use crate::handler::call::Call;

/// The first version in which a member chooses its own id (KIP-1082).
const OWN_ID_FROM: i16 = 1;
/// Stands for a rebalance timeout that has not changed.
const UNCHANGED: i32 = -1;

pub(crate) fn handle(call: Call, request: ConsumerGroupHeartbeatRequest) {
    if let Err(message) = groups::check_level(&call) {
        return call.reply(refused(ErrorCode::UnsupportedVersion.code(), Some(message)));
    }
    if let Err(error) = check_permissions(&call, &request) {
        return call.reply(refused(error.code(), None));
    }
    let mut heartbeat = heartbeat_of(&call, request);
    let (coordinators, now) = (&call.broker.coordinators, call.broker.shard.checked_wall());
    let pattern = coordinators.read(&heartbeat.group_id, |coordinator| {
        coordinator.pattern_to_resolve(&heartbeat, now)
    });
    let Ok(Some(pattern)) = pattern else {
        return ask(call, heartbeat);
    };
    tasks::spawn(async move {
        match resolve(&call, pattern).await {
            Ok(resolved) => {
                heartbeat.resolved = Some(resolved);
                ask(call, heartbeat);
            }
            Err(invalid) => {
                let code = ErrorCode::InvalidRegularExpression.code();
                call.reply(refused(code, Some(invalid.to_string())));
            }
        }
    });
}

fn check_permissions(
    call: &Call,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<(), ErrorCode> {
    let rights = &call.rights;
    rights.check(Operation::Read, Resource::group(&request.group_id))?;
    let mut topics = request.subscribed_topic_names.iter().flatten();
    topics.try_for_each(|topic| rights.check(Operation::Describe, Resource::topic(topic)))
}

fn heartbeat_of(call: &Call, request: ConsumerGroupHeartbeatRequest) -> Box<ConsumerHeartbeat> {
    let topics = (request.subscribed_topic_names)
        .map(|names| names.iter().map(|name| name.to_string()).collect());
    let owned = request.topic_partitions.map(|topics| {
        let partitions = topics.into_iter().flat_map(|topic| {
            let id = topic_id_of(topic.topic_id);
            topic.partitions.into_iter().map(move |number| (id, number))
        });
        partitions.collect()
    });
    Box::new(ConsumerHeartbeat {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        may_lack_id: call.version() < OWN_ID_FROM,
        epoch: Epoch(request.member_epoch),
        connection: ConnectionId(call.slot.connection().number),
        instance_id: groups::owned(request.instance_id.as_ref()),
        rack: groups::owned(request.rack_id.as_ref()),
        client_id: call.client_id().to_owned(),
        client_host: groups::client_host(call.rights.client.address),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != UNCHANGED),
        topics,
        pattern: groups::owned(request.subscribed_topic_regex.as_ref()),
        resolved: None,
        assignor: groups::owned(request.server_assignor.as_ref()),
        owned,
    })
}

/// Finds the topics that match a regular expression, and that the client may describe.
async fn resolve(call: &Call, pattern: String) -> Result<ResolvedPattern, InvalidPattern> {
    let shard = &call.broker.shard;
    let (image, expression) = (shard.image(), pattern.clone());
    let catalog_version = call.broker.coordinators.catalog_version();
    let search = shard.background.run(move || {
        let compiled = TopicPattern::new(&expression)?;
        let names = image.topics().map(|topic| topic.name.as_str());
        let matching = names.filter(|name| compiled.matches(name));
        Ok(matching.map(str::to_owned).collect())
    });
    let mut topics: BTreeSet<String> = search.await?;
    topics.retain(|name| (call.rights).shows(Operation::Describe, Resource::topic(name)));
    Ok(ResolvedPattern {
        pattern,
        topics,
        catalog_version,
    })
}

fn ask(call: Call, heartbeat: Box<ConsumerHeartbeat>) {
    groups::ask(
        call,
        Request::ConsumerHeartbeat(heartbeat),
        |call, reply| {
            let Reply::ConsumerHeartbeat(result) = reply else {
                unreachable!("a heartbeat is answered as one")
            };
            call.reply(match result {
                Ok(membership) => accepted(membership),
                Err(refusal) => refused(refusal.error.code(), Some(refusal.message)),
            });
        },
    );
}

fn accepted(membership: Membership) -> ConsumerGroupHeartbeatResponse {
    let interval = i32::try_from(membership.heartbeat_interval.as_millis());
    ConsumerGroupHeartbeatResponse::default()
        .with_member_id(Some(text_of(membership.member_id.as_str())))
        .with_member_epoch(membership.epoch.0)
        .with_heartbeat_interval_ms(interval.unwrap_or(i32::MAX))
        .with_assignment(membership.assignment.as_ref().map(assignment))
}

fn assignment(partitions: &Partitions) -> Assignment {
    let topics = groups::by_topic(partitions)
        .into_iter()
        .map(|(id, numbers)| {
            TopicPartitions::default()
                .with_topic_id(uuid_of(id))
                .with_partitions(numbers)
        });
    Assignment::default().with_topic_partitions(topics.collect())
}

fn refused(code: i16, message: Option<String>) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse::default()
        .with_error_code(code)
        .with_error_message(message.map(Into::into))
}

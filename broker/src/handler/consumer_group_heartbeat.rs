//! ConsumerGroupHeartbeat: joins a consumer group, stays in it, or leaves it (KIP-848).

use std::collections::BTreeSet;

use klamm_coordinator::pattern::{InvalidPattern, TopicPattern};
use klamm_coordinator::record::modern::{Partition, Partitions};
use klamm_coordinator::reply::Membership;
use klamm_coordinator::request::{ConsumerHeartbeat, MemberHeartbeat, ResolvedPattern};
use klamm_coordinator::{Reply, Request};
use klamm_data_plane::tasks;
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::consumer_group_heartbeat_request::ConsumerGroupHeartbeatRequest;
use klamm_protocol::messages::consumer_group_heartbeat_response::{
    Assignment, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use klamm_protocol::messages::{text_of, topic_id_of, uuid_of};

use super::groups::{self, Failure};
use crate::handler::call::Call;

/// The first version in which a member chooses its own id (KIP-1082).
const OWN_ID_FROM: i16 = 1;

pub(crate) fn handle(call: Call, request: ConsumerGroupHeartbeatRequest) {
    let topics = request.subscribed_topic_names.iter().flatten();
    if let Err(failure) =
        groups::check_member(&call, &request.group_id, topics.map(|name| name.as_str()))
    {
        return call.reply(refused(failure));
    }
    let mut heartbeat = heartbeat_of(&call, request);
    let coordinators = &call.broker.coordinators;
    let now = call.broker.shard.checked_wall();
    let pattern = coordinators.read(&heartbeat.member.group_id, |coordinator| {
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
                call.reply(refused((code, Some(invalid.to_string().into()))));
            }
        }
    });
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
    let member = MemberHeartbeat {
        may_lack_id: call.version() < OWN_ID_FROM,
        instance_id: groups::owned(request.instance_id.as_ref()),
        rack: groups::owned(request.rack_id.as_ref()),
        rebalance_timeout_ms: groups::changed(request.rebalance_timeout_ms),
        owned,
        ..groups::member_of(
            call,
            &request.group_id,
            &request.member_id,
            request.member_epoch,
        )
    };
    Box::new(ConsumerHeartbeat {
        member,
        topics,
        pattern: groups::owned(request.subscribed_topic_regex.as_ref()),
        resolved: None,
        assignor: groups::owned(request.server_assignor.as_ref()),
    })
}

/// Finds the topics that match a regular expression, and that the client may describe.
async fn resolve(call: &Call, pattern: String) -> Result<ResolvedPattern, InvalidPattern> {
    let shard = &call.broker.shard;
    let image = shard.image();
    let expression = pattern.clone();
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
            let Reply::MemberHeartbeat(result) = reply else {
                unreachable!("a heartbeat is answered as one")
            };
            call.reply(match result {
                Ok(membership) => accepted(membership),
                Err(refusal) => refused(groups::failure(refusal)),
            });
        },
    );
}

fn accepted(membership: Membership<Partition>) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse::default()
        .with_member_id(Some(text_of(membership.member_id.as_str())))
        .with_member_epoch(membership.epoch.0)
        .with_heartbeat_interval_ms(groups::millis(membership.heartbeat_interval))
        .with_assignment(membership.assignment.map(assignment))
}

fn assignment(partitions: Partitions) -> Assignment {
    let topics = groups::gather(partitions).into_iter().map(|(id, numbers)| {
        TopicPartitions::default()
            .with_topic_id(uuid_of(id))
            .with_partitions(numbers)
    });
    Assignment::default().with_topic_partitions(topics.collect())
}

fn refused((code, message): Failure) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse::default()
        .with_error_code(code)
        .with_error_message(message)
}

//! ShareGroupHeartbeat: joins a share group, stays in it, or leaves it (KIP-932).

use klamm_coordinator::request::ShareHeartbeat;
use klamm_coordinator::{Reply, Request};
use klamm_protocol::messages::share_group_heartbeat_request::ShareGroupHeartbeatRequest;
use klamm_protocol::messages::share_group_heartbeat_response::{
    Assignment, ShareGroupHeartbeatResponse, TopicPartitions,
};
use klamm_protocol::messages::{text_of, uuid_of};

use super::groups::{self, Failure};
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: ShareGroupHeartbeatRequest) {
    let topics = request
        .subscribed_topic_names
        .as_ref()
        .map(|names| names.iter().map(|name| name.as_str()));
    if let Err(failure) = groups::check_member(
        &call,
        &request.group_id,
        topics.clone().into_iter().flatten(),
    ) {
        return call.reply(refused(failure));
    }
    let mut member = groups::member_of(
        &call,
        &request.group_id,
        &request.member_id,
        request.member_epoch,
    );
    member.rack = groups::owned(request.rack_id.as_ref());
    let topics = topics.map(|names| names.map(str::to_owned).collect());
    let heartbeat = Box::new(ShareHeartbeat { member, topics });
    groups::ask(call, Request::ShareHeartbeat(heartbeat), |call, reply| {
        let membership = match reply {
            Reply::MemberHeartbeat(Ok(membership)) => membership,
            Reply::MemberHeartbeat(Err(refusal)) => {
                return call.reply(refused(groups::failure(refusal)));
            }
            _ => unreachable!("a heartbeat is answered as one"),
        };
        let assignment = membership.assignment.map(|partitions| {
            let topics = groups::gather(partitions).into_iter();
            let topics = topics.map(|(id, numbers)| {
                TopicPartitions::default()
                    .with_topic_id(uuid_of(id))
                    .with_partitions(numbers)
            });
            Assignment::default().with_topic_partitions(topics.collect())
        });
        let response = ShareGroupHeartbeatResponse::default()
            .with_member_id(Some(text_of(membership.member_id.as_str())))
            .with_member_epoch(membership.epoch.0)
            .with_heartbeat_interval_ms(groups::millis(membership.heartbeat_interval))
            .with_assignment(assignment);
        call.reply(response);
    });
}

fn refused((code, message): Failure) -> ShareGroupHeartbeatResponse {
    ShareGroupHeartbeatResponse::default()
        .with_error_code(code)
        .with_error_message(message)
}

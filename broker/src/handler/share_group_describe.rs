//! ShareGroupDescribe: state, members and assignments of share groups (KIP-932).

use klamm_coordinator::record::modern::Partition;
use klamm_coordinator::reply::DescribedModernMember;
use klamm_coordinator::{GroupType, share};
use klamm_metadata::MetadataImage;
use klamm_metadata::acl::Resource;
use klamm_protocol::messages::share_group_describe_request::ShareGroupDescribeRequest;
use klamm_protocol::messages::share_group_describe_response::{
    Assignment, DescribedGroup, Member, ShareGroupDescribeResponse, TopicPartitions,
};
use klamm_protocol::messages::{TopicName, text_of, uuid_of};

use super::groups::{self, Failure};
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: ShareGroupDescribeRequest) {
    let described = request.group_ids.into_iter().map(|group_id| {
        let group = match describe(&call, &group_id) {
            Ok(group) if request.include_authorized_operations => {
                group.with_authorized_operations(call.rights.operations(Resource::group(&group_id)))
            }
            Ok(group) => group,
            Err((code, message)) => DescribedGroup::default()
                .with_error_code(code)
                .with_error_message(message),
        };
        group.with_group_id(group_id)
    });
    let response = ShareGroupDescribeResponse::default().with_groups(described.collect());
    call.reply(response);
}

fn describe(call: &Call, group_id: &str) -> Result<DescribedGroup, Failure> {
    let group = groups::described(call, (group_id, GroupType::Share), |coordinator| {
        coordinator.describe_share_group(group_id)
    })?;
    let image = call.broker.shard.image();
    let members: Vec<_> = group
        .members
        .into_iter()
        .map(|described| member(&image, described))
        .collect();
    let topics = members
        .iter()
        .flat_map(|member| &member.assignment.topic_partitions);
    groups::check_shown(call, topics.map(|topic| topic.topic_name.as_str()))?;
    Ok(DescribedGroup::default()
        .with_group_state(text_of(group.state.as_str()))
        .with_group_epoch(group.epoch.0)
        .with_assignment_epoch(group.target_epoch.0)
        .with_assignor_name(text_of(share::ASSIGNOR))
        .with_members(members))
}

fn member(image: &MetadataImage, member: DescribedModernMember<Partition>) -> Member {
    let profile = member.profile;
    let subscribed = profile.topics.iter().map(|name| TopicName(text_of(name)));
    let topics = groups::named(image, member.assigned).map(|(id, name, numbers)| {
        TopicPartitions::default()
            .with_topic_id(uuid_of(id))
            .with_topic_name(TopicName(text_of(name)))
            .with_partitions(numbers)
    });
    Member::default()
        .with_member_id(text_of(member.member_id.as_str()))
        .with_rack_id(profile.rack.map(Into::into))
        .with_member_epoch(member.epoch.0)
        .with_client_id(profile.client_id.into())
        .with_client_host(profile.client_host.into())
        .with_subscribed_topic_names(subscribed.collect())
        .with_assignment(Assignment::default().with_topic_partitions(topics.collect()))
}

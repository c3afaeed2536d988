//! ConsumerGroupDescribe: state, members and assignments of consumer groups (KIP-848).

use klamm_coordinator::GroupType;
use klamm_coordinator::record::modern::{Partition, Partitions};
use klamm_coordinator::reply::DescribedModernMember;
use klamm_metadata::MetadataImage;
use klamm_metadata::acl::Resource;
use klamm_protocol::messages::consumer_group_describe_request::ConsumerGroupDescribeRequest;
use klamm_protocol::messages::consumer_group_describe_response::{
    Assignment, ConsumerGroupDescribeResponse, DescribedGroup, Member, TopicPartitions,
};
use klamm_protocol::messages::{TopicName, text_of, uuid_of};

use super::groups::{self, Failure};
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: ConsumerGroupDescribeRequest) {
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
    let response = ConsumerGroupDescribeResponse::default().with_groups(described.collect());
    call.reply(response);
}

fn describe(call: &Call, group_id: &str) -> Result<DescribedGroup, Failure> {
    let group = groups::described(call, (group_id, GroupType::Consumer), |coordinator| {
        coordinator.describe_consumer_group(group_id)
    })?;
    let image = call.broker.shard.image();
    let members = group
        .members
        .into_iter()
        .map(|described| member(&image, described));
    let members: Vec<_> = members.collect();
    let assignments =
        (members.iter()).flat_map(|member| [&member.assignment, &member.target_assignment]);
    let topics = assignments.flat_map(|assignment| &assignment.topic_partitions);
    groups::check_shown(call, topics.map(|topic| topic.topic_name.as_str()))?;
    Ok(DescribedGroup::default()
        .with_group_state(text_of(group.state.as_str()))
        .with_group_epoch(group.epoch.0)
        .with_assignment_epoch(group.target_epoch.0)
        .with_assignor_name(text_of(group.details.name()))
        .with_members(members))
}

fn member(image: &MetadataImage, member: DescribedModernMember<Partition>) -> Member {
    let profile = member.profile;
    let topics = profile.topics.iter().map(|name| TopicName(text_of(name)));
    Member::default()
        .with_member_id(text_of(member.member_id.as_str()))
        .with_instance_id(profile.instance_id.map(Into::into))
        .with_rack_id(profile.rack.map(Into::into))
        .with_member_epoch(member.epoch.0)
        .with_client_id(profile.client_id.into())
        .with_client_host(profile.client_host.into())
        .with_subscribed_topic_names(topics.collect())
        .with_subscribed_topic_regex(Some(profile.pattern.into()))
        .with_assignment(assignment(image, &member.assigned | &member.revoking))
        .with_target_assignment(assignment(image, member.target))
        .with_member_type(profile.classic.is_none().into())
}

fn assignment(image: &MetadataImage, partitions: Partitions) -> Assignment {
    let topics = groups::named(image, partitions).map(|(id, name, numbers)| {
        let topic = TopicPartitions::default().with_topic_id(uuid_of(id));
        topic
            .with_topic_name(TopicName(text_of(name)))
            .with_partitions(numbers)
    });
    Assignment::default().with_topic_partitions(topics.collect())
}

//! DescribeGroups: state and members of classic groups.

use klamm_coordinator::reply;
use klamm_coordinator::{GroupError, GroupType};
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::messages::describe_groups_request::DescribeGroupsRequest;
use klamm_protocol::messages::describe_groups_response::{
    DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};
use klamm_protocol::messages::{GroupId, text_of};

use super::{groups, own_tools};
use crate::handler::call::Call;

/// The first version in which an unknown group is an error; before, its state is "Dead" (KIP-1043).
const NOT_FOUND_FROM: i16 = 6;

pub(crate) fn handle(call: Call, request: DescribeGroupsRequest) {
    let described = request.groups.iter().map(|group_id| {
        let group = describe(&call, group_id);
        if request.include_authorized_operations && group.error_code == 0 {
            let operations = call.rights.operations(Resource::group(group_id));
            group.with_authorized_operations(operations)
        } else {
            group
        }
    });
    let response = DescribeGroupsResponse::default().with_groups(described.collect());
    call.reply(response);
}

fn describe(call: &Call, group_id: &GroupId) -> DescribedGroup {
    let response = DescribedGroup::default().with_group_id(group_id.clone());
    let resource = Resource::group(group_id);
    if let Err(error) = call.rights.check(Operation::Describe, resource) {
        return response.with_error_code(error.code());
    }
    let found = call.broker.coordinators.read(group_id, |coordinator| {
        let classic = coordinator.describe_group(group_id);
        classic.or_else(|found| own_tools::describe(call, coordinator, group_id).ok_or(found))
    });
    match found {
        Ok(Ok(group)) => response
            .with_group_state(text_of(group.state.as_str()))
            .with_protocol_type(group.protocol_type.into())
            .with_protocol_data(group.protocol_name.into())
            .with_members(group.members.into_iter().map(member).collect()),
        Ok(Err(found)) => {
            let response = response.with_group_state(text_of("Dead"));
            if call.version() < NOT_FOUND_FROM {
                return response;
            }
            let message = groups::not_found(group_id, GroupType::Classic, found);
            response
                .with_error_code(GroupError::GroupIdNotFound.code())
                .with_error_message(Some(message.into()))
        }
        Err(error) => {
            let response = response.with_error_code(error.code());
            if call.version() < NOT_FOUND_FROM {
                return response;
            }
            response.with_error_message(Some(groups::message(error)))
        }
    }
}

fn member(member: reply::DescribedMember) -> DescribedGroupMember {
    DescribedGroupMember::default()
        .with_member_id(member.member_id.into())
        .with_group_instance_id(member.instance_id.map(Into::into))
        .with_client_id(member.client_id.into())
        .with_client_host(member.client_host.into())
        .with_member_metadata(member.metadata)
        .with_member_assignment(member.assignment)
}

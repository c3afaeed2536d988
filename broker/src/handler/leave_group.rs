//! LeaveGroup: removes members that leave, or that are named by their instance ids (KIP-345).

use klamm_coordinator::reply::LeaveResult;
use klamm_coordinator::request::{Leave, LeavingMember};
use klamm_coordinator::{GroupError, Reply, Request};
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::messages::leave_group_request::LeaveGroupRequest;
use klamm_protocol::messages::leave_group_response::{LeaveGroupResponse, MemberResponse};

use super::groups;
use crate::handler::call::Call;

/// The first version in which several members may leave at once.
const BATCH_FROM: i16 = 3;

pub(crate) fn handle(call: Call, request: LeaveGroupRequest) {
    let group = Resource::group(&request.group_id);
    if let Err(error) = call.rights.check(Operation::Read, group) {
        return call.reply(LeaveGroupResponse::default().with_error_code(error.code()));
    }
    let version = call.version();
    let members = if version >= BATCH_FROM {
        let members = request.members.iter().map(|member| LeavingMember {
            member_id: member.member_id.to_string(),
            instance_id: groups::owned(member.group_instance_id.as_ref()),
        });
        members.collect()
    } else {
        vec![LeavingMember {
            member_id: request.member_id.to_string(),
            instance_id: None,
        }]
    };
    let leave = Leave {
        group_id: request.group_id.to_string(),
        members,
    };
    groups::ask(call, Request::Leave(leave), move |call, reply| {
        let Reply::Leave(result) = reply else {
            unreachable!("a leave is answered as one")
        };
        call.reply(answer(version, result));
    });
}

fn answer(version: i16, result: Result<Vec<LeaveResult>, GroupError>) -> LeaveGroupResponse {
    let response = LeaveGroupResponse::default();
    match result {
        Err(error) => response.with_error_code(error.code()),
        Ok(left) if version < BATCH_FROM => {
            let error = left.first().and_then(|member| member.error);
            response.with_error_code(groups::code(error))
        }
        Ok(left) => {
            let members = left.into_iter().map(|member| {
                MemberResponse::default()
                    .with_member_id(member.member_id.into())
                    .with_group_instance_id(member.instance_id.map(Into::into))
                    .with_error_code(groups::code(member.error))
            });
            response.with_members(members.collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use klamm_protocol::Response;

    use super::*;

    #[test]
    fn before_version_3_the_members_error_is_at_the_top_level() {
        let left = || {
            vec![LeaveResult {
                member_id: "m".to_owned(),
                instance_id: Some("i".to_owned()),
                error: Some(GroupError::UnknownMemberId),
            }]
        };
        for version in 0..=5 {
            let response = answer(version, Ok(left()));
            let at_the_top = response.error_code == GroupError::UnknownMemberId.code();
            assert_eq!(at_the_top, version < 3, "{version}");
            assert_eq!(
                response.members.len(),
                usize::from(version >= 3),
                "{version}"
            );
            assert!(
                Response::from(response).encode_as(version, 0).is_ok(),
                "{version}"
            );
        }
    }
}

//! JoinGroup: adds a member to a group, or keeps it there during a rebalance (KIP-345, KIP-394).

use klamm_coordinator::reply::{JoinRefused, JoinResult};
use klamm_coordinator::request::{Join, Protocol};
use klamm_coordinator::{Reply, Request};
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::messages::join_group_request::JoinGroupRequest;
use klamm_protocol::messages::join_group_response::{JoinGroupResponse, JoinGroupResponseMember};
use klamm_protocol::messages::{StrBytes, text_of};

use super::groups;
use crate::handler::call::Call;

/// The first version in which a new member is refused at first, gets its id with the error, and
/// joins again with that id.
const MEMBER_ID_REQUIRED_FROM: i16 = 4;
/// The first version in which a missing protocol is null; before, it is an empty text.
const NULL_PROTOCOL_FROM: i16 = 7;
/// The first version in which the leader may be told to skip the assignment.
const SKIP_ASSIGNMENT_FROM: i16 = 9;

pub(crate) fn handle(call: Call, request: JoinGroupRequest) {
    let version = call.version();
    let group = Resource::group(&request.group_id);
    if let Err(error) = call.rights.check(Operation::Read, group) {
        return call.reply(refused(version, error.code(), ""));
    }
    let join = Join {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        instance_id: groups::owned(request.group_instance_id.as_ref()),
        client_id: call.client_id().to_owned(),
        client_host: groups::client_host(call.rights.client.address),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        protocol_type: request.protocol_type.to_string(),
        protocols: request
            .protocols
            .into_iter()
            .map(|protocol| Protocol {
                name: protocol.name.to_string(),
                metadata: protocol.metadata,
            })
            .collect(),
        requires_member_id: version >= MEMBER_ID_REQUIRED_FROM,
        supports_skip_assignment: version >= SKIP_ASSIGNMENT_FROM,
    };
    groups::ask(call, Request::Join(join), move |call, reply| {
        let Reply::Join(result) = reply else {
            unreachable!("a join is answered as one")
        };
        call.reply(answer(version, result));
    });
}

fn answer(version: i16, result: Result<JoinResult, JoinRefused>) -> JoinGroupResponse {
    match result {
        Ok(joined) => joined_response(version, joined),
        Err(JoinRefused { error, member_id }) => refused(version, error.code(), &member_id),
    }
}

fn refused(version: i16, code: i16, member_id: &str) -> JoinGroupResponse {
    JoinGroupResponse::default()
        .with_error_code(code)
        .with_generation_id(-1)
        .with_protocol_name(protocol_name(version, None))
        .with_member_id(text_of(member_id))
}

/// The name of the protocol, or what stands for a missing one in this version.
fn protocol_name(version: i16, name: Option<String>) -> Option<StrBytes> {
    let missing = (version < NULL_PROTOCOL_FROM).then(StrBytes::default);
    name.map(Into::into).or(missing)
}

fn joined_response(version: i16, joined: JoinResult) -> JoinGroupResponse {
    let members = joined.members.into_iter().map(|member| {
        JoinGroupResponseMember::default()
            .with_member_id(member.member_id.into())
            .with_group_instance_id(member.instance_id.map(Into::into))
            .with_metadata(member.metadata)
    });
    JoinGroupResponse::default()
        .with_generation_id(joined.generation)
        .with_protocol_type(joined.protocol_type.map(Into::into))
        .with_protocol_name(protocol_name(version, joined.protocol_name))
        .with_leader(joined.leader.into())
        .with_skip_assignment(joined.skip_assignment)
        .with_member_id(joined.member_id.into())
        .with_members(members.collect())
}

#[cfg(test)]
mod tests {
    use klamm_coordinator::GroupError;
    use klamm_coordinator::reply::JoinedMember;
    use klamm_protocol::Response;

    use super::*;

    #[test]
    fn every_version_can_encode_every_response() {
        let joined = JoinResult {
            member_id: "m".to_owned(),
            generation: 3,
            protocol_type: Some("consumer".to_owned()),
            protocol_name: Some("range".to_owned()),
            leader: "m".to_owned(),
            skip_assignment: false,
            members: vec![JoinedMember {
                member_id: "m".to_owned(),
                instance_id: Some("i".to_owned()),
                metadata: Default::default(),
            }],
        };
        let refused = JoinRefused {
            error: GroupError::MemberIdRequired,
            member_id: "m".to_owned(),
        };
        for version in 0..=9 {
            for result in [Ok(joined.clone()), Err(refused.clone())] {
                let response = Response::from(answer(version, result));
                assert!(response.encode_as(version, 0).is_ok(), "{version}");
            }
        }
    }
}

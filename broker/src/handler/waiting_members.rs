//! Lets a consumer of a classic group wait without an error, while the group still runs at a mirror's source.
//!
//! Some clients give up after a few retriable errors from JoinGroup. So such a consumer is told that it is a member without
//! partitions. The coordinator never sees it: its id shows that it is waiting. Each of its heartbeats asks the mirrors
//! again, and gets REBALANCE_IN_PROGRESS once the group has moved.

use bytes::Bytes;
use klamm_coordinator::reply::{JoinResult, LeaveResult, SyncResult};
use klamm_coordinator::request::Join;
use klamm_coordinator::{GroupError, Reply, Request};
use klamm_data_plane::entropy;
use klamm_mirror_service::Purpose;

use super::call::Call;
use super::groups;

/// The ids of real members end with a UUID, which is longer than the rest of these.
const ID_PREFIX: &str = "klamm-waiting-";
const ID_DIGITS: usize = 16;
/// A consumer's assignment in version 0, without topics or user data.
const NO_PARTITIONS: &[u8] = &[0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff];

pub(super) fn is_waiting(member_id: &str) -> bool {
    member_id
        .strip_prefix(ID_PREFIX)
        .is_some_and(|digits| digits.len() == ID_DIGITS)
}

/// Whether the request continues a membership that [`join`] has granted.
pub(super) fn is_sender_waiting(request: &Request) -> bool {
    match request {
        Request::Sync(sync) => is_waiting(&sync.member_id),
        Request::Heartbeat(heartbeat) => is_waiting(&heartbeat.member_id),
        Request::Leave(leave) => {
            matches!(&leave.members[..], [member] if is_waiting(&member.member_id))
        }
        _ => false,
    }
}

/// The reply to a member that has to wait. `None` if it needs more than partitions in its assignment, as Kafka Streams and
/// Kafka Connect do. Both retry for as long as it takes.
pub(super) fn join(join: &Join) -> Option<Reply> {
    let protocol = join.protocols.first()?;
    if join.protocol_type != "consumer" || protocol.name == "stream" {
        return None;
    }
    Some(Reply::Join(Ok(JoinResult {
        member_id: format!("{ID_PREFIX}{:0ID_DIGITS$x}", entropy::seed()),
        generation: 1,
        protocol_type: Some(join.protocol_type.clone()),
        protocol_name: Some(protocol.name.clone()),
        // Another member leads, so this one computes no assignment.
        leader: ID_PREFIX.to_owned(),
        skip_assignment: false,
        members: Vec::new(),
    })))
}

/// Answers a request for which [`is_sender_waiting`] is true.
pub(super) fn answer(call: Call, request: Request, respond: impl FnOnce(Call, Reply) + 'static) {
    match request {
        Request::Sync(sync) => {
            let synced = SyncResult {
                protocol_type: sync.protocol_type,
                protocol_name: sync.protocol_name,
                assignment: Bytes::from_static(NO_PARTITIONS),
            };
            respond(call, Reply::Sync(Ok(synced)));
        }
        Request::Heartbeat(heartbeat) => {
            let rejoin = Reply::Heartbeat(Err(GroupError::RebalanceInProgress));
            let mirrors = &call.broker.mirrors;
            match mirrors.admission(&heartbeat.group_id, Purpose::Join) {
                None => respond(call, rejoin),
                Some(admission) => {
                    groups::after(call, admission, |call, admitted| match admitted {
                        Ok(()) => respond(call, rejoin),
                        Err(_) => respond(call, Reply::Heartbeat(Ok(()))),
                    })
                }
            }
        }
        Request::Leave(leave) => {
            let left = leave.members.into_iter().map(|member| LeaveResult {
                member_id: member.member_id,
                instance_id: member.instance_id,
                error: None,
            });
            respond(call, Reply::Leave(Ok(left.collect())));
        }
        _ => unreachable!("a waiting member sends no other request"),
    }
}

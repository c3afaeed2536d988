//! Shared code of the handlers of group APIs: asking the coordinator, and converting error codes,
//! texts and addresses.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use klamm_control_plane::coordinator;
use klamm_coordinator::record::modern::Partition;
use klamm_coordinator::reply::Refusal;
use klamm_coordinator::request::MemberHeartbeat;
use klamm_coordinator::{
    ConnectionId, Epoch, GroupCoordinator, GroupError, GroupType, OFFSETS_TOPIC, Reply, Request,
};
use klamm_data_plane::tasks;
use klamm_metadata::MetadataImage;
use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::image::MODERN_GROUPS_LEVEL;
use klamm_mirror_service::Purpose;
use klamm_model::TopicId;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::{StrBytes, text_of};

use super::call::Call;
use super::{succession, waiting_members};

/// An error code, with its message if there is one.
pub(crate) type Failure = (i16, Option<StrBytes>);

/// Hands a member's request to the group's coordinator, and its reply to `respond`.
///
/// While the coordinator moves, the reply waits for the [next one](succession). A client that got
/// NOT_COORDINATOR earlier could be sent back here by a broker that knows nothing of the move, and
/// librdkafka gives up on a commit after a few such attempts.
pub(crate) fn ask(call: Call, mut request: Request, respond: impl FnOnce(Call, Reply) + 'static) {
    if waiting_members::is_sender_waiting(&request) {
        return waiting_members::answer(call, request, respond);
    }
    if let Request::Join(join) = &mut request
        && waiting_members::is_waiting(&join.member_id)
    {
        // For the coordinator, this is a new member.
        join.member_id.clear();
    }
    let purpose = match &request {
        Request::Join(_)
        | Request::ConsumerHeartbeat(_)
        | Request::ShareHeartbeat(_)
        | Request::StreamsHeartbeat(_) => Some(Purpose::Join),
        Request::OffsetCommit(_) | Request::Share { .. } => Some(Purpose::Commit),
        _ => None,
    };
    match purpose.and_then(|purpose| call.broker.mirrors.admission(request.group_id(), purpose)) {
        None => ask_coordinator(call, request, respond),
        Some(admission) => after(call, admission, |call, admitted| match admitted {
            Ok(()) => ask_coordinator(call, request, respond),
            Err(error) => {
                let waiting = match &request {
                    Request::Join(join) => waiting_members::join(join),
                    _ => None,
                };
                respond(call, waiting.unwrap_or_else(|| request.refused(error)));
            }
        }),
    }
}

/// Continues with a request once mirrors, or the lease, admit it. Later requests of the connection wait.
pub(crate) fn after<T>(
    call: Call,
    admission: impl Future<Output = T> + 'static,
    then: impl FnOnce(Call, T) + 'static,
) {
    let hold = call.slot.connection().hold();
    tasks::spawn(async move {
        then(call, admission.await);
        drop(hold);
    });
}

fn ask_coordinator(call: Call, request: Request, respond: impl FnOnce(Call, Reply) + 'static) {
    let broker = call.broker.clone();
    let shard = broker.shard.clone();
    let place = coordinator::place_of(&shard, OFFSETS_TOPIC, request.group_id());
    let is_moving =
        move || place.is_some_and(|(topic, index)| succession::is_open_for(&shard, topic, index));
    broker.coordinators.request(request, move |reply| {
        if !is_moving() {
            return respond(call, reply);
        }
        tasks::spawn(async move {
            succession::ended(is_moving).await;
            respond(call, reply);
        });
    });
}

/// Checks that all brokers can coordinate modern groups. The error says what to do.
pub(crate) fn check_level(call: &Call) -> Result<(), String> {
    let image = call.broker.shard.image();
    let checked = image.require_level(MODERN_GROUPS_LEVEL, "This type of group");
    checked.map_err(|refusal| refusal.to_string())
}

/// Checks that the client may perform an operation on a modern group.
pub(crate) fn check_group(
    call: &Call,
    group_id: &str,
    operation: Operation,
) -> Result<(), Failure> {
    check_level(call).map_err(|why| (ErrorCode::UnsupportedVersion.code(), Some(why.into())))?;
    let checked = call.rights.check(operation, Resource::group(group_id));
    checked.map_err(|error| (error.code(), None))
}

/// Checks that the client may be a member of a modern group that reads these topics.
pub(crate) fn check_member<'a>(
    call: &Call,
    group_id: &str,
    mut topics: impl Iterator<Item = &'a str>,
) -> Result<(), Failure> {
    check_group(call, group_id, Operation::Read)?;
    let checked = topics.try_for_each(|name| {
        call.rights
            .check(Operation::Describe, Resource::topic(name))
    });
    checked.map_err(|error| (error.code(), None))
}

/// The heartbeat of a member that reports no change.
pub(crate) fn member_of<U>(
    call: &Call,
    group_id: &str,
    member_id: &str,
    epoch: i32,
) -> MemberHeartbeat<U> {
    MemberHeartbeat {
        connection: ConnectionId(call.slot.connection().number),
        client_id: call.client_id().to_owned(),
        client_host: client_host(call.rights.client.address),
        ..MemberHeartbeat::new(group_id, member_id, Epoch(epoch))
    }
}

/// A rebalance timeout, unless the member says that it has not changed.
pub(crate) fn changed(timeout_ms: i32) -> Option<i32> {
    Some(timeout_ms).filter(|ms| *ms != -1)
}

/// The description of a modern group. `describe` fails with the type of the group, if there is one.
pub(crate) fn described<T>(
    call: &Call,
    (group_id, wanted): (&str, GroupType),
    describe: impl FnOnce(&GroupCoordinator) -> Result<T, Option<GroupType>>,
) -> Result<T, Failure> {
    check_group(call, group_id, Operation::Describe)?;
    if group_id.is_empty() {
        return Err((ErrorCode::InvalidGroupId.code(), None));
    }
    let found = call.broker.coordinators.read(group_id, describe);
    found
        .map_err(|error| (error.code(), None))?
        .map_err(|found| {
            let message = not_found(group_id, wanted, found);
            (ErrorCode::GroupIdNotFound.code(), Some(message.into()))
        })
}

/// Checks that the client may see the topics in the description of a group.
pub(crate) fn check_shown<'a>(
    call: &Call,
    topics: impl Iterator<Item = &'a str>,
) -> Result<(), Failure> {
    let mut names = BTreeSet::from_iter(topics).into_iter();
    if names.all(|name| {
        call.rights
            .allow(Operation::Describe, Resource::topic(name))
    }) {
        return Ok(());
    }
    let message = "the group reads topics for which this user lacks the permission Describe";
    Err((
        ErrorCode::TopicAuthorizationFailed.code(),
        Some(text_of(message)),
    ))
}

pub(crate) fn failure(refusal: Refusal) -> Failure {
    (refusal.error.code(), Some(refusal.message.into()))
}

/// An error with Kafka's text for it.
pub(crate) fn explained(error: ErrorCode) -> Failure {
    (error.code(), Some(text_of(error.message())))
}

pub(crate) fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}

/// The message for a request about a group of type `wanted`, whose id has `found` instead.
pub(crate) fn not_found(group_id: &str, wanted: GroupType, found: Option<GroupType>) -> String {
    match found {
        None => format!("Group {group_id} not found."),
        Some(_) => format!("Group {group_id} is not a {} group.", wanted.as_str()),
    }
}

/// Collects the values of consecutive equal keys, such as the partitions of each topic.
pub(crate) fn gather<K: PartialEq, V>(pairs: impl IntoIterator<Item = (K, V)>) -> Vec<(K, Vec<V>)> {
    let mut lists: Vec<(K, Vec<V>)> = Vec::new();
    for (key, value) in pairs {
        match lists.last_mut() {
            Some((last, values)) if *last == key => values.push(value),
            _ => lists.push((key, vec![value])),
        }
    }
    lists
}

/// The id, the name and the partitions of each topic. Deleted topics are left out.
pub(crate) fn named(
    image: &MetadataImage,
    sorted: impl IntoIterator<Item = Partition>,
) -> impl Iterator<Item = (TopicId, &str, Vec<i32>)> {
    let topics = gather(sorted).into_iter();
    topics.filter_map(|(id, numbers)| Some((id, image.topic_by_id(id)?.name.as_str(), numbers)))
}

/// The error's code on the wire; 0 for none.
pub(crate) fn code(error: Option<GroupError>) -> i16 {
    error.map_or(0, GroupError::code)
}

/// The text that Kafka's clients print for the error.
pub(crate) fn message(error: GroupError) -> StrBytes {
    let code = ErrorCode::from_code(error.code()).unwrap_or(ErrorCode::UnknownServerError);
    text_of(code.message())
}

/// Copies an optional text of a request.
pub(crate) fn owned(text: Option<&StrBytes>) -> Option<String> {
    text.map(|text| text.to_string())
}

/// A client's address as Kafka shows it in descriptions of groups: `/` and the address in Java's
/// long form.
pub(crate) fn client_host(peer: SocketAddr) -> String {
    match peer.ip().to_canonical() {
        IpAddr::V4(address) => format!("/{address}"),
        IpAddr::V6(address) => {
            let segments = address.segments().map(|segment| format!("{segment:x}"));
            format!("/{}", segments.join(":"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_shown_as_java_shows_them() {
        let shown = |address: &str| client_host(address.parse().unwrap());
        assert_eq!(shown("10.0.0.1:9"), "/10.0.0.1");
        assert_eq!(shown("[::ffff:10.0.0.1]:9"), "/10.0.0.1");
        assert_eq!(shown("[::1]:9"), "/0:0:0:0:0:0:0:1");
    }
}

//! Shared code of the handlers of group APIs: asking the coordinator, and converting error codes,
//! texts and addresses.

use std::net::{IpAddr, SocketAddr};

use klamm_coordinator::record::consumer::Partitions;
use klamm_coordinator::{GroupError, GroupType, OFFSETS_TOPIC, Reply, Request};
use klamm_data_plane::tasks;
use klamm_metadata::image::CONSUMER_GROUPS_LEVEL;
use klamm_model::TopicId;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::{StrBytes, text_of};

use super::call::Call;
use super::succession;
use crate::coordinator;

/// Hands a member's request to the group's coordinator, and its reply to `respond`.
///
/// While the coordinator moves, the reply waits for the [next one](succession). A client that got
/// NOT_COORDINATOR earlier could be sent back here by a broker that knows nothing of the move, and
/// librdkafka gives up on a commit after a few such attempts.
pub(crate) fn ask(call: Call, request: Request, respond: impl FnOnce(Call, Reply) + 'static) {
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

/// Checks that all brokers can coordinate consumer groups. The error says what to do.
pub(crate) fn check_level(call: &Call) -> Result<(), String> {
    let image = call.broker.shard.image();
    let checked = image.require_level(CONSUMER_GROUPS_LEVEL, "The consumer group protocol");
    checked.map_err(|refusal| refusal.to_string())
}

/// The message for a request about a group of type `wanted`, whose id has `found` instead.
pub(crate) fn not_found(group_id: &str, wanted: GroupType, found: Option<GroupType>) -> String {
    match found {
        None => format!("Group {group_id} not found."),
        Some(_) => format!("Group {group_id} is not a {} group.", wanted.as_str()),
    }
}

/// The numbers of the partitions of each topic.
pub(crate) fn by_topic(partitions: &Partitions) -> Vec<(TopicId, Vec<i32>)> {
    let mut topics: Vec<(TopicId, Vec<i32>)> = Vec::new();
    for (id, number) in partitions {
        match topics.last_mut() {
            Some((last, numbers)) if last == id => numbers.push(*number),
            _ => topics.push((*id, vec![*number])),
        }
    }
    topics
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

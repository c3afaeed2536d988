//! FindCoordinator: the broker that coordinates a group or a transactional id.

use klamm_control_plane::controller::internal_topics;
use klamm_control_plane::coordinator;
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_data_plane::shard::lost_cluster;
use klamm_data_plane::tasks;
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use klamm_protocol::messages::find_coordinator_response::{Coordinator, FindCoordinatorResponse};
use klamm_protocol::messages::{BrokerId, StrBytes, text_of};

use super::cluster::{self, BrokerAddress};
use super::succession;
use crate::handler::call::Call;

/// Key type of all groups, including share groups.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
/// Key type of Kafka's share coordinator, which stores the state of share-partitions. Klamm has none, because the
/// group's coordinator stores that state.
const SHARE: i8 = 2;
/// The first version in which a request may name several groups.
const BATCH_FROM: i16 = 4;
/// The first version with share groups.
const SHARE_FROM: i16 = 6;

pub(crate) fn handle(call: Call, request: FindCoordinatorRequest) {
    let keys = match call.version() >= BATCH_FROM {
        true => request.coordinator_keys,
        false => vec![request.key],
    };
    let keys = keys.into_iter().map(|key| {
        let permitted = check_permission(&call, &key, request.key_type);
        (key, permitted)
    });
    let asked = RequestedKeys {
        keys: keys.collect(),
        topic: topic_of(request.key_type),
    };
    let wanted = asked.topic.filter(|_| asked.permitted().next().is_some());
    let is_known = |topic| call.broker.shard.image().topic(topic).is_some();
    let Some(topic) = wanted.filter(|topic| !is_known(topic) || asked.is_succession_open(&call))
    else {
        let response = answer(&call, &asked);
        return call.reply(response);
    };
    tasks::spawn(async move {
        // The topic is created before the response is sent, so that it can name the coordinator.
        internal_topics::ensure(&call.broker.controller, topic).await;
        succession::ended(|| asked.is_succession_open(&call)).await;
        let response = answer(&call, &asked);
        call.reply(response);
    });
}

/// The topic whose partitions have coordinators for this type of keys; `None` if there are none.
fn topic_of(key_type: i8) -> Option<&'static str> {
    match key_type {
        GROUP => Some(OFFSETS_TOPIC),
        TRANSACTION => Some(TRANSACTIONS_TOPIC),
        _ => None,
    }
}

fn check_permission(call: &Call, key: &str, key_type: i8) -> Result<(), ErrorCode> {
    let rights = &call.rights;
    match key_type {
        GROUP => rights.check(Operation::Describe, Resource::group(key)),
        TRANSACTION => rights.check(Operation::Describe, Resource::transactional_id(key)),
        SHARE if call.version() >= SHARE_FROM => {
            rights.check(Operation::ClusterAction, Resource::CLUSTER)
        }
        _ => Ok(()),
    }
}

/// The keys of a request.
struct RequestedKeys {
    /// The topic of the coordinators; `None` if there are none for this type.
    topic: Option<&'static str>,
    /// Each key, and whether the client may look up its coordinator.
    keys: Vec<(StrBytes, Result<(), ErrorCode>)>,
}

impl RequestedKeys {
    /// The keys that the client may describe.
    fn permitted(&self) -> impl Iterator<Item = &StrBytes> {
        let permitted = self.keys.iter().filter(|(_, permitted)| permitted.is_ok());
        permitted.map(|(key, _)| key)
    }

    /// Whether a requested key has just lost its coordinator, and may soon have another.
    fn is_succession_open(&self, call: &Call) -> bool {
        let shard = &call.broker.shard;
        let is_open = |key: &StrBytes| {
            let place = coordinator::place_of(shard, self.topic?, key)?;
            Some(succession::is_open_for(shard, place.0, place.1))
        };
        succession::is_open(shard) && self.permitted().any(|key| is_open(key) == Some(true))
    }
}

fn answer(call: &Call, asked: &RequestedKeys) -> FindCoordinatorResponse {
    let response = FindCoordinatorResponse::default();
    let keys = asked.keys.iter();
    let mut found = keys.map(|(key, permitted)| find(call, key, asked.topic, *permitted));
    if call.version() >= BATCH_FROM {
        return response.with_coordinators(found.collect());
    }
    let found = found.next().expect("older versions have one key");
    let response = response
        .with_error_code(found.error_code)
        .with_node_id(found.node_id)
        .with_host(found.host)
        .with_port(found.port);
    if call.version() >= 1 {
        response.with_error_message(found.error_message)
    } else {
        response
    }
}

fn find(
    call: &Call,
    key: &StrBytes,
    topic: Option<&str>,
    permitted: Result<(), ErrorCode>,
) -> Coordinator {
    let coordinator = Coordinator::default()
        .with_key(key.clone())
        .with_error_message(None);
    let refused = |error: ErrorCode, message: &str| {
        coordinator
            .clone()
            .with_error_code(error.code())
            .with_error_message(Some(text_of(message)))
            .with_node_id(BrokerId(-1))
            .with_port(-1)
    };
    if let Err(error) = permitted {
        return refused(error, error.message());
    }
    match broker_of(call, key, topic) {
        Ok(broker) => coordinator
            .with_node_id(BrokerId(broker.id.0))
            .with_host(text_of(&broker.host))
            .with_port(i32::from(broker.port)),
        Err(error) => refused(error, error.message()),
    }
}

/// The broker that coordinates the key, with its address for this client.
fn broker_of(call: &Call, key: &str, topic: Option<&str>) -> Result<BrokerAddress, ErrorCode> {
    let topic = topic.ok_or(ErrorCode::InvalidRequest)?;
    let shard = &call.broker.shard;
    if lost_cluster::is_awaited(shard) {
        return Err(ErrorCode::CoordinatorNotAvailable);
    }
    let place =
        coordinator::place_of(shard, topic, key).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let (topic_id, partition) = place;
    let known = cluster::leader_of(shard, topic_id, partition).map(|leader| leader.broker);
    let leader = known.or_else(|| cluster::presumed_coordinator(shard, topic_id, partition));
    let found = leader.and_then(|id| cluster::broker(shard, &shard.image(), call.origin(), id));
    found.ok_or(ErrorCode::CoordinatorNotAvailable)
}

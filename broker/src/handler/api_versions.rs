//! ApiVersions: the APIs, versions and features that this broker supports.

use klamm_data_plane::shard::Shard;
use klamm_metadata::image::MODERN_GROUPS_LEVEL;
use klamm_model::BrokerId;
use klamm_protocol::api_versions::{Feature, api_versions_response};
use klamm_protocol::messages::ApiVersionsRequest;
use klamm_protocol::{ApiKey, ErrorCode};

use crate::handler::call::Call;

/// APIs for client metrics: always served, but listed only while there are subscriptions to such
/// metrics.
const TELEMETRY: [ApiKey; 2] = [ApiKey::GetTelemetrySubscriptions, ApiKey::PushTelemetry];

/// APIs that are listed only once all brokers serve them.
const MODERN_GROUPS: [ApiKey; 11] = [
    ApiKey::ShareGroupHeartbeat,
    ApiKey::ShareGroupDescribe,
    ApiKey::ShareFetch,
    ApiKey::ShareAcknowledge,
    ApiKey::StreamsGroupHeartbeat,
    ApiKey::StreamsGroupDescribe,
    ApiKey::DescribeShareGroupOffsets,
    ApiKey::AlterShareGroupOffsets,
    ApiKey::DeleteShareGroupOffsets,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::ConsumerGroupDescribe,
];

/// Java producers use a new epoch for each transaction if this level is 2 (KIP-890).
const TRANSACTION_VERSION: Feature = Feature {
    name: "transaction.version",
    supported_min: 0,
    supported_max: 2,
    finalized: 2,
};

pub(crate) fn handle(call: Call, request: &ApiVersionsRequest) {
    let error = check(&call, request);
    if error.is_none() {
        let connection = call.slot.connection();
        let name = &request.client_software_name;
        let version = &request.client_software_version;
        connection.client.set_software(name, version);
    }
    let levels = call.broker.shard.image().feature_levels();
    // Clients ignore features with a lower epoch than they know. Levels only rise, and so does
    // their sum.
    let epoch = levels.iter().map(|level| i64::from(level.finalized)).sum();
    let features = levels.map(|level| Feature {
        name: level.name,
        supported_min: level.supported_min,
        supported_max: level.supported_max,
        finalized: level.finalized,
    });
    let mut features = features.to_vec();
    features.push(TRANSACTION_VERSION);
    let mut response = api_versions_response(call.version(), error, &features, epoch);
    let mut hide = |apis: &[ApiKey]| {
        let is_hidden = |key: i16| apis.iter().any(|api| api.code() == key);
        response.api_keys.retain(|api| !is_hidden(api.api_key));
    };
    // Clients use these APIs if they are listed, and librdkafka logs it.
    if !call.broker.subscriptions.borrow().are_any() {
        hide(&TELEMETRY);
    }
    if call.broker.shard.image().level() < MODERN_GROUPS_LEVEL {
        hide(&MODERN_GROUPS);
    }
    call.reply(response);
}

fn check(call: &Call, request: &ApiVersionsRequest) -> ErrorCode {
    if !request.is_valid(call.version()) {
        return ErrorCode::InvalidRequest;
    }
    let shard = &call.broker.shard;
    let image = shard.image();
    // KIP-1242: a client that has reached another cluster or broker than it intended starts over.
    let other_cluster = request
        .cluster_id
        .as_deref()
        .is_some_and(|claimed| image.cluster_id().is_some_and(|ours| ours != claimed));
    let expected = BrokerId(request.node_id);
    let other_broker = request.node_id >= 0 && expected != shard.node_id;
    if other_cluster || other_broker && !is_lost(shard, expected) {
        return ErrorCode::RebootstrapRequired;
    }
    ErrorCode::None
}

/// Whether a broker is down or removed. Its replacement often has the same address, and serves its
/// clients like those that name no broker: their requests are refused with the current leader.
///
/// With `REBOOTSTRAP_REQUIRED`, Java's client 4.4.0 throws `IllegalStateException` if it has just
/// received another response. franz-go reports a closed connection to the application.
fn is_lost(shard: &Shard, broker: BrokerId) -> bool {
    let image = shard.image();
    image.is_removed(broker) || image.broker(broker).is_some() && !shard.peers.is_alive(broker)
}

//! Client metrics (KIP-714) and feature levels (KIP-584).

use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    ApiVersionsRequest, GetTelemetrySubscriptionsRequest, IncrementalAlterConfigsRequest,
    ListConfigResourcesRequest, PushTelemetryRequest, UpdateFeaturesRequest,
};
use klamm_protocol::messages::Uuid;
use klamm_protocol::{ApiKey, ErrorCode};

use crate::client::Client;
use crate::requests::text;
use crate::wire::world::World;

const CLIENT_METRICS: i8 = 16;
const SET: i8 = 0;
const DELETE: i8 = 1;

fn alter(client: &mut Client, name: &str, changes: &[(&str, i8, &str)]) -> i16 {
    let configs = changes.iter().map(|(key, operation, value)| {
        AlterableConfig::default()
            .with_name(text(key))
            .with_config_operation(*operation)
            .with_value((*operation == SET).then(|| text(value)))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(CLIENT_METRICS)
        .with_resource_name(text(name))
        .with_configs(configs.collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    client.call(1, &request).responses[0].error_code
}

fn subscriptions(client: &mut Client) -> Vec<String> {
    let listed = client.call(0, &ListConfigResourcesRequest::default());
    let names = listed.config_resources.iter();
    names.map(|found| found.resource_name.to_string()).collect()
}

/// Whether ApiVersions lists the APIs for client metrics.
fn is_offered(client: &mut Client) -> bool {
    let told = client.call(0, &ApiVersionsRequest::default());
    let key = ApiKey::PushTelemetry.code();
    told.api_keys.iter().any(|api| api.api_key == key)
}

#[test]
fn clients_get_their_metrics_subscription_and_can_push_metrics() {
    let mut world = World::new();
    let mut client = world.client();
    assert!(!is_offered(&mut client), "nobody wants metrics");
    let ask = GetTelemetrySubscriptionsRequest::default();
    let nothing = client.call(0, &ask);
    assert_eq!(
        (nothing.error_code, nothing.requested_metrics.len()),
        (0, 0)
    );
    assert!(!nothing.client_instance_id.is_nil());

    let invalid = ErrorCode::InvalidRequest.code();
    assert_eq!(
        alter(&mut client, "all", &[("nonsense", SET, "1")]),
        invalid
    );
    let settings = [
        ("metrics", SET, "org.apache.kafka.consumer."),
        ("interval.ms", SET, "100"),
    ];
    assert_eq!(alter(&mut client, "all", &settings), 0);
    let others = [
        ("metrics", SET, "*"),
        ("match", SET, "client_id=somebody else"),
    ];
    assert_eq!(alter(&mut client, "others", &others), 0);
    assert_eq!(subscriptions(&mut client), ["all", "others"]);
    world.kill_and_restart();

    let mut client = world.client();
    assert!(is_offered(&mut client));
    let told = client.call(0, &ask);
    assert_eq!((told.error_code, told.push_interval_ms), (0, 100));
    assert_eq!(told.requested_metrics, [text("org.apache.kafka.consumer.")]);
    let push = PushTelemetryRequest::default()
        .with_client_instance_id(told.client_instance_id)
        .with_subscription_id(told.subscription_id)
        .with_metrics(vec![1, 2, 3].into());
    assert_eq!(client.call(0, &push).error_code, 0);
    let unnamed = push.clone().with_client_instance_id(Uuid::nil());
    assert_eq!(client.call(0, &unnamed).error_code, invalid);
    // Another connection, like after a restart of the broker.
    let unknown = push.with_subscription_id(told.subscription_id + 1);
    let code = ErrorCode::UnknownSubscriptionId.code();
    assert_eq!(world.client().call(0, &unknown).error_code, code);

    let deletions = settings.map(|(key, ..)| (key, DELETE, ""));
    assert_eq!(alter(&mut client, "all", &deletions), 0);
    assert_eq!(subscriptions(&mut client), ["others"]);
    let told = client.call(0, &ask);
    assert_eq!((told.error_code, told.requested_metrics.len()), (0, 0));
}

#[test]
fn feature_levels_can_be_described_and_changed() {
    let world = World::new();
    let mut client = world.client();
    let request = ApiVersionsRequest::default()
        .with_client_software_name(text("java"))
        .with_client_software_version(text("4.4.0"));
    let told = client.call(4, &request);
    let mut levels = told.finalized_features.iter();
    let klamm = levels.find(|feature| *feature.name == *"klamm.version");
    let klamm = klamm.expect("it has a level").max_version_level;
    let mut update = |version, name: &str, level| {
        let update = FeatureUpdateKey::default()
            .with_feature(text(name))
            .with_max_version_level(level);
        let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update]);
        client.call(version, &request)
    };
    for version in 0..=2 {
        let done = update(version, "klamm.version", klamm);
        assert_eq!((done.error_code, done.error_message), (0, None));
        assert_eq!(done.results.len(), usize::from(version < 2));
    }
    for (name, level) in [
        ("klamm.version", klamm - 1),
        ("klamm.version", klamm + 1),
        ("transaction.version", 1),
    ] {
        let refused = update(2, name, level);
        let code = ErrorCode::InvalidUpdateVersion.code();
        assert_eq!(refused.error_code, code, "{name} {level}");
        assert!(refused.error_message.is_some(), "{name} {level}");
    }
}

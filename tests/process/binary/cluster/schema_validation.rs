//! The validation of schema ids by a broker that does not lead `_schemas`.

use serde_json::{Value, json};

use super::Cluster;
use super::moves::{ongoing, reassign, replicas};
use crate::binary::http_api::{Api, CONSOLE};
use crate::binary::schema_validation::{
    INVALID_RECORD, NOT_ENOUGH_REPLICAS, TOPIC, UNKNOWN, VALUES, append, delete, register,
};
use crate::broker::Broker;
use crate::requests::{batch, idempotent_batch};
use crate::support::eventually;

/// The leaders of `_schemas` and of the topic `t`.
const REGISTRY: usize = 0;
const LEADER: usize = 1;

const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;

fn start() -> Cluster {
    let cluster = Cluster::start_with(&[
        CONSOLE,
        ("klamm.ingest.listeners", "127.0.0.1:0"),
        ("klamm.balance", "off"),
    ]);
    cluster.create_topic_on("_schemas", &[REGISTRY]);
    cluster.create_topic_on("t", &[LEADER]);
    assert_eq!(
        cluster
            .client(REGISTRY)
            .alter(TOPIC, "_schemas", "cleanup.policy", Some("compact")),
        0
    );
    let mut client = cluster.client(LEADER);
    assert_eq!(client.alter(TOPIC, "t", VALUES.0, Some("true")), 0);
    eventually("the leader has the setting", || {
        (client.produce("t", &batch(&[b"{}"])) == Err(INVALID_RECORD)).then_some(())
    });
    cluster
}

/// Undoes the growth of `_schemas` that each registration causes.
fn remove_other_replicas(cluster: &Cluster) {
    let mut client = cluster.client(LEADER);
    let mut await_replicas = |count| {
        eventually("the reassignment ends", || {
            (replicas(&mut client, "_schemas").len() == count && ongoing(&mut client) == 0)
                .then_some(())
        });
    };
    await_replicas(3);
    let only = [cluster.id_of(REGISTRY)];
    assert_eq!(
        reassign(&mut cluster.any_client(), "_schemas", Some(&only)),
        0
    );
    await_replicas(1);
}

/// Sends values to the port for devices, where they share a batch. Returns the index and status of each failed one.
fn device_errors(broker: &Broker, values: &[&[u8]]) -> Value {
    let line = broker.says("devices: http");
    let mut api = Api::of(broker).with(&["--header", "Content-Type: application/json"]);
    api.url = line
        .split_once("devices: ")
        .expect("it was found")
        .1
        .trim()
        .to_owned();
    let records = values
        .iter()
        .map(|value| json!({"value": str::from_utf8(value).expect("the ids are small")}));
    let response = api
        .send("POST /v1/topics/t/records", &records.collect())
        .json();
    let errors = response["errors"]
        .as_array()
        .unwrap_or_else(|| panic!("{response}"));
    errors
        .iter()
        .map(|error| json!([error["index"], error["status"]]))
        .collect()
}

#[test]
fn registrations_and_deletions_at_another_broker_apply_to_producers_and_devices() {
    let cluster = start();
    let mut client = cluster.client(LEADER);
    let mut value = Vec::new();
    for version in 1..=5 {
        value = register(cluster.broker(REGISTRY), "t-value", version);
        assert_eq!(append(&mut client, &batch(&[&value])).error_code, 0);
    }
    let before = client.read_all("t", 0).len();
    let errors = device_errors(cluster.broker(2), &[&value, b"{}", UNKNOWN, &value]);
    assert_eq!(errors, json!([[1, 400], [2, 400]]));
    assert_eq!(client.read_all("t", 0).len(), before + 2);

    delete(cluster.broker(REGISTRY), "t-value/versions/5");
    eventually("the deletion applies", || {
        (client.produce("t", &batch(&[&value])) == Err(INVALID_RECORD)).then_some(())
    });
}

#[test]
fn without_the_registry_known_ids_are_accepted_and_others_can_be_retried() {
    let mut cluster = start();
    let mut client = cluster.client(LEADER);
    let producer = client.producer_id();
    let [unused, used] =
        [1, 2].map(|version| register(cluster.broker(REGISTRY), "t-value", version));
    assert_eq!(append(&mut client, &batch(&[&used])).error_code, 0);
    remove_other_replicas(&cluster);
    cluster.kill(REGISTRY);
    assert_eq!(append(&mut client, &batch(&[&unused])).error_code, 0);
    assert_eq!(client.produce("t", &batch(&[b"{}"])), Err(INVALID_RECORD));
    assert_eq!(
        device_errors(cluster.broker(LEADER), &[&used, UNKNOWN]),
        json!([[1, 503]])
    );

    // The log does not know this producer, and would accept any sequence number as its first.
    let first = idempotent_batch(producer, 0, &[UNKNOWN]);
    let second = idempotent_batch(producer, 1, &[&used]);
    assert_eq!(client.produce("t", &first), Err(NOT_ENOUGH_REPLICAS));
    assert_eq!(
        client.produce("t", &second),
        Err(OUT_OF_ORDER_SEQUENCE_NUMBER)
    );

    // After a restart, the leader has no copy of the registry. It must not take that for an empty one.
    cluster.kill(LEADER);
    cluster.start_one(LEADER);
    cluster.leader("t", 0);
    let mut client = cluster.client(LEADER);
    assert_eq!(
        client.produce("t", &batch(&[&used])),
        Err(NOT_ENOUGH_REPLICAS)
    );
    cluster.start_one(REGISTRY);
    assert_eq!(append(&mut client, &batch(&[&used])).error_code, 0);
}

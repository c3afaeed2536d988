//! Topics that check the schema ids of their records, on one broker.

use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use klamm_model::RecordBatch;
use klamm_model::record_batch::{BatchBuilder, Compression};
use serde_json::{Value, json};

use super::http_api::{Api, CONSOLE};
use crate::broker::Broker;
use crate::client::Client;
use crate::requests::{ALL, batch, idempotent_batch, now, produce_request};
use crate::support::{TempDir, eventually};

pub(super) const VALUES: (&str, &str) = ("confluent.value.schema.validation", "true");
const KEYS: (&str, &str) = ("confluent.key.schema.validation", "true");
pub(super) const TOPIC: i8 = 2;
pub(super) const NOT_ENOUGH_REPLICAS: i16 = 19;
pub(super) const INVALID_RECORD: i16 = 87;
/// A value with the id 127, which no test registers.
pub(super) const UNKNOWN: &[u8] = b"\0\0\0\0\x7f";

/// Registers a version of the record `shop.Order`, and returns the bytes with which its values begin.
pub(super) fn register(broker: &Broker, subject: &str, version: u32) -> Vec<u8> {
    let field = json!({"name": format!("f{version}"), "type": "int", "default": 0});
    let schema = json!({"type": "record", "name": "shop.Order", "fields": [field]});
    let api = Api::of(broker).with(&["--header", "Content-Type: application/json"]);
    let request = format!("POST /v1/registry/subjects/{subject}/versions");
    let response = api.ok(&request, &json!({"schema": schema.to_string()}));
    let id = response["id"].as_u64().expect("a number") as u32;
    [&[0][..], &id.to_be_bytes()].concat()
}

pub(super) fn delete(broker: &Broker, path: &str) {
    Api::of(broker).ok(
        &format!("DELETE /v1/registry/subjects/{path}"),
        &Value::Null,
    );
}

/// Writes to the topic `t`. Retries as a producer does, since the registry can be slow on a busy machine.
pub(super) fn append(client: &mut Client, batch: &RecordBatch) -> PartitionProduceResponse {
    eventually("the ids are checked", || {
        Some(client.append(9, "t", batch))
            .filter(|response| response.error_code != NOT_ENOUGH_REPLICAS)
    })
}

/// The refused records of a batch, such as `1: the value has no schema id`.
fn refusals(client: &mut Client, batch: &RecordBatch) -> Vec<String> {
    let response = append(client, batch);
    let expected_code = if response.record_errors.is_empty() {
        0
    } else {
        INVALID_RECORD
    };
    assert_eq!(response.error_code, expected_code, "{response:?}");
    let texts = response.record_errors.iter().map(|error| {
        let text = error.batch_index_error_message.as_deref().unwrap_or("");
        format!(
            "{}: {}",
            error.batch_index,
            text.split(',').next().unwrap_or("")
        )
    });
    texts.collect()
}

#[test]
fn wrong_records_are_named_with_each_codec_even_if_the_broker_checks_only_headers() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[CONSOLE, ("klamm.produce.validate", "header")]);
    let mut client = broker.client();
    client.create_topic("t", &[VALUES]);
    assert_eq!(
        refusals(&mut client, &batch(&[UNKNOWN])).len(),
        1,
        "without the topic _schemas"
    );
    let own = register(&broker, "t-value", 1);
    let foreign = register(&broker, "other-value", 2);
    use Compression as C;
    for codec in [C::None, C::Gzip, C::Snappy, C::Lz4, C::Zstd] {
        let mut check = |values: &[&[u8]], expected: &[&str]| {
            let plain = batch(values);
            let compressed = plain.recompressed(codec, codec.default_level(), plain.record_bytes());
            assert_eq!(refusals(&mut client, &compressed), expected, "{codec:?}");
        };
        check(&[&own], &[]);
        check(
            &[b"{}", &own, b"", &own[..4]],
            &[
                "0: the value has no schema id",
                "2: the value has no schema id",
                "3: the value has no schema id",
            ],
        );
        check(
            &[&own, &foreign],
            &["1: the value's schema id 2 is not registered under the subject t-value"],
        );
    }
    assert_eq!(client.read_all("t", 0).len(), 5);
    broker.says("schema validation refuses a batch");

    let ids = Vec::from_iter((1_000..6_000_u64).map(u64::to_be_bytes));
    let values = Vec::from_iter(ids.iter().map(|id| &id[3..]));
    assert_eq!(refusals(&mut client, &batch(&values)).len(), 1_000);

    assert_eq!(client.alter(TOPIC, "t", VALUES.0, None), 0);
    assert_eq!(client.produce("t", &batch(&[b"{}"])), Ok(5));
}

#[test]
fn keys_and_values_have_their_own_subjects_and_the_last_header_comes_first() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[CONSOLE]);
    let mut client = broker.client();
    client.create_topic("t", &[KEYS, VALUES]);
    let key = register(&broker, "t-key", 1);
    let value = register(&broker, "t-value", 2);
    let mut check = |key: Option<&[u8]>,
                     value: Option<&[u8]>,
                     headers: &[(&str, Option<&[u8]>)],
                     expected: &[&str]| {
        let mut builder = BatchBuilder::new();
        builder.append(now(), key, value, headers);
        assert_eq!(refusals(&mut client, &builder.build()), expected);
    };
    const HEADER: &str = "__value_schema_id";
    check(Some(&key), Some(&value), &[], &[]);
    check(None, None, &[], &[]);
    check(
        Some(b"k"),
        Some(b"v"),
        &[],
        &["0: the key has no schema id"],
    );
    check(
        Some(&value),
        None,
        &[],
        &["0: the key's schema id 2 is not registered under the subject t-key"],
    );
    let headers = [
        (HEADER, Some(UNKNOWN)),
        (HEADER, Some(&value[..])),
        ("__key_schema_id", Some(&key[..])),
    ];
    check(Some(b"k"), Some(b"v"), &headers, &[]);
    check(
        None,
        Some(&value),
        &headers[..1],
        &["0: the value's schema id 127 is not registered under the subject t-value"],
    );
    check(
        None,
        Some(&value),
        &[(HEADER, Some(b"2"))],
        &["0: the header __value_schema_id is not a schema id"],
    );
}

#[test]
fn a_new_strategy_applies_at_once() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[CONSOLE]);
    let mut client = broker.client();
    client.create_topic("t", &[VALUES]);
    let values = [
        register(&broker, "t-value", 1),
        register(&broker, "shop.Order", 2),
        register(&broker, "t-shop.Order", 3),
    ];
    for (strategy, right_value) in ["Topic", "Record", "TopicRecord"].iter().zip(&values) {
        let class = format!("io.confluent.kafka.serializers.subject.{strategy}NameStrategy");
        assert_eq!(
            client.alter(
                TOPIC,
                "t",
                "confluent.value.subject.name.strategy",
                Some(&class)
            ),
            0
        );
        for value in &values {
            let is_accepted = refusals(&mut client, &batch(&[value])).is_empty();
            assert_eq!(is_accepted, value == right_value, "{strategy} {value:?}");
        }
    }
}

#[test]
fn a_deleted_schema_is_refused_except_in_the_retry_of_a_written_batch() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[CONSOLE]);
    let mut client = broker.client();
    client.create_topic("t", &[VALUES]);
    let value = register(&broker, "t-value", 1);
    let producer = client.producer_id();
    let [first, second] = [0, 1].map(|sequence| idempotent_batch(producer, sequence, &[&value]));
    assert_eq!(append(&mut client, &first).error_code, 0);
    delete(&broker, "t-value");
    assert_eq!(append(&mut client, &second).error_code, INVALID_RECORD);
    assert_eq!(client.produce("t", &first), Ok(0));

    assert_eq!(register(&broker, "t-value", 1), value);
    assert_eq!(append(&mut client, &second).base_offset, 1);
}

#[test]
fn no_request_overtakes_one_that_waits_for_the_registry_or_a_worker() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[CONSOLE, ("num.network.threads", "2")]);
    let mut client = broker.client();
    client.create_topic("t", &[VALUES]);
    client.create_topic("plain", &[]);
    let mut ids = Vec::from_iter((1..=4).map(|version| register(&broker, "t-value", version)));
    ids.push(UNKNOWN.to_vec());
    let numbers = Vec::from_iter((0..20).map(|number| number.to_string()));
    // Every second request has only the other topic, and would be staged at once.
    for (round, pair) in numbers.chunks(2).enumerate() {
        let mut value = ids[round % 5].clone();
        value.resize([10, 300_000][round % 2], 0);
        let plain =
            |number: &String| produce_request("plain", 0, ALL, &batch(&[number.as_bytes()]));
        let mut mixed = produce_request("t", 0, ALL, &batch(&[&value]));
        mixed.topic_data.extend(plain(&pair[0]).topic_data);
        client.send_produce(&mixed).unwrap();
        client.send_produce(&plain(&pair[1])).unwrap();
    }
    for round in 0..10 {
        let expected = if ids[round % 5] == UNKNOWN {
            INVALID_RECORD
        } else {
            0
        };
        let codes = client.receive_all_produced().unwrap();
        assert!(
            codes == [expected, 0] || codes == [NOT_ENOUGH_REPLICAS, 0],
            "{round}: {codes:?}"
        );
        assert_eq!(client.receive_all_produced().unwrap(), [0]);
    }
    assert_eq!(client.values("plain", 0), numbers);

    let mut large = register(&broker, "t-value", 5);
    large.resize(300_000, 0);
    assert_eq!(refusals(&mut client, &batch(&[&large, UNKNOWN])).len(), 1);
    assert!(refusals(&mut client, &batch(&[&large])).is_empty());
}

#[test]
fn an_external_registry_prevents_only_turning_validation_on() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[]);
    broker.client().create_topic("t", &[VALUES]);
    broker.stop();
    let registry = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", registry.local_addr().unwrap());
    let broker = Broker::start(&dir, &[("klamm.schema.registry.url", &url)]);
    let mut client = broker.client();
    client.create_topic("new", &[VALUES]);
    assert_eq!(client.produce("new", &batch(&[UNKNOWN])), Ok(0));
    broker.says("works only with the built-in registry");
    assert_eq!(client.alter(TOPIC, "t", "retention.ms", Some("-1")), 0);
    assert_eq!(refusals(&mut client, &batch(&[UNKNOWN])).len(), 1);
}

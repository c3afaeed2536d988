//! `klamm erase` on one broker. `tests/archive` checks the files of three brokers and of tables.

use klamm_model::Timestamp;
use klamm_model::record_batch::BatchBuilder;
use serde_json::{Value, json};

use super::http_api::CONSOLE;
use super::lost_cluster::{klamm, start};
use super::registry::registry_of;
use crate::broker::Broker;
use crate::requests::now;
use crate::support::settings::REGISTRY;
use crate::support::{TempDir, eventually};

const ARCHIVED: (&str, &str) = ("remote.storage.enable", "true");
const DAY_MS: i64 = 24 * 60 * 60 * 1000;

fn start_with_archive(dir: &TempDir, settings: &[(&str, &str)]) -> Broker {
    let url = format!("dir:{}", dir.join("archive").display());
    start(dir, &url, settings)
}

/// Appends a record to `orders`.
fn produce(broker: &Broker, time: Timestamp, key: &[u8], value: &str) -> i64 {
    let mut batch = BatchBuilder::new();
    batch.append(time, Some(key), Some(value.as_bytes()), &[]);
    let offset = broker.client().produce("orders", &batch.build());
    offset.expect("it is accepted")
}

fn await_archived(broker: &Broker, end: i64) {
    eventually("the records are archived", || {
        let status = klamm(broker, &["archive", "status", "--output", "json"]).ok()?;
        let status: Value = serde_json::from_str(&status).ok()?;
        let mut partitions = status["partitions"].as_array()?.iter();
        let orders = partitions.find(|partition| partition["topic"] == "orders")?;
        (orders["log"]["end"] == end).then_some(())
    });
}

fn erase(broker: &Broker, key: &str) -> Result<String, String> {
    klamm(broker, &["erase", "orders", "--yes", "--key", key])
}

#[test]
fn records_that_have_expired_only_in_the_archive_do_not_block_an_erasure() {
    let dir = TempDir::new();
    let soon = [
        ("log.retention.check.interval.ms", "50"),
        ("log.initial.task.delay.ms", "0"),
    ];
    let broker = start_with_archive(&dir, &soon);
    // One segment has all records, and each record has an object.
    let one_segment = ("segment.ms", "31536000000");
    let unlimited = ("retention.ms", "-1");
    broker
        .client()
        .create_topic("orders", &[ARCHIVED, one_segment, unlimited]);
    let expired = Timestamp(now().millis() - 8 * DAY_MS);
    for (time, name) in [(expired, "expired"), (now(), "erased"), (now(), "kept")] {
        let offset = produce(&broker, time, name.as_bytes(), name);
        await_archived(&broker, offset + 1);
    }
    let set_retention = |ms: Option<&str>| {
        assert_eq!(broker.client().alter(2, "orders", "retention.ms", ms), 0);
    };
    set_retention(None);
    broker.says("removing expired records from the archive");

    set_retention(Some("-1"));
    let refusal = erase(&broker, "erased").expect_err("the oldest record counts again");
    assert!(refusal.contains("only on the disks"), "{refusal}");
    assert_eq!(
        broker.client().values("orders", 0),
        ["expired", "erased", "kept"]
    );

    set_retention(None);
    erase(&broker, "erased").expect("the oldest record has expired");
    assert_eq!(broker.client().values("orders", 0), ["kept"]);
}

/// A string as Avro encodes it, after a schema id.
fn avro_key(id: u8, text: &str) -> Vec<u8> {
    let length = u8::try_from(2 * text.len()).expect("it is short");
    [&[0, 0, 0, 0, id, length], text.as_bytes()].concat()
}

#[test]
fn a_key_is_erased_in_every_encoding_that_a_search_finds() {
    let dir = TempDir::new();
    let broker = start_with_archive(&dir, &[CONSOLE, REGISTRY]);
    let schema = json!({"schema": "\"string\""});
    let registered = registry_of(&broker).send("POST /subjects/orders-key/versions", &schema);
    assert_eq!(registered.json()["id"], 1);
    let table = [
        ("klamm.table.enable", "true"),
        ("klamm.table.flush.ms", "1000"),
    ];
    broker
        .client()
        .create_topic("orders", &[ARCHIVED, table[0], table[1]]);
    for (key, value) in [
        (b"4711".to_vec(), "text"),
        (avro_key(1, "4711"), "Avro"),
        (4711_i32.to_be_bytes().to_vec(), "int"),
        (4711_i64.to_be_bytes().to_vec(), "long"),
        (avro_key(1, "47110"), "other"),
    ] {
        produce(&broker, now(), &key, value);
    }

    // 4711 in Base64.
    let exactly = ["erase", "orders", "--yes", "--key-base64", "NDcxMQ=="];
    klamm(&broker, &exactly).expect("it is erased");
    assert_eq!(
        broker.client().values("orders", 0),
        ["Avro", "int", "long", "other"]
    );
    let erased = klamm(
        &broker,
        &["erase", "orders", "--yes", "--key", "4711", "-o", "json"],
    );
    let erased: Value = serde_json::from_str(&erased.expect("they are erased")).expect("a row");
    assert_eq!(
        (&erased["records"], &erased["rows"]),
        (&json!(3), &json!(3))
    );
    assert_eq!(broker.client().values("orders", 0), ["other"]);

    produce(&broker, now(), &avro_key(9, "customer-7"), "unknown schema");
    erase(&broker, "customer-8").expect("nothing suggests that it has this key");
    let doubt = erase(&broker, "customer-7").expect_err("it may have this key");
    assert!(doubt.contains("--key-base64"), "{doubt}");
}

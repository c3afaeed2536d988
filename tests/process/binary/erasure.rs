//! `klamm erase` on one broker. `tests/archive` checks the files of three brokers and of tables.

use klamm_model::Timestamp;
use klamm_model::record_batch::BatchBuilder;
use serde_json::Value;

use super::lost_cluster::{klamm, start};
use crate::broker::Broker;
use crate::requests::now;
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

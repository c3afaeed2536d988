//! A cluster loses its disks after it has written the first of a plan's files.

use crate::requests::batch;
use crate::s3_server::settings_at;
use crate::support::eventually;
use crate::tables::interrupted::{COUNTS, ProxiedBroker};
use crate::tables::recovery::{find_all, json_of, produce, wait_until_archived};
use crate::tables::with_secret_of;
use crate::tables::world::{TABLE, World};

const SELDOM: &str = "klamm.archive.interval.ms=3600000";

/// Returns the store after the loss, and the recovered cluster. The interrupted plan has `archived`
/// records that are in the archive, and two that are not: a row and an error.
fn lose_and_recover(archived: i64) -> (ProxiedBroker, World) {
    let mut store = ProxiedBroker::start(&[]);
    let world = &store.world;
    // Rows are written only of records that are on the disk.
    let late = [("klamm.table.flush.ms", "600000"), ("flush.messages", "1")];
    let topic = [&TABLE[..2], &late].concat();
    assert_eq!(world.client().try_create_topic("orders", 1, &topic).0, 0);
    produce(world, 0..archived);
    if archived > 0 {
        wait_until_archived(world, archived);
    }
    let topics = store.bucket.path().join("logs/klamm/cluster/topics.json");
    eventually("the topic is listed", || {
        let topics = std::fs::read_to_string(&topics).unwrap_or_default();
        topics.contains("orders").then_some(())
    });
    world.klamm(&["config", "set", "broker", "1", SELDOM]);
    let values: [&[u8]; 2] = [b"{\"id\": 1}", b"no JSON"];
    let produced = world.client().produce("orders", &batch(&values));
    assert_eq!(produced, Ok(archived));
    store.lose_answers("/tables/");
    let soon = "klamm.table.flush.ms=1000";
    world.klamm(&["config", "set", "topic", "orders", soon]);
    store.wait_until_lost();
    store.world.kill();
    let settings = settings_at(store.server.address);
    let new = World::start(&settings.each_ref().map(|(name, value)| (*name, &value[..])));
    let new = with_secret_of(new, &store.server);
    (store, new)
}

#[test]
fn rows_of_lost_records_stay_in_the_table_although_their_plan_is_incomplete() {
    let (_store, world) = lose_and_recover(0);
    let report = json_of(&world, &["recover", "--force"]);
    assert_eq!(report[0]["topic"], "orders");
    assert_eq!(world.client().produce("orders", &batch(&[b"2"])), Ok(2));
    world.klamm(&[
        "config",
        "set",
        "topic",
        "orders",
        "klamm.table.flush.ms=1000",
    ]);
    world.wait_for_rows("orders", 3);
    assert_eq!(world.query(false, COUNTS), ["2|2"]);
    world.klamm(&["archive", "verify", "orders"]);
}

#[test]
fn rows_of_lost_records_also_stay_when_their_topic_is_restored_again() {
    let (_store, world) = lose_and_recover(0);
    world.klamm(&["recover", "--force"]);
    world.klamm(&["topic", "delete", "orders"]);
    world.klamm(&["undelete", "orders"]);
    assert_eq!(world.query(false, COUNTS), ["1|1"]);
}

#[test]
fn a_file_with_archived_and_lost_records_is_moved_and_reported() {
    let (store, world) = lose_and_recover(10);
    let report = world.try_klamm(&["recover", "--force"]);
    let said = String::from_utf8_lossy(&report.stderr);
    assert!(report.status.success(), "{said}");
    let moved = find_all(&store.bucket.path().join("logs/klamm/lost"), ".parquet");
    let name = moved[0].file_name().expect("a file").to_string_lossy();
    assert!(said.contains(&*name), "{said}");
    world.says("moved a file of an interrupted plan out of its table");
    assert_eq!(world.client().produce("orders", &batch(&[b"2"])), Ok(12));
    world.klamm(&[
        "config",
        "set",
        "topic",
        "orders",
        "klamm.table.flush.ms=1000",
    ]);
    world.wait_for_rows("orders", 13);
    assert_eq!(world.query(false, COUNTS), ["11|11"]);
    world.klamm(&["archive", "verify", "orders"]);
}

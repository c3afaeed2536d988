//! Topics as tables: a real query engine reads the files of a real broker with the statement that
//! `klamm table ddl` prints.
//!
//! DuckDB is installed once into the target directory.

#[path = "../../tiering/s3/tests/bucket/proxy.rs"]
#[expect(clippy::unwrap_used, reason = "a test may panic")]
mod proxy;
#[path = "../../tiering/table/tests/engines/python.rs"]
#[expect(clippy::unwrap_used, reason = "a test may panic")]
mod python;

mod denied;
mod dropped;
mod interrupted;
mod json;
mod lost_plans;
mod places;
mod prefixes;
mod recovery;
mod registry;
mod shared_prefix;
mod transactions;
mod typed;
mod world;

use std::net::SocketAddr;

use crate::requests::batch;
use crate::s3_server::{ACCESS_KEY, S3Server, SECRET_KEY, settings_at};
use crate::support::{TempDir, eventually};
use crate::tables::proxy::Proxy;
use crate::tables::world::{TABLE, World};

const BATCHES: i64 = 30;
const RECORDS: i64 = 100;

/// The value of a record: JSON, but every hundredth value is truncated.
fn value(id: i64) -> String {
    match id % 100 {
        99 => format!("{{\"id\": {id}"),
        _ => format!(
            "{{\"id\": {id}, \"text\": \"{}\"}}",
            "x".repeat(id as usize % 50)
        ),
    }
}

/// Appends batches to two partitions alternately.
fn produce(world: &World, batches: std::ops::Range<i64>) {
    let mut client = world.client();
    for number in batches {
        let values = (0..RECORDS).map(|nth| value(number * RECORDS + nth));
        let values: Vec<_> = values.collect();
        let values: Vec<_> = values.iter().map(String::as_bytes).collect();
        let produced = client.try_produce("orders", (number % 2) as i32, &batch(&values));
        assert!(matches!(produced, Ok(Ok(_))), "{produced:?}");
    }
}

/// Checks that each record is either a row of the table or of the error table, exactly once.
fn check(world: &World) {
    let all = BATCHES * RECORDS;
    let rows = world.query(
        false,
        "SELECT concat_ws('|', count(*), count(DISTINCT (kafka_partition, kafka_offset)), \
         sum(json_extract(value, '$.id')::BIGINT), max(kafka_offset)) FROM orders",
    );
    let ids = (0..all).filter(|id| id % 100 != 99);
    let count = all * 99 / 100;
    let sum = ids.sum::<i64>();
    assert_eq!(rows, [format!("{count}|{count}|{sum}|{}", all / 2 - 2)]);
    let errors = world.query(
        true,
        "SELECT decode(kafka_value) AS text FROM orders_errors ORDER BY text",
    );
    let mut broken: Vec<_> = (0..all).filter(|id| id % 100 == 99).map(value).collect();
    broken.sort();
    assert_eq!(errors, broken);
}

#[test]
fn every_record_becomes_one_row_although_the_broker_is_killed() {
    let mut world = World::start(&[]);
    world.client().try_create_topic("orders", 2, &TABLE);
    for part in 0..3 {
        produce(&world, part * BATCHES / 3..(part + 1) * BATCHES / 3);
        world.kill_and_restart();
    }
    world.wait_for_rows("orders", BATCHES * RECORDS);
    check(&world);
}

#[test]
fn rows_appear_while_records_are_archived_continuously() {
    let world = World::start(&[]);
    world.client().try_create_topic("orders", 2, &TABLE);
    let mut next = 0;
    eventually("both partitions have rows", || {
        produce(&world, next..next + 2);
        next += 2;
        let partitions = world.partitions("orders");
        let mut ends = partitions
            .iter()
            .map(|partition| &partition["table"]["end"]);
        ends.all(|end| end.as_i64() > Some(0)).then_some(())
    });
}

/// Starts a broker that archives to the server, which it reaches at `address`.
fn with_bucket(server: &S3Server, address: SocketAddr) -> World {
    let settings = settings_at(address);
    let world = World::start(&settings.each_ref().map(|(name, value)| (*name, &value[..])));
    with_secret_of(world, server)
}

/// Gives DuckDB the credentials for the server's bucket.
fn with_secret_of(world: World, server: &S3Server) -> World {
    world.with_secret(format!(
        "CREATE SECRET (TYPE s3, KEY_ID '{ACCESS_KEY}', SECRET '{SECRET_KEY}', ENDPOINT '{}', URL_STYLE 'path', USE_SSL false, REGION 'us-east-1')",
        server.address
    ))
}

#[test]
fn every_record_becomes_one_row_although_the_store_loses_a_third_of_its_responses() {
    let bucket = TempDir::new();
    let server = S3Server::start(bucket.path(), &[]);
    let runtime = tokio::runtime::Runtime::new().expect("there are threads");
    let proxy = runtime.block_on(Proxy::start(server.address));
    let world = with_bucket(&server, proxy.address);
    proxy.lose_one_in(3, &["PUT "]);
    world.client().try_create_topic("orders", 2, &TABLE);
    produce(&world, 0..BATCHES);
    world.wait_for_rows("orders", BATCHES * RECORDS);
    assert!(proxy.lost() > 0);
    check(&world);
    world.klamm(&["archive", "verify", "orders"]);
}

#[test]
fn a_table_that_is_enabled_late_contains_records_that_were_deleted_from_disk() {
    let world = World::start(&[]);
    let archived = [
        ("remote.storage.enable", "true"),
        ("internal.segment.bytes", "10000"),
        ("local.retention.bytes", "0"),
    ];
    world.client().try_create_topic("orders", 2, &archived);
    produce(&world, 0..BATCHES);
    world.wait_until_gone("orders");
    world.klamm(&[
        "config",
        "set",
        "topic",
        "orders",
        "klamm.table.enable=true",
        "klamm.table.flush.ms=1000",
    ]);
    world.wait_for_rows("orders", BATCHES * RECORDS);
    check(&world);
}

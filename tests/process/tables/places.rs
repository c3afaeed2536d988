//! The statement for a table covers all its rows, even after settings have moved new files
//! elsewhere, and however old the rows are.

use klamm_model::record_batch::BatchBuilder;
use klamm_model::{RecordBatch, Timestamp};

use crate::requests::batch;
use crate::support::eventually;
use crate::tables::world::{TABLE, World};

/// 2020-01-01T00:00:00Z.
const LONG_AGO: Timestamp = Timestamp(1_577_836_800_000);

fn batch_of(time: Timestamp, count: usize) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for _ in 0..count {
        builder.append(time, None, Some(br#"{"kind": "a/b"}"#), &[]);
    }
    builder.build()
}

#[test]
fn rows_stay_in_the_table_after_its_prefix_changes() {
    let world = World::start(&[]);
    let mut client = world.client();
    assert_eq!(client.try_create_topic("orders", 1, &TABLE).0, 0);
    let prefixes = [
        "",
        "first/!{timestamp:yyyy/MM/dd/HH}/",
        "second/kind=!{partitionKeyFromQuery:kind}/",
    ];
    for (prefix, count) in prefixes.into_iter().zip(1..) {
        if !prefix.is_empty() {
            let setting = format!("klamm.table.prefix={prefix}");
            world.klamm(&["config", "set", "topic", "orders", &setting]);
        }
        let batch = batch_of(crate::requests::now(), 1);
        assert_eq!(client.produce("orders", &batch), Ok(count - 1));
        world.wait_for_rows("orders", count);
        let all = "SELECT concat_ws('|', count(*), count(DISTINCT kafka_offset)) FROM orders";
        assert_eq!(world.query(false, all), [format!("{count}|{count}")]);
    }
    let athena = world.klamm(&["table", "ddl", "orders", "--engine", "athena"]);
    for place in ["tables/orders/", "/first/'", "/second/'", "UNION ALL"] {
        assert!(athena.contains(place), "{place} is missing in\n{athena}");
    }
}

#[test]
fn the_date_range_covers_old_records_that_become_rows_late() {
    let world = World::start(&[]);
    let archived = [
        ("remote.storage.enable", "true"),
        ("internal.segment.bytes", "2000"),
        ("local.retention.bytes", "0"),
        ("retention.ms", "-1"),
    ];
    let mut client = world.client();
    assert_eq!(client.try_create_topic("orders", 1, &archived).0, 0);
    for _ in 0..60 {
        client
            .produce("orders", &batch_of(LONG_AGO, 10))
            .expect("it is taken");
    }
    world.wait_until_gone("orders");
    // The rows are written after the first statement was printed.
    let late = ["klamm.table.enable=true", "klamm.table.flush.ms=600000"];
    world.klamm(&["config", "set", "topic", "orders", late[0], late[1]]);
    let covers = || {
        let athena = world.klamm(&["table", "ddl", "orders", "--engine", "athena"]);
        athena.contains("'projection.dt.range' = '2019-12-25,NOW+1DAYS'")
    };
    assert!(covers());
    eventually("records that left the disk are rows", || {
        let end = world.partitions("orders")[0]["table"]["end"].as_i64();
        (end > Some(500)).then_some(())
    });
    assert!(covers());
    let days = "SELECT DISTINCT dt::VARCHAR FROM orders ORDER BY 1";
    assert_eq!(world.query(false, days)[0], "2020-01-01");
}

#[test]
fn rows_are_found_by_the_field_in_their_folder_as_it_was_written() {
    let world = World::start(&[]);
    let prefix = ("klamm.table.prefix", "lake/id=!{partitionKeyFromQuery:id}/");
    let topic = [&TABLE[..], &[prefix]].concat();
    assert_eq!(world.client().try_create_topic("orders", 1, &topic).0, 0);
    let values = [
        r#"{"id":327267367867168100000}"#,
        r#"{"id":327267367867168100001}"#,
        r#"{"id":"a","other":1e999}"#,
        r#"{"id":"b","other":"\ud800"}"#,
    ];
    let produced = world
        .client()
        .produce("orders", &batch(&values.map(str::as_bytes)));
    assert_eq!(produced, Ok(0));
    world.wait_for_rows("orders", 4);
    for (offset, id) in ["327267367867168100000", "327267367867168100001", "a"]
        .iter()
        .enumerate()
    {
        let query = format!("SELECT kafka_offset FROM orders WHERE id = '{id}'");
        assert_eq!(world.query(false, &query), [offset.to_string()], "{id}");
    }
    let errors = "SELECT kafka_offset FROM orders_errors";
    assert_eq!(world.query(true, errors), ["3"], "half of a surrogate pair");
}

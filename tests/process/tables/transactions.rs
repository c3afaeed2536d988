//! Topics with transactions: the table and the archive show committed records only.

use std::ops::Range;

use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use crate::requests::batch;
use crate::support::eventually;
use crate::tables::world::{TABLE, World};
use crate::transactional::{LIMIT, producer, values};

const TRANSACTIONS: i64 = 60;

/// Every third transaction is aborted.
fn is_committed(id: i64) -> bool {
    id % 3 != 0
}

/// Records of a transaction that stays open until another topic with the same settings has its rows.
const DELAYED: i64 = 20;

fn send(producer: &BaseProducer, ids: Range<i64>) {
    producer
        .begin_transaction()
        .expect("it is the first or the last has ended");
    for id in ids {
        let value = value(id);
        let record = BaseRecord::<(), str>::to("orders").payload(&value);
        producer.send(record.partition(0)).expect("there is room");
        // Together, they would not fit into a segment.
        producer.flush(LIMIT).expect("it is acknowledged");
    }
}

fn value(id: i64) -> String {
    let padding = "x".repeat(1_000);
    format!("{{\"id\": {id}, \"text\": \"{padding}\"}}")
}

#[test]
fn only_committed_records_become_rows_and_are_read_from_the_archive() {
    let world = World::start(&[]);
    let archived = [
        ("internal.segment.bytes", "10000"),
        ("local.retention.bytes", "0"),
    ];
    let settings = [&TABLE[..], &archived].concat();
    let mut client = world.client();
    for topic in ["orders", "others"] {
        assert_eq!(client.try_create_topic(topic, 1, &settings).0, 0);
    }
    let ports = [world.port()];
    let producer = producer(&ports, "t");
    for id in 0..TRANSACTIONS {
        send(&producer, id..id + 1);
        match is_committed(id) {
            true => producer.commit_transaction(LIMIT),
            false => producer.abort_transaction(LIMIT),
        }
        .expect("it ends");
    }
    send(&producer, TRANSACTIONS..TRANSACTIONS + DELAYED);
    for id in 0..DELAYED {
        let others = batch(&[value(id).as_bytes()]);
        client.produce("others", &others).expect("it is appended");
    }
    world.wait_for_rows("others", DELAYED);
    producer.abort_transaction(LIMIT).expect("it ends");
    // Each transaction has a marker.
    let end = 2 * TRANSACTIONS + DELAYED + 1;
    world.wait_for_rows("orders", end);
    let rows = world.query(
        false,
        "SELECT json_extract(value, '$.id') FROM orders ORDER BY kafka_offset",
    );
    let committed = (0..TRANSACTIONS).filter(|id| is_committed(*id));
    assert_eq!(rows, committed.map(|id| id.to_string()).collect::<Vec<_>>());

    eventually("most records leave the disk", || {
        let partition = &world.partitions("orders")[0];
        (partition["local_start"].as_i64() > Some(end - DELAYED / 2)).then_some(())
    });
    let read = |isolation| values(&ports, "orders", isolation).len() as i64;
    assert_eq!(read("read_committed"), TRANSACTIONS * 2 / 3);
    assert_eq!(read("read_uncommitted"), TRANSACTIONS + DELAYED);
}

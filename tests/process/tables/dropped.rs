//! A nearly full disk makes the broker delete records before they are archived.

use std::collections::BTreeSet;

use crate::support::eventually;
use crate::tables::interrupted::ProxiedBroker;
use crate::tables::recovery::produce;
use crate::tables::world::TABLE;

const ARCHIVED: i64 = 500;
const ALL: i64 = 1500;

/// Sets the disk usage from which an archive has an effect on the disk.
fn set_limits(store: &ProxiedBroker, limits: [(&str, &str); 3]) {
    for (name, percent) in limits {
        let key = format!("klamm.archive.disk.{name}.percent");
        let altered = store.world.client().alter(4, "", &key, Some(percent));
        assert_eq!(altered, 0, "{key}");
    }
}

#[test]
fn dropped_records_leave_a_gap_and_the_archive_keeps_all_others() {
    let mut store = ProxiedBroker::start(&[]);
    let drops = [
        ("klamm.archive.full.policy", "drop-oldest"),
        ("internal.segment.bytes", "2000"),
    ];
    let settings = [&TABLE[..], &drops].concat();
    let created = store
        .world
        .client()
        .try_create_topic("orders", 1, &settings);
    assert_eq!(created.0, 0);
    produce(&store.world, 0..ARCHIVED);
    store.world.wait_for_rows("orders", ARCHIVED);
    let is_archived_to = |store: &ProxiedBroker, end| {
        let partitions = store.world.partitions("orders");
        (partitions[0]["log"]["end"].as_i64() == Some(end)).then_some(())
    };
    eventually("all is archived", || is_archived_to(&store, ARCHIVED));

    store.proxy.deny(&["PUT "]);
    produce(&store.world, ARCHIVED..ALL);
    // Every disk is fuller than this.
    set_limits(&store, [("tight", "1"), ("slow", "1"), ("full", "1")]);
    let local_start = |store: &ProxiedBroker| {
        let partitions = store.world.partitions("orders");
        partitions[0]["local_start"].as_i64().expect("an offset")
    };
    eventually("records are dropped", || {
        (local_start(&store) > ARCHIVED + 100).then_some(())
    });
    set_limits(&store, [("full", "95"), ("slow", "90"), ("tight", "80")]);
    let mut client = store.world.client();
    assert_eq!(client.log_start("orders", 0), 0);
    let fetched = client.fetch("orders", 0, ARCHIVED + 10);
    assert_eq!(fetched.error, 0);
    assert!(fetched.records[0].offset > ARCHIVED + 100);

    store.lose_nothing();
    eventually("the rest is archived", || is_archived_to(&store, ALL));
    store.world.wait_for_rows("orders", ALL);
    let offsets = |store: &ProxiedBroker| -> Vec<i64> {
        let read = store.world.client().read_all("orders", 0);
        read.iter().map(|record| record.offset).collect()
    };
    let left = offsets(&store);
    let after_gap = left[ARCHIVED as usize];
    let expected: Vec<_> = (0..ARCHIVED).chain(after_gap..ALL).collect();
    assert_eq!(left, expected);
    store.world.klamm(&["archive", "verify", "orders"]);
    // Some dropped records may have become rows before.
    let rows = store.world.query(false, "SELECT kafka_offset FROM orders");
    let rows: BTreeSet<i64> = rows.iter().map(|row| row.parse().expect("one")).collect();
    assert!(left.iter().all(|offset| rows.contains(offset)));
    store.world.kill_and_restart();
    // A broker serves clients before it has reached its archive. Consumers retry its errors.
    eventually("the archive is available", || {
        let fetched = store.world.client().fetch("orders", 0, 0);
        (fetched.error == 0).then_some(())
    });
    assert_eq!(offsets(&store), left);
}

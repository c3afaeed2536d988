//! A table prefix that contains the files of an earlier topic.

use crate::requests::batch;
use crate::support::eventually;
use crate::tables::world::{TABLE, World};

#[test]
fn rows_of_a_deleted_topic_are_not_in_the_next_topics_table() {
    let world = World::start(&[]);
    let prefix = ("klamm.table.prefix", "lake/orders/!{timestamp:yyyy}/");
    let topic = [&TABLE[..], &[prefix]].concat();
    assert_eq!(world.client().try_create_topic("orders", 1, &topic).0, 0);
    assert_eq!(
        world.client().produce("orders", &batch(&[b"\"old\""])),
        Ok(0)
    );
    world.wait_for_rows("orders", 1);
    let values = "SELECT value FROM orders";
    assert_eq!(world.query(false, values), ["\"old\""]);

    world.klamm(&["topic", "delete", "orders"]);
    eventually("the name is free", || {
        let created = world.client().try_create_topic("orders", 1, &topic);
        (created.0 == 0).then_some(())
    });
    assert_eq!(
        world.client().produce("orders", &batch(&[b"\"new\""])),
        Ok(0)
    );
    eventually("the status explains why there are no rows", || {
        let partitions = world.partitions("orders");
        let trouble = partitions.first()?["table"]["trouble"].as_str()?.to_owned();
        trouble.contains("set another prefix").then_some(())
    });
    let refused = world.try_klamm(&["table", "ddl", "orders", "--engine", "duckdb"]);
    assert!(
        !refused.status.success(),
        "the table would contain rows of the old topic"
    );
    let other = "klamm.table.prefix=lake/orders-2/!{timestamp:yyyy}/";
    world.klamm(&["config", "set", "topic", "orders", other]);
    world.wait_for_rows("orders", 1);
    assert_eq!(world.query(false, values), ["\"new\""]);
}

//! Tables with a column for each field of the value.

use serde_json::Value;

use crate::requests::batch;
use crate::support::eventually;
use crate::tables::registry::Registry;
use crate::tables::world::{TABLE, World};

pub(crate) const FIRST: &str =
    r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}"#;
const SECOND: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "long"}, {"name": "text", "type": "string"}]}"#;

pub(crate) const LATE: &str =
    r#"{"type": "record", "name": "Order", "fields": [{"name": "late", "type": "int"}]}"#;

/// An Avro value with its schema ID: a small number, and a text of two letters unless `text` is
/// empty.
pub(crate) fn avro(schema: u8, id: u8, text: &[u8]) -> Vec<u8> {
    let length = [4];
    let length: &[u8] = if text.is_empty() { &[] } else { &length };
    [&[0, 0, 0, 0, schema, id * 2], length, text].concat()
}

#[test]
fn an_unavailable_registry_causes_no_errors_and_columns_follow_its_schemas() {
    let registry = Registry::start([(1, FIRST), (2, SECOND)].into());
    let url = format!("http://{}", registry.address);
    let world = World::start(&[("klamm.schema.registry.url", &url)]);
    let topic = [&TABLE[..], &[("klamm.table.value.format", "avro")]].concat();
    let mut client = world.client();
    assert_eq!(client.try_create_topic("orders", 2, &topic).0, 0);
    // Each partition detects the new columns independently.
    for partition in 0..2 {
        let values = [avro(1, 1, b""), avro(1, 2, b"")];
        let values = values.each_ref().map(Vec::as_slice);
        let produced = client.try_produce("orders", partition, &batch(&values));
        assert!(matches!(produced, Ok(Ok(0))), "{produced:?}");
    }
    eventually("the status explains why there are no rows", || {
        let partitions = world.partitions("orders");
        let trouble = partitions[0]["table"]["trouble"].as_str()?.to_owned();
        trouble
            .contains("the schema registry answers with 500")
            .then_some(())
    });
    registry.recover();
    world.wait_for_rows("orders", 4);

    let values = [avro(2, 3, b"ab"), avro(9, 4, b""), b"none".to_vec()];
    let values = values.each_ref().map(Vec::as_slice);
    let produced = client.try_produce("orders", 1, &batch(&values));
    assert!(matches!(produced, Ok(Ok(2))), "{produced:?}");
    world.wait_for_rows("orders", 7);
    let query = "SELECT concat_ws('|', kafka_partition, id, text) FROM orders ORDER BY kafka_partition, kafka_offset";
    assert_eq!(
        world.query(false, query),
        ["0|1", "0|2", "1|1", "1|2", "1|3|ab"]
    );
    let errors = "SELECT error_code FROM orders_errors ORDER BY kafka_offset";
    assert_eq!(
        world.query(true, errors),
        ["unknown_schema", "no_schema_id"]
    );

    // This schema is registered late, and has a new column.
    registry.learn(9, LATE);
    for redriven in [1, 0] {
        let report = world.klamm(&["table", "redrive", "orders", "--output", "json"]);
        let reports = report.lines().map(serde_json::from_str);
        let reports: Vec<Value> = reports.collect::<Result<_, _>>().expect("JSON");
        let counts = (&reports[1]["redriven"], &reports[1]["left"]);
        assert_eq!(counts, (&redriven.into(), &1.into()));
    }
    let late = "SELECT concat_ws('|', late, kafka_offset, id IS NULL) FROM orders WHERE late = 4";
    assert_eq!(world.query(false, late), ["4|3|true"]);
    assert_eq!(world.query(true, errors), ["no_schema_id"]);
    let verified = world.klamm(&["archive", "verify", "orders", "--output", "json"]);
    assert!(verified.contains("rows=4 errors=1 "), "{verified}");
}

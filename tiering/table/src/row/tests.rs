use bytes::Bytes;
use klamm_decoding::{Edition, JsonSchema, RowRules};
use klamm_model::{Offset, Timestamp};
use serde_json::json;

use super::*;
use crate::config::ValueFormat;
use crate::current::CurrentRules;

fn record(key: Option<&[u8]>, value: Option<&str>) -> Record {
    Record {
        offset: Offset::ZERO,
        timestamp: Timestamp(0),
        key: key.map(Bytes::copy_from_slice),
        value: value.map(|value| value.to_owned().into()),
        headers: Vec::new(),
    }
}

/// A converter whose table has the columns for this record. Every id stands for the Avro type `long`.
fn settled(config: &TableConfig, record: &Record) -> RowConverter {
    let mut schema = TableSchema::default().with_rules(RowRules::Lenient(Edition::Level22));
    loop {
        let mut converter = RowConverter::new(config, schema);
        while let Some(wanted) = converter.wanted(record) {
            let long = RegisteredSchema {
                schema: r#""long""#.to_owned(),
                ..RegisteredSchema::default()
            };
            converter.learn(wanted, Some(&long));
        }
        drop(converter.convert(record));
        match converter.payload.changed() {
            Some(changed) => schema = changed.clone(),
            None => return converter,
        }
    }
}

/// The text in a column of a record's row, or the code of its error.
fn cell(config: &TableConfig, record: &Record, name: &str) -> String {
    let mut converter = settled(config, record);
    let values = match converter.convert(record) {
        Ok(values) => values,
        Err(fault) => return fault.as_last_error(Offset::ZERO, Timestamp(0)).code,
    };
    assert_eq!(values.len(), converter.columns().len());
    match &values[converter
        .columns()
        .iter()
        .position(|column| column.name == name)
        .unwrap()]
    {
        Value::Bytes(text) => String::from_utf8(text.to_vec()).unwrap(),
        other => format!("{other:?}"),
    }
}

fn with_schema(properties: serde_json::Value) -> ValueFormat {
    ValueFormat::JsonSchema(
        JsonSchema::parse(&json!({"type": "object", "properties": properties}).to_string()).ok(),
    )
}

#[test]
fn a_decoded_key_is_the_same_in_json_and_in_avro() {
    let config = TableConfig {
        decodes_keys: true,
        current: CurrentRules::parse("", "", true).ok(),
        ..TableConfig::default()
    };
    let key_of = |key| cell(&config, &record(key, Some("{}")), "kafka_key_json");
    assert_eq!(key_of(Some(b" 7.0")), "7");
    assert_eq!(key_of(Some(b"\0\0\0\0\x01\x0e")), "7");
    assert_eq!(key_of(Some(b"seven")), "key_not_decodable");
    assert_eq!(key_of(Some(b"null")), "no_key");
    assert_eq!(key_of(None), "no_key");
}

#[test]
fn identity_columns_take_the_place_of_the_key() {
    let config = TableConfig {
        value: with_schema(json!({"id": {"type": "string"}})),
        current: CurrentRules::parse("id", "", false).ok(),
        ..TableConfig::default()
    };
    assert_eq!(
        cell(&config, &record(None, Some(r#"{"id": "a"}"#)), "id"),
        "a"
    );
    assert_eq!(
        cell(&config, &record(Some(b"k"), Some("{}")), "id"),
        "no_key"
    );
    assert_eq!(config.check_current(), Ok(()));
    let misspelled = TableConfig {
        current: CurrentRules::parse("Id", "", false).ok(),
        ..config
    };
    assert!(misspelled.check_current().is_err());
}

#[test]
fn an_event_names_its_operation_and_its_unchanged_columns() {
    let config = TableConfig {
        value: ValueFormat::ConnectJson,
        has_debezium_events: true,
        current: CurrentRules::parse("", "", false).ok(),
        ..TableConfig::default()
    };
    let event = |operation: &str| {
        let text = |name: &str| json!({"field": name, "type": "string"});
        let row = |name: &str| json!({"field": name, "type": "struct", "fields": [text("cdc_op"), text("Notes")]});
        let schema = json!({"type": "struct", "fields": [row("before"), row("after"), text("source"), text("op")]});
        let after = json!({"cdc_op": "own", "Notes": "__debezium_unavailable_value"});
        json!({"schema": schema, "payload": {"after": after, "op": operation}}).to_string()
    };
    let update = record(Some(b"k"), Some(&event("u")));
    let cells =
        ["cdc_op", "cdc_op_", "notes", "cdc_unchanged"].map(|name| cell(&config, &update, name));
    assert_eq!(cells, ["own", "u", "Null", r#"{"notes":1001}"#]);
    assert_eq!(
        cell(&config, &record(None, Some(&event("t"))), "notes"),
        "truncate"
    );

    let mut converter = settled(&config, &update);
    let tombstone = converter.convert(&record(Some(b"k"), None)).unwrap();
    assert_eq!(tombstone, vec![Value::Null; converter.columns().len()]);
}

#[test]
fn the_fields_that_go_to_the_rest_are_counted_by_their_paths() {
    let device = json!({"type": "object", "properties": {"id": {"type": "integer"}}});
    let config = TableConfig {
        value: with_schema(json!({"device": device})),
        ..TableConfig::default()
    };
    let mut converter = settled(&config, &record(None, Some("{}")));
    for value in [
        r#"{"device": {"id": 0.5}, "new": 1}"#,
        r#"{"device": {"id": 1}, "new": 2}"#,
    ] {
        converter.convert(&record(None, Some(value))).unwrap();
    }
    assert_eq!(
        converter.rest_fields.by_frequency(),
        [("new", 2), ("device.id", 1)]
    );
}

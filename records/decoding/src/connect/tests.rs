use bytes::Bytes;
use serde_json::{Value as Json, json};

use crate::{
    ColumnKind, ConnectValue, EarlierColumns, Edition, Envelope, NotDecoded, ParsedSchema,
    RegisteredSchema, RowChange, RowRules, SchemaKind, Value, ValueType,
};

const RULES: RowRules = RowRules::Lenient(Edition::Level22);

fn decode(schema: &Json, payload: &Json) -> Result<(ValueType, Value), NotDecoded> {
    let value = ConnectValue::of(
        &json!({"schema": schema, "payload": payload})
            .to_string()
            .into(),
    )?;
    let value_type = ValueType::connect_json(&value.schema, RULES)?;
    let decoded = value_type.decode(value.payload, &mut 0)?;
    Ok((value_type, decoded))
}

fn text(text: &'static str) -> Value {
    Value::Bytes(text.into())
}

#[track_caller]
fn check(mut field: Json, payload: Json, kind: ColumnKind, expected: Value) {
    field["field"] = "a".into();
    let (value_type, value) = decode(
        &json!({"type": "struct", "fields": [field]}),
        &json!({"a": payload}),
    )
    .unwrap();
    assert_eq!(value_type.columns()[0].kind, kind);
    assert_eq!(value, Value::Struct(vec![expected]));
}

#[test]
fn the_name_of_a_schema_decides_the_type() {
    use ColumnKind::{BigInt, Date, Text, Timestamp};
    let time =
        |base: &str, name: &str| json!({"type": base, "name": format!("io.debezium.time.{name}")});
    check(time("int32", "Date"), json!(2), Date, Value::Int(2));
    check(time("int32", "Time"), json!(2), BigInt, Value::BigInt(2000));
    check(
        time("int64", "Timestamp"),
        json!(2),
        Timestamp,
        Value::BigInt(2000),
    );
    check(
        time("int64", "NanoTimestamp"),
        json!(2999),
        Timestamp,
        Value::BigInt(2),
    );
    check(
        time("string", "ZonedTimestamp"),
        json!("1970-01-01T01:00:01+01:00"),
        Timestamp,
        Value::BigInt(1_000_000),
    );
    check(time("string", "Unknown"), json!("soon"), Text, text("soon"));
    // The name belongs to another base type.
    check(time("string", "Date"), json!("soon"), Text, text("soon"));
}

#[test]
fn infinity_is_null() {
    let zoned = json!({"type": "string", "name": "io.debezium.time.ZonedTimestamp"});
    check(zoned, json!("infinity"), ColumnKind::Timestamp, Value::Null);
    let micros = json!({"type": "int64", "name": "io.debezium.time.MicroTimestamp"});
    check(
        micros,
        json!(9_223_372_036_825_200_000_i64),
        ColumnKind::Timestamp,
        Value::Null,
    );
}

#[test]
fn decimals_keep_their_digits() {
    let decimal = |precision: &str| {
        let parameters = json!({"scale": "2", "connect.decimal.precision": precision});
        json!({"type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": parameters})
    };
    let kind = ColumnKind::Decimal {
        precision: 10,
        scale: 2,
    };
    check(
        decimal("10"),
        json!("B88="),
        kind.clone(),
        Value::Decimal(1999),
    );
    check(decimal("10"), json!(-19.99), kind, Value::Decimal(-1999));
    check(
        decimal("50"),
        json!("B88="),
        ColumnKind::Text,
        text("19.99"),
    );
    let fields = json!([{"field": "scale", "type": "int32"}, {"field": "value", "type": "bytes"}]);
    let variable = json!({"type": "struct", "name": "io.debezium.data.VariableScaleDecimal", "fields": fields});
    check(
        variable,
        json!({"scale": 3, "value": "B88="}),
        ColumnKind::Text,
        text("1.999"),
    );
}

#[test]
fn values_that_do_not_fit_their_schema_are_refused() {
    let schema = json!({"type": "struct", "fields": [{"field": "a", "type": "int32"}]});
    for payload in [
        json!({"a": "1"}),
        json!({"a": 1_i64 << 40}),
        json!({"b": 1}),
        json!(null),
        json!([1]),
    ] {
        assert!(
            matches!(decode(&schema, &payload), Err(NotDecoded::NotDecodable(_))),
            "{payload}"
        );
    }
    assert!(matches!(
        decode(&json!({"type": "long"}), &json!(1)),
        Err(NotDecoded::UnusableSchema(_))
    ));
    assert_eq!(
        ConnectValue::of(&r#"{"a": 1}"#.into()),
        Err(NotDecoded::NoConnectSchema)
    );
}

fn open(column: &Json, event: &Json) -> Result<RowChange, NotDecoded> {
    let mut column = column.clone();
    column["field"] = "a".into();
    let row = |name: &str| json!({"field": name, "type": "struct", "fields": [column]});
    let plain = |name: &str| json!({"field": name, "type": "string"});
    let schema = json!({"type": "struct", "fields": [row("before"), row("after"), plain("source"), plain("op")]});
    let (value_type, value) = decode(&schema, event)?;
    Envelope::of(&value_type.columns())?.open(value)
}

#[test]
fn an_event_gives_the_row_after_the_change_unless_it_deletes_it() {
    let row_of = |operation: &str| {
        let event = json!({"before": {"a": "old"}, "after": {"a": "new"}, "op": operation});
        open(&json!({"type": "string"}), &event).map(|mut change| change.values.swap_remove(0))
    };
    assert_eq!(
        ["r", "c", "u"].map(row_of),
        [(); 3].map(|()| Ok(text("new")))
    );
    assert_eq!(row_of("d"), Ok(text("old")));
    assert_eq!(row_of("t"), Err(NotDecoded::Truncation));
    assert_eq!(row_of("m"), Err(NotDecoded::NoChangeEvent));
}

#[test]
fn placeholders_of_all_types_are_unchanged_values() {
    let word = "__debezium_unavailable_value";
    let string = json!({"type": "string"});
    let list = |items: &str| json!({"type": "array", "items": {"type": items}});
    for (column, placeholder) in [
        (string.clone(), json!(word)),
        (string.clone(), json!(json!({word: word}).to_string())),
        (
            json!({"type": "bytes"}),
            json!("X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="),
        ),
        (list("string"), json!([word])),
        (list("int32"), json!(word.as_bytes())),
        (list("int64"), json!(word.as_bytes())),
        (
            json!({"type": "map", "keys": string, "values": string}),
            json!({word: word}),
        ),
    ] {
        let change = open(&column, &json!({"after": {"a": placeholder}, "op": "u"})).unwrap();
        assert_eq!(
            (&change.unchanged[..], &change.values[0]),
            (&[0][..], &Value::Null),
            "{column}"
        );
    }
}

#[test]
fn avro_has_the_names_as_attributes_also_in_a_type_that_is_used_again() {
    let date = json!({"type": "int", "connect.name": "io.debezium.time.Date"});
    let row = json!({"type": "record", "name": "Value", "fields": [{"name": "on", "type": ["null", date]}]});
    let fields = json!([{"name": "before", "type": ["null", row]}, {"name": "after", "type": ["null", "shop.Value"]}]);
    let schema = RegisteredSchema {
        schema:
            json!({"type": "record", "name": "Envelope", "namespace": "shop", "fields": fields})
                .to_string(),
        ..RegisteredSchema::default()
    };
    let parsed = ParsedSchema::parse(SchemaKind::Avro, &schema, RULES)
        .unwrap()
        .with_connect_types(&schema);
    let value_type = parsed
        .value_type(&[], RULES, &EarlierColumns::default())
        .unwrap();
    let ColumnKind::Struct(after) = &value_type.columns()[1].kind else {
        panic!("the row is a struct");
    };
    assert_eq!(after[0].kind, ColumnKind::Date);
    let expected = Value::Struct(vec![Value::Null, Value::Struct(vec![Value::Int(3)])]);
    assert_eq!(
        value_type.decode(Bytes::from_static(&[0, 2, 2, 6]), &mut 0),
        Ok(expected)
    );
}

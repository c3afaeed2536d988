use super::*;

const ORDER: &str = r#"{"type": "record", "name": "Order", "namespace": "shop", "fields": [
    {"name": "id", "type": "long"},
    {"name": "name", "type": ["null", "string"]},
    {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2}},
    {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["NEW", "DONE"]}},
    {"name": "before", "type": "State"},
    {"name": "tags", "type": {"type": "map", "values": "int"}},
    {"name": "other", "type": ["int", "null", "string"]}]}"#;

/// Decodes the value of a record into the columns of its schema.
fn order(bytes: &[u8]) -> Result<Value, String> {
    AvroType::parse(ORDER, &[])
        .unwrap()
        .decode(Bytes::copy_from_slice(bytes), &mut strict())
}

fn strict() -> TimeRange {
    TimeRange::new(RowRules::Strict(Edition::Level11))
}

fn text(text: &'static str) -> Value {
    Value::Bytes(Bytes::from_static(text.as_bytes()))
}

const BYTES: &[u8] = b"\x0e\x02\x04ab\x04\xff\x00\x02\x00\x01\x04\x02k\x05\x00\x04\x02z";

#[test]
fn records_are_decoded_by_their_schema() {
    let entry = Value::Struct(vec![text("k"), Value::Int(-3)]);
    let expected = vec![
        Value::BigInt(7),
        text("ab"),
        Value::Decimal(-256),
        text("DONE"),
        text("NEW"),
        Value::List(vec![entry]),
        Value::Struct(vec![Value::Null, text("z")]),
    ];
    assert_eq!(order(BYTES), Ok(Value::Struct(expected)));
}

#[test]
fn damaged_values_cause_errors_but_no_panic() {
    for cut in 0..BYTES.len() {
        assert!(order(&BYTES[..cut]).is_err(), "cut at {cut}");
    }
    assert!(order(&[BYTES, &[0]].concat()).is_err());
    for bit in 0..BYTES.len() * 8 {
        let mut damaged = BYTES.to_vec();
        damaged[bit / 8] ^= 1 << (bit % 8);
        let _ = order(&damaged);
    }
}

#[test]
fn a_few_bytes_cannot_decode_into_too_many_values() {
    let nulls = AvroType::parse(r#"{"type": "array", "items": "null"}"#, &[]).unwrap();
    let many = Bytes::from_static(b"\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01");
    assert!(nulls.decode(many, &mut strict()).is_err());
    // Each type occurs twice in the next one, which makes 2^30 types in all.
    let mut fields = r#"{"type": "record", "name": "T0", "fields": []}"#.to_owned();
    for level in 1..30 {
        let before = format!("T{}", level - 1);
        fields = format!(
            r#"{{"type": "record", "name": "T{level}", "fields": [{{"name": "a", "type": {fields}}}, {{"name": "b", "type": "{before}"}}]}}"#
        );
    }
    assert!(
        AvroType::parse(&fields, &[])
            .unwrap_err()
            .contains("more than")
    );
}

#[test]
fn unknown_and_recursive_names_are_refused() {
    let state = r#"{"type": "fixed", "name": "a.Id", "size": 16, "logicalType": "uuid"}"#;
    let uses = r#"{"type": "record", "name": "a.B", "fields": [{"name": "id", "type": "Id"}]}"#;
    let known = AvroType::parse(uses, &[state]).unwrap();
    let id = known.decode(Bytes::from_static(&[0xab; 16]), &mut strict());
    assert_eq!(
        id,
        Ok(Value::Struct(vec![text(
            "abababab-abab-abab-abab-abababababab"
        )]))
    );
    assert!(
        AvroType::parse(uses, &[])
            .unwrap_err()
            .contains("no type a.Id")
    );
    let itself =
        r#"{"type": "record", "name": "A", "fields": [{"name": "a", "type": ["null", "A"]}]}"#;
    assert!(
        AvroType::parse(itself, &[])
            .unwrap_err()
            .contains("contains itself")
    );
    assert_eq!(
        AvroType::parse("\"long\"", &[]),
        AvroType::parse("long", &[])
    );
}

use klamm_model::{Offset, Timestamp};
use klamm_schema::{Edition, JsonSchema, RowRules};
use proptest::prelude::*;

use super::*;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

fn record(value: impl Into<Bytes>) -> Record {
    Record {
        offset: Offset::ZERO,
        timestamp: Timestamp(0),
        key: None,
        value: Some(value.into()),
        headers: Vec::new(),
    }
}

fn framed(id: i32, value: &[u8]) -> Record {
    record([&[0][..], &id.to_be_bytes(), value].concat())
}

fn avro(fields: &str) -> RegisteredSchema {
    RegisteredSchema {
        schema: format!(r#"{{"type": "record", "name": "A", "fields": [{fields}]}}"#),
        references: Vec::new(),
    }
}

const NUMBER: &str = r#"{"name": "a", "type": "int"}"#;
const WIDER: &str = r#"{"name": "b", "type": "string"}, {"name": "a", "type": "long"}"#;

#[test]
fn a_plan_keeps_its_columns_until_new_ones_are_agreed() {
    let mut first = Typed::new(&ValueFormat::Avro, TableSchema::default());
    let value = framed(1, b"\x04");
    assert_eq!(first.wanted(&value), Some(SchemaId::Number(1)));
    first.learn(SchemaId::Number(1), Some(&avro(NUMBER)));
    assert_eq!(first.wanted(&value), None);
    first.decode(&value).unwrap();
    let schema = first.changed().unwrap().clone();
    assert_eq!(schema.version(), 1);

    let mut second = Typed::new(&ValueFormat::Avro, schema);
    second.learn(SchemaId::Number(1), Some(&avro(NUMBER)));
    assert_eq!(second.decode(&value), Ok(vec![Value::Int(2)]));
    let tombstone = Record {
        value: None,
        ..value.clone()
    };
    assert_eq!(second.decode(&tombstone), Ok(vec![Value::Null]));
    assert_eq!(second.changed(), None);
    second.learn(SchemaId::Number(2), Some(&avro(WIDER)));
    second.decode(&framed(2, b"\x02x\x04")).unwrap();
    let schema = second.changed().unwrap().clone();

    let mut third = Typed::new(&ValueFormat::Avro, schema);
    third.learn(SchemaId::Number(1), Some(&avro(NUMBER)));
    third.learn(SchemaId::Number(2), Some(&avro(WIDER)));
    let old = third.decode(&value);
    assert_eq!(old, Ok(vec![Value::BigInt(2), Value::Null]));
    let new = third.decode(&framed(2, b"\x02x\x04"));
    assert_eq!(new, Ok(vec![Value::BigInt(2), Value::Bytes("x".into())]));
    assert_eq!(third.changed(), None);
}

#[test]
fn values_without_a_usable_schema_are_faults() {
    let mut typed = Typed::new(&ValueFormat::Avro, TableSchema::default());
    typed.learn(SchemaId::Number(1), None);
    typed.learn(SchemaId::Number(2), Some(&RegisteredSchema::default()));
    let mut check = |value: Record, expected: &str| {
        let fault = typed.decode(&value).unwrap_err().to_string();
        assert!(fault.contains(expected), "{fault}");
    };
    check(framed(1, b"x"), "no schema of the id 1");
    check(framed(2, b"x"), "cannot be used");
    check(record("{}"), "no id");
    check(record("\x01\0\0\0\x01"), "no id");
}

#[test]
fn one_schema_may_apply_to_all_values() {
    let schema = r#"{"properties": {"a": {"type": "integer"}}, "additionalProperties": false}"#;
    let format = ValueFormat::JsonSchema(Some(JsonSchema::parse(schema).unwrap()));
    let typed = Typed::new(&format, TableSchema::default());
    let mut typed = Typed::new(&format, typed.changed().unwrap().clone());
    let value = record(r#"{"a": 1}"#);
    assert_eq!(typed.wanted(&value), None);
    assert_eq!(typed.decode(&value), Ok(vec![Value::BigInt(1)]));
}

#[test]
fn rows_keep_their_columns_if_the_format_changes() {
    let schema = r#"{"properties": {"value": {"type": "number"}}, "additionalProperties": false}"#;
    let schema = JsonSchema::parse(schema).unwrap();
    let mut table = TableSchema::default().with_rules(RowRules::Strict(Edition::Level7));
    let mut check = |format: ValueFormat, value: &str, expected: &[Value]| {
        if let Some(changed) = Typed::new(&format, table.clone()).changed() {
            table = changed.clone();
        }
        let found = Typed::new(&format, table.clone()).decode(&record(value.to_owned()));
        assert_eq!(found, Ok(expected.to_vec()), "{format:?}");
    };
    let text = Value::Bytes(Bytes::from_static(b"{}"));
    check(ValueFormat::Json, "{}", std::slice::from_ref(&text));
    let number = [Value::Null, Value::Double(1.5)];
    check(
        ValueFormat::JsonSchema(Some(schema)),
        r#"{"value": 1.5}"#,
        &number,
    );
    check(
        ValueFormat::Raw,
        "{}",
        &[Value::Null, Value::Null, text.clone()],
    );
    check(ValueFormat::Json, "{}", &[text, Value::Null, Value::Null]);
}

/// Returns a decoder with the columns that the record needs, after learning its schema.
fn settled(format: &ValueFormat, rules: RowRules, schema: &str, record: &Record) -> Typed {
    let mut needed = TableSchema::default().with_rules(rules);
    loop {
        let mut typed = Typed::new(format, needed.clone());
        while let Some(id) = typed.wanted(record) {
            let schema = RegisteredSchema {
                schema: schema.to_owned(),
                references: Vec::new(),
            };
            typed.learn(id, Some(&schema));
        }
        let _ = typed.decode(record);
        match typed.changed() {
            Some(changed) => needed = changed.clone(),
            None => return typed,
        }
    }
}

#[test]
fn a_value_of_type_bytes_has_no_length() {
    let value = framed(1, b"\x04any");
    for schema in ["\"bytes\"", "bytes", r#"{"type": "bytes"}"#] {
        let mut typed = settled(
            &ValueFormat::Avro,
            RowRules::Strict(Edition::Level7),
            schema,
            &value,
        );
        let expected = Value::Bytes(Bytes::from_static(b"\x04any"));
        assert_eq!(typed.decode(&value), Ok(vec![expected]), "{schema}");
    }
}

#[test]
fn the_schema_id_may_be_in_a_header() {
    let guid = [&[1][..], &[0xab; 16]].concat();
    let mut value = record(Bytes::from_static(b"\x04"));
    value.headers.push(klamm_model::record_batch::Header {
        key: "__value_schema_id".to_owned(),
        value: Some(guid.into()),
    });
    let schema = avro(NUMBER).schema;
    let mut typed = settled(
        &ValueFormat::Avro,
        RowRules::Strict(Edition::Level7),
        &schema,
        &value,
    );
    assert_eq!(typed.decode(&value), Ok(vec![Value::Int(2)]));
    let old = Typed::new(&ValueFormat::Avro, TableSchema::default());
    assert_eq!(
        old.wanted(&value),
        None,
        "older brokers did not read this header"
    );
}

#[test]
fn mismatched_fields_are_counted() {
    let schema = r#"{"properties": {"a": {"type": "integer"}}, "additionalProperties": false}"#;
    let value = framed(1, br#"{"a": "x"}"#);
    let format = ValueFormat::JsonSchema(None);
    let mut typed = settled(&format, RowRules::Lenient(Edition::Level7), schema, &value);
    let before = typed.mismatches();
    let rest = Value::Bytes(Bytes::from_static(br#"{"a":"x"}"#));
    assert_eq!(typed.decode(&value), Ok(vec![Value::Null, rest]));
    assert_eq!(typed.mismatches() - before, 1);
    let mut strict = settled(&format, RowRules::Strict(Edition::Level7), schema, &value);
    assert!(strict.decode(&value).is_err());
}

proptest! {
    #[test]
    fn arbitrary_input_never_panics(schema: Vec<u8>, value: Vec<u8>, file in file_of_messages()) {
        let registered = |schema: &[u8]| RegisteredSchema {
            schema: BASE64_STANDARD.encode(schema),
            references: Vec::new(),
        };
        let check = |format: ValueFormat, schema: RegisteredSchema| {
            let mut typed = Typed::new(&format, TableSchema::default());
            typed.learn(SchemaId::Number(1), Some(&schema));
            let _ = typed.decode(&framed(1, &value));
            let _ = typed.decode(&framed(1, &[&[0], &value[..]].concat()));
        };
        check(ValueFormat::Protobuf, registered(&schema));
        check(ValueFormat::Protobuf, registered(&file));
        check(ValueFormat::Avro, avro(WIDER));
        check(ValueFormat::Avro, avro(r#"{"name": "a", "type": {"type": "map", "values": ["int", "bytes"]}}"#));
    }
}

/// The descriptor of a file with one message, whose fields have random numbers and types.
fn file_of_messages() -> impl Strategy<Value = Vec<u8>> {
    let field = (1..16_u8, 1..4_u8, 0..20_u8);
    proptest::collection::vec(field, 0..8).prop_map(|fields| {
        let field = |(number, label, kind): (u8, u8, u8)| {
            vec![
                0x12,
                13,
                0x0a,
                1,
                b'a' + number,
                0x18,
                number,
                0x20,
                label,
                0x28,
                kind,
                0x32,
                2,
                b'.',
                b'M',
            ]
        };
        let mut message = vec![0x0a, 1, b'M'];
        message.extend(fields.into_iter().flat_map(field));
        [&[0x22, message.len() as u8][..], &message].concat()
    })
}

//! Shows single values with a schema id as JSON, for searches, and for the decoded keys of tables.
//!
//! If the registry does not name the language of a schema, it is detected from the text.

use bytes::Bytes;
use klamm_model::record_batch::Record;
use serde_json::Value as Json;

use crate::avro::AvroSchema;
use crate::column::ColumnKind;
use crate::error::NotDecoded;
use crate::frame::{Frame, SchemaId};
use crate::json::check_json;
use crate::json_text::JsonText;
use crate::protobuf::ProtobufSchema;
use crate::rules::{Edition, RowRules};
use crate::value::Value;
use crate::value_type::RegisteredSchema;

/// No plan is carried out twice with these results, so the newest rules apply.
const RULES: RowRules = RowRules::Lenient(Edition::Level22WithGlue);

/// A value that names a schema, in its first bytes or in a header.
#[derive(Clone, Debug)]
pub struct FramedValue(Frame);

impl FramedValue {
    /// The value of a record; `None` if it names no schema.
    pub fn of(record: &Record) -> Option<Self> {
        Frame::of(record, RULES).map(Self)
    }

    /// The key of a record; `None` if it names no schema.
    pub fn of_key(record: &Record) -> Option<Self> {
        Frame::of_key(record, RULES).map(Self)
    }

    /// The id of the schema.
    pub fn id(&self) -> SchemaId {
        self.0.id
    }

    /// Whether the id is in a header. Otherwise any binary value might only look like this one.
    pub fn has_id_in_header(&self) -> bool {
        self.0.value.is_some()
    }
}

/// Decodes the values of one schema.
#[derive(Debug)]
pub struct Decoder(DecoderKind);

#[derive(Debug)]
enum DecoderKind {
    Avro(AvroSchema),
    /// A text such as `{"type": "string"}`, which is valid in both languages.
    AvroOrJson(AvroSchema),
    Json,
    Protobuf(ProtobufSchema),
}

/// The language of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaKind {
    /// Avro.
    Avro,
    /// JSON Schema. Values are not checked against it.
    Json,
    /// Protobuf.
    Protobuf,
}

impl SchemaKind {
    /// All languages, in the order in which Confluent's registry lists them.
    pub const ALL: [Self; 3] = [Self::Json, Self::Protobuf, Self::Avro];

    /// The name in the APIs of Confluent's registry and of Glue.
    pub fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Json => "JSON",
            Self::Protobuf => "PROTOBUF",
        }
    }

    /// The language with this [name](Self::name), in upper or lower case.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|kind| kind.name().eq_ignore_ascii_case(name))
    }
}

/// A decoded value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodedValue {
    /// The language of its schema.
    pub kind: SchemaKind,
    /// Valid JSON.
    pub json: String,
}

impl Decoder {
    /// Parses a schema of any kind.
    pub fn new(schema: &RegisteredSchema) -> Result<Self, NotDecoded> {
        let parsed = match schema.kind {
            Some(SchemaKind::Avro) => schema.avro(RULES).map(DecoderKind::Avro),
            Some(SchemaKind::Json) => Ok(DecoderKind::Json),
            Some(SchemaKind::Protobuf) => schema.protobuf(RULES).map(DecoderKind::Protobuf),
            None => detect_and_parse(schema),
        };
        parsed.map(Self).map_err(NotDecoded::UnusableSchema)
    }

    /// Decodes a value that names this decoder's schema.
    pub fn decode(&self, value: FramedValue) -> Result<DecodedValue, NotDecoded> {
        let mut frame = value.0;
        frame.inflate()?;
        if matches!(&self.0, DecoderKind::Avro(schema) if schema.is_bytes()) {
            frame.take_bytes_length()?;
        }
        match &self.0 {
            DecoderKind::Avro(schema) => avro(schema, frame.into_value()),
            DecoderKind::AvroOrJson(schema) => {
                let bytes = frame.into_value();
                avro(schema, bytes.clone()).or_else(|fault| json(&bytes).map_err(|_| fault))
            }
            DecoderKind::Json => json(&frame.into_value()),
            DecoderKind::Protobuf(schema) => {
                let path = frame.take_message_path(schema)?;
                let name = schema.name_at(&path).map_err(NotDecoded::UnusableSchema)?;
                decode_with(SchemaKind::Protobuf, |out| {
                    schema.write_json(name, frame.into_value(), out)
                })
            }
        }
    }
}

fn detect_and_parse(schema: &RegisteredSchema) -> Result<DecoderKind, String> {
    /// The types that JSON Schema does not have.
    const ONLY_AVRO: [&str; 10] = [
        "record", "error", "enum", "fixed", "map", "int", "long", "float", "double", "bytes",
    ];
    let avro = schema.avro(RULES);
    let Ok(json) = serde_json::from_str::<Json>(&schema.schema) else {
        // The name of an Avro type may come without quotes.
        return avro
            .map(DecoderKind::Avro)
            .or_else(|_| schema.protobuf(RULES).map(DecoderKind::Protobuf));
    };
    let has_avro_type = ONLY_AVRO.iter().any(|name| json["type"] == *name);
    if json.is_string() || json.is_array() || has_avro_type {
        return avro.map(DecoderKind::Avro);
    }
    Ok(match avro {
        Ok(avro) if json.get("$schema").is_none() => DecoderKind::AvroOrJson(avro),
        _ => DecoderKind::Json,
    })
}

fn avro(schema: &AvroSchema, bytes: Bytes) -> Result<DecodedValue, NotDecoded> {
    decode_with(SchemaKind::Avro, |out| match schema.is_bytes() {
        // For the type `bytes`, Java clients write the bytes alone, without their length.
        true => out.value(&Value::Bytes(bytes), &ColumnKind::Binary),
        false => schema.write_json(bytes, out),
    })
}

fn json(bytes: &[u8]) -> Result<DecodedValue, NotDecoded> {
    check_json(bytes)?;
    Ok(DecodedValue {
        kind: SchemaKind::Json,
        json: String::from_utf8_lossy(bytes).into_owned(),
    })
}

fn decode_with(
    kind: SchemaKind,
    write: impl FnOnce(&mut JsonText) -> Result<(), String>,
) -> Result<DecodedValue, NotDecoded> {
    let mut out = JsonText::default();
    write(&mut out).map_err(NotDecoded::NotDecodable)?;
    let json = out.finish();
    Ok(DecodedValue { kind, json })
}

#[cfg(test)]
mod tests {
    use klamm_model::{Offset, Timestamp};

    use super::*;

    fn decode(schema: &str, value: &[u8]) -> Result<DecodedValue, NotDecoded> {
        decode_after(b"\0\0\0\0\x07", schema, value)
    }

    fn decode_after(prefix: &[u8], schema: &str, value: &[u8]) -> Result<DecodedValue, NotDecoded> {
        let record = Record {
            offset: Offset::ZERO,
            timestamp: Timestamp(0),
            key: None,
            value: Some([prefix, value].concat().into()),
            headers: Vec::new(),
        };
        let schema = RegisteredSchema {
            schema: schema.to_owned(),
            ..RegisteredSchema::default()
        };
        Decoder::new(&schema)?.decode(FramedValue::of(&record).expect("it has an id"))
    }

    fn check(schema: &str, value: &[u8], kind: SchemaKind, json: &str) {
        let json = json.to_owned();
        assert_eq!(decode(schema, value), Ok(DecodedValue { kind, json }));
    }

    fn check_refused(schema: &str, value: &[u8], expected: &str) {
        let refused = decode(schema, value).expect_err("refused").to_string();
        assert!(refused.contains(expected), "{refused}");
    }

    #[test]
    fn the_kind_of_a_schema_is_detected_from_its_text() {
        use SchemaKind::{Avro, Json, Protobuf};
        check(r#""long""#, b"\x03", Avro, "-2");
        check("long", b"\x03", Avro, "-2");
        check(r#"{"type": "string"}"#, b"\x02a", Avro, r#""a""#);
        check(r#"{"type": "string"}"#, br#""a""#, Json, r#""a""#);
        check(r#"{"type": "object"}"#, b"{ }", Json, "{ }");
        check("true", b"1", Json, "1");
        let file = "message M { optional int32 a = 1; }";
        check(file, b"\0\x08\x05", Protobuf, r#"{"a":5}"#);
    }

    #[test]
    fn avro_values_are_shown_with_their_logical_types() {
        let schema = r#"{"type": "record", "name": "R", "fields": [
            {"name": "either", "type": ["null", "int", "string"]},
            {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2}},
            {"name": "day", "type": {"type": "int", "logicalType": "date"}},
            {"name": "time", "type": {"type": "long", "logicalType": "timestamp-millis"}},
            {"name": "lists", "type": {"type": "map", "values": {"type": "array", "items": "int"}}},
            {"name": "bytes", "type": "bytes"},
            {"name": "float", "type": "float"}]}"#;
        let value = b"\x04\x02[\x02\xfb\x02\x02\x02\x02k\x04\x02\x04\0\0\x02\xff\0\0\xc0\x7f";
        let json = concat!(
            r#"{"either":"[","price":-0.05,"day":"1970-01-02","time":"1970-01-01T00:00:00.001Z","#,
            r#""lists":{"k":[1,2]},"bytes":"/w==","float":"NaN"}"#
        );
        check(schema, value, SchemaKind::Avro, json);
    }

    #[test]
    fn a_union_names_its_branch_if_another_one_looks_alike() {
        let record = |name| format!(r#"{{"type": "record", "name": "{name}", "fields": []}}"#);
        let [created, old, new] = ["a.Created", "a.Deleted", "b.Deleted"].map(record);
        let union = format!(r#"["null", {created}, {old}, {new}, "int", "string", "bytes"]"#);
        let check = |value, json| check(&union, value, SchemaKind::Avro, json);
        check(b"\0", "null");
        check(b"\x02", r#"{"Created":{}}"#);
        check(b"\x06", r#"{"b.Deleted":{}}"#);
        check(b"\x08\x02", "1");
        check(b"\x0a\x02a", r#"{"string":"a"}"#);
    }

    #[test]
    fn times_are_shown_as_times_or_as_they_were_sent() {
        let check = |kind: &str, meaning: &str, number: i64, json: &str| {
            let schema = format!(r#"{{"type": "{kind}", "logicalType": "{meaning}"}}"#);
            let mut value = Vec::new();
            prost::encoding::encode_varint((number << 1 ^ number >> 63) as u64, &mut value);
            check(&schema, &value, SchemaKind::Avro, json);
        };
        check("int", "time-millis", 42_120_000, r#""11:42:00""#);
        check(
            "long",
            "time-micros",
            42_120_000_001,
            r#""11:42:00.000001""#,
        );
        check("int", "time-millis", -1, "-1");
        // In microseconds, this day wraps around to 1970.
        check("int", "date", 213_503_982, "213503982");
        check("long", "timestamp-millis", i64::MAX, "9223372036854775807");
    }

    #[test]
    fn a_protobuf_value_names_its_message() {
        let file = r#"syntax = "proto3"; message First {} message Second {
            map<int32, string> names = 1; repeated uint64 ids = 2; First first = 3; }"#;
        let value = b"\x02\x02\x0a\x05\x08\x01\x12\x01a\x12\x02\x01\x02";
        let json = r#"{"names":{"1":"a"},"ids":[1,2],"first":null}"#;
        check(file, value, SchemaKind::Protobuf, json);
        check(file, b"\0", SchemaKind::Protobuf, "{}");
        check_refused(file, b"\x02\x04", "no such message");
    }

    #[test]
    fn glue_numbers_messages_by_name_and_keeps_the_length_of_bytes() {
        let check = |schema: &str, value: &[u8], expected: Option<&str>| {
            let decoded = decode_after(b"\x03\x000123456789abcdef", schema, value);
            assert_eq!(
                decoded.ok().map(|decoded| decoded.json).as_deref(),
                expected
            );
        };
        let file = r#"syntax = "proto3"; package p; message Z { int32 z = 1; }
            message A { message N { int32 n = 1; } map<int32, int32> m = 1; }"#;
        check(file, b"\0", Some(r#"{"m":{}}"#));
        // The index 1 belongs to `A.MEntry`.
        check(file, b"\x02\x08\x05", Some(r#"{"n":5}"#));
        check(file, b"\x03\x08\x05", Some(r#"{"z":5}"#));
        check(file, b"\x04", None);
        check(file, b"", None);
        check(r#""bytes""#, b"\x02\xff", Some(r#""/w==""#));
        check(r#""bytes""#, b"\x04\xff", None);
    }

    #[test]
    fn a_failure_names_its_reason() {
        check_refused(r#""string""#, b"\x04a", "cut short");
        check_refused(r#"{"type": "object"}"#, b"{", "not JSON");
        let list = r#"{"type": "record", "name": "L", "fields": [{"name": "next", "type": "L"}]}"#;
        check_refused(list, b"", "L is nested too deeply");
    }

    #[test]
    fn a_small_value_cannot_take_much_memory() {
        let many = b"\xfe\xff\xff\xff\x0f";
        let array = |items: &str| format!(r#"{{"type": "array", "items": {items}}}"#);
        check_refused(&array(r#""null""#), many, "too many values");
        let name = "n".repeat(10_000);
        let wide = format!(r#"{{"type": "enum", "name": "E", "symbols": ["{name}"]}}"#);
        let symbols = [&many[..], &[0; 10_000]].concat();
        check_refused(&array(&wide), &symbols, "larger than 64 MiB");
        let packed = [&b"\0\x0a\x80\x80\x40"[..], &vec![0; 1 << 20]].concat();
        let file = "message M { repeated int32 a = 1; }";
        check_refused(file, &packed, "too many values");
    }
}

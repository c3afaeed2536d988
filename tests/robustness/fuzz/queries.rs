//! Damages the filters of searches, and the values and schemas that searches decode.

use klamm_coordinator::OFFSETS_TOPIC;

use crate::budget::{allocated, alone, rounds};
use crate::damage::{Draw, damage};
use crate::search;

#[test]
fn damaged_filters_do_not_panic() {
    let _alone = alone();
    let samples = [
        r#"key == "4711" && value.a.b[0] >= -1.5e3 && headers.type ~ "^h(ea|x){1,2}d""#,
        r#"!(value["a b"] != true || value.a.b contains "\u00fc\ud83d\ude00") && key.a == null"#,
        r#"timestamp < "2026-11-25T11:00:00+01:00" || headers["ü"] contains 5 || offset > 0"#,
    ];
    for sample in samples {
        assert!(search::filter(sample), "{sample}");
        let rounds = rounds(200_000) / 20;
        let mut valid = 0;
        for round in 0..rounds {
            let mut bytes = sample.as_bytes().to_vec();
            damage(&mut bytes, 0, &mut Draw(round));
            valid += u64::from(search::filter(&String::from_utf8_lossy(&bytes)));
        }
        assert!(valid > 0 && valid < rounds, "{valid} of {rounds}: {sample}");
    }
}

const AVRO: &str = r#"{"type": "record", "name": "R", "fields": [
    {"name": "a", "type": {"type": "array", "items": ["null", "double", {"type": "map", "values": "string"}]}},
    {"name": "b", "type": {"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2}},
    {"name": "c", "type": {"type": "long", "logicalType": "timestamp-micros"}},
    {"name": "d", "type": {"type": "int", "logicalType": "date"}}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; message M { repeated sint64 a = 1;
    map<int32, N> b = 2; google.protobuf.Timestamp c = 3; message N { string d = 1; } }"#;

/// Topic, schema, key and value.
const SAMPLES: [(&str, &str, &[u8], &[u8]); 4] = [
    (
        "t",
        AVRO,
        b"",
        b"\0\0\0\0\x01\x04\0\x04\x02\x02b\x02x\0\0\x02\x7b\x02\x02",
    ),
    (
        "t",
        PROTOBUF,
        b"",
        b"\0\0\0\0\x01\0\x0a\x02\x01\x02\x12\x07\x08\x01\x12\x03\x0a\x01x\x1a\x02\x08\x01",
    ),
    (
        "t",
        r#"{"type": "object"}"#,
        br#"{"a": "\u00fc"}"#,
        b"\0\0\0\0\x01{\"a\": [\"\\\"]\", {\"b\": 1e3}]}",
    ),
    (
        OFFSETS_TOPIC,
        "",
        b"\0\x01\0\x01g\0\x01t\0\0\0\0",
        b"\0\0\0\0\0\0\0\0\0\x05\0\x01m\0\0\0\0\0\0\0\x01",
    ),
];

#[test]
fn damaged_values_and_schemas_do_not_panic() {
    let _alone = alone();
    for (topic, schema, key, value) in SAMPLES {
        assert!(search::value(topic, schema, key, value), "{schema}");
        let rounds = rounds(200_000) / 100;
        let mut decoded = 0;
        for round in 0..rounds {
            let mut draw = Draw(round);
            let mut parts = [schema.as_bytes(), key, value].map(<[u8]>::to_vec);
            damage(&mut parts[draw.below(3)], 0, &mut draw);
            let [schema, key, value] = &parts;
            let schema = String::from_utf8_lossy(schema);
            decoded += u64::from(search::value(topic, &schema, key, value));
        }
        assert!(
            decoded > 0 && decoded < rounds,
            "{decoded} of {rounds}: {schema}"
        );
    }
}

#[test]
fn a_search_builds_no_tree_of_a_large_value() {
    let _alone = alone();
    let value = format!(r#"{{"a": [{}0]}}"#, "0,".repeat(5 << 20));
    let (_, allocated) = allocated(|| search::value("t", "", b"", value.as_bytes()));
    // The test itself copies the value and parses the line. A tree takes 16 times the value.
    assert!(allocated < 8 * value.len(), "allocated={allocated}");
}

//! The lines of matching records.

use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::record::group_record;
use klamm_model::Timestamp;
use serde_json::{Value, json};

use super::*;
use crate::sample::{FAILING_IDS, ORDER, SampleSchemas, matches, record, with_headers};

const DECODED: Presentation = Presentation {
    decodes: true,
    preview_bytes: None,
};

fn written(topic: &str, presentation: Presentation, record: &Record) -> String {
    let schemas = Arc::new(SampleSchemas::default());
    let mut matcher = Matcher::new(topic, Query::default(), presentation, schemas);
    let mut out = Vec::new();
    assert!(matcher.write_if_matches(3, record, true, &mut out));
    String::from_utf8(out).expect("text")
}

/// Checks that the line has these fields, among others.
fn check(topic: &str, presentation: Presentation, record: &Record, expected: Value) {
    let line: Value = serde_json::from_str(&written(topic, presentation, record)).expect("JSON");
    for (name, value) in expected.as_object().expect("an object") {
        assert_eq!(line.get(name), Some(value), "{name} in {line}");
    }
}

#[test]
fn a_plain_line_is_that_of_the_command_line() {
    let mut record = with_headers(record("k", b"\xff"), &[("h", None)]);
    record.timestamp = Timestamp(-1);
    let expected = concat!(
        r#"{"headers":[{"key":"h","value":null}],"key":"k","offset":9,"partition":3,"#,
        r#""timestamp":null,"topic":"t","value_base64":"/w=="}"#,
        "\n"
    );
    assert_eq!(written("t", Presentation::default(), &record), expected);
}

#[test]
fn a_value_without_a_schema_has_a_format() {
    let check = |value: &[u8], format: &str| {
        let expected = json!({"format": format, "schema": null, "decoded": null, "problem": null,
            "key_bytes": 1, "value_bytes": value.len(), "archived": true});
        check("t", DECODED, &record("k", value), expected);
    };
    check(br#" {"a": 1}"#, "json");
    check(b"[INFO]\t\x1b[1mstarted\n", "text");
    check(b"", "text");
    check(b"\xff", "binary");
    check(&42_i64.to_be_bytes(), "binary");
}

#[test]
fn a_key_with_a_schema_is_decoded_and_searched() {
    let json = r#"{"id":4711,"city":"Bonn"}"#;
    let order = record(ORDER, "v");
    let in_header = [("__key_schema_id", Some("\0\0\0\0\x01"))];
    for record in [&order, &with_headers(record(&ORDER[5..], "v"), &in_header)] {
        check(
            "t",
            DECODED,
            record,
            json!({"decoded_key": json, "decoded": null}),
        );
    }
    let unknown = record(b"\0\0\0\0\x09x", "v");
    check(
        "t",
        DECODED,
        &unknown,
        json!({"decoded_key": null, "problem": null}),
    );

    let string = record(b"\0\0\0\0\x04\x08Bonn", "v");
    let finds = |record, key, text, filter| matches(Query::new(key, text, filter).unwrap(), record);
    assert!(finds(&string, Some("Bonn"), None, None) && !finds(&string, Some("Bon"), None, None));
    assert!(finds(&string, None, None, Some(r#"key == "Bonn""#)));
    assert!(finds(
        &order,
        Some(json),
        Some("4711"),
        Some("key.id == 4711")
    ));
}

#[test]
fn a_tombstone_has_no_format() {
    let mut record = record("k", "");
    record.value = None;
    check(
        "t",
        DECODED,
        &record,
        json!({"format": null, "value_bytes": null, "value": null}),
    );
}

#[test]
fn a_value_with_a_schema_is_decoded() {
    let check = |value: &[u8], format: &str, schema: Value, decoded: &str| {
        let expected =
            json!({"format": format, "schema": schema, "decoded": decoded, "problem": null});
        check("t", DECODED, &record("k", value), expected);
    };
    check(ORDER, "avro", json!(1), r#"{"id":4711,"city":"Bonn"}"#);
    check(
        b"\0\0\0\0\x02\0\x08\x05",
        "protobuf",
        json!(2),
        r#"{"id":5}"#,
    );
    check(b"\0\0\0\0\x03{}", "json", json!(3), "{}");
    let guid = json!("01010101-0101-0101-0101-010101010101");
    check(&[&[1; 17][..], b"{}"].concat(), "json", guid, "{}");
}

#[test]
fn json_with_its_schema_id_in_a_header_is_not_repeated() {
    let record = with_headers(
        record("k", "{}"),
        &[("__value_schema_id", Some("\0\0\0\0\x03"))],
    );
    check(
        "t",
        DECODED,
        &record,
        json!({"format": "json", "schema": 3, "decoded": null}),
    );
}

#[test]
fn a_value_that_cannot_be_decoded_has_a_problem() {
    let check = |value: &[u8], format: &str, problem: &str| {
        let expected = json!({"format": format, "decoded": null, "problem": problem});
        check("t", DECODED, &record("k", value), expected);
    };
    check(b"\0\0\0\0\x09", "binary", "the registry has no schema 9");
    check(b"\0\0\0\0\x64", "binary", "no response");
    let cut = "the value is not what its schema says: the value is cut short";
    check(&ORDER[..9], "binary", cut);
    let not_json = "the value is not JSON: key must be a string at line 1 column 2";
    check(b"{'a': 1}", "text", not_json);
}

#[test]
fn committed_offsets_are_decoded_without_a_registry() {
    let mut deleted = record(group_record("g", None).key, "");
    deleted.value = None;
    let decoded = r#"{"type":"group","group":"g","deleted":true}"#;
    check(
        OFFSETS_TOPIC,
        DECODED,
        &deleted,
        json!({"format": "offsets", "decoded": decoded}),
    );
    let problem = "record of an internal topic is cut short";
    let expected = json!({"format": "binary", "schema": null, "problem": problem});
    check(OFFSETS_TOPIC, DECODED, &record("k", ORDER), expected);
}

#[test]
fn a_preview_cuts_each_part_at_a_character() {
    let preview = Presentation {
        decodes: true,
        preview_bytes: Some(3),
    };
    let check = |record: Record, expected: Value| check("t", preview, &record, expected);
    check(
        record("abc", "123"),
        json!({"key": "abc", "value": "123", "truncated": false}),
    );
    check(
        record("ab\u{fc}", "1"),
        json!({"key": "ab", "key_bytes": 4, "truncated": true}),
    );
    check(
        record("k", "[1,2]"),
        json!({"value": "[1,", "format": "json", "truncated": true}),
    );
    check(
        record("k", ORDER),
        json!({"value_base64": "AAAA", "decoded": "{\"i"}),
    );
    check(
        with_headers(record("k", "v"), &[("long", Some("abcd"))]),
        json!({"headers": [{"key": "long", "value": "abc"}], "truncated": true}),
    );
}

#[test]
fn a_value_is_decoded_only_if_needed() {
    let check = |key: Option<&str>, filter: Option<&str>, requests: usize| {
        let schemas = Arc::new(SampleSchemas::default());
        let query = Query::new(key, None, filter).expect("valid");
        let mut matcher = Matcher::new("t", query, Presentation::default(), schemas.clone());
        matcher.write_if_matches(0, &record("k", ORDER), false, &mut Vec::new());
        assert_eq!(schemas.requests(), requests, "{key:?} {filter:?}");
    };
    check(Some("k"), None, 0);
    check(None, Some("offset == 9 || value.id == 1"), 0);
    check(None, Some(r#"value.id == 1 && key == "other""#), 0);
    check(Some("k"), Some("value.id == 1"), 1);
}

#[test]
fn keys_of_four_or_eight_bytes_are_integers_unless_they_are_text() {
    let check = |key: &[u8], expected: Option<&str>| {
        check(
            "t",
            DECODED,
            &record(key, "v"),
            json!({"decoded_key": expected}),
        );
    };
    check(&4711_i32.to_be_bytes(), Some("4711"));
    check(&(-1_i32).to_be_bytes(), Some("-1"));
    // This one seems to have a schema id.
    check(&(1_i64 << 40).to_be_bytes(), Some("1099511627776"));
    // The registry fails for the id 100, so this may be a key with a schema.
    check(&(100_i64 << 24).to_be_bytes(), None);
    check("Köln!!!".as_bytes(), None);
    check(b"\0\0\x01", None);
    let long = record(4711_i64.to_be_bytes(), "v");
    let finds = |key, filter| matches(Query::new(key, None, filter).unwrap(), &long);
    assert!(finds(Some("4711"), None) && finds(None, Some("key > 4710")));
    assert!(!finds(Some("4712"), None));
}

#[test]
fn records_that_a_query_could_not_read_are_counted() {
    let unknown = b"\0\0\0\0\x09x";
    let records = [
        record("k", unknown),
        record(unknown, "v"),
        record("k", ORDER),
    ];
    let check = |filter: &str, expected: u64| {
        let query = Query::new(None, None, Some(filter)).unwrap();
        let mut matcher = Matcher::new("t", query, DECODED, Arc::new(SampleSchemas::default()));
        for record in &records {
            matcher.write_if_matches(0, record, false, &mut Vec::new());
        }
        assert_eq!(matcher.undecoded(), expected, "{filter}");
    };
    check("value.id == 1", 1);
    check("value.id == 1 || key.id == 1", 2);
    check("value.id != 1", 1);
    check("!(value.id == 1 || offset == 0)", 1);
    check("value.id != 1 || offset == 9", 0);
    check("offset == 0", 0);
}

#[test]
fn only_a_registry_that_fails_makes_a_search_incomplete() {
    for (id, expected) in [(9, false), (FAILING_IDS.start, true)] {
        let query = Query::new(None, None, Some("value.id != 1")).unwrap();
        let mut matcher = Matcher::new("t", query, DECODED, Arc::new(SampleSchemas::default()));
        let record = record("k", [&[0][..], &id.to_be_bytes(), b"x"].concat());
        assert!(!matcher.write_if_matches(0, &record, false, &mut Vec::new()));
        assert_eq!(matcher.has_missed_schemas(), expected);
    }
}

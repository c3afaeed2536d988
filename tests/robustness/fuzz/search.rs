//! The functions of searches under test, shared with the continuous fuzzers in `fuzz/`. They must
//! not panic, and their results must be consistent.

use std::sync::Arc;

use bytes::Bytes;
use klamm_model::record_batch::{Header, Record};
use klamm_model::{Offset, Timestamp};
use klamm_search::{Matcher, Presentation, Query, RegisteredSchema, SchemaId, Schemas};
use serde_json::Value;
use serde_json::value::RawValue;

/// A registry that has the same schema for every id.
struct OneSchema(Arc<RegisteredSchema>);

impl Schemas for OneSchema {
    fn schema(&self, _: &str, _: SchemaId) -> Result<Option<Arc<RegisteredSchema>>, String> {
        Ok(Some(Arc::clone(&self.0)))
    }
}

/// Parses a filter and applies it to a record. Returns whether it is valid.
pub(crate) fn filter(filter: &str) -> bool {
    let query = match Query::new(None, None, Some(filter)) {
        Ok(query) => query,
        Err(error) => {
            assert!(
                error.position + error.length <= filter.chars().count(),
                "{error:?}"
            );
            return false;
        }
    };
    let named_key = query.key().map(<[u8]>::to_vec);
    let record = record(
        b"4711",
        br#"{"a": {"b": [1.5e3, "\u00fc", null]}, "a b": true}"#,
    );
    let is_match = line("t", "", query, &record).is_some();
    assert!(!is_match || named_key.is_none_or(|key| key == b"4711"));
    true
}

/// Searches a record of a topic and shows it. Returns whether its value could be decoded.
pub(crate) fn value(topic: &str, schema: &str, key: &[u8], value: &[u8]) -> bool {
    let filter = r#"value.a[1].b > 1 || value contains 1 || key.a == "" || offset == 0"#;
    let query = Query::new(None, Some("header"), Some(filter)).expect("the filter is valid");
    let line = line(topic, schema, query, &record(key, value)).expect("every record matches");
    let line: Value = serde_json::from_slice(&line).expect("a line is JSON");
    let Some(decoded) = line["decoded"].as_str() else {
        return false;
    };
    assert!(
        serde_json::from_str::<&RawValue>(decoded).is_ok(),
        "{decoded}"
    );
    true
}

fn record(key: &[u8], value: &[u8]) -> Record {
    let header = Header {
        key: "type".to_owned(),
        value: Some(Bytes::from_static(b"header")),
    };
    Record {
        offset: Offset::ZERO,
        timestamp: Timestamp(0),
        key: Some(Bytes::copy_from_slice(key)),
        value: Some(Bytes::copy_from_slice(value)),
        headers: vec![header],
    }
}

/// The line of the record, if it matches.
fn line(topic: &str, schema: &str, query: Query, record: &Record) -> Option<Vec<u8>> {
    let schemas = OneSchema(Arc::new(RegisteredSchema {
        schema: schema.to_owned(),
        ..RegisteredSchema::default()
    }));
    let presentation = Presentation {
        decodes: true,
        preview_bytes: None,
    };
    let mut matcher = Matcher::new(topic, query, presentation, Arc::new(schemas));
    let mut line = Vec::new();
    matcher
        .write_if_matches(0, record, false, &mut line)
        .then_some(line)
}

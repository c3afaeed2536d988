//! Parses a record in JSON, and refuses sensor readings that only look like records.
//!
//! A sensor's `{"timestamp":1798615915,"value":21.5}` has the fields of a record. Parsed as a record, it would be
//! dated 1970, and retention would delete it. So a document that could lose data in this way is refused, unless the
//! request or the document's other fields show that it is a record.

use bytes::Bytes;
use klamm_client::Record;
use klamm_model::Timestamp;
use klamm_view::json::{self, Fields};
use klamm_view::record::Input;
use klamm_view::timestamp_unit::{self, PLAUSIBLE_MILLIS_MIN};

use crate::http::body;
use crate::intake::NewRecord;

const ADVICE: &str = "a record has key, value, headers, partition and timestamp; to write each document as it is, add ?format=value";
/// The fields that are written. The others that [`Input`] knows only describe a record that was read.
const WRITTEN_FIELDS: [&str; 5] = ["key", "value", "headers", "partition", "timestamp"];
const HEADERS_MAX: usize = 10_000;

/// Whether the request declares its documents to be records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordFormat {
    /// The request has `?format=record`.
    Declared,
    /// The documents may be sensor readings.
    Undeclared {
        /// Whether the topic has no retention by time.
        keeps_old_records: bool,
    },
}

pub(super) fn parse(
    document: &[u8],
    record_format: RecordFormat,
    now: Timestamp,
) -> Result<NewRecord, String> {
    // Each field and header takes many times its size in memory, so they are counted before they are parsed.
    if body::exceeds_element_limit(document, 1, body::FIELDS_MAX) {
        return Err(format!("this is not a record: {ADVICE}"));
    }
    let fields = json::fields(document).map_err(with_http_advice)?;
    if fields
        .get("headers")
        .is_some_and(|list| body::exceeds_element_limit(list.get().as_bytes(), 2, 2 * HEADERS_MAX))
    {
        return Err(format!("a record has more than {HEADERS_MAX} headers"));
    }
    let (input, unknown) = Input::of_fields(&fields).map_err(with_http_advice)?;
    if let Some(name) = unknown {
        return Err(format!("unknown field {name:?}: {ADVICE}"));
    }
    if input.timestamp.is_some_and(i64::is_negative) {
        return Err("timestamp must not be negative".to_owned());
    }
    if let Some(possible_loss) = possible_loss(&fields, input.timestamp, record_format) {
        return Err(format!(
            "{possible_loss}: {ADVICE}; if this is a record, add ?format=record"
        ));
    }
    let headers = input.headers.into_iter();
    Ok(NewRecord {
        partition: input.partition,
        record: Record {
            timestamp: input.timestamp.map_or(now, Timestamp),
            key: input.key.map(Bytes::from),
            value: input.value.map(Bytes::from),
            headers: headers
                .map(|(name, value)| (name.into(), value.map(Bytes::from)))
                .collect(),
        },
    })
}

/// Adds advice to an error of the parser that `klamm produce` also uses. Advice about command-line options is replaced.
fn with_http_advice(problem: String) -> String {
    if problem.contains("--format") || problem.contains("not a JSON object") {
        format!("this is not a record: {ADVICE}")
    } else if problem.starts_with("timestamp") {
        format!("{problem}: {ADVICE}")
    } else {
        problem
    }
}

/// Describes the data that would be lost if the document is a sensor reading. Returns `None` if it is safe to write
/// as a record.
fn possible_loss(
    fields: &Fields<'_>,
    timestamp: Option<i64>,
    record_format: RecordFormat,
) -> Option<String> {
    let RecordFormat::Undeclared { keeps_old_records } = record_format else {
        return None;
    };
    let has = |name| fields.contains_key(name);
    let has_record_only_fields = has("headers")
        || has("key_base64")
        || has("value_base64")
        || (has("partition") && has("offset"));
    if has_record_only_fields {
        return None;
    }
    if let Some(name) = fields
        .keys()
        .find(|name| !WRITTEN_FIELDS.contains(&name.as_str()))
    {
        return Some(format!("the field {name:?} would be dropped"));
    }
    if !has("value") && !has("key") {
        return Some("without a value, this would be a tombstone".to_owned());
    }
    if let Err(problem) = timestamp_unit::check(fields, timestamp) {
        return Some(problem);
    }
    // Other small numbers may be a device's uptime, a date written as digits, or the time of a clock that was reset.
    let is_too_old = |time: &i64| *time < PLAUSIBLE_MILLIS_MIN && !keeps_old_records;
    timestamp
        .filter(is_too_old)
        .map(|time| format!("timestamp is in milliseconds, so {time} would be before 2002"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNDECLARED: RecordFormat = RecordFormat::Undeclared {
        keeps_old_records: false,
    };

    fn problem(document: &str, record_format: RecordFormat) -> Option<String> {
        parse(document.as_bytes(), record_format, Timestamp(1)).err()
    }

    #[test]
    fn a_document_that_may_be_a_reading_has_to_be_declared() {
        for document in [
            r#"{"timestamp":1798615915,"value":21.5}"#,
            r#"{"timestamp":5000,"key":"temperature","value":21.5}"#,
            r#"{"timestamp":1798615915000}"#,
            r#"{"timestamp":1798615915000000,"value":21.5}"#,
            r#"{"timestamp":946684812000,"value":21.5}"#,
            r#"{"value":21.5,"offset":-0.3}"#,
            r#"{"value":21.5,"topic":"hall/1"}"#,
            r#"{"value":21.5,"format":"celsius"}"#,
            "{}",
        ] {
            assert!(
                problem(document, UNDECLARED)
                    .expect(document)
                    .contains("?format=value")
            );
            assert_eq!(problem(document, RecordFormat::Declared), None);
        }
    }

    #[test]
    fn tombstones_and_records_that_were_read_need_no_declaration() {
        for document in [
            r#"{"timestamp":1798615915000,"value":21.5}"#,
            r#"{"key":"a"}"#,
            r#"{"value":null}"#,
            r#"{"headers":[],"key":null,"offset":9,"partition":3,"timestamp":7,"topic":"t","value":"a"}"#,
        ] {
            assert_eq!(problem(document, UNDECLARED), None);
        }
    }

    #[test]
    fn only_headers_and_fields_are_limited_and_not_the_parts_of_a_value() {
        let list = |count| vec![r#"{"key":",","value":[1,2]}"#; count].join(",");
        assert_eq!(
            problem(
                &format!(
                    r#"{{"value":[{}],"headers":[{}]}}"#,
                    list(20_000),
                    list(10_000)
                ),
                UNDECLARED
            ),
            None
        );
        assert!(
            problem(&format!(r#"{{"headers":[{}]}}"#, list(10_001)), UNDECLARED)
                .unwrap()
                .contains("10000 headers")
        );
    }
}

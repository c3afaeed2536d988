//! Parses a record in JSON, and tells it from a reading.
//!
//! A sensor's `{"timestamp":1798615915,"value":21.5}` has the fields of a record. As one, it would be dated 1970,
//! and retention would delete it. So a document that would lose anything has to show that it is a record.

use bytes::Bytes;
use klamm_client::Record;
use klamm_model::Timestamp;
use klamm_view::json::{self, Fields};
use klamm_view::record::Input;

use crate::http::body;
use crate::intake::NewRecord;

const ADVICE: &str = "a record has key, value, headers, partition and timestamp; to write each document as it is, add ?format=value";
/// The fields that are written. The others that [`Input`] knows only describe a record that was read.
const WRITTEN_FIELDS: [&str; 5] = ["key", "value", "headers", "partition", "timestamp"];
/// Read as seconds, these are the years from 2001 on. Read as milliseconds, they end in 1973.
const SECONDS: std::ops::Range<i64> = 1_000_000_000..100_000_000_000;
/// September 2001.
pub(super) const PLAUSIBLE_MILLIS_MIN: i64 = 1_000_000_000_000;
/// Larger numbers are microseconds or nanoseconds.
pub(super) const PLAUSIBLE_MILLIS_MAX: i64 = 100_000_000_000_000;
const HEADERS_MAX: usize = 10_000;

/// What the request says about its documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Certainty {
    /// They are records (`?format=record`).
    Declared,
    /// They may be readings.
    Undeclared {
        /// Whether the topic has no retention by time.
        keeps_old_records: bool,
    },
}

pub(super) fn parse(
    document: &[u8],
    certainty: Certainty,
    now: Timestamp,
) -> Result<NewRecord, String> {
    let explain = |problem: String| match problem.contains("--format")
        || problem.contains("not a JSON object")
    {
        // The advice in these is for the command line.
        true => format!("this is not a record: {ADVICE}"),
        false if problem.starts_with("timestamp") => format!("{problem}: {ADVICE}"),
        false => problem,
    };
    // Each field and header takes many times its size in memory, so they are counted before they are parsed.
    if body::has_more_parts(document, 1, body::FIELDS_MAX) {
        return Err(format!("this is not a record: {ADVICE}"));
    }
    let fields = json::fields(document).map_err(explain)?;
    if fields
        .get("headers")
        .is_some_and(|list| body::has_more_parts(list.get().as_bytes(), 2, 2 * HEADERS_MAX))
    {
        return Err(format!("a record has more than {HEADERS_MAX} headers"));
    }
    let (input, unknown) = Input::of_fields(&fields).map_err(explain)?;
    if let Some(name) = unknown {
        return Err(format!("unknown field {name:?}: {ADVICE}"));
    }
    if input.timestamp.is_some_and(i64::is_negative) {
        return Err("timestamp must not be negative".to_owned());
    }
    if let Some(doubt) = doubt(&fields, input.timestamp, certainty) {
        return Err(format!(
            "{doubt}: {ADVICE}; if this is a record, add ?format=record"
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

/// What would be lost if the document is a reading.
fn doubt(fields: &Fields<'_>, timestamp: Option<i64>, certainty: Certainty) -> Option<String> {
    let Certainty::Undeclared { keeps_old_records } = certainty else {
        return None;
    };
    let has = |name| fields.contains_key(name);
    if has("headers")
        || has("key_base64")
        || has("value_base64")
        || has("partition") && has("offset")
    {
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
    if let Some(time) = timestamp.filter(|time| *time > PLAUSIBLE_MILLIS_MAX) {
        return Some(format!(
            "timestamp is in milliseconds, so {time} would be after the year 5000"
        ));
    }
    // Other small numbers are the time since a device has started, a date in digits, or a clock that was reset.
    let is_lost =
        |time: &i64| SECONDS.contains(time) || *time < PLAUSIBLE_MILLIS_MIN && !keeps_old_records;
    timestamp
        .filter(is_lost)
        .map(|time| format!("timestamp is in milliseconds, so {time} would be before 2002"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNDECLARED: Certainty = Certainty::Undeclared {
        keeps_old_records: false,
    };

    fn problem(document: &str, certainty: Certainty) -> Option<String> {
        parse(document.as_bytes(), certainty, Timestamp(1)).err()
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
            assert_eq!(problem(document, Certainty::Declared), None);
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

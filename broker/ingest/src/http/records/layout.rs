//! Divides a body into records.

use bytes::Bytes;
use klamm_client::Record;
use klamm_http::response::JSON;
use klamm_model::Timestamp;
use serde_json::value::RawValue;

use super::json_record::{self, RecordFormat};
use super::{cloud_events, plain_record};
use crate::http::body::{self, BoundedList, RECORDS_MAX};
use crate::intake::NewRecord;
use crate::refusal::Refusal;

/// How a body is divided into records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// The body is one value.
    Whole,
    /// One JSON document, or a list of them.
    Json(Element),
    /// One JSON document in each line.
    Lines(Element),
    /// One value in each line.
    Text,
}

/// How each JSON document is interpreted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Element {
    /// As for `klamm produce --format json`.
    Record,
    /// The document is stored unchanged as a record's value.
    Value,
    CloudEvent,
}

impl Layout {
    pub(super) fn for_request(
        media_type: &str,
        format: Option<&str>,
        has_event_headers: bool,
    ) -> Result<Self, Refusal> {
        let element = match format {
            None | Some("record") => Element::Record,
            Some("value") => Element::Value,
            Some("lines") if has_event_headers => {
                return Err(Refusal::malformed(
                    "a CloudEvent cannot be split into lines",
                ));
            }
            Some("lines") => return Ok(Self::Text),
            Some(_) => return Err(Refusal::malformed("format must be record, value or lines")),
        };
        Ok(match media_type {
            "application/cloudevents+json" | "application/cloudevents-batch+json" => {
                Self::Json(Element::CloudEvent)
            }
            _ if media_type.starts_with("application/cloudevents") => {
                return Err(Refusal::Unsupported(
                    "structured CloudEvents must be JSON".to_owned(),
                ));
            }
            _ if has_event_headers => Self::Whole,
            JSON => Self::Json(element),
            "application/x-ndjson"
            | "application/ndjson"
            | "application/jsonl"
            | "application/x-jsonlines" => Self::Lines(element),
            _ if format == Some("record") => {
                let text =
                    "format=record needs the Content-Type application/json or application/x-ndjson";
                return Err(Refusal::Unsupported(text.to_owned()));
            }
            _ => Self::Whole,
        })
    }

    /// Parses a body into at least one record. One malformed record fails the whole body.
    pub(super) fn records(
        self,
        body: Bytes,
        record_format: RecordFormat,
        now: Timestamp,
    ) -> Result<Vec<NewRecord>, Refusal> {
        let parse = |element: Element, document: &[u8], unit: &str, number: usize| {
            element
                .parse(&body, document, record_format, now)
                .map_err(|problem| {
                    Refusal::malformed(format!("nothing was written: {unit} {number}: {problem}"))
                })
        };
        match self {
            Self::Whole => Ok(vec![record_with_value(body, now)]),
            Self::Text => text_lines(&body, now)?
                .collect::<BoundedList<_, RECORDS_MAX>>()
                .non_empty_within_limit("records"),
            Self::Json(element) => json_documents(&body)?
                .into_iter()
                .enumerate()
                .map(|(index, document)| parse(element, document.get().as_bytes(), "index", index))
                .collect(),
            Self::Lines(element) => numbered_lines(&body)?
                .into_iter()
                .map(|(number, line)| parse(element, line, "line", number))
                .collect(),
        }
    }
}

impl Element {
    /// Converts `document`, which must be a slice of `body`, to a record.
    fn parse(
        self,
        body: &Bytes,
        document: &[u8],
        record_format: RecordFormat,
        now: Timestamp,
    ) -> Result<NewRecord, String> {
        match self {
            Self::Record => match plain_record::parse(body, document, now) {
                Some(record) => Ok(record),
                None => json_record::parse(document, record_format, now),
            },
            Self::CloudEvent => cloud_events::parse_document(document, now),
            Self::Value => {
                body::json::<&RawValue>(document).map_err(|error| error.to_string())?;
                Ok(record_with_value(body.slice_ref(document), now))
            }
        }
    }
}

/// The elements of a JSON list, or else the body as a single document.
fn json_documents(body: &[u8]) -> Result<Vec<&RawValue>, Refusal> {
    let is_list = body::strip_byte_order_mark(body)
        .trim_ascii_start()
        .starts_with(b"[");
    if is_list {
        body::json::<BoundedList<&RawValue, RECORDS_MAX>>(body)?.non_empty_within_limit("records")
    } else {
        Ok(vec![body::json(body)?])
    }
}

/// The lines that are not blank, trimmed, each with its line number.
fn numbered_lines(body: &[u8]) -> Result<Vec<(usize, &[u8])>, Refusal> {
    let lines = body::lines(body::strip_byte_order_mark(body)).map(<[u8]>::trim_ascii);
    (1..)
        .zip(lines)
        .filter(|(_, line)| !line.is_empty())
        .collect::<BoundedList<_, RECORDS_MAX>>()
        .non_empty_within_limit("records")
}

/// One record for each line that is not empty, without its line break.
pub(super) fn text_lines(
    body: &Bytes,
    now: Timestamp,
) -> Result<impl Iterator<Item = NewRecord>, Refusal> {
    // Splitting gzip or UTF-16 at the byte of a line feed would corrupt the data.
    if let Some(advice) = body::advice_for_other_encoding(body) {
        return Err(Refusal::malformed(format!(
            "the body is not text; {advice}"
        )));
    }
    let lines = body::lines(body::strip_byte_order_mark(body))
        .map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    Ok(lines
        .filter(|line| !line.is_empty())
        .map(move |line| record_with_value(body.slice_ref(line), now)))
}

fn record_with_value(value: Bytes, timestamp: Timestamp) -> NewRecord {
    let record = Record {
        timestamp,
        key: None,
        value: Some(value),
        headers: Vec::new(),
    };
    NewRecord {
        partition: None,
        record,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values of a body, or the refusal.
    fn values(media_type: &str, format: Option<&str>, body: &str) -> Result<Vec<Bytes>, String> {
        let records = Layout::for_request(media_type, format, false).and_then(|layout| {
            layout.records(Bytes::from(body.to_owned()), UNDECLARED, Timestamp(1))
        });
        let records = records.map_err(|refusal| refusal.to_string())?.into_iter();
        Ok(records.filter_map(|new| new.record.value).collect())
    }

    const UNDECLARED: RecordFormat = RecordFormat::Undeclared {
        keeps_old_records: false,
    };
    const LINES: &str = "application/x-ndjson";

    #[test]
    fn the_content_type_divides_a_body_however_it_was_saved() {
        let check = |media_type, format, body, expected: &[&str]| {
            assert_eq!(
                values(media_type, format, body).unwrap(),
                expected,
                "{body}"
            );
        };
        check("text/plain", None, "\u{feff}a\nb", &["\u{feff}a\nb"]);
        check(JSON, None, "\u{feff} {\"value\": 1.50}\r\n", &["1.50"]);
        check(
            JSON,
            None,
            r#" [{"value":"a"}, {"value":{"b": 1}}]"#,
            &["a", r#"{"b": 1}"#],
        );
        check(
            JSON,
            Some("value"),
            r#"[{"t": 1} , "x"]"#,
            &[r#"{"t": 1}"#, "\"x\""],
        );
        check(
            LINES,
            None,
            "\u{feff}{\"value\":1}\r\n\r\n{\"value\":2}",
            &["1", "2"],
        );
        check(
            JSON,
            Some("lines"),
            "\u{feff}a \r\n\r\n\tb\n{",
            &["a ", "\tb", "{"],
        );
        check(LINES, Some("value"), "[1]\n{}\n", &["[1]", "{}"]);
    }

    #[test]
    fn a_bad_body_is_refused_with_its_place_and_advice() {
        let check = |media_type, format, body: &str, expected: &str| {
            let refusal = values(media_type, format, body).unwrap_err();
            assert!(refusal.contains(expected), "{refusal}");
        };
        check(JSON, None, r#"{"temperature": 1}"#, "add ?format=value");
        check(
            JSON,
            None,
            r#"[{"value": 1}, {"value": 1, "unit": 2}]"#,
            "index 1:",
        );
        check(JSON, None, r#"{"value": 1, "timestamp": -1}"#, "negative");
        check(JSON, None, "[]", "no records");
        check(JSON, None, "", "invalid JSON");
        check(LINES, Some("value"), "1\n\n{", "line 3:");
        check(LINES, None, "\n", "no records");
        check(
            LINES,
            Some("value"),
            &"1\n".repeat(10_001),
            "more than 10000",
        );
        check(
            JSON,
            Some("value"),
            &format!("[{}1]", "1,".repeat(10_000)),
            "more than 10000",
        );
        check("text/plain", Some("record"), "", "Content-Type");
        check("application/cloudevents+avro", None, "", "must be JSON");
    }

    #[test]
    fn the_parser_of_plain_records_agrees_with_the_general_one_or_declines() {
        let values = [
            "null",
            "0",
            "-0",
            "-1",
            "1.0",
            "1e2",
            "4294967296",
            "1798615915000",
            "true",
            "[1 ,2]",
            r#"{"a" : 1}"#,
            r#""""#,
            r#""text""#,
            r#""\"\u00fc\n""#,
            r#""\ud800""#,
            "\"\t\"",
            "\"open",
        ];
        let names = [
            "key",
            "value",
            "partition",
            "timestamp",
            "headers",
            "k\\u0065y",
            "other",
        ];
        let field = |name| values.map(|value| format!("\"{name}\": {value}"));
        let fields: Vec<String> = names.into_iter().flat_map(field).collect();
        let mut documents = vec![
            "{}".to_owned(),
            "[null, 1, 2, 3]".to_owned(),
            "{} 1".to_owned(),
        ];
        for first in &fields {
            documents.extend(fields.iter().map(|second| format!("{{{first}, {second}}}")));
        }
        let mut accepted = 0;
        for document in documents.into_iter().map(Bytes::from) {
            if let Some(plain) = plain_record::parse(&document, &document, Timestamp(7)) {
                assert_eq!(
                    Ok(plain),
                    json_record::parse(&document, UNDECLARED, Timestamp(7)),
                    "{document:?}"
                );
                accepted += 1;
            }
        }
        assert!(accepted > 500, "{accepted}");
    }
}

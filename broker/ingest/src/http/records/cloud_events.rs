//! Turns CloudEvents 1.0 into records in the binary mode of their Kafka binding: the data is the value,
//! and each attribute a header `ce_NAME`.

use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use klamm_client::Record;
use klamm_model::Timestamp;
use klamm_view::json;
use percent_encoding::percent_decode;

use crate::http::body::{self, Blob};
use crate::intake::NewRecord;
use crate::refusal::Refusal;

const DATA_TYPE: &str = "datacontenttype";
/// Matches the limit on a request's headers, which carry the attributes in binary mode.
const ATTRIBUTES_MAX: usize = 100;
const TOO_MANY: &str = "a CloudEvent has more than 100 attributes";

/// The attributes of an event.
pub(super) struct Attributes(Vec<(String, Bytes)>);

/// Parses the `ce-` headers of an event in binary mode. Returns `None` if the request has none.
pub(super) fn parse_headers(headers: &HeaderMap) -> Result<Option<Attributes>, Refusal> {
    let attributes = headers.iter().filter_map(|(name, value)| {
        let name = name.as_str().strip_prefix("ce-")?.to_owned();
        Some((name, percent_decode(value.as_bytes()).collect()))
    });
    let mut attributes: Vec<_> = attributes.collect();
    if attributes.is_empty() {
        return Ok(None);
    }
    let data_type = headers
        .get(CONTENT_TYPE)
        .map(|value| Bytes::copy_from_slice(value.as_bytes()));
    attributes.extend(data_type.map(|value| (DATA_TYPE.to_owned(), value)));
    Attributes::validated(attributes)
        .map(Some)
        .map_err(Refusal::Malformed)
}

/// Converts an event in structured mode, which is a JSON document, to a record.
pub(super) fn parse_document(document: &[u8], timestamp: Timestamp) -> Result<NewRecord, String> {
    if body::exceeds_element_limit(document, 1, body::FIELDS_MAX) {
        return Err(TOO_MANY.to_owned());
    }
    let mut fields = json::fields(document)?;
    fields.retain(|_, value| value.get() != "null");
    let data = fields.remove("data");
    let encoded = fields.remove("data_base64");
    let attributes = fields
        .into_iter()
        .map(|(name, value)| Ok((name, json::payload(value)?.unwrap_or_default().into())));
    let mut attributes = Attributes::validated(attributes.collect::<Result<_, String>>()?)?;
    let value = match (data, encoded) {
        (Some(_), Some(_)) => return Err("give either data or data_base64, not both".to_owned()),
        (None, Some(text)) => {
            let blob = serde_json::from_str::<Blob>(text.get());
            Some(blob.map_err(|_| "data_base64 is not base64")?.0)
        }
        (Some(data), None) => {
            if attributes.get(DATA_TYPE).is_none() {
                attributes.0.push((
                    DATA_TYPE.to_owned(),
                    Bytes::from_static(b"application/json"),
                ));
            }
            if attributes.get(DATA_TYPE).is_some_and(|name| is_json(name)) {
                Some(Bytes::copy_from_slice(data.get().as_bytes()))
            } else {
                json::payload(data)?.map(Bytes::from)
            }
        }
        (None, None) => None,
    };
    let mut record = Record {
        timestamp,
        key: None,
        value,
        headers: Vec::new(),
    };
    attributes.apply_to(&mut record);
    Ok(NewRecord {
        partition: None,
        record,
    })
}

fn is_json(content_type: &[u8]) -> bool {
    let name = content_type
        .split(|byte| *byte == b';')
        .next()
        .unwrap_or_default();
    let name = name.trim_ascii().to_ascii_lowercase();
    name.ends_with(b"/json") || name.ends_with(b"+json")
}

impl Attributes {
    fn validated(attributes: Vec<(String, Bytes)>) -> Result<Self, String> {
        let attributes = Self(attributes);
        let is_missing = |name: &&str| attributes.get(name).is_none_or(Bytes::is_empty);
        if let Some(name) = ["specversion", "id", "source", "type"]
            .into_iter()
            .find(is_missing)
        {
            return Err(format!("a CloudEvent needs the attribute {name}"));
        }
        if attributes
            .get("specversion")
            .is_some_and(|version| version != "1.0")
        {
            return Err("the specversion of a CloudEvent must be 1.0".to_owned());
        }
        if attributes.0.len() > ATTRIBUTES_MAX {
            return Err(TOO_MANY.to_owned());
        }
        Ok(attributes)
    }

    fn get(&self, name: &str) -> Option<&Bytes> {
        self.0
            .iter()
            .find(|(other, _)| other == name)
            .map(|(_, value)| value)
    }

    /// Sets a record's key and headers from the event's attributes.
    pub(super) fn apply_to(self, record: &mut Record) {
        record.key = self.get("partitionkey").cloned();
        record
            .headers
            .extend(self.0.into_iter().map(|(name, value)| match name.as_str() {
                DATA_TYPE => ("content-type".into(), Some(value)),
                _ => (format!("ce_{name}").into(), Some(value)),
            }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(more: &str) -> Result<Record, String> {
        let event = format!(r#"{{"specversion":"1.0","id":"1","source":"/s","type":"t"{more}}}"#);
        Ok(parse_document(event.as_bytes(), Timestamp(1))?.record)
    }

    #[test]
    fn the_data_is_the_value_in_the_form_of_its_content_type() {
        let check = |more, expected: Option<&str>| {
            assert_eq!(
                record(more).unwrap().value.as_deref(),
                expected.map(str::as_bytes),
                "{more}"
            );
        };
        check("", None);
        check(r#","data":"a""#, Some("\"a\""));
        check(r#","data":"a","datacontenttype":"text/plain""#, Some("a"));
        check(
            r#","data":"a","datacontenttype":"a/b+JSON; c=d""#,
            Some("\"a\""),
        );
        check(r#","data":null,"data_base64":"YQ==""#, Some("a"));
    }

    #[test]
    fn an_invalid_event_is_refused() {
        for more in [
            r#","id":"""#,
            r#","specversion":"0.3""#,
            r#","data":1,"data_base64":"""#,
            r#","data_base64":"%""#,
        ] {
            assert!(record(more).is_err(), "{more}");
        }
    }
}

//! The bodies and headers of calls, in each format.

use std::collections::BTreeMap;
use std::rc::Rc;

use aws_lc_rs::digest;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD as BASE64, URL_SAFE_NO_PAD};
use bytes::Bytes;
use hyper::Request;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use klamm_push::Format;
use klamm_view::record::{Content, Line};
use klamm_view::time;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::sizes;
use crate::record::Record;

const JSON: &str = "application/json";
/// The characters that the HTTP binding of CloudEvents encodes in a header, besides all bytes above ASCII.
const RESERVED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');
/// The limit for the headers of one call. Servers refuse a hundred, and the crate `http` panics for 32,768.
const HEADERS_MAX: usize = 80;
/// Extra attributes, in base64, for keys and headers that a CloudEvent cannot express.
const KEY: &str = "klammkey";
const ALL_HEADERS: &str = "klammheaders";

/// The names by which a call identifies the cluster and the topic.
pub(super) struct Labels {
    pub(super) cluster: String,
    pub(super) topic_id: String,
    pub(super) bootstrap: String,
}

/// A CloudEvent in JSON.
#[derive(Serialize)]
struct Event<'a> {
    #[serde(flatten)]
    attributes: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_base64: Option<String>,
}

impl Labels {
    /// The id of a record, which is the same in each attempt. It has no dot, because dots separate the signed
    /// parts. It includes topic id and timestamp, because a recreated topic or a truncated log reuses offsets.
    fn record_id(&self, record: &Record) -> String {
        let Record {
            partition,
            offset,
            timestamp,
            ..
        } = record;
        format!(
            "{}:{partition}:{offset}:{}",
            self.topic_id,
            timestamp.unwrap_or(-1)
        )
    }

    /// The id of a call: the same for the same records.
    pub(super) fn call_id(&self, records: &[Rc<Record>]) -> String {
        if let [record] = records {
            return self.record_id(record);
        }
        let ids: Vec<_> = records
            .iter()
            .map(|record| self.record_id(record))
            .collect();
        let hash = digest::digest(&digest::SHA256, ids.join(" ").as_bytes());
        format!("batch:{}", URL_SAFE_NO_PAD.encode(&hash.as_ref()[..18]))
    }

    /// The attributes of a record as a CloudEvent. A record that already is a CloudEvent keeps its attributes.
    fn attributes(&self, record: &Record) -> BTreeMap<String, String> {
        let defaults = [
            ("specversion", Some("1.0".to_owned())),
            ("id", Some(self.record_id(record))),
            (
                "source",
                Some(format!("/klamm/{}/{}", self.cluster, record.topic)),
            ),
            ("type", Some("klamm.record".to_owned())),
            ("time", record.timestamp.map(time::format)),
            (
                "partitionkey",
                record.key.as_deref().and_then(text).map(str::to_owned),
            ),
        ];
        let own = record.headers.iter().filter_map(|(name, value)| {
            let is_name = |name: &&str| {
                !["", "data", "datacontenttype", KEY, ALL_HEADERS].contains(name)
                    && name
                        .bytes()
                        .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
            };
            Some((
                name.strip_prefix("ce_").filter(is_name)?,
                Some(text(value.as_ref()?)?.to_owned()),
            ))
        });
        let origin = [
            ("klammtopic", Some(record.topic.to_string())),
            ("klammpartition", Some(record.partition.to_string())),
            ("klammoffset", Some(record.offset.to_string())),
        ];
        let all = defaults
            .into_iter()
            .chain(own.take(HEADERS_MAX / 2))
            .chain(origin);
        let all = all.filter_map(|(name, value)| {
            Some((name.to_owned(), value.filter(|text| !text.is_empty())?))
        });
        let mut attributes: BTreeMap<_, _> = all.collect();
        if let Some(key) = &record.key
            && attributes
                .get("partitionkey")
                .is_none_or(|text| key != text)
        {
            attributes.insert(KEY.to_owned(), BASE64.encode(key));
        }
        attributes
    }
}

/// A request with its body and the headers that describe it.
pub(super) fn request(
    format: Option<Format>,
    records: &[Rc<Record>],
    labels: &Labels,
) -> Request<Bytes> {
    let (content_type, body) = match format.unwrap_or(Format::Value) {
        Format::Value => return binary_event(&records[0], labels),
        Format::Json => (JSON, json_list(records)),
        Format::CloudEvents => {
            let events: Vec<_> = records
                .iter()
                .map(|record| structured_event(record, labels))
                .collect();
            (
                "application/cloudevents-batch+json",
                serde_json::to_vec(&events).expect("its keys are texts"),
            )
        }
        Format::Lambda => (JSON, lambda_event(records, labels).to_string().into_bytes()),
    };
    let mut request = Request::new(body.into());
    request
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    request
}

fn text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok()
}

fn as_json(record: &Record) -> Option<&RawValue> {
    serde_json::from_slice(record.value.as_ref()?).ok()
}

fn content_type(record: &Record) -> &str {
    let own = record
        .header("content-type")
        .filter(|name| HeaderValue::from_str(name).is_ok());
    own.unwrap_or_else(|| {
        if as_json(record).is_some() {
            JSON
        } else {
            "application/octet-stream"
        }
    })
}

/// Whether the attributes or the content type have this header exactly.
fn is_in_event(
    record: &Record,
    attributes: &BTreeMap<String, String>,
    name: &str,
    value: Option<&Bytes>,
) -> bool {
    let in_event = match name.strip_prefix("ce_") {
        Some(attribute) => attributes.get(attribute).map(String::as_str),
        None => (name == "content-type").then(|| content_type(record)),
    };
    in_event
        .zip(value)
        .is_some_and(|(text, value)| value == text)
}

/// The value of [`ALL_HEADERS`]: the list that the format `json` has.
fn all_headers(record: &Record) -> String {
    let headers = record
        .headers
        .iter()
        .map(|(name, value)| match Content::of(value.as_deref()) {
            Content::Null => json!({ "key": name, "value": null }),
            Content::Text(text) => json!({ "key": name, "value": text }),
            Content::Binary(bytes) => json!({ "key": name, "value_base64": BASE64.encode(bytes) }),
        });
    BASE64.encode(headers.collect::<Value>().to_string())
}

fn binary_event(record: &Record, labels: &Labels) -> Request<Bytes> {
    let mut request = Request::new(record.value.clone().unwrap_or_default());
    let headers = request.headers_mut();
    let encode = |value: &[u8]| {
        HeaderValue::try_from(percent_encode(value, RESERVED).to_string())
            .expect("it has only visible characters")
    };
    let mut add = |name: String, value: &[u8]| {
        let name = HeaderName::try_from(name)
            .ok()
            .filter(|_| headers.len() < HEADERS_MAX);
        name.map(|name| headers.append(name, encode(value)))
            .is_some()
    };
    let attributes = labels.attributes(record);
    let mut has_all_headers = true;
    for (name, value) in &attributes {
        has_all_headers &= add(format!("ce-{name}"), value.as_bytes());
    }
    if record.value.is_none() {
        add("klamm-tombstone".to_owned(), b"true");
    }
    for (name, value) in &record.headers {
        if name.starts_with("ce_") || name == "content-type" {
            has_all_headers =
                has_all_headers && is_in_event(record, &attributes, name, value.as_ref());
        } else {
            let is_added = add(
                format!("klamm-header-{name}"),
                value.as_deref().unwrap_or_default(),
            );
            // HTTP has no null, and no case in names.
            has_all_headers &= is_added && value.is_some() && !name.contains(char::is_uppercase);
        }
    }
    if !has_all_headers {
        headers.insert("ce-klammheaders", encode(all_headers(record).as_bytes()));
    }
    headers.insert(
        CONTENT_TYPE,
        content_type(record).parse().expect("it was checked"),
    );
    request
}

fn structured_event<'a>(record: &'a Record, labels: &Labels) -> Event<'a> {
    let mut attributes = labels.attributes(record);
    if !record
        .headers
        .iter()
        .all(|(name, value)| is_in_event(record, &attributes, name, value.as_ref()))
    {
        attributes.insert(ALL_HEADERS.to_owned(), all_headers(record));
    }
    let content_type = content_type(record);
    attributes.insert("datacontenttype".to_owned(), content_type.to_owned());
    let data = as_json(record).filter(|_| content_type.contains("json"));
    let data_base64 = record
        .value
        .as_ref()
        .filter(|_| data.is_none())
        .map(|value| BASE64.encode(value));
    Event {
        attributes,
        data,
        data_base64,
    }
}

fn json_list(records: &[Rc<Record>]) -> Vec<u8> {
    let mut body = Vec::new();
    for record in records {
        body.push(if body.is_empty() { b'[' } else { b',' });
        let headers = record
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), Content::of(value.as_deref())));
        let line = Line {
            topic: &record.topic,
            partition: record.partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key: Content::of(record.key.as_deref()),
            value: match record.value.as_deref() {
                Some(value) if sizes::is_too_large_as_text(record) => Content::Binary(value),
                value => Content::of(value),
            },
            headers: headers.collect(),
        };
        line.write(&mut body);
    }
    body.push(b']');
    body
}

fn lambda_event(records: &[Rc<Record>], labels: &Labels) -> Value {
    let mut by_partition: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for record in records {
        let headers = record.headers.iter().map(|(name, value)| {
            // Java's bytes, which have a sign.
            let bytes: Vec<_> = value
                .iter()
                .flatten()
                .map(|byte| byte.cast_signed())
                .collect();
            json!({ name: bytes })
        });
        let mut fields = json!({
            "topic": *record.topic,
            "partition": record.partition,
            "offset": record.offset,
            "timestamp": record.timestamp.unwrap_or(-1),
            "timestampType": if record.is_append_time { "LOG_APPEND_TIME" } else { "CREATE_TIME" },
            "headers": headers.collect::<Value>(),
        });
        for (name, bytes) in [("key", &record.key), ("value", &record.value)] {
            if let Some(bytes) = bytes {
                fields[name] = BASE64.encode(bytes).into();
            }
        }
        by_partition
            .entry(format!("{}-{}", record.topic, record.partition))
            .or_default()
            .push(fields);
    }
    json!({ "eventSource": "SelfManagedKafka", "bootstrapServers": labels.bootstrap, "records": by_partition })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_of(format: Format, value: &[u8], headers: &[(&str, &[u8])]) -> Request<Bytes> {
        let labels = Labels {
            cluster: "c".to_owned(),
            topic_id: "t".to_owned(),
            bootstrap: "b:1".to_owned(),
        };
        request(
            Some(format),
            &[Rc::new(Record::sample(7, value, headers))],
            &labels,
        )
    }

    #[test]
    fn the_contents_of_a_record_cannot_add_or_replace_headers_of_the_call() {
        let headers: [(&str, &[u8]); 5] = [
            ("a", b"1\r\nauthorization: x"),
            ("b\r\nc", b"2"),
            ("content-type", b"text/plain\r\nd: e"),
            ("ce_klammoffset", b"0"),
            ("ce_type", b"own"),
        ];
        let request = request_of(Format::Value, b"{}", &headers);
        let header = |name| request.headers()[name].to_str().unwrap();
        assert_eq!(header("klamm-header-a"), "1%0D%0Aauthorization:%20x");
        assert_eq!(
            [
                header("content-type"),
                header("ce-klammoffset"),
                header("ce-type")
            ],
            [JSON, "7", "own"]
        );
        assert_eq!(
            [header("ce-id"), header("ce-partitionkey")],
            ["t:2:7:1000", "k%201"]
        );
        assert_eq!(request.headers().len(), 12);
        assert!(
            request_of(Format::Value, b"", &[("a", &b""[..]); 40_000])
                .headers()
                .len()
                <= HEADERS_MAX + 2
        );
    }

    #[test]
    fn no_body_is_larger_than_the_size_by_which_batches_are_cut() {
        for format in [Format::Json, Format::CloudEvents, Format::Lambda] {
            for byte in [0, b'"', b'a', 0x80] {
                let bytes = vec![byte; 1 << 20];
                let headers = [("ce_a", &bytes[..9_000]), ("\0", &bytes[..9_000])];
                for (value, headers) in [
                    (&bytes[..], &[][..]),
                    (&bytes[..9_000], &[]),
                    (&[], &headers),
                    (&[], &[]),
                ] {
                    let bound = sizes::in_call(Some(format), &Record::sample(7, value, headers));
                    assert!(
                        request_of(format, value, headers).body().len() <= bound,
                        "{format:?} {byte}"
                    );
                    assert!(bound <= klamm_push::CALL_BYTES_MAX);
                }
            }
        }
    }

    #[test]
    fn json_stays_as_it_was_written_and_other_values_become_base64() {
        let body = |value| {
            String::from_utf8(request_of(Format::CloudEvents, value, &[]).body().to_vec()).unwrap()
        };
        assert!(body(b"{\"a\": 1.50}").ends_with(r#""data":{"a": 1.50}}]"#));
        assert!(body(b"\xff").ends_with(r#""data_base64":"/w=="}]"#));
    }

    #[test]
    fn the_event_for_a_function_has_the_form_of_the_trigger_for_kafka() {
        let request = request_of(Format::Lambda, b"v", &[("h", b"a\xff")]);
        let record = json!({
            "topic": "orders.eu", "partition": 2, "offset": 7, "timestamp": 1000, "timestampType": "CREATE_TIME",
            "key": "ayAx", "value": "dg==", "headers": [{"h": [97, -1]}],
        });
        let expected = json!({"eventSource": "SelfManagedKafka", "bootstrapServers": "b:1", "records": {"orders.eu-2": [record]}});
        assert_eq!(
            serde_json::from_slice::<Value>(request.body()).unwrap(),
            expected
        );
    }
}

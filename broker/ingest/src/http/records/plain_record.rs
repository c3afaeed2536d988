//! Parses the usual JSON record in one pass, and shares the body's bytes where it can.
//!
//! Anything else, including every error, is left to [`json_record`](super::json_record). That parser
//! defines the format, and this one must agree with it on all that it accepts.

use bytes::Bytes;
use klamm_client::Record;
use klamm_model::Timestamp;
use klamm_view::timestamp_unit::{PLAUSIBLE_MILLIS_MAX, PLAUSIBLE_MILLIS_MIN};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::intake::NewRecord;

/// A record without headers or binary fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PlainRecord<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    partition: Option<i32>,
    timestamp: Option<i64>,
}

/// Parses `document`, which must be a slice of `body`. Returns `None` if the general parser has to decide.
pub(super) fn parse(body: &Bytes, document: &[u8], now: Timestamp) -> Option<NewRecord> {
    // The derived parser would also take a list of four values.
    let document = str::from_utf8(document)
        .ok()
        .filter(|text| text.starts_with('{'))?;
    let plain: PlainRecord<'_> = serde_json::from_str(document).ok()?;
    if plain.value.is_none()
        || plain
            .timestamp
            .is_some_and(|time| !(PLAUSIBLE_MILLIS_MIN..=PLAUSIBLE_MILLIS_MAX).contains(&time))
    {
        return None;
    }
    let bytes_of =
        |field: Option<&RawValue>| field.map(|json| content(body, json)).transpose().ok();
    Some(NewRecord {
        partition: plain.partition,
        record: Record {
            timestamp: plain.timestamp.map_or(now, Timestamp),
            key: bytes_of(plain.key)?,
            value: bytes_of(plain.value)?,
            headers: Vec::new(),
        },
    })
}

/// The content of a JSON string, or any other value exactly as written.
fn content(body: &Bytes, json: &RawValue) -> Result<Bytes, serde_json::Error> {
    let text = json.get();
    let quoted = text
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    match quoted {
        Some(inner) if inner.contains('\\') => Ok(serde_json::from_str::<String>(text)?.into()),
        inner => Ok(body.slice_ref(inner.unwrap_or(text).as_bytes())),
    }
}

//! The produce routes of Confluent's REST Proxy, for formats without a schema registry.

pub(super) mod stream;
pub(super) mod v2;
pub(super) mod v3;

mod json_key;

use bytes::Bytes;
use hyper::StatusCode;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_http::response::Response;
use serde_json::json;
use serde_json::value::RawValue;

use super::body::{Blob, JsonStringTracker};
use super::call::Call;
use super::{refuse_with, status_of};
use crate::refusal::Refusal;

const NO_SCHEMAS: &str =
    "schemas are not supported: serialize the record in the client, and send it as binary";

/// How a key or value is written in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Binary,
    Json,
    Text,
}

impl Format {
    /// Encodes a key that is not null.
    fn key_bytes(self, data: &RawValue) -> Result<Bytes, Refusal> {
        match self {
            Self::Json => Ok(json_key::normalize(data).into()),
            Self::Binary | Self::Text => self.value_bytes(data),
        }
    }

    /// Encodes a value that is not null.
    fn value_bytes(self, data: &RawValue) -> Result<Bytes, Refusal> {
        let bytes = match self {
            Self::Binary => serde_json::from_str(data.get()).map(|Blob(bytes)| bytes),
            Self::Text => serde_json::from_str::<String>(data.get()).map(Bytes::from),
            // Remove whitespace, as the proxy does. Unlike the proxy, keep all digits of numbers.
            Self::Json => {
                let mut strings = JsonStringTracker::default();
                let bytes = data.get().bytes();
                Ok(bytes
                    .filter(|byte| strings.is_in_string(*byte) || !byte.is_ascii_whitespace())
                    .collect())
            }
        };
        bytes.map_err(|_| match self {
            Self::Binary => Refusal::malformed("binary data must be a string in base64"),
            _ => Refusal::malformed("data of the type STRING must be a string"),
        })
    }
}

/// The proxy's `error_code`.
fn error_code(refusal: &Refusal) -> u16 {
    match refusal {
        Refusal::NeedsLogin(_) => 40101,
        Refusal::Denied(_) => 40301,
        Refusal::NoTopic(_) => 40401,
        Refusal::NoPartition(_) => 40402,
        Refusal::Unavailable(_) => 50003,
        other => status_of(other).as_u16(),
    }
}

/// Counts the refusal of a whole request, and returns its response.
fn refuse(call: &Call, refusal: &Refusal) -> Response {
    refuse_as(call, refusal, status_of(refusal), error_code(refusal))
}

fn refuse_as(call: &Call, refusal: &Refusal, status: StatusCode, code: u16) -> Response {
    let body = json!({ "error_code": code, "message": refusal.to_string() });
    call.refuse(Protocol::RestProxy, refusal, |refusal| {
        refuse_with(status, &body, refusal)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_loses_only_the_spaces_outside_its_strings() {
        let data: &RawValue = serde_json::from_str(r#"{ "a b" : [ "\" \\", 1.50 ] }"#).unwrap();
        assert_eq!(
            Format::Json.value_bytes(data).unwrap(),
            r#"{"a b":["\" \\",1.50]}"#
        );
    }
}

//! A request with its destination, and helpers that read responses of any version.

use std::ops::RangeInclusive;

use klamm_protocol::{ApiKey, ErrorCode};
use serde_json::Value;

/// A request. Its body has the fields of all versions, with the names of Kafka's schemas.
#[derive(Clone)]
pub(super) struct Request {
    pub(super) api: ApiKey,
    /// The seed chooses one of them.
    pub(super) versions: RangeInclusive<i16>,
    /// The port of the broker that gets the request.
    pub(super) port: u16,
    pub(super) body: Value,
    /// The leader epoch of the request's topic. The transcript counts epochs from this one.
    pub(super) leader_epoch: i64,
}

impl Request {
    /// A request in any version that Klamm serves.
    pub(super) fn new(api: ApiKey, port: u16, body: Value) -> Self {
        Self {
            api,
            versions: api.api().kafka_4_min..=api.api().max,
            port,
            body,
            leader_epoch: 0,
        }
    }

    /// Excludes older versions.
    pub(super) fn since(mut self, version: i16) -> Self {
        self.versions = version.max(*self.versions.start())..=*self.versions.end();
        self
    }

    /// Excludes newer versions.
    pub(super) fn until(mut self, version: i16) -> Self {
        self.versions = *self.versions.start()..=version.min(*self.versions.end());
        self
    }

    pub(super) fn version(self, version: i16) -> Self {
        self.since(version).until(version)
    }

    /// Sets a field of the body.
    pub(super) fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.body[field] = value.into();
        self
    }

    pub(super) fn has_response(&self) -> bool {
        self.body["acks"] != 0
    }
}

/// The values of all fields, at any depth, whose names satisfy `is_wanted`.
fn fields<'a>(value: &'a Value, is_wanted: &dyn Fn(&str) -> bool) -> Vec<&'a Value> {
    let inside = |value| fields(value, is_wanted);
    match value {
        Value::Array(values) => values.iter().flat_map(inside).collect(),
        Value::Object(all) => all
            .iter()
            .flat_map(|(name, value)| match is_wanted(name) {
                true => vec![value],
                false => inside(value),
            })
            .collect(),
        _ => Vec::new(),
    }
}

/// The values of all fields with this name, at any depth.
pub(super) fn all<'a>(value: &'a Value, name: &str) -> Vec<&'a Value> {
    fields(value, &|found| found == name)
}

/// The value of the first field with this name, at any depth; null if there is none.
pub(super) fn first<'a>(value: &'a Value, name: &str) -> &'a Value {
    all(value, name).first().unwrap_or(&&Value::Null)
}

/// Like [`first`] for a number; -1 if there is none.
pub(super) fn number(value: &Value, name: &str) -> i64 {
    first(value, name).as_i64().unwrap_or(-1)
}

/// The elements of the first array with this name, at any depth.
pub(super) fn elements<'a>(value: &'a Value, name: &str) -> &'a [Value] {
    first(value, name).as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn is_error_field(name: &str) -> bool {
    ["errorCode", "partitionErrorCode", "acknowledgeErrorCode"].contains(&name)
}

pub(super) fn error_of(code: &Value) -> Option<ErrorCode> {
    ErrorCode::from_code(i16::try_from(code.as_i64()?).ok()?)
}

/// Whether a response has no error, at any depth.
pub(super) fn is_ok(response: &Value) -> bool {
    let codes = fields(response, &is_error_field);
    codes.iter().all(|code| **code == 0)
}

/// Whether a response has one of these errors, at any depth.
pub(super) fn has_error(response: &Value, errors: &[ErrorCode]) -> bool {
    let codes = fields(response, &is_error_field).into_iter();
    let mut found = codes.filter_map(error_of);
    found.any(|error| errors.contains(&error))
}

/// Errors that say "try again", and that a slow machine can cause in a healthy cluster.
pub(super) const TRANSIENT: [ErrorCode; 9] = [
    ErrorCode::ConcurrentTransactions,
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::NotCoordinator,
    ErrorCode::NotEnoughReplicas,
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::LeaderNotAvailable,
    ErrorCode::OffsetNotAvailable,
    ErrorCode::RequestTimedOut,
];

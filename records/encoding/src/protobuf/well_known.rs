//! The messages that are written as a single JSON value, such as a timestamp.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::decimal::Decimal;
use crate::json::Json;
use crate::mismatch::Mismatch;
use crate::time::{SECOND_NANOS, TimeForm};

/// The message that stands for any JSON value.
pub(super) const VALUE: &str = "google.protobuf.Value";

/// The fields of the message `name` that a value stands for; `None` if the value has to be these fields itself.
pub(super) fn expand(name: &str, json: &Json) -> Result<Option<Json>, Mismatch> {
    let only = |field| object([(field, json.clone())]);
    Ok(Some(match (name, json) {
        (VALUE, Json::Null) => object([("null_value", number(0))]),
        (VALUE, Json::Boolean(_)) => only("bool_value"),
        (VALUE, Json::Number(_)) => only("number_value"),
        (VALUE, Json::Text(_)) => only("string_value"),
        (VALUE, Json::Array(_)) => only("list_value"),
        (VALUE, Json::Object(_)) => only("struct_value"),
        ("google.protobuf.Struct", Json::Object(_)) => only("fields"),
        (_, Json::Object(_) | Json::Null) => return Ok(None),
        ("google.protobuf.ListValue", _) => only("values"),
        ("google.protobuf.Timestamp", Json::Number(_)) => timestamp(nanos_of_seconds(json)?),
        ("google.protobuf.Timestamp", _) => timestamp(TimeForm::Timestamp.nanos(json)?),
        ("google.protobuf.Duration", _) => duration(nanos_of_seconds(json)?),
        ("confluent.type.Decimal", _) => decimal(&Decimal::of(json)?),
        _ if name.starts_with("google.protobuf.") && name.ends_with("Value") => only("value"),
        _ => return Ok(None),
    }))
}

/// Parses `1.5` or `"1.5s"`.
fn nanos_of_seconds(json: &Json) -> Result<i128, Mismatch> {
    let text = json.numeral().unwrap_or_default();
    let seconds = Decimal::parse(text.strip_suffix('s').unwrap_or(text));
    let nanos = seconds.and_then(|seconds| seconds.with_scale(9)?.unscaled.try_into().ok());
    nanos.ok_or_else(|| json.expected("seconds with at most 9 digits after the point"))
}

/// The fraction is never negative.
fn timestamp(nanos: i128) -> Json {
    object([
        ("seconds", number(nanos.div_euclid(SECOND_NANOS))),
        ("nanos", number(nanos.rem_euclid(SECOND_NANOS))),
    ])
}

/// Both parts have the same sign.
fn duration(nanos: i128) -> Json {
    object([
        ("seconds", number(nanos / SECOND_NANOS)),
        ("nanos", number(nanos % SECOND_NANOS)),
    ])
}

fn decimal(decimal: &Decimal) -> Json {
    object([
        ("value", Json::Text(BASE64_STANDARD.encode(decimal.bytes()))),
        ("precision", number(decimal.precision())),
        ("scale", number(decimal.scale)),
    ])
}

fn object<const N: usize>(members: [(&str, Json); N]) -> Json {
    Json::Object(members.map(|(name, value)| (name.to_owned(), value)).into())
}

fn number(number: impl ToString) -> Json {
    Json::Number(number.to_string())
}

//! Converts JSON values for columns whose type is named by the schema.

use std::borrow::Cow;

use chrono::{DateTime, NaiveDate, NaiveDateTime};

use super::number::{integer, is_number, scaled};
use super::raw::{RawJson, RawKind};
use crate::column::ColumnKind;
use crate::scalar;
use crate::value::Value;

/// Parses the name of a column type, as in Hive. Returns `None` for types that JSON already has, and
/// for those that tables do not have.
pub(super) fn parse_kind(name: &str) -> Option<ColumnKind> {
    let decimal = |arguments: &str| {
        let (precision, scale) = arguments.split_once(',')?;
        let (precision, scale) = (precision.trim().parse().ok()?, scale.trim().parse().ok()?);
        let is_valid = (1..=38).contains(&precision) && scale <= precision;
        is_valid.then_some(ColumnKind::Decimal { precision, scale })
    };
    match name {
        "int" => Some(ColumnKind::Int),
        "date" => Some(ColumnKind::Date),
        "timestamp" => Some(ColumnKind::Timestamp),
        _ => decimal(name.strip_prefix("decimal(")?.strip_suffix(')')?),
    }
}

/// Converts a value for a column of one of these kinds. Returns `None` if it does not fit exactly.
/// Numbers in text are only converted if `is_lenient`.
pub(super) fn convert(kind: &ColumnKind, json: RawJson<'_>, is_lenient: bool) -> Option<Value> {
    let text = match json.kind() {
        RawKind::Number => Cow::Borrowed(json.as_str()),
        RawKind::Text => json.text()?,
        _ => return None,
    };
    let is_number = is_number(&text) && (is_lenient || json.kind() == RawKind::Number);
    match kind {
        ColumnKind::Int if is_number => i32::try_from(integer(&text)?).ok().map(Value::Int),
        ColumnKind::Decimal { precision, scale } if is_number => {
            let number = scaled(&text, *scale)?;
            let fits = number.unsigned_abs() < 10_u128.pow((*precision).into());
            fits.then_some(Value::Decimal(number))
        }
        ColumnKind::Date => date(&text),
        ColumnKind::Timestamp => scalar::timestamp(micros(&text)).ok(),
        _ => None,
    }
}

/// A date such as `2026-12-18`.
fn date(text: &str) -> Option<Value> {
    let date = NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()?;
    let days = date.signed_duration_since(NaiveDate::default()).num_days();
    scalar::date(i32::try_from(days).ok()?).ok()
}

/// A time in one of the notations that Amazon Data Firehose accepts, in microseconds since
/// 1970-01-01 UTC: ISO 8601, the same with a space or without a time zone, or a number of seconds or
/// milliseconds. Shorter fractions of a second are cut off.
fn micros(text: &str) -> Option<i64> {
    if is_number(text) {
        return micros_of_number(text);
    }
    // `%#z` stands for `Z`, `+01:00`, `+0100` and `+01`.
    let mut zoned = ["%Y-%m-%dT%H:%M:%S%.f%#z", "%Y-%m-%d %H:%M:%S%.f%#z"].into_iter();
    if let Some(time) = zoned.find_map(|format| DateTime::parse_from_str(text, format).ok()) {
        return Some(time.timestamp_micros());
    }
    let mut plain = ["%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%d %H:%M:%S%.f"].into_iter();
    let time = plain.find_map(|format| NaiveDateTime::parse_from_str(text, format).ok());
    Some(time?.and_utc().timestamp_micros())
}

fn micros_of_number(text: &str) -> Option<i64> {
    /// Lower numbers are seconds. In seconds, this is the year 33658.
    const MILLIS_MIN: u128 = 1_000_000_000_000;
    /// No clock has more digits after the decimal point.
    const DIGITS: u8 = 18;
    let number = scaled(text, DIGITS)?;
    let is_millis = number.unsigned_abs() >= MILLIS_MIN * 10_u128.pow(DIGITS.into());
    let digits_of_micros = if is_millis { 3 } else { 6 };
    let micros = number.div_euclid(10_i128.pow(u32::from(DIGITS) - digits_of_micros));
    i64::try_from(micros).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(kind: &str, json: &str, expected: Option<Value>) {
        let kind = parse_kind(kind).unwrap();
        let json = RawJson::parse(json).unwrap();
        assert_eq!(convert(&kind, json, true), expected, "{json:?}");
    }

    #[test]
    fn only_types_that_json_lacks_have_names() {
        assert_eq!(parse_kind("decimal(10, 2)"), parse_kind("decimal(10,2)"));
        for other in ["string", "INT", "decimal", "decimal(39,0)", "decimal(2,3)"] {
            assert_eq!(parse_kind(other), None, "{other}");
        }
    }

    #[test]
    fn numbers_must_fit_exactly() {
        check("int", "7", Some(Value::Int(7)));
        check("int", "\"7\"", Some(Value::Int(7)));
        check("int", "2147483648", None);
        check("decimal(5,2)", "1.5", Some(Value::Decimal(150)));
        check(
            "decimal(5,2)",
            "\"-123.450\"",
            Some(Value::Decimal(-12_345)),
        );
        check("decimal(5,2)", "1.005", None);
        check("decimal(5,2)", "1000", None);
        let int = RawJson::parse("\"7\"").unwrap();
        assert_eq!(convert(&ColumnKind::Int, int, false), None);
    }

    #[test]
    fn dates_and_times_are_read_in_all_notations_of_firehose() {
        check("date", "\"1970-01-02\"", Some(Value::Int(1)));
        check("date", "\"yesterday\"", None);
        check("date", "1", None);
        let time = Some(Value::BigInt(1_518_033_528_120_000));
        for text in [
            "\"2018-02-07T19:58:48.12Z\"",
            "\"2018-02-07T20:58:48.12+01:00\"",
            "\"2018-02-07T20:58:48.12+0100\"",
            "\"2018-02-07 20:58:48.12+01\"",
            "\"2018-02-07 19:58:48.12 +0000\"",
            "\"2018-02-07 19:58:48.12\"",
            "\"2018-2-7 19:58:48.12\"",
            "\"2018-02-07T19:58:48.12\"",
            "\"2018-02-07T19:58:48.120000999Z\"",
            "1518033528120",
            "1518033528120.0009",
            "1518033528.12",
            "1518033528.1200008",
            "1.51803352812e12",
        ] {
            check("timestamp", text, time.clone());
        }
        check("timestamp", "-0.0000005", Some(Value::BigInt(-1)));
        check(
            "timestamp",
            "1518033528",
            Some(Value::BigInt(1_518_033_528_000_000)),
        );
        check("timestamp", "\"soon\"", None);
        check("timestamp", "true", None);
    }
}

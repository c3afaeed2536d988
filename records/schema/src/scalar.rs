//! Converts scalar values and checks that columns can hold them.

use std::ops::Range;

use bytes::Bytes;

use crate::value::Value;

/// The years 1 to 9999, in microseconds since 1970-01-01 UTC. Programs that display tables fail for
/// other years.
pub const SHOWN_MICROS: Range<i64> = -62_135_596_800_000_000..253_402_300_800_000_000;

pub(crate) fn text(bytes: Bytes) -> Result<Value, String> {
    match std::str::from_utf8(&bytes) {
        Ok(_) => Ok(Value::Bytes(bytes)),
        Err(_) => Err("a text is not UTF-8".to_owned()),
    }
}

/// Formats a UUID in the usual form, with lowercase letters.
pub(crate) fn uuid(bytes: [u8; 16]) -> Value {
    let digits = format!("{:032x}", u128::from_be_bytes(bytes));
    let groups = [
        &digits[..8],
        &digits[8..12],
        &digits[12..16],
        &digits[16..20],
        &digits[20..],
    ];
    Value::Bytes(groups.join("-").into())
}

/// Converts a decimal from its digits, a big-endian number in two's complement.
pub(crate) fn decimal(bytes: &[u8], precision: u8) -> Result<Value, String> {
    let is_negative = bytes.first().is_some_and(|first| *first >= 0x80);
    let sign = if is_negative { 0xff } else { 0 };
    let digits = bytes
        .iter()
        .position(|byte| *byte != sign)
        .unwrap_or(bytes.len());
    let digits = &bytes[digits..];
    let mut number = [sign; 16];
    let is_short = digits.len() <= number.len();
    if is_short {
        number[16 - digits.len()..].copy_from_slice(digits);
    }
    let number = i128::from_be_bytes(number);
    let has_room = number.unsigned_abs() < 10_u128.pow(precision.into());
    match is_short && has_room && (number < 0) == is_negative {
        true => Ok(Value::Decimal(number)),
        false => Err(format!("a decimal has more than {precision} digits")),
    }
}

/// Checks a date, given as days since 1970-01-01.
pub(crate) fn date(days: i32) -> Result<Value, String> {
    const DAY_MICROS: i64 = 24 * 60 * 60 * 1_000_000;
    match SHOWN_MICROS.contains(&(i64::from(days) * DAY_MICROS)) {
        true => Ok(Value::Int(days)),
        false => Err("a date is not in the years 1 to 9999".to_owned()),
    }
}

/// Checks a time, given as microseconds since 1970-01-01. `None` stands for one that does not fit
/// 64 bits.
pub(crate) fn timestamp(micros: Option<i64>) -> Result<Value, String> {
    let shown = micros.filter(|micros| SHOWN_MICROS.contains(micros));
    let shown = shown.ok_or("a time is not in the years 1 to 9999")?;
    Ok(Value::BigInt(shown))
}

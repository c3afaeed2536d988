//! Reads numbers from their JSON text without rounding.

use super::raw::{RawJson, RawKind};

/// Whether the text is a JSON number and nothing else.
pub(super) fn is_number(text: &str) -> bool {
    RawJson::parse(text).is_ok_and(|json| json.kind() == RawKind::Number && json.as_str() == text)
}

/// A whole number that fits 64 bits, in any notation: `5.0` and `1e16` are whole numbers too.
pub(crate) fn integer(number: &str) -> Option<i64> {
    let plain = number.parse().ok();
    plain.or_else(|| i64::try_from(scaled(number, 0)?).ok())
}

/// The number multiplied by 10 to the power of `scale`, if the result is a whole number that fits
/// 128 bits.
pub(crate) fn scaled(number: &str, scale: u8) -> Option<i128> {
    /// More zeros do not fit 128 bits.
    const ZEROS_MAX: usize = 38;
    let (sign, number) = match number.strip_prefix('-') {
        Some(number) => ("-", number),
        None => ("", number),
    };
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let digits = format!("{whole}{fraction}");
    let significant = digits.trim_end_matches('0');
    let zeros = digits.len() - significant.len();
    let significant = significant.trim_start_matches('0');
    if significant.is_empty() {
        return Some(0);
    }
    let exponent: i64 = exponent.parse().ok()?;
    let zeros = zeros as i64 - fraction.len() as i64 + i64::from(scale);
    let zeros = usize::try_from(exponent.checked_add(zeros)?).ok();
    let zeros = zeros.filter(|zeros| *zeros <= ZEROS_MAX)?;
    let number = format!("{sign}{significant}{}", "0".repeat(zeros));
    number.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_numbers_are_integers_in_any_notation() {
        let check = |text: &str, expected: Option<i64>| {
            assert_eq!(integer(text), expected, "{text}");
        };
        check("7", Some(7));
        check("-0", Some(0));
        check("5.0", Some(5));
        check("1e16", Some(10_000_000_000_000_000));
        check("-1.25E+2", Some(-125));
        check("1200e-2", Some(12));
        check("0.0e99999999999999999999", Some(0));
        check("9007199254740993", Some(9_007_199_254_740_993));
        check("9223372036854775807.0", Some(i64::MAX));
        check("-9223372036854775808e0", Some(i64::MIN));
        for other in [
            "9223372036854775808",
            "1e19",
            "0.5",
            "1e-1",
            "1e99999999999999999999",
        ] {
            check(other, None);
        }
    }

    #[test]
    fn decimals_keep_all_their_digits() {
        assert_eq!(scaled("1.25", 2), Some(125));
        assert_eq!(scaled("-1.2e-1", 3), Some(-120));
        assert_eq!(scaled("1.255", 2), None);
    }
}

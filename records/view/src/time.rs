//! Parses and formats the times of records. Internally they are milliseconds since 1970.

use std::time::{Duration, UNIX_EPOCH};

/// Examples of times, for error messages.
const EXAMPLES: &str = "such as 2026-11-25T10:00:00Z or 2026-11-25T11:00:00+01:00";

/// 1973 in milliseconds. A smaller number must be an offset, or a time in seconds.
const LEAST_MS: i64 = 100_000_000_000;
/// 2001 in seconds.
const LEAST_SECONDS: i64 = 1_000_000_000;
/// The year 10000, which the library cannot format.
const END_MS: i64 = 253_402_300_800_000;

/// A time window. It contains the records whose timestamp is at least `from` and below `until`,
/// wherever they are in their partition: timestamps need not be in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Window {
    /// `None` for no limit.
    pub from: Option<i64>,
    /// `None` for no limit.
    pub until: Option<i64>,
}

impl Window {
    /// Whether a record with this timestamp belongs to the window. One without a timestamp counts as
    /// older than all others.
    pub fn contains(self, timestamp: Option<i64>) -> bool {
        self.from.is_none_or(|from| timestamp >= Some(from))
            && self.until.is_none_or(|until| timestamp < Some(until))
    }
}

/// Parses a length of time such as `90s` or `2h`, into milliseconds.
pub fn parse_length(text: &str) -> Result<i64, String> {
    let length = humantime::parse_duration(text);
    let length = length.map_err(|error| format!("{error}; examples: 10s, 500ms, 2m"))?;
    Ok(i64::try_from(length.as_millis()).unwrap_or(i64::MAX))
}

/// Parses a date with or without a time of day, in UTC unless it names another zone; or
/// milliseconds since 1970.
pub fn parse(text: &str) -> Result<i64, String> {
    if let Ok(number) = text.parse::<i64>() {
        return match likely(number) {
            Some(ms) if ms == number => Ok(ms),
            Some(ms) => Err(format!(
                "{number} ms since 1970 is {}; did you mean {}?",
                format(number),
                format(ms)
            )),
            None => Err(format!(
                "expected milliseconds since 1970, or a time {EXAMPLES}"
            )),
        };
    }
    let unknown = || format!("expected a time {EXAMPLES}");
    let (time, zone_minutes) = split_zone(text.trim()).ok_or_else(unknown)?;
    let time = match time.len() {
        10 => format!("{time}T00:00:00"),
        16 => format!("{time}:00"),
        _ => time.to_owned(),
    };
    let time = humantime::parse_rfc3339_weak(&time).map_err(|_| unknown())?;
    let since = time.duration_since(UNIX_EPOCH).map_err(|_| unknown())?;
    let ms = i64::try_from(since.as_millis()).map_err(|_| unknown())?;
    let ms = ms - zone_minutes * 60_000;
    match ms {
        0.. => Ok(ms),
        _ => Err("the time is before 1970".to_owned()),
    }
}

/// Splits a time into the part without zone, and the zone's offset from UTC in minutes.
fn split_zone(text: &str) -> Option<(&str, i64)> {
    if let Some(time) = text.strip_suffix(['Z', 'z']) {
        return Some((time, 0));
    }
    // The date itself contains hyphens, in its first ten characters.
    let Some(at) = text.rfind(['+', '-']).filter(|at| *at >= 10) else {
        return Some((text, 0));
    };
    let (time, zone) = text.split_at(at);
    let digits = zone[1..].replacen(':', "", 1);
    if !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let (hours, minutes) = match digits.len() {
        2 => (&digits[..], "0"),
        4 => digits.split_at(2),
        _ => return None,
    };
    let hours: i64 = hours.parse().ok()?;
    let minutes: i64 = minutes.parse().ok()?;
    let ahead = hours * 60 + minutes;
    let is_zone = minutes < 60 && ahead <= 18 * 60;
    let sign = if zone.starts_with('-') { -1 } else { 1 };
    is_zone.then_some((time.trim_end(), sign * ahead))
}

/// The time that a number probably stands for, if it is too large for an offset. It may be in
/// milliseconds or in seconds.
pub fn likely(number: i64) -> Option<i64> {
    match number {
        LEAST_MS..END_MS => Some(number),
        LEAST_SECONDS..LEAST_MS => Some(number * 1_000),
        _ => None,
    }
}

/// The time in UTC, or the number itself if the calendar does not reach that far.
pub fn format(ms: i64) -> String {
    let since = u64::try_from(ms).ok().map(Duration::from_millis);
    let time = since.and_then(|since| UNIX_EPOCH.checked_add(since));
    match time {
        Some(time) if ms < END_MS => humantime::format_rfc3339_millis(time).to_string(),
        _ => ms.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_may_be_in_any_zone() {
        let check = |text: &str, expected: i64| assert_eq!(parse(text), Ok(expected), "{text}");
        let ten = 1_764_064_800_000;
        for text in [
            "2025-11-25T10:00:00Z",
            "2025-11-25T10:00:00",
            "2025-11-25 10:00",
            "2025-11-25T11:00:00+01:00",
            "2025-11-25T11:00:00.000+0100",
            "2025-11-25 11:00:00 +01",
            "2025-11-25T04:30:00-05:30",
            "1764064800000",
        ] {
            check(text, ten);
        }
        check("2025-11-25T10:00:00.250+00:00", ten + 250);
        check("2025-11-25", ten - 10 * 60 * 60 * 1_000);
        check("1970-01-01T00:00:01Z", 1_000);
    }

    #[test]
    fn the_error_for_an_invalid_time_suggests_valid_ones() {
        let check = |text: &str, expected: &str| {
            let refused = parse(text).expect_err(text);
            assert!(refused.contains(expected), "{text}: {refused}");
        };
        check("yesterday", "2026-11-25T10:00:00Z");
        check("2025-11-25T10:00:00+1:00", "+01:00");
        check("2025-11-25T10:00:00+99:00", "+01:00");
        check("2025-11-25T10:00:00 CET", "+01:00");
        check("2025-13-25", "+01:00");
        check("ééééééééééééééé+1", "+01:00");
        check("1764064800", "did you mean 2025-11-25T10:00:00.000Z");
        check("99", "milliseconds since 1970");
        check("1970-01-01T00:30:00+01:00", "before 1970");
    }

    #[test]
    fn times_beyond_all_calendars_are_shown_as_numbers() {
        assert_eq!(format(1_500), "1970-01-01T00:00:01.500Z");
        assert_eq!(format(i64::MAX), i64::MAX.to_string());
        assert_eq!(format(-1), "-1");
    }
}

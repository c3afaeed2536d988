//! The value of `share.auto.offset.reset`.

use std::time::Duration;

/// Where a share group begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the first record.
    Earliest,
    /// After the last record.
    Latest,
    /// At the first record that is at most this old.
    ByDuration(Duration),
}

impl OffsetReset {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text {
            "earliest" => Some(Self::Earliest),
            "latest" => Some(Self::Latest),
            _ => duration(&text.strip_prefix("by_duration:")?.to_uppercase()).map(Self::ByDuration),
        }
    }
}

/// A duration of ISO 8601 without years, months and weeks, such as `P2DT3H4M5.5S`.
fn duration(text: &str) -> Option<Duration> {
    let text = text
        .strip_prefix('P')
        .filter(|rest| !rest.is_empty() && !rest.ends_with('T'))?;
    let (days, time) = text.split_once('T').unwrap_or((text, ""));
    let seconds =
        sum(days, &[('D', 86_400.0)])? + sum(time, &[('H', 3_600.0), ('M', 60.0), ('S', 1.0)])?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// Parses a sequence of numbers with units into seconds. Each unit is optional, but their order is fixed.
fn sum(mut text: &str, units: &[(char, f64)]) -> Option<f64> {
    let mut seconds = 0.0;
    for &(unit, factor) in units {
        if let Some((number, rest)) = text.split_once(unit) {
            let is_plain = number
                .chars()
                .all(|character| character.is_ascii_digit() || character == '.' && unit == 'S');
            seconds += factor * number.parse::<f64>().ok().filter(|_| is_plain)?;
            text = rest;
        }
    }
    text.is_empty().then_some(seconds)
}

#[test]
fn durations_are_those_of_java() {
    let seconds = |text: &str| match OffsetReset::parse(&format!("by_duration:{text}"))? {
        OffsetReset::ByDuration(age) => Some(age.as_secs_f64()),
        _ => None,
    };
    assert_eq!(seconds("P2DT3H4M5.5S"), Some(183_845.5));
    assert_eq!(seconds("pt90m"), Some(5_400.0));
    for text in [
        "", "P", "PT", "P1DT", "1H", "P1H", "PT1M1H", "PT-1S", "P1W", "PT1.5H", "PT1e400S",
    ] {
        assert_eq!(seconds(text), None, "{text}");
    }
}

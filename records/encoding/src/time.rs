//! Parses dates and times.

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, Timelike as _, Utc};

use crate::json::Json;
use crate::mismatch::Mismatch;

pub(crate) const SECOND_NANOS: i128 = 1_000_000_000;
pub(crate) const DAY_NANOS: i128 = 86_400 * SECOND_NANOS;

/// What a string has to look like.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TimeForm {
    Date,
    TimeOfDay,
    Timestamp,
    /// The time on a wall clock. A zone is ignored, since decoded values have `Z`.
    LocalTimestamp,
}

impl TimeForm {
    /// Nanoseconds since 1970, or since midnight.
    pub(crate) fn nanos(self, json: &Json) -> Result<i128, Mismatch> {
        let time = json.text().ok().and_then(|text| self.parse(text));
        let time = time.ok_or_else(|| json.expected(self.example()))?.and_utc();
        Ok(i128::from(time.timestamp()) * SECOND_NANOS + i128::from(time.nanosecond()))
    }

    fn parse(self, text: &str) -> Option<NaiveDateTime> {
        // The library would read `25-11-26` as a day of the year 25.
        if text
            .find('-')
            .is_some_and(|digits| (1..4).contains(&digits))
        {
            return None;
        }
        let with_zone = || text.parse::<DateTime<FixedOffset>>().ok();
        Some(match self {
            Self::Date => text.parse::<NaiveDate>().ok()?.and_time(NaiveTime::MIN),
            Self::TimeOfDay => DateTime::<Utc>::UNIX_EPOCH
                .date_naive()
                .and_time(text.parse().ok()?),
            Self::Timestamp => with_zone()?.naive_utc(),
            Self::LocalTimestamp => text
                .parse()
                .ok()
                .or_else(|| Some(with_zone()?.naive_local()))?,
        })
    }

    fn example(self) -> &'static str {
        match self {
            Self::Date => "a date such as \"2026-11-25\"",
            Self::TimeOfDay => "a time such as \"11:42:00\"",
            Self::Timestamp => "a time such as \"2026-11-25T10:00:00Z\"",
            Self::LocalTimestamp => "a time such as \"2026-11-25T10:00:00\"",
        }
    }
}

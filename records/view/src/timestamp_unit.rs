//! Recognises timestamps that are not in milliseconds.
//!
//! A record with a timestamp in seconds is dated 1970, so retention deletes it soon after it was acknowledged. Every
//! way in that takes records as JSON uses this check. Kafka's protocol does not.

use std::ops::Range;

use crate::json::Fields;

/// September 2001.
pub const PLAUSIBLE_MILLIS_MIN: i64 = 1_000_000_000_000;
/// Larger numbers are microseconds or nanoseconds.
pub const PLAUSIBLE_MILLIS_MAX: i64 = 100_000_000_000_000;
/// As seconds these numbers start in 2001; as milliseconds they end in 1973.
const LIKELY_SECONDS: Range<i64> = 1_000_000_000..100_000_000_000;

/// Checks the timestamp of the record with these `fields`. A record that was read from a topic passes with any
/// timestamp, so that it can be copied.
///
/// # Errors
/// The timestamp seems to be in another unit.
pub fn check(fields: &Fields<'_>, timestamp: Option<i64>) -> Result<(), String> {
    let was_read = fields.contains_key("partition") && fields.contains_key("offset");
    match timestamp.filter(|_| !was_read) {
        Some(time) if time > PLAUSIBLE_MILLIS_MAX => Err(format!(
            "timestamp is in milliseconds, so {time} would be after the year 5000"
        )),
        Some(time) if LIKELY_SECONDS.contains(&time) => Err(format!(
            "timestamp is in milliseconds, so {time} would be before 1974"
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::fields;

    #[test]
    fn other_units_pass_only_in_a_record_that_was_read() {
        let new = fields(br#"{"partition":0}"#).expect("an object");
        let read = fields(br#"{"partition":0,"offset":7}"#).expect("an object");
        for time in [1_798_615_915, 1_798_615_915_000_000] {
            assert!(check(&new, Some(time)).is_err());
            assert_eq!(check(&read, Some(time)), Ok(()));
        }
        for time in [None, Some(0), Some(1_798_615_915_000)] {
            assert_eq!(check(&new, time), Ok(()));
        }
    }
}

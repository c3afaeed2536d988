//! The only module of this process that reads the wall clock.
#![expect(clippy::disallowed_methods, reason = "the clock enters here")]

use std::time::{SystemTime, UNIX_EPOCH};

use klamm_model::Timestamp;

pub(crate) fn wall() -> Timestamp {
    Timestamp(millis(SystemTime::now()))
}

/// Milliseconds since 1970.
pub(crate) fn millis(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

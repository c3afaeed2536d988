//! The only module of this process that reads the wall clock.
#![expect(clippy::disallowed_methods, reason = "the clock enters here")]

use std::time::{SystemTime, UNIX_EPOCH};

use klamm_model::Timestamp;

pub(super) fn wall() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

//! The command line's only access to the clock, and to waiting for a time.
#![expect(
    clippy::disallowed_methods,
    reason = "the command line's one clock: time-outs, and when a message of the load is due"
)]

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use klamm_model::Timestamp;

/// The monotonic clock.
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Milliseconds since 1970.
pub(crate) fn unix_ms() -> u64 {
    unix_us() / 1_000
}

/// The time of day, as certificates and records count it.
pub(crate) fn timestamp() -> Timestamp {
    Timestamp(i64::try_from(unix_ms()).unwrap_or(i64::MAX))
}

/// Microseconds since 1970, used to compare the clocks of different machines.
pub(crate) fn unix_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
    })
}

/// A duration in milliseconds, as requests to the admin port take it.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Blocks the thread, for conditions without an event to wait for: the time at which the next
/// message is due, a full client queue, a cluster without a leader.
pub(crate) fn sleep(duration: Duration) {
    std::thread::sleep(duration);
}

/// A point in time after which waiting ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline(Instant);

impl Deadline {
    pub(crate) fn after(duration: Duration) -> Self {
        Self(now() + duration)
    }

    /// The remaining time; zero after the deadline.
    pub(crate) fn left(self) -> Duration {
        self.0.saturating_duration_since(now())
    }

    pub(crate) fn has_passed(self) -> bool {
        self.left().is_zero()
    }
}

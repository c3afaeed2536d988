//! Limits the speed of compactions to `log.cleaner.io.max.bytes.per.second`, and stops them when
//! the process ends.
#![expect(clippy::disallowed_methods, reason = "the cleaner's threads may block")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use klamm_data_plane::clock::Clock;
use klamm_model::Instant;
use klamm_storage::Pace;

/// Stops all compactions.
#[derive(Clone, Debug, Default)]
pub(super) struct StopFlag(Arc<AtomicBool>);

impl StopFlag {
    pub(super) fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Limits one compaction to an average rate since its start.
#[derive(Debug)]
pub(super) struct Throttle {
    clock: Clock,
    begun: Instant,
    bytes_per_second: f64,
    stop_flag: StopFlag,
    bytes: u64,
    /// Bytes since the last check of the clock.
    unchecked_bytes: u64,
}

/// Bytes between two checks of the clock: a fraction of a millisecond of work.
const CHECK_BYTES: u64 = 64 << 10;

/// Longest wait before the stop flag is checked again.
const WAIT_MAX: Duration = Duration::from_millis(100);

impl Throttle {
    pub(super) fn new(clock: Clock, bytes_per_second: f64, stop_flag: StopFlag) -> Self {
        Self {
            clock,
            begun: clock.now(),
            bytes_per_second,
            stop_flag,
            bytes: 0,
            unchecked_bytes: 0,
        }
    }

    /// Time after the start at which the bytes moved so far are within the rate.
    fn due_after(&self) -> Duration {
        let seconds = self.bytes as f64 / self.bytes_per_second;
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }
}

impl Pace for Throttle {
    fn moved(&mut self, bytes: u64) -> bool {
        self.bytes += bytes;
        self.unchecked_bytes += bytes;
        if self.unchecked_bytes >= CHECK_BYTES {
            self.unchecked_bytes = 0;
            let due = self.due_after();
            loop {
                let ahead = due.saturating_sub(self.clock.now().since(self.begun));
                if ahead.is_zero() || self.stop_flag.is_set() {
                    break;
                }
                std::thread::sleep(ahead.min(WAIT_MAX));
            }
        }
        !self.stop_flag.is_set()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compaction_is_no_faster_than_allowed() {
        let clock = Clock::start();
        let mut throttle = Throttle::new(clock, 10e6, StopFlag::default());
        for _ in 0..20 {
            assert!(throttle.moved(CHECK_BYTES));
        }
        let allowed = Duration::from_secs_f64(20.0 * CHECK_BYTES as f64 / 10e6);
        assert!(clock.now().since(throttle.begun) >= allowed);
    }

    #[test]
    fn the_stop_flag_ends_even_the_longest_wait() {
        let stop_flag = StopFlag::default();
        let mut throttle = Throttle::new(Clock::start(), 1e-3, stop_flag.clone());
        stop_flag.set();
        assert!(!throttle.moved(CHECK_BYTES));
    }
}

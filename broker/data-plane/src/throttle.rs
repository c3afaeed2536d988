//! Limits the rate of bulk transfers that share a limit: copies of logs (KIP-73), and archive
//! traffic.

use std::time::Duration;

use klamm_model::Instant;
use parking_lot::Mutex;

use crate::clock::Clock;

/// A rate limit that several transfers share.
#[derive(Debug)]
pub struct Throttle {
    clock: Clock,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The limit; `None` if there is none.
    bytes_per_second: Option<u64>,
    /// When the bytes counted so far will be within the limit.
    free_at: Instant,
}

impl Throttle {
    /// Creates a throttle without a limit.
    pub fn new(clock: Clock) -> Self {
        Self {
            clock,
            state: Mutex::new(State {
                bytes_per_second: None,
                free_at: clock.now(),
            }),
        }
    }

    /// Changes the limit; `None` removes it.
    pub fn set_rate(&self, bytes_per_second: Option<u64>) {
        let mut state = self.state.lock();
        if state.bytes_per_second != bytes_per_second {
            state.bytes_per_second = bytes_per_second;
            // Waiting time from a slower rate is dropped.
            state.free_at = self.clock.now();
        }
    }

    /// The limit, if there is one.
    pub fn bytes_per_second(&self) -> Option<u64> {
        self.state.lock().bytes_per_second
    }

    /// Counts transferred bytes, and returns how long to wait before the next transfer.
    pub fn count(&self, bytes: usize) -> Duration {
        self.state.lock().count(self.clock.now(), bytes)
    }
}

impl State {
    fn count(&mut self, now: Instant, bytes: usize) -> Duration {
        let Some(rate) = self.bytes_per_second else {
            return Duration::ZERO;
        };
        let seconds = bytes as f64 / rate.max(1) as f64;
        let takes = Duration::try_from_secs_f64(seconds).unwrap_or(LONGEST);
        let earliest = Instant::after_start(now.since_start().saturating_sub(CREDIT_MAX));
        self.free_at = self.free_at.max(earliest) + takes.min(LONGEST);
        self.free_at.since(now)
    }
}

/// Time without waiting that counts toward the next wait. A transfer takes time too, and one that
/// waits after every small part would otherwise stay far below the limit.
const CREDIT_MAX: Duration = Duration::from_millis(10);
/// Longest waiting time that one transfer can cause.
const LONGEST: Duration = Duration::from_secs(3_600);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfers_wait_according_to_the_rate_and_not_at_all_without_one() {
        let throttle = Throttle::new(Clock::start());
        assert_eq!(throttle.count(1 << 30), Duration::ZERO);
        throttle.set_rate(Some(1_000));
        let first = throttle.count(60_000);
        assert!(first > Duration::from_secs(50) && first <= Duration::from_secs(60));
        let second = throttle.count(60_000);
        assert!(second > Duration::from_secs(110) && second <= Duration::from_secs(120));
        throttle.set_rate(None);
        assert_eq!(throttle.count(1 << 30), Duration::ZERO);
    }

    #[test]
    fn the_time_of_a_transfer_shortens_its_wait_but_a_pause_allows_no_burst() {
        let ms = Duration::from_millis;
        let mut state = State {
            bytes_per_second: Some(1_000),
            free_at: Instant::START,
        };
        let mut wait = |at_ms, bytes| state.count(Instant::after_start(ms(at_ms)), bytes);
        assert_eq!(wait(0, 250), ms(250));
        assert_eq!(wait(253, 250), ms(247));
        assert_eq!(wait(60_000, 250), ms(250) - CREDIT_MAX);
    }
}

//! Decides when the next call may begin: within concurrency and rate, and rarely while the endpoint fails.

mod breaker;

use std::time::Duration;

use klamm_model::{Backoff, Instant};

use self::breaker::Breaker;
use crate::CallId;

const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// How far calls may catch up with the rate, because timers are late.
const RATE_SLACK: Duration = Duration::from_millis(10);

/// A class of calls with its own circuit breaker. Once a failure is narrowed down to one lane, its records are sent
/// apart from the others, so the retries of one record never look like an outage for other keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Track {
    /// New records, and those that have failed only in batches with other lanes.
    Ordinary,
    /// Records that have failed in a call without other lanes, or were named in a partial failure.
    Retry,
}

pub(crate) struct Pacer {
    concurrency: usize,
    /// The time between two calls; zero without a rate.
    interval: Duration,
    /// The fraction of concurrency and rate in use, from 0 to 1. An overload halves it, and each quick
    /// success raises it a little.
    throttle_factor: f64,
    /// Calls before this one were made with a higher factor, so their throttling says nothing new.
    throttled_from: CallId,
    next_call_at: Instant,
    /// The end of `Retry-After`, for both tracks. If a retried record is at fault, the header delays only its lane,
    /// and does not change this time.
    paused_until: Instant,
    /// By [`Track`].
    breakers: [Breaker; 2],
    in_flight: [usize; 2],
    /// The newest call that has succeeded.
    pub(crate) last_success: Option<CallId>,
}

/// The pause after this number of failures. It doubles each time.
pub(crate) fn backoff(failures: u32, call: CallId) -> Duration {
    with_jitter(
        Backoff::new(BACKOFF_MIN, BACKOFF_MAX).pause_after(failures.saturating_sub(1)),
        call,
    )
}

/// Shortens a pause by up to a quarter, so that calls that have failed together are not repeated together.
pub(crate) fn with_jitter(pause: Duration, call: CallId) -> Duration {
    let fraction = (call.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as f64 / 256.0;
    pause.mul_f64(1.0 - fraction / 4.0)
}

impl Pacer {
    pub(crate) fn new() -> Self {
        Self {
            concurrency: 1,
            interval: Duration::ZERO,
            throttle_factor: 1.0,
            throttled_from: CallId(0),
            next_call_at: Instant::START,
            paused_until: Instant::START,
            breakers: Default::default(),
            in_flight: [0; 2],
            last_success: None,
        }
    }

    pub(crate) fn set_limits(&mut self, concurrency: usize, interval: Duration) {
        self.concurrency = concurrency.max(1);
        self.interval = interval;
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.breakers.iter().any(Breaker::is_probing)
    }

    pub(crate) fn breaker(&mut self, track: Track) -> &mut Breaker {
        &mut self.breakers[track as usize]
    }

    /// When a call may begin; `None` if a running call has to end first.
    pub(crate) fn next_call(&self, track: Track) -> Option<Instant> {
        let calls_max = (self.concurrency as f64 * self.throttle_factor).ceil() as usize;
        // Retries that run into their timeouts must leave room for other records.
        let are_retries_at_limit =
            track == Track::Retry && self.in_flight[track as usize] >= calls_max.div_ceil(2);
        if are_retries_at_limit || self.in_flight.iter().sum::<usize>() >= calls_max {
            return None;
        }
        Some(
            self.breakers[track as usize]
                .next_call()?
                .max(self.next_call_at)
                .max(self.paused_until),
        )
    }

    pub(crate) fn call_began(&mut self, now: Instant, track: Track, call: CallId) {
        let due = Instant::after_start(now.since_start().saturating_sub(RATE_SLACK));
        self.next_call_at =
            self.next_call_at.max(due) + self.interval.div_f64(self.throttle_factor);
        self.in_flight[track as usize] += 1;
        self.breaker(track).call_began(call);
    }

    pub(crate) fn call_ended(&mut self, track: Track) {
        self.in_flight[track as usize] -= 1;
    }

    /// Closes both breakers. Any success ends an outage, so single errors among many calls cost little.
    pub(crate) fn succeeded(&mut self, call: CallId) {
        self.breakers = Default::default();
        self.last_success = self.last_success.max(Some(call));
    }

    /// Takes back a little of the throttling.
    pub(crate) fn speed_up(&mut self) {
        self.throttle_factor = (self.throttle_factor + 0.1 / self.concurrency as f64).min(1.0);
    }

    /// Obeys `Retry-After`.
    pub(crate) fn pause(&mut self, until: Instant) {
        self.paused_until = self.paused_until.max(until);
    }

    /// Halves concurrency and rate, once for all calls that were running together. `next` is the next call's id.
    pub(crate) fn throttled(&mut self, call: CallId, next: CallId) {
        if call >= self.throttled_from {
            self.throttled_from = next;
            self.throttle_factor =
                (self.throttle_factor / 2.0).max((1.0 / self.concurrency as f64).min(1.0 / 16.0));
        }
    }
}

//! Exponential backoff for work that is retried until it succeeds.

use std::time::Duration;

/// The pause before the next attempt. It doubles after each failure, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    doublings: u32,
}

impl Backoff {
    /// Starts with the pause `first`.
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self {
            first,
            longest,
            doublings: 0,
        }
    }

    /// Returns the pause, and doubles the next one.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.pause_after(self.doublings);
        self.doublings = self.doublings.saturating_add(1);
        pause
    }

    /// Returns to the first pause, after a success.
    pub fn reset(&mut self) {
        self.doublings = 0;
    }

    /// The pause after some earlier failures, for callers that count their failures anyway.
    pub fn pause_after(self, earlier_failures: u32) -> Duration {
        self.first
            .saturating_mul(2_u32.saturating_pow(earlier_failures))
            .min(self.longest)
    }
}

#[test]
fn the_pause_doubles_up_to_its_limit_and_starts_over_after_a_reset() {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
    assert_eq!(
        [(); 8].map(|()| backoff.next_pause().as_secs()),
        [1, 2, 4, 8, 16, 32, 60, 60]
    );
    backoff.reset();
    assert_eq!(backoff.next_pause().as_secs(), 1);
    assert_eq!(backoff.pause_after(u32::MAX).as_secs(), 60);
}

//! Exponential backoff for work that is retried until it succeeds.

use std::time::Duration;

/// Computes the pause before the next attempt: 1 second at first, then twice as long after each
/// failure.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    wait: Duration,
}

impl Backoff {
    const FIRST: Duration = Duration::from_secs(1);
    const LONGEST: Duration = Duration::from_secs(60);

    /// The pause before the next attempt.
    pub(crate) fn wait(&self) -> Duration {
        self.wait
    }

    /// Notes the result of an attempt.
    pub(crate) fn tried(&mut self, has_succeeded: bool) {
        self.wait = match has_succeeded {
            true => Self::FIRST,
            false => Self::LONGEST.min(self.wait * 2),
        };
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self { wait: Self::FIRST }
    }
}

#[test]
fn the_pause_doubles_up_to_a_minute_and_starts_over_after_a_success() {
    let mut backoff = Backoff::default();
    let mut waits = Vec::new();
    for _ in 0..8 {
        waits.push(backoff.wait().as_secs());
        backoff.tried(false);
    }
    assert_eq!(waits, [1, 2, 4, 8, 16, 32, 60, 60]);
    backoff.tried(true);
    assert_eq!(backoff.wait().as_secs(), 1);
}

//! The only module that reads the system's clocks. Other code uses this clock, or receives the time
//! from its caller.
#![expect(clippy::disallowed_methods, reason = "the clock enters here")]

use std::time::{Duration, SystemTime};

use klamm_model::{Instant, Timestamp};

use crate::simulation;

/// The system's clocks: monotonic time since this clock was created, and wall-clock time.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The runtime's clock, which is the system's unless a simulation has paused it.
    start: tokio::time::Instant,
}

impl Clock {
    /// Creates a clock that starts at zero.
    pub fn start() -> Self {
        Self {
            start: tokio::time::Instant::now(),
        }
    }

    /// Monotonic time since the start.
    pub fn now(&self) -> Instant {
        Instant::after_start(self.start.elapsed())
    }

    /// Wall-clock time. Times before 1970 are returned as 0.
    pub fn wall(&self) -> Timestamp {
        if let Some(machine) = simulation::machine() {
            return machine.wall();
        }
        let since_epoch = SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        Timestamp(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
    }

    /// Runs `work` and returns how long it took.
    pub fn timed<T>(&self, work: impl FnOnce() -> T) -> (T, Duration) {
        let begun = self.now();
        let result = work();
        (result, self.now().since(begun))
    }

    /// Converts `instant` for the runtime's timers.
    pub(crate) fn at(&self, instant: Instant) -> tokio::time::Instant {
        self.start + instant.since_start()
    }
}

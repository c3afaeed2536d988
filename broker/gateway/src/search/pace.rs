//! Slows a search down while it competes with producers for cores.
//!
//! A low priority is not enough for that: a thread that wakes behind a search waits until the search
//! yields. The time for which the search itself had to wait for a core shows whether cores are scarce.

use std::time::Duration;

use klamm_data_plane::process::{thread_cpu_time, thread_queue_time};

/// The rest, as a multiple of the time that a search has waited for a core.
const REST_PER_WAIT: u32 = 10;
/// The longest rest, as a multiple of the search's CPU time, so that it ends on any machine.
const REST_PER_WORK_MAX: u32 = 20;

/// The time that a search has spent since its last rest.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Effort {
    /// CPU time.
    worked: Duration,
    /// Time in which it was ready, but other threads had the cores.
    waited: Duration,
}

impl Effort {
    /// Does work on this thread, and adds its effort.
    pub(super) fn measure<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let (worked, waited) = (thread_cpu_time(), thread_queue_time());
        let result = work();
        self.worked += thread_cpu_time().saturating_sub(worked);
        self.waited += thread_queue_time().saturating_sub(waited);
        result
    }

    /// How long the search should leave the cores to others.
    pub(super) fn rest(self) -> Duration {
        (self.waited * REST_PER_WAIT).min(self.worked * REST_PER_WORK_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_rests_only_if_cores_are_scarce_and_never_starves() {
        let rest_ms = |worked, waited| {
            let [worked, waited] = [worked, waited].map(Duration::from_millis);
            Effort { worked, waited }.rest().as_millis()
        };
        assert_eq!(rest_ms(2, 0), 0);
        assert_eq!(rest_ms(2, 1), 10);
        assert_eq!(rest_ms(2, 5_000), 40);
    }
}

//! Slows a search down while it competes with producers for cores.
//!
//! A low priority is not enough for that: a thread that wakes behind a search waits until the search
//! yields. The time for which the search itself had to wait for a core shows whether cores are scarce.

use std::time::Duration;

use klamm_data_plane::process::{thread_cpu_time, thread_queue_time};

/// The pause, as a multiple of the time that a search has waited for a core.
const PAUSE_PER_QUEUE_TIME: u32 = 10;
/// The longest pause, as a multiple of the search's CPU time, so that a search finishes even on an overloaded machine.
const PAUSE_PER_CPU_TIME_MAX: u32 = 20;

/// A search's use of the CPU since its last pause.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CpuUsage {
    cpu_time: Duration,
    /// The time that the thread has waited in the kernel's run queue.
    queue_time: Duration,
}

impl CpuUsage {
    /// Runs `work` on this thread, and adds its times.
    pub(super) fn measure<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let cpu_time = thread_cpu_time();
        let queue_time = thread_queue_time();
        let result = work();
        self.cpu_time += thread_cpu_time().saturating_sub(cpu_time);
        self.queue_time += thread_queue_time().saturating_sub(queue_time);
        result
    }

    /// How long the search should leave the cores to others.
    pub(super) fn pause(self) -> Duration {
        (self.queue_time * PAUSE_PER_QUEUE_TIME).min(self.cpu_time * PAUSE_PER_CPU_TIME_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_rests_only_if_cores_are_scarce_and_never_starves() {
        let pause_ms = |cpu_time, queue_time| {
            let [cpu_time, queue_time] = [cpu_time, queue_time].map(Duration::from_millis);
            CpuUsage {
                cpu_time,
                queue_time,
            }
            .pause()
            .as_millis()
        };
        assert_eq!(pause_ms(2, 0), 0);
        assert_eq!(pause_ms(2, 1), 10);
        assert_eq!(pause_ms(2, 5_000), 40);
    }
}

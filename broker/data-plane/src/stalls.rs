//! Notices when the data plane stays away from its sockets, and tells why.
//!
//! A *pass* is everything that the thread does between two polls of its sockets. All clients wait for
//! it. A long pass is a *stall*, and its time is divided by the state of the thread:
//!
//! | state | typical cause |
//! |---|---|
//! | running | too much work in one step |
//! | queued | other threads had the processors, or a CPU limit was reached |
//! | asleep | a disk, a page fault, a lock, or the hypervisor |

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use crate::clock::Clock;
use crate::counters::Counters;
use crate::health::Health;
use crate::log_limit::LogLimit;
use crate::process::{thread_cpu_time, thread_queue_time};

/// A longer pass is a stall.
const STALL: Duration = Duration::from_millis(20);
/// The thread's times cost two system calls, so they are read only after this much work. This is also
/// the accuracy of a stall's parts.
const SAMPLE_AFTER: Duration = Duration::from_millis(2);
/// Minimum time between two log lines.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Runs `tasks`, the future that polls all tasks of the data plane, and times each pass. The start and
/// the stop of the broker do not count, because they may wait for the disk.
pub async fn watch<F: Future>(
    tasks: F,
    clock: Clock,
    health: &Health,
    counters: &Counters,
) -> F::Output {
    let mut tasks = pin!(tasks);
    let mut detector = Detector::new(ThreadTimes::read());
    let reports = LogLimit::once_per(REPORT_INTERVAL);
    poll_fn(|context| {
        let was_serving = health.phase().serves();
        let (polled, took) = clock.timed(|| tasks.as_mut().poll(context));
        let stall = detector.pass_ended(took, ThreadTimes::read);
        if was_serving && health.phase().serves() {
            counters.pass_times.observe_time(took);
            if let Some(stall) = stall {
                stall.count(counters);
                if let Some(times) = reports.count(clock.now()) {
                    stall.report(times);
                }
            }
        }
        polled
    })
    .await
}

/// The times of this thread since it started, as the kernel has counted them.
#[derive(Clone, Copy, Debug)]
struct ThreadTimes {
    running: Duration,
    queued: Duration,
}

impl ThreadTimes {
    fn read() -> Self {
        Self {
            running: thread_cpu_time(),
            queued: thread_queue_time(),
        }
    }
}

/// The time of a long pass, by the state of the thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stall {
    running: Duration,
    queued: Duration,
    asleep: Duration,
}

impl Stall {
    fn count(self, counters: &Counters) {
        let stalls = &counters.stalls;
        stalls.count.add(1);
        stalls.running_nanos.add(self.running.as_nanos() as u64);
        stalls.queued_nanos.add(self.queued.as_nanos() as u64);
        stalls.asleep_nanos.add(self.asleep.as_nanos() as u64);
    }

    fn report(self, times: u64) {
        tracing::info!(
            running_ms = self.running.as_millis(),
            queued_ms = self.queued.as_millis(),
            asleep_ms = self.asleep.as_millis(),
            times,
            "the data plane has stalled, and all clients had to wait"
        );
    }
}

#[derive(Debug)]
struct Detector {
    sample: ThreadTimes,
    /// The time of all passes since the sample.
    busy: Duration,
}

impl Detector {
    fn new(sample: ThreadTimes) -> Self {
        Self {
            sample,
            busy: Duration::ZERO,
        }
    }

    fn pass_ended(&mut self, took: Duration, read: impl FnOnce() -> ThreadTimes) -> Option<Stall> {
        let earlier_passes = self.busy;
        self.busy += took;
        if self.busy < SAMPLE_AFTER {
            return None;
        }
        let before = std::mem::replace(self, Self::new(read())).sample;
        if took <= STALL {
            return None;
        }
        // The earlier passes were short, so the thread was running for nearly all of their time.
        let running = self
            .sample
            .running
            .saturating_sub(before.running + earlier_passes);
        let running = running.min(took);
        let queued = self.sample.queued.saturating_sub(before.queued);
        let queued = queued.min(took - running);
        Some(Stall {
            running,
            queued,
            asleep: took - running - queued,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(running_ms: u64, queued_ms: u64) -> ThreadTimes {
        ThreadTimes {
            running: Duration::from_millis(running_ms),
            queued: Duration::from_millis(queued_ms),
        }
    }

    #[test]
    fn a_stall_is_divided_by_the_states_of_the_thread_without_the_passes_before_it() {
        let ms = Duration::from_millis;
        let mut detector = Detector::new(times(0, 0));
        assert_eq!(detector.pass_ended(ms(20), || times(500, 70)), None);
        let unread = || panic!("short passes cost no system call");
        assert_eq!(detector.pass_ended(ms(1), unread), None);
        let expected = Stall {
            running: ms(4),
            queued: ms(10),
            asleep: ms(86),
        };
        assert_eq!(
            detector.pass_ended(ms(100), || times(505, 80)),
            Some(expected)
        );
    }
}

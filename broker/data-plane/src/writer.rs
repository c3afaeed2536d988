//! Decides which thread writes to a log directory: the data plane's, or the directory's own.
//!
//! A write to the page cache takes microseconds, less than handing it to another thread. But a
//! filesystem can block a write for milliseconds, while it commits its journal or throttles dirty
//! pages, and then all partitions and connections of the data plane would have to wait. So by
//! default the data plane writes, and the directory's thread takes:
//!
//! - writes that are likely to block, or would take long ([`shard::writing`](crate::shard));
//! - all writes for a while, when the data plane has been blocked for longer than handing over would cost.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use klamm_model::Instant;
use klamm_settings::WriterMode;
use klamm_storage::{AppendDone, AppendTicket, DiskCalls};
use nix::sys::resource::{UsageWho, getrusage};

use crate::background::Background;
use crate::clock::Clock;
use crate::counters::Counters;
use crate::process::thread_queue_time;

/// After this time, the directory's thread reports the writes that it has finished. On a slow disk,
/// their producers must not wait for all the others.
const JOB_TIME_MAX: Duration = Duration::from_millis(10);

/// The threads of one log directory. Each directory has its own, so that a disk that hangs cannot occupy
/// those that the others need.
#[derive(Debug)]
pub struct DiskThreads {
    /// Runs one write at a time, and nothing else.
    pub writing: Background,
    /// Runs fsyncs, and other work that each partition can ask for at the same time.
    pub background: Background,
}

/// The size of entries that wait for a disk. Those of followers have their own limit, so that the producers of this
/// broker cannot keep it from replicating for others.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Unwritten {
    pub(crate) leader_bytes: u64,
    pub(crate) follower_bytes: u64,
}

impl Unwritten {
    pub(crate) fn bytes(self) -> u64 {
        self.leader_bytes + self.follower_bytes
    }
}

/// Writes to one log directory.
#[derive(Debug)]
pub struct Writer {
    mode: WriterMode,
    clock: Clock,
    threads: DiskThreads,
    stalls: RefCell<StallDetector>,
    unwritten: Cell<Unwritten>,
    counters: Arc<Counters>,
}

impl Writer {
    /// Creates the writer of one directory.
    pub fn new(
        mode: WriterMode,
        clock: Clock,
        threads: DiskThreads,
        counters: Arc<Counters>,
    ) -> Self {
        Self {
            mode,
            clock,
            threads,
            stalls: RefCell::default(),
            unwritten: Cell::default(),
            counters,
        }
    }

    /// The entries that wait for this directory's disk, as far as their partitions have counted them.
    pub(crate) fn unwritten(&self) -> Unwritten {
        self.unwritten.get()
    }

    /// Replaces one partition's part of [`unwritten`](Self::unwritten).
    pub(crate) fn recount_unwritten(&self, before: Unwritten, now: Unwritten) {
        self.unwritten.update(|all| Unwritten {
            leader_bytes: all.leader_bytes - before.leader_bytes + now.leader_bytes,
            follower_bytes: all.follower_bytes - before.follower_bytes + now.follower_bytes,
        });
    }

    /// The threads for other work on this directory's disk.
    pub fn background(&self) -> &Background {
        &self.threads.background
    }

    /// Whether the directory's thread should write.
    pub fn is_offloading(&self, now: Instant) -> bool {
        match self.mode {
            WriterMode::Inline => false,
            WriterMode::Offload => true,
            WriterMode::Auto => self.stalls.borrow().is_offloading(now),
        }
    }

    /// Whether the settings allow the directory's thread to write.
    pub(crate) fn may_offload(&self) -> bool {
        self.mode != WriterMode::Inline
    }

    /// Writes on this thread. Also returns when the write ended.
    pub(crate) fn write_inline(&self, ticket: AppendTicket) -> (AppendDone, Instant) {
        let counts_sleeps = self.stalls.borrow().is_suspicious;
        let (done, timing) = WriteTiming::measure(self.clock, ticket, counts_sleeps);
        self.note(timing);
        (done, timing.end)
    }

    /// Runs the first `tickets` on the directory's thread, at least one, and returns their results.
    pub(crate) async fn write_offloaded(
        &self,
        tickets: &mut VecDeque<AppendTicket>,
        calls: &DiskCalls,
    ) -> Vec<AppendDone> {
        let clock = self.clock;
        let counts_sleeps = self.stalls.borrow().is_suspicious;
        let mut waiting = std::mem::take(tickets);
        // The time in the queue counts: a disk on which each write takes 200 ms stalls a hundred
        // partitions for 20 s.
        let _call = calls.begin_short();
        let job = move || {
            let deadline = clock.now() + JOB_TIME_MAX;
            let mut written = Vec::with_capacity(waiting.len());
            while let Some(ticket) = waiting.pop_front() {
                let (done, timing) = WriteTiming::measure(clock, ticket, counts_sleeps);
                written.push((done, timing));
                if timing.end >= deadline {
                    break;
                }
            }
            (written, waiting)
        };
        let (written, rest) = self.threads.writing.run(job).await;
        *tickets = rest;
        let results = written.into_iter().map(|(done, timing)| {
            self.note(timing);
            done
        });
        results.collect()
    }

    fn note(&self, timing: WriteTiming) {
        self.counters.write_times.observe_time(timing.took);
        if timing.is_stall() {
            self.counters.write_stalls.add(1);
        }
        if self.stalls.borrow_mut().record(timing) {
            tracing::debug!(
                took = ?timing.took, queued = ?timing.queued,
                "a write was slow; a separate thread takes over writing for a while"
            );
        }
    }
}

/// Duration of a write. On a busy machine, a long write may mostly have waited for a processor,
/// which would also happen on another thread. Only the rest is due to the filesystem.
#[derive(Clone, Copy, Debug)]
struct WriteTiming {
    end: Instant,
    took: Duration,
    /// Time during which the thread was ready to run but waited for a processor.
    queued: Duration,
    /// Whether the thread slept during the write. If not, missing time was lost elsewhere, for
    /// example to other virtual machines. `false` if sleeps were not counted.
    slept: bool,
}

/// A write counts as blocked if the thread slept and it took longer than this, without the time
/// waiting for a processor.
const STALL: Duration = Duration::from_micros(500);

impl WriteTiming {
    /// Performs a write and measures it. Counting sleeps costs a system call.
    fn measure(clock: Clock, ticket: AppendTicket, counts_sleeps: bool) -> (AppendDone, Self) {
        let begun = clock.now();
        let queued_before = recent_queue_time(begun);
        let sleeps_before = counts_sleeps.then(sleeps_of_this_thread);
        let done = ticket.run();
        let end = clock.now();
        let mut timing = Self {
            end,
            took: end.since(begun),
            queued: Duration::ZERO,
            slept: false,
        };
        if timing.took > STALL {
            timing.queued = thread_queue_time().saturating_sub(queued_before);
            timing.slept = sleeps_before.is_some_and(|before| sleeps_of_this_thread() != before);
        }
        (done, timing)
    }

    /// Whether the write would count as blocked if the thread has slept.
    fn is_slow(self) -> bool {
        self.took.saturating_sub(self.queued) > STALL
    }

    /// How long the filesystem blocked the write.
    fn blocked_time(self) -> Duration {
        match self.slept {
            true => self.took.saturating_sub(self.queued),
            false => Duration::ZERO,
        }
    }

    fn is_stall(self) -> bool {
        self.blocked_time() > STALL
    }
}

thread_local! {
    /// The last result of [`thread_queue_time`], and when it was read.
    static QUEUE_TIME: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
}

/// How old the result of [`recent_queue_time`] may be.
const QUEUE_TIME_AGE: Duration = Duration::from_millis(20);

/// How long this thread has waited for a processor, up to a moment ago. Asking the kernel before
/// every write would cost 4 % of the CPU time of a small one. Waiting since that moment makes a write
/// look less blocked than it was, which matters only while the machine is short of processors.
fn recent_queue_time(now: Instant) -> Duration {
    let recent = QUEUE_TIME.get();
    let recent = recent.filter(|(read_at, _)| now.since(*read_at) < QUEUE_TIME_AGE);
    let (read_at, queued) = recent.unwrap_or_else(|| (now, thread_queue_time()));
    QUEUE_TIME.set(Some((read_at, queued)));
    queued
}

/// Number of times that this thread has given up its processor voluntarily. During a write, this
/// means that it waited for the filesystem. 0 if the kernel does not report it.
fn sleeps_of_this_thread() -> i64 {
    getrusage(UsageWho::RUSAGE_THREAD).map_or(0, |usage| usage.voluntary_context_switches())
}

/// Detects that writes are blocked for too long.
///
/// Blocked time fills a leaky bucket. An fsync every second that blocks one write for a millisecond
/// costs less than two thread switches for every write. A hundred milliseconds at once, or a few in
/// every second, cost more.
#[derive(Debug, Default)]
struct StallDetector {
    /// Blocked time in the bucket at the last update.
    blocked: Duration,
    updated_at: Instant,
    until: Option<Instant>,
    /// Whether a write was slow lately. Only then is it worth a system call for each write to find out why.
    is_suspicious: bool,
    last_slow_at: Instant,
}

/// How long sleeps are counted after a slow write.
const SUSPICION: Duration = Duration::from_secs(10);

/// With more than this in the bucket, the directory's thread takes over.
const BLOCKED_MAX: Duration = Duration::from_millis(10);

/// The bucket leaks the elapsed time divided by this, so up to 0.5 % of blocked time is accepted.
const LEAK_DIVISOR: u32 = 200;

/// How long the directory's thread writes after writes were blocked.
const OFFLOAD: Duration = Duration::from_secs(10);

impl StallDetector {
    fn is_offloading(&self, now: Instant) -> bool {
        self.until.is_some_and(|until| now < until)
    }

    /// Updates the bucket after a write. Returns whether the directory's thread takes over because
    /// of it.
    fn record(&mut self, timing: WriteTiming) -> bool {
        let now = timing.end;
        if timing.is_slow() {
            self.is_suspicious = true;
            self.last_slow_at = now;
        } else if self.is_suspicious && now.since(self.last_slow_at) > SUSPICION {
            self.is_suspicious = false;
        }
        if !timing.is_stall() {
            return false;
        }
        let leaked = now.since(self.updated_at) / LEAK_DIVISOR;
        // Limit the bucket to twice the threshold, so that it does not stay full for minutes.
        self.blocked =
            (self.blocked.saturating_sub(leaked) + timing.blocked_time()).min(2 * BLOCKED_MAX);
        self.updated_at = now;
        if self.blocked <= BLOCKED_MAX {
            return false;
        }
        let begins = !self.is_offloading(now);
        self.until = Some(now + OFFLOAD);
        begins
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timing(took: Duration, slept: bool) -> WriteTiming {
        WriteTiming {
            end: Instant::START,
            took,
            queued: Duration::ZERO,
            slept,
        }
    }

    fn record(stalls: &mut StallDetector, end: Instant, timing: WriteTiming) -> bool {
        stalls.record(WriteTiming { end, ..timing })
    }

    #[test]
    fn sleeps_are_counted_only_for_a_while_after_a_slow_write() {
        let mut stalls = StallDetector::default();
        let mut is_suspicious_after = |ms, took| {
            record(&mut stalls, at(ms), timing(took, false));
            stalls.is_suspicious
        };
        assert!(!is_suspicious_after(1, STALL));
        assert!(is_suspicious_after(2, 2 * STALL));
        assert!(is_suspicious_after(10_002, STALL));
        assert!(!is_suspicious_after(10_003, STALL));
    }

    fn at(ms: u64) -> Instant {
        Instant::after_start(Duration::from_millis(ms))
    }

    #[test]
    fn a_write_that_was_blocked_for_long_offloads_writes_for_a_while() {
        let slow_write = timing(BLOCKED_MAX + STALL, true);
        let mut stalls = StallDetector::default();
        assert!(!record(&mut stalls, at(0), timing(STALL, true)));
        assert!(!stalls.is_offloading(at(0)));
        assert!(record(&mut stalls, at(1), slow_write));
        assert!(stalls.is_offloading(at(2)));
        assert!(
            !record(&mut stalls, at(9_000), slow_write),
            "it does already"
        );
        assert!(stalls.is_offloading(at(18_999)));
        assert!(!stalls.is_offloading(at(19_000)));
    }

    #[test]
    fn a_few_blocked_milliseconds_per_second_do_not_offload_writes() {
        let mut stalls = StallDetector::default();
        let each_second = (0..1_000).map(|second| at(second * 1_000));
        for now in each_second {
            assert!(!record(
                &mut stalls,
                now,
                timing(Duration::from_millis(4), true)
            ));
        }
        assert!((1..20).any(|ms| record(
            &mut stalls,
            at(1_000_000 + ms),
            timing(Duration::from_millis(1), true)
        )));
    }

    #[test]
    fn a_write_without_sleep_was_not_blocked() {
        let mut stalls = StallDetector::default();
        assert!(!record(
            &mut stalls,
            at(1),
            timing(Duration::from_millis(40), false)
        ));
        assert!(!stalls.is_offloading(at(1)));
    }

    #[test]
    fn waiting_for_a_processor_does_not_count_as_blocked() {
        let ms = Duration::from_millis;
        let write = |took, queued| WriteTiming {
            end: Instant::START,
            took,
            queued,
            slept: true,
        };
        let mut stalls = StallDetector::default();
        for at_ms in 1..1_000 {
            assert!(!record(
                &mut stalls,
                at(at_ms),
                write(ms(40), ms(40) - STALL)
            ));
        }
        assert!(!stalls.is_offloading(at(1_000)));
        assert!(
            record(&mut stalls, at(1_001), write(ms(40), ms(20))),
            "the rest is"
        );
    }

    #[test]
    fn waiting_counts_as_sleep() {
        let before = sleeps_of_this_thread();
        let (_sender, receiver) = std::sync::mpsc::channel::<()>();
        // On a busy machine, the time may be over before the thread sleeps.
        let mut waits = std::iter::repeat_with(|| receiver.recv_timeout(Duration::from_millis(1)));
        assert!(
            waits
                .by_ref()
                .take(100)
                .any(|_| sleeps_of_this_thread() > before)
        );
    }
}

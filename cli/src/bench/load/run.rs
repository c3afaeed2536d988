//! State shared by the threads of a run: its clock, its schedule, and its counters.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rdkafka::error::KafkaError;

use crate::bench::latencies::Latencies;
use crate::bench::observer::Observer;
use crate::bench::schedule::Schedule;
use crate::bench::stamp::Stamp;
use crate::bench::totals::Totals;
use crate::clock;
use crate::error::error_text;

/// Limit for the number of different errors. There are fewer error codes than this.
const ERRORS_MAX: usize = 500;

/// A run, or this process's part of it.
pub(in crate::bench) struct Run {
    /// Distinguishes the messages of this run from those of other runs.
    pub(super) id: u64,
    pub(in crate::bench) schedule: Schedule,
    drain: Duration,
    origin: OnceLock<Instant>,
    /// Number of producers that still send or wait for acknowledgements.
    sending: AtomicU64,
    /// Whether consumers can stop.
    ended: AtomicBool,
    counters: Counters,
    acknowledged: Mutex<MeasuredLatencies>,
    errors: Mutex<BTreeMap<String, u64>>,
    observer: Option<Arc<dyn Observer>>,
}

/// Numbers of messages so far, including the warm-up.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) sent: AtomicU64,
    pub(super) acknowledged: AtomicU64,
    pub(super) failed: AtomicU64,
    pub(super) consumed: AtomicU64,
    /// The longest latency from due to consumed since the last call of [`Run::totals`], in
    /// microseconds.
    pub(super) worst_us: AtomicU64,
}

/// Latencies of messages that were acknowledged or received.
#[derive(Clone, Debug, Default)]
pub(super) struct MeasuredLatencies {
    pub(super) from_due: Latencies,
    pub(super) from_sent: Latencies,
    /// When the last measured message arrived, since the start.
    pub(super) last: Duration,
}

impl MeasuredLatencies {
    /// Records a message that arrived `elapsed` after the start. Returns its latency, counted from
    /// when it was due.
    pub(super) fn record(
        &mut self,
        schedule: Schedule,
        stamp: Stamp,
        elapsed: Duration,
    ) -> Duration {
        let latency = elapsed.saturating_sub(schedule.due(stamp.sequence));
        if schedule.is_measured(stamp.sequence) {
            self.from_due.record(latency);
            self.from_sent.record(latency.saturating_sub(stamp.late()));
            self.last = self.last.max(elapsed);
        }
        latency
    }
}

impl Run {
    pub(super) fn new(
        id: u64,
        schedule: Schedule,
        drain: Duration,
        producers: u64,
        observer: Option<Arc<dyn Observer>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            id,
            schedule,
            drain,
            origin: OnceLock::new(),
            sending: AtomicU64::new(producers),
            ended: AtomicBool::new(false),
            counters: Counters::default(),
            acknowledged: Mutex::default(),
            errors: Mutex::default(),
            observer,
        })
    }

    /// Starts the run. The first message is due at `origin`.
    pub(super) fn begin(&self, origin: Instant) {
        self.origin.get_or_init(|| origin);
    }

    /// Time since the first message was due.
    pub(in crate::bench) fn elapsed(&self) -> Duration {
        clock::now().saturating_duration_since(self.origin())
    }

    /// Time until a message is due; zero if it is due already.
    pub(super) fn until_due(&self, sequence: u64) -> Duration {
        let due = self.origin() + self.schedule.due(sequence);
        due.saturating_duration_since(clock::now())
    }

    fn origin(&self) -> Instant {
        *self.origin.get_or_init(clock::now)
    }

    pub(super) fn counters(&self) -> &Counters {
        &self.counters
    }

    pub(super) fn drain(&self) -> Duration {
        self.drain
    }

    /// Whether messages can still be sent. This limits the time spent waiting for a full queue.
    pub(super) fn may_send(&self) -> bool {
        self.elapsed() < self.schedule.due(self.schedule.total()) + self.drain
    }

    /// Called when a producer has sent all its messages and waited for their acknowledgements.
    pub(super) fn producer_ended(&self) {
        self.sending.fetch_sub(1, Ordering::AcqRel);
    }

    /// The running totals.
    pub(in crate::bench) fn totals(&self) -> Totals {
        let Counters {
            sent,
            acknowledged,
            failed,
            consumed,
            worst_us,
        } = &self.counters;
        Totals {
            // Read this first: once no producer is sending, the number of acknowledgements is
            // final.
            sending: self.sending.load(Ordering::Acquire),
            at: self.elapsed(),
            sent: sent.load(Ordering::Relaxed),
            acknowledged: acknowledged.load(Ordering::Acquire),
            failed: failed.load(Ordering::Relaxed),
            consumed: consumed.load(Ordering::Acquire),
            worst_us: worst_us.swap(0, Ordering::Relaxed),
        }
    }

    /// Ends the run, so that consumers stop.
    pub(in crate::bench) fn end(&self) {
        self.ended.store(true, Ordering::Release);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    pub(super) fn acknowledged(&self) -> MutexGuard<'_, MeasuredLatencies> {
        self.acknowledged.lock()
    }

    pub(super) fn observer(&self) -> Option<&dyn Observer> {
        self.observer.as_deref()
    }

    pub(super) fn count_error(&self, error: &KafkaError) {
        let why = error_text(error);
        let mut errors = self.errors.lock();
        if errors.len() < ERRORS_MAX || errors.contains_key(&why) {
            *errors.entry(why).or_default() += 1;
        }
    }

    pub(super) fn errors(&self) -> BTreeMap<String, u64> {
        let errors = self.errors.lock();
        errors.clone()
    }

    /// The measured time, if the last message arrived `last` after the start. It is at least as
    /// long as the time in which messages were due.
    pub(super) fn measured_until(&self, last: Duration) -> Duration {
        let warm_up = Duration::from_secs(self.schedule.warm_up);
        let planned = Duration::from_secs(self.schedule.seconds);
        let since = |at: Duration| at.saturating_sub(warm_up);
        let due = since(self.elapsed()).min(planned);
        since(last).max(due).max(Duration::from_millis(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEDULE: Schedule = Schedule {
        rate: 10,
        warm_up: 1,
        seconds: 2,
    };

    #[test]
    fn latency_is_measured_from_the_due_time() {
        let mut measured = MeasuredLatencies::default();
        let stamp = |sequence| Stamp {
            run: 0,
            sequence,
            late_us: 30_000,
        };
        let ms = Duration::from_millis;
        // Due at 1.5 s, sent 30 ms late, and received 20 ms after that.
        assert_eq!(measured.record(SCHEDULE, stamp(15), ms(1_550)), ms(50));
        assert_eq!(measured.from_due.percentile_ms(100.0).round(), 50.0);
        assert_eq!(measured.from_sent.percentile_ms(100.0).round(), 20.0);
        assert_eq!(measured.last, ms(1_550));
        measured.record(SCHEDULE, stamp(9), ms(60_000));
        assert_eq!(measured.from_due.count(), 1, "the warm-up does not count");
    }
}

//! The latency of each message of a load, and the load generator of `klamm bench` that measures it.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use klamm_cli::embedded::{Observer, Schedule};
use parking_lot::Mutex;

use super::Load;
use crate::cluster::Brokers;
use crate::statistics::Latencies;

/// How long a load continues after the work beside it, so that late effects are seen.
const AFTERWARDS: Duration = Duration::from_secs(3);

/// The latency of each message of a load.
pub(crate) struct Timeline {
    /// The time at which the first message was due.
    pub(super) origin: Instant,
    pub(super) schedule: Schedule,
    /// Each message by its sequence number; `None` if it never arrived.
    pub(super) arrivals: Vec<Option<Arrival>>,
    /// Number of messages that the broker refused.
    pub(super) refused: u64,
}

/// The times of a message, both counted from when it was due.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    /// Until it was sent.
    pub(super) late: Duration,
    /// Until the consumer had it.
    pub(super) took: Duration,
}

impl Timeline {
    /// The latencies of the messages that were due in a period.
    pub(crate) fn during(&self, period: Range<Instant>) -> Latencies {
        self.latencies(self.due_by(period.start)..self.due_by(period.end))
    }

    /// The latencies of the messages that were due from a time on.
    pub(crate) fn since(&self, time: Instant) -> Latencies {
        self.latencies(self.due_by(time)..self.arrivals.len())
    }

    fn latencies(&self, sequences: Range<usize>) -> Latencies {
        let arrivals = self.arrivals[sequences].iter();
        Latencies::new(arrivals.map(|arrival| arrival.map(|arrival| arrival.took)))
    }

    /// The number of messages that were due by a time.
    fn due_by(&self, time: Instant) -> usize {
        let elapsed = time.saturating_duration_since(self.origin);
        (self.schedule.due_within(elapsed) as usize).min(self.arrivals.len())
    }
}

struct Recorder(Mutex<Vec<Option<Arrival>>>);

impl Observer for Recorder {
    fn measured(&self, sequence: u64, late: Duration, took: Duration) {
        self.0.lock()[sequence as usize] = Some(Arrival { late, took });
    }
}

/// Sends `load` with librdkafka. `meanwhile` gets the time at which the first message is due, and a
/// function that ends the load early.
pub(super) fn record<T>(
    brokers: &dyn Brokers,
    load: &Load,
    schedule: Schedule,
    meanwhile: impl FnOnce(Instant, &dyn Fn()) -> T,
) -> Result<(T, Timeline), String> {
    let recorder = Arc::new(Recorder(Mutex::new(vec![None; schedule.total() as usize])));
    let meanwhile = |origin, stop: &dyn Fn()| (origin, meanwhile(origin, stop));
    let generator = load.generator(brokers, schedule);
    let ((origin, result), totals) = generator.run(Some(recorder.clone()), meanwhile)?;
    let timeline = Timeline {
        origin,
        schedule,
        arrivals: std::mem::take(&mut recorder.0.lock()),
        refused: totals.failed,
    };
    Ok((result, timeline))
}

/// Sends `load` with librdkafka without a break until `work` is done, but no longer than `limit`.
/// Separate measurements would miss a pause that falls between two of them.
pub(crate) fn run_beside<T>(
    brokers: &dyn Brokers,
    load: &Load,
    limit: Duration,
    work: impl FnOnce() -> Result<T, String>,
) -> Result<(T, Timeline), String> {
    load.create_topic(brokers)?;
    let ((result, end), mut timeline) = record(brokers, load, load.schedule(limit), |_, stop| {
        let result = work();
        let end = Instant::now() + AFTERWARDS;
        // One more second, so that all messages that are due by then have been sent.
        std::thread::sleep(AFTERWARDS + Duration::from_secs(1));
        stop();
        (result, end)
    })?;
    timeline.arrivals.truncate(timeline.due_by(end));
    Ok((result?, timeline))
}

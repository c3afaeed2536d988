//! A load that runs without a break for as long as some other work takes. Separate measurements
//! would miss a pause that falls between two of them.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Clients as _, Load, Schedule, librdkafka};
use crate::cluster::Brokers;
use crate::statistics::Latencies;

/// How long the load continues after the work, so that late effects are seen.
const AFTERWARDS: Duration = Duration::from_secs(3);

/// The latency of each message of a load.
pub(crate) struct Timeline {
    schedule: Schedule,
    arrived: Vec<Option<Duration>>,
}

impl Timeline {
    /// The latencies of the messages that were due in a period.
    pub(crate) fn during(&self, period: Range<Instant>) -> Latencies {
        let [first, end] = [period.start, period.end].map(|time| self.schedule.due_before(time));
        Latencies::new((first..end).map(|sequence| self.arrived[sequence as usize]))
    }

    /// The latencies of the messages that were due from a time on.
    pub(crate) fn since(&self, time: Instant) -> Latencies {
        self.during(time..self.schedule.deadline)
    }
}

/// Sends `load` with librdkafka until `work` is done, but no longer than `limit`.
pub(crate) fn run_beside<T>(
    brokers: &dyn Brokers,
    load: &Load,
    limit: Duration,
    work: impl FnOnce() -> Result<T, String>,
) -> Result<(T, Timeline), String> {
    let clients = librdkafka::Clients::new(brokers, load)?;
    let shortened = Arc::clone(&clients.shortened);
    let longest = Schedule::of(load.rate, limit);
    std::thread::scope(|scope| {
        let running = scope.spawn(|| clients.run(longest, load.size_bytes));
        let result = work();
        let schedule = *shortened.get_or_init(|| longest.until(Instant::now() + AFTERWARDS));
        let arrived = running.join().expect("it only sends and counts")?.arrived;
        Ok((result?, Timeline { schedule, arrived }))
    })
}

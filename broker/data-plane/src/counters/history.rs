//! The latencies of the last hour, as samples of their histograms. Longer histories belong in
//! Prometheus.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use klamm_model::Timestamp;

use super::count::{Histogram, TIMES};
use super::{Counters, RequestKind};

/// The time between two samples.
pub const STEP: Duration = Duration::from_secs(30);
/// The steps of an hour. Their samples take about 110 KiB.
const STEPS_MAX: usize = 120;

/// Returns the histogram of a series.
type Source = fn(&Counters) -> &Histogram;

const SERIES: [(&str, Source); 5] = [
    ("produce", |all| all.request_time(RequestKind::Produce)),
    ("fetch", |all| all.request_time(RequestKind::Fetch)),
    ("turn", |all| &all.appending_turn_times),
    ("write", |all| &all.write_times),
    ("fsync", |all| &all.fsync_times),
];

/// Samples of the latency histograms from the last hour. Clones share their samples.
#[derive(Clone, Debug)]
pub struct History {
    /// The totals before the first step.
    start: Arc<Sample>,
    /// The totals after each step, oldest first.
    samples: VecDeque<Arc<Sample>>,
}

#[derive(Debug)]
struct Sample {
    at: Timestamp,
    totals: [Durations; SERIES.len()],
}

/// The history of one kind of latency.
#[derive(Debug)]
pub struct Series {
    /// Such as `produce`.
    pub name: &'static str,
    /// The durations of all steps together.
    pub all: Durations,
    /// The end of each step, and its durations.
    pub steps: Vec<(Timestamp, Durations)>,
}

/// Numbers of durations in the buckets of a [`Histogram`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Durations([u64; TIMES.len() + 1]);

impl Default for History {
    fn default() -> Self {
        let start = Sample {
            at: Timestamp(0),
            totals: Default::default(),
        };
        Self {
            start: Arc::new(start),
            samples: VecDeque::new(),
        }
    }
}

impl History {
    /// Ends a step, and forgets the oldest one if there are more than those of an hour.
    pub fn sample(&mut self, counters: &Counters, at: Timestamp) {
        let totals = SERIES.map(|(_, source)| Durations::of(source(counters)));
        self.samples.push_back(Arc::new(Sample { at, totals }));
        if self.samples.len() > STEPS_MAX {
            self.start = self.samples.pop_front().expect("there are many");
        }
    }

    /// All series.
    pub fn series(&self) -> impl Iterator<Item = Series> {
        SERIES.iter().enumerate().map(|(index, (name, _))| {
            let between = |from: &Sample, to: &Sample| to.totals[index].since(&from.totals[index]);
            let earlier = std::iter::once(&self.start).chain(&self.samples);
            let steps = earlier.zip(&self.samples);
            Series {
                name,
                all: between(&self.start, self.samples.back().unwrap_or(&self.start)),
                steps: steps.map(|(from, to)| (to.at, between(from, to))).collect(),
            }
        })
    }
}

impl Durations {
    fn of(histogram: &Histogram) -> Self {
        let (buckets, all) = histogram.read();
        let mut counts = Self::default();
        for (count, (_, observed)) in counts.0.iter_mut().zip(buckets) {
            *count = observed;
        }
        counts.0[TIMES.len()] = all - counts.count();
        counts
    }

    fn since(&self, earlier: &Self) -> Self {
        Self(std::array::from_fn(|at| self.0[at] - earlier.0[at]))
    }

    /// The number of durations.
    pub fn count(&self) -> u64 {
        self.0.iter().sum()
    }

    /// The duration that this fraction of all does not exceed, interpolated within its bucket as in
    /// Prometheus. Those above the last bound count as that bound. `None` if there are none.
    pub fn percentile(&self, fraction: f64) -> Option<Duration> {
        let mut rank = fraction * self.count() as f64;
        for (bucket, count) in self.0.iter().enumerate().filter(|(_, count)| **count > 0) {
            let count = *count as f64;
            if rank <= count {
                let lower = bucket.checked_sub(1).map_or(0, |below| TIMES[below]);
                let width = TIMES.get(bucket).map_or(0, |upper| upper - lower);
                let within = (width as f64 * rank / count).round() as u64;
                return Some(Duration::from_nanos(lower + within));
            }
            rank -= count;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fsyncs(history: &History) -> Series {
        let mut series = history.series();
        series.find(|series| series.name == "fsync").unwrap()
    }

    #[test]
    fn percentiles_are_interpolated_within_their_bucket() {
        let histogram = Histogram::of_times();
        let percentile = |fraction| Durations::of(&histogram).percentile(fraction);
        assert_eq!(percentile(0.5), None);
        (0..100).for_each(|_| histogram.observe_time(Duration::from_micros(400)));
        assert_eq!(percentile(0.5), Some(Duration::from_micros(400)));
        assert_eq!(percentile(0.99), Some(Duration::from_micros(498)));
        histogram.observe_time(Duration::from_secs(60));
        assert_eq!(percentile(0.999), Some(Duration::from_secs(10)));
    }

    #[test]
    fn steps_have_their_own_durations_and_are_kept_for_an_hour() {
        let counters = Counters::default();
        let mut history = History::default();
        counters.fsync_times.observe_time(Duration::from_secs(1));
        for step in 1..=STEPS_MAX as i64 {
            counters.fsync_times.observe_time(Duration::from_millis(1));
            history.sample(&counters, Timestamp(step));
        }
        let Series { all, steps, .. } = fsyncs(&history);
        assert_eq!((all.count(), steps.len()), (121, STEPS_MAX));
        assert_eq!((steps[0].1.count(), steps[1].1.count()), (2, 1));

        history.sample(&counters, Timestamp(121));
        let Series { all, steps, .. } = fsyncs(&history);
        assert_eq!((all.count(), steps[0].0), (119, Timestamp(2)));
        assert_eq!(all.percentile(1.0), Some(Duration::from_millis(1)));
    }
}

//! Responses under `/push`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::UnreachableBroker;

/// The upper bounds of [`PushProgress::delays`], in milliseconds.
pub const DELAY_BOUNDS_MS: [u64; 20] = [
    1, 2, 5, 10, 20, 30, 50, 75, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 30_000, 60_000,
    300_000, 3_600_000, 86_400_000,
];

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Pushes {
    pub subscriptions: Vec<Push>,
    pub unreachable: Vec<UnreachableBroker>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Push {
    pub name: String,
    pub user: String,
    pub state: PushState,
    /// Why it is paused, or what has gone wrong last.
    pub reason: Option<String>,
    /// The user who has paused it; `None` if it runs, or if the brokers have paused it.
    pub paused_by: Option<String>,
    /// The options of `klamm push create`, with their defaults. Secrets in `to` are masked.
    pub options: Value,
    /// The names of its own headers, and `oauth`.
    pub credentials: Vec<String>,
    /// The sum of all brokers that have answered.
    pub progress: PushProgress,
    /// In the last minute.
    pub delay_mean_ms: Option<f64>,
    /// In the last minute: the bound below which 99 % of the delays are.
    pub delay_p99_ms: Option<u64>,
    /// Only in the responses that create it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

names! {
    PushState {
        Starting = "starting",
        Running = "running",
        Failing = "failing",
        Paused = "paused",
        Standby = "standby",
        Deleted = "deleted",
    }
}

/// What the process of a broker reports about a subscription. The counts are since it was last started
/// or changed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PushProgress {
    /// The partitions of the topic that are being delivered.
    pub partitions: u64,
    pub in_flight: u64,
    pub delivered: u64,
    pub dead: u64,
    pub calls_succeeded: u64,
    pub calls_rejected: u64,
    pub calls_unavailable: u64,
    /// The age of the oldest record that was read and is not finished.
    pub oldest_ms: u64,
    /// Whether the endpoint is only probed, or something else stops deliveries.
    pub is_failing: bool,
    /// Whether the endpoint has answered with 410.
    pub is_gone: bool,
    /// The last problem, for two minutes.
    pub problem: Option<String>,
    pub delays: Delays,
    pub recent_delays: Delays,
}

/// The times from the timestamps of records until their delivery.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Delays {
    /// One for each of [`DELAY_BOUNDS_MS`], and one for longer delays.
    pub counts: [u64; DELAY_BOUNDS_MS.len() + 1],
    pub sum_ms: u64,
}

impl PushProgress {
    /// Adds the report of another broker.
    pub fn add(&mut self, other: &Self) {
        self.partitions += other.partitions;
        self.in_flight += other.in_flight;
        self.delivered += other.delivered;
        self.dead += other.dead;
        self.calls_succeeded += other.calls_succeeded;
        self.calls_rejected += other.calls_rejected;
        self.calls_unavailable += other.calls_unavailable;
        self.oldest_ms = self.oldest_ms.max(other.oldest_ms);
        if other.problem.is_some() && (other.is_failing || self.problem.is_none()) {
            self.problem.clone_from(&other.problem);
        }
        self.is_failing |= other.is_failing;
        self.is_gone |= other.is_gone;
        self.delays.add(&other.delays);
        self.recent_delays.add(&other.recent_delays);
    }
}

impl Delays {
    pub fn observe(&mut self, millis: u64) {
        self.counts[DELAY_BOUNDS_MS.partition_point(|bound| *bound < millis)] += 1;
        self.sum_ms = self.sum_ms.saturating_add(millis);
    }

    pub fn add(&mut self, other: &Self) {
        self.counts
            .iter_mut()
            .zip(other.counts)
            .for_each(|(own, count)| *own += count);
        self.sum_ms = self.sum_ms.saturating_add(other.sum_ms);
    }

    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    pub fn mean_ms(&self) -> Option<f64> {
        (self.count() > 0).then(|| (self.sum_ms as f64 / self.count() as f64 * 10.0).round() / 10.0)
    }

    /// `None` without delays, or if it is above all bounds.
    pub fn p99_ms(&self) -> Option<u64> {
        let all = self.count();
        let mut below = 0;
        let mut buckets = DELAY_BOUNDS_MS.into_iter().zip(self.counts);
        let found = buckets.find(|(_, count)| {
            below += count;
            below > 0 && below * 100 >= all * 99
        });
        found.map(|(bound, _)| bound)
    }
}

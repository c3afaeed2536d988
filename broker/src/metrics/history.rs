//! What scrapes remember of earlier ones: since when a problem lasts, and when records were lost.
//!
//! Prometheus derives these from the series of each broker. CloudWatch cannot: it merges all brokers
//! into one series, and its agent discards the first value of a counter.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_model::{BrokerId, Instant};

/// Long enough for an alarm to see a loss, and short enough for the next one to raise it again.
const RECENT: Duration = Duration::from_secs(15 * 60);

/// The state that is kept from one scrape to the next.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// The time of the last scrape.
    now: Option<Instant>,
    not_ready_since: Option<Instant>,
    down_since: BTreeMap<BrokerId, Instant>,
    losses: u64,
    last_loss_at: Option<Instant>,
}

impl History {
    /// Records a scrape. `down` are the brokers without a connection, and `losses` counts since the
    /// start of the process.
    pub(crate) fn record(
        &mut self,
        now: Instant,
        is_ready: bool,
        down: impl IntoIterator<Item = BrokerId>,
        losses: u64,
    ) {
        self.now = Some(now);
        self.not_ready_since = (!is_ready).then(|| self.not_ready_since.unwrap_or(now));
        let since = |broker| (broker, *self.down_since.get(&broker).unwrap_or(&now));
        self.down_since = down.into_iter().map(since).collect();
        if losses > self.losses {
            self.losses = losses;
            self.last_loss_at = Some(now);
        }
    }

    pub(super) fn not_ready_for(&self) -> Duration {
        self.age(self.not_ready_since).unwrap_or_default()
    }

    pub(super) fn down_for(&self, broker: BrokerId) -> Duration {
        let since = self.down_since.get(&broker).copied();
        self.age(since).unwrap_or_default()
    }

    pub(super) fn has_recent_loss(&self) -> bool {
        self.age(self.last_loss_at).is_some_and(|age| age < RECENT)
    }

    fn age(&self, since: Option<Instant>) -> Option<Duration> {
        Some(self.now?.since(since?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(number: u64) -> Instant {
        Instant::START + Duration::from_secs(60 * number)
    }

    #[test]
    fn each_problem_is_timed_from_its_own_beginning() {
        let mut history = History::default();
        let scrapes: [(bool, &[i32], [u64; 3]); 5] = [
            (false, &[1], [0, 0, 0]),
            (false, &[1, 2], [60, 60, 0]),
            (true, &[2], [0, 0, 60]),
            (false, &[1, 2], [0, 0, 120]),
            (false, &[1], [60, 60, 0]),
        ];
        for (at, (is_ready, down, expected)) in (0..).zip(scrapes) {
            history.record(minute(at), is_ready, down.iter().copied().map(BrokerId), 0);
            let [first, second] = [1, 2].map(|id| history.down_for(BrokerId(id)));
            let found = [history.not_ready_for(), first, second].map(|time| time.as_secs());
            assert_eq!(found, expected, "in minute {at}");
            assert!(!history.has_recent_loss());
        }
    }

    #[test]
    fn a_loss_is_recent_from_the_first_scrape_that_finds_it() {
        let mut history = History::default();
        for (at, losses, expected) in [
            (90, 1, true),
            (104, 1, true),
            (105, 1, false),
            (106, 2, true),
        ] {
            history.record(minute(at), true, [], losses);
            assert_eq!(history.has_recent_loss(), expected, "in minute {at}");
        }
    }
}

//! Samples of the last hour: all of the last minute, and one for each minute before it.

use std::time::Duration;

use klamm_admin_api::cost::PERIOD_MAX;
use klamm_model::Instant;

/// The time between two samples.
pub(crate) const STEP: Duration = Duration::from_secs(5);
const COARSE_STEP: Duration = Duration::from_secs(60);

pub(super) struct History<T> {
    /// Oldest first, and never empty.
    samples: Vec<Sample<T>>,
    /// Taken when settings last changed.
    change: Option<Sample<T>>,
}

pub(super) struct Sample<T> {
    pub(super) at: Instant,
    pub(super) value: T,
}

impl<T> History<T> {
    pub(super) fn new(at: Instant, value: T) -> Self {
        Self {
            samples: vec![Sample { at, value }],
            change: None,
        }
    }

    pub(super) fn add(&mut self, now: Instant, value: T) {
        self.samples.push(Sample { at: now, value });
        self.samples
            .retain(|sample| now.since(sample.at) <= PERIOD_MAX + COARSE_STEP);
        self.samples.dedup_by(|sample, previous| {
            now.since(sample.at) > COARSE_STEP && sample.at.since(previous.at) < COARSE_STEP
        });
    }

    pub(super) fn mark_change(&mut self, at: Instant, value: T) {
        self.change = Some(Sample { at, value });
    }

    /// The newest sample that is at least `period` old, or else the oldest. Without a period, it is an hour old, but
    /// not older than the last change.
    pub(super) fn start_of(&self, now: Instant, period: Option<Duration>) -> &Sample<T> {
        let age = period.unwrap_or(PERIOD_MAX);
        let start = self
            .samples
            .iter()
            .rfind(|sample| now.since(sample.at) >= age);
        let start = start.unwrap_or(&self.samples[0]);
        match &self.change {
            Some(change) if period.is_none() && change.at > start.at => change,
            _ => start,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: u64) -> Instant {
        Instant::START + Duration::from_secs(second)
    }

    /// The length of the period that ends at second `now`.
    fn length(now: u64, change: Option<u64>, period: Option<u64>) -> u64 {
        let mut history = History::new(at(0), 0);
        for second in (5..=now).step_by(5) {
            history.add(at(second), second);
            assert!(history.samples.len() <= 75);
        }
        if let Some(second) = change {
            history.mark_change(at(second), second);
        }
        now - history
            .start_of(at(now), period.map(Duration::from_secs))
            .value
    }

    #[test]
    fn the_default_period_grows_to_an_hour_after_a_start_or_a_change() {
        assert_eq!(length(3, None, None), 3);
        assert_eq!(length(1_000, None, None), 1_000);
        assert_eq!(length(9_010, None, None), 3_610);
        assert_eq!(length(9_010, Some(9_003), None), 7);
        assert_eq!(length(9_010, Some(100), None), 3_610);
    }

    #[test]
    fn a_chosen_period_is_rounded_up_to_a_sample_and_ignores_changes() {
        assert_eq!(length(9_012, Some(9_003), Some(30)), 32);
        assert_eq!(length(9_012, None, Some(600)), 612);
        assert_eq!(length(20, None, Some(600)), 20);
    }
}

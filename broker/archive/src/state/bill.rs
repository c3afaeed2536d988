//! Estimates the monthly cost of requests to the object store.
//!
//! The estimate uses whole hours only: requests made at startup are not repeated, so extrapolating
//! from a few seconds would show far too high a cost.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use klamm_admin_api::archive::Bill;
use klamm_data_plane::counters::store_requests::{Counts, Requests, Verb};
use klamm_model::{Instant, TopicId};

const HOUR: Duration = Duration::from_secs(3600);
const HOURS_PER_MONTH: f64 = 730.0;
/// Hours that the estimate looks back.
const HOURS_MAX: usize = 24;

/// Prices in dollars per request, for S3 Standard in us-east-1 (AWS price list of 2026).
const PUT_DOLLARS: f64 = 0.005 / 1000.0;
const GET_DOLLARS: f64 = 0.0004 / 1000.0;

/// The request counters at the end of each of the last hours.
#[derive(Debug, Default)]
pub(crate) struct HourlySamples(RefCell<VecDeque<CountsSample>>);

#[derive(Debug, Default)]
struct CountsSample {
    at: Instant,
    all: Counts,
    topics: BTreeMap<TopicId, Counts>,
}

impl HourlySamples {
    /// Saves the counters once an hour has passed.
    pub(crate) fn note(&self, now: Instant, requests: &Requests) {
        let mut samples = self.0.borrow_mut();
        if samples.is_empty() {
            // At the start, no requests had been made.
            samples.push_back(CountsSample::default());
        }
        if samples.back().is_some_and(|last| now.since(last.at) < HOUR) {
            return;
        }
        samples.push_back(CountsSample {
            at: now,
            all: requests.all(),
            topics: requests.of_topics(),
        });
        if samples.len() > HOURS_MAX + 1 {
            samples.pop_front();
        }
    }

    /// Cost of all requests.
    pub(crate) fn bill(&self, now: Instant, requests: &Requests) -> Bill {
        self.estimate(now, requests.all(), |sample| sample.all)
    }

    /// Cost of the requests for a topic's objects; `None` if there were none.
    pub(crate) fn bill_of_topic(
        &self,
        now: Instant,
        requests: &Requests,
        topic: TopicId,
    ) -> Option<Bill> {
        let total = requests.of_topic(topic);
        let counts_of =
            |sample: &CountsSample| sample.topics.get(&topic).copied().unwrap_or_default();
        (total != Counts::default()).then(|| self.estimate(now, total, counts_of))
    }

    /// Returns the requests since the start (`total`), and the monthly cost at the average rate of
    /// the last whole hours. During the first hour, the cost assumes no further requests until its
    /// end.
    fn estimate(
        &self,
        now: Instant,
        total: Counts,
        counts_of: impl Fn(&CountsSample) -> Counts,
    ) -> Bill {
        let samples = self.0.borrow();
        let (in_hours, hours) = match (samples.front(), samples.back()) {
            (Some(first), Some(last)) if first.at < last.at => {
                let before = counts_of(first);
                let after = counts_of(last);
                let counts = Verb::ALL.map(|verb| verb as usize);
                let counts = counts.map(|verb| after[verb].saturating_sub(before[verb]));
                (
                    counts,
                    last.at.since(first.at).as_secs_f64() / HOUR.as_secs_f64(),
                )
            }
            _ => (total, 0.0),
        };
        let per_hour = |verb| in_hours[verb as usize] as f64 / hours.max(1.0);
        let writes = per_hour(Verb::Put) + per_hour(Verb::List);
        let dollars = PUT_DOLLARS * writes + GET_DOLLARS * per_hour(Verb::Get);
        Bill {
            topic: None,
            hours: now.since_start().as_secs_f64() / HOUR.as_secs_f64(),
            measured_hours: hours.round(),
            requests_per_hour: writes + per_hour(Verb::Get),
            dollars_per_month: dollars * HOURS_PER_MONTH,
            put: total[Verb::Put as usize],
            get: total[Verb::Get as usize],
            list: total[Verb::List as usize],
            delete: total[Verb::Delete as usize],
            failed: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minutes: u64) -> Instant {
        Instant::default() + Duration::from_secs(60 * minutes)
    }

    #[test]
    fn a_month_is_reckoned_from_whole_hours() {
        let hours = HourlySamples::default();
        let requests = Requests::default();
        let check = |minutes, measured: f64, per_hour: f64| {
            hours.note(at(minutes), &requests);
            let bill = hours.bill(at(minutes), &requests);
            let found = (bill.measured_hours, bill.requests_per_hour);
            assert_eq!(found, (measured, per_hour), "{minutes}");
        };
        requests.add(Verb::Put, "klamm.json", 1000);
        check(0, 0.0, 1000.0);
        check(59, 0.0, 1000.0);
        check(60, 1.0, 1000.0);
        requests.add(Verb::Put, "klamm.json", 10);
        check(61, 1.0, 1000.0);
        check(120, 2.0, 505.0);
        for hour in 3..=25 {
            requests.add(Verb::Put, "klamm.json", 10);
            hours.note(at(60 * hour), &requests);
        }
        check(60 * 25 + 1, 24.0, 10.0);
        let bill = hours.bill(at(0), &requests);
        let month = 10.0 * 730.0 * 0.005 / 1000.0;
        assert!((bill.dollars_per_month - month).abs() < 1e-9, "{bill:?}");
        assert_eq!(bill.put, 1240);
    }
}

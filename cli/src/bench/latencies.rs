//! Latencies, counted in histograms that can be saved, loaded and merged.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Deserializer, Serializer as _, V2DeflateSerializer};
use serde_json::{Map, Value, json};

/// The start and end point of a latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leg {
    DueToSent,
    DueToAcknowledged,
    DueToConsumed,
    SentToAcknowledged,
    SentToConsumed,
}

impl Leg {
    pub(super) const ALL: [Self; 5] = [
        Self::DueToSent,
        Self::DueToAcknowledged,
        Self::DueToConsumed,
        Self::SentToAcknowledged,
        Self::SentToConsumed,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::DueToSent => "due_to_sent",
            Self::DueToAcknowledged => "due_to_acknowledged",
            Self::DueToConsumed => "due_to_consumed",
            Self::SentToAcknowledged => "sent_to_acknowledged",
            Self::SentToConsumed => "sent_to_consumed",
        }
    }

    pub(super) fn title(self) -> String {
        self.name().replace('_', " ")
    }
}

/// The longest latency that is distinguished, one hour in microseconds. Longer ones count as this.
const LONGEST_US: u64 = 3_600_000_000;
/// Significant digits of a latency.
const DIGITS: u8 = 3;

/// The reported percentiles, with their names.
pub(super) const PERCENTILES: [(f64, &str); 6] = [
    (50.0, "p50"),
    (90.0, "p90"),
    (99.0, "p99"),
    (99.9, "p99.9"),
    (99.99, "p99.99"),
    (100.0, "max"),
];

/// The latencies of one leg, in microseconds.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Latencies(Histogram<u64>);

impl Default for Latencies {
    fn default() -> Self {
        let histogram = Histogram::new_with_bounds(1, LONGEST_US, DIGITS);
        Self(histogram.expect("the library accepts these constant bounds and digits"))
    }
}

impl Latencies {
    pub(super) fn record(&mut self, latency: Duration) {
        let us = u64::try_from(latency.as_micros()).unwrap_or(LONGEST_US);
        self.0.saturating_record(us);
    }

    /// Adds all latencies of `other`.
    pub(super) fn add(&mut self, other: &Self) {
        self.0
            .add(&other.0)
            .expect("both have the same bounds and digits");
    }

    pub(super) fn count(&self) -> u64 {
        self.0.len()
    }

    pub(super) fn percentile_ms(&self, percentile: f64) -> f64 {
        // The histogram returns the upper end of a bucket, which may exceed the longest latency.
        let us = self.0.value_at_percentile(percentile).min(self.0.max());
        us as f64 / 1e3
    }

    pub(super) fn mean_ms(&self) -> f64 {
        self.0.mean() / 1e3
    }

    /// The percentage of latencies up to `limit`.
    pub(super) fn within_percent(&self, limit: Duration) -> f64 {
        if self.0.is_empty() {
            return 0.0;
        }
        let us = u64::try_from(limit.as_micros()).unwrap_or(LONGEST_US);
        self.0.count_between(0, us) as f64 * 100.0 / self.0.len() as f64
    }

    /// The mean and the percentiles as a JSON object.
    pub(super) fn summary(&self) -> Value {
        let mut object = Map::new();
        object.insert("count".into(), json!(self.count()));
        object.insert("mean".into(), json!(self.mean_ms()));
        for (percentile, name) in PERCENTILES {
            object.insert(name.into(), json!(self.percentile_ms(percentile)));
        }
        let share = self.within_percent(Duration::from_millis(1));
        object.insert("within_1_ms_percent".into(), json!(share));
        Value::Object(object)
    }

    /// The whole histogram in HdrHistogram's compressed format, encoded in base 64.
    pub(super) fn encode(&self) -> String {
        let mut bytes = Vec::new();
        V2DeflateSerializer::new()
            .serialize(&self.0, &mut bytes)
            .expect("a vector takes all that is written");
        STANDARD.encode(bytes)
    }

    /// Reads the output of [`Self::encode`].
    ///
    /// # Errors
    /// The text is not a complete histogram.
    pub(super) fn decode(text: &str) -> Result<Self, String> {
        let bytes = STANDARD.decode(text).map_err(|error| error.to_string())?;
        let read: Histogram<u64> = Deserializer::new()
            .deserialize(&mut bytes.as_slice())
            .map_err(|error| format!("invalid histogram: {error}"))?;
        let mut ours = Self::default();
        ours.0
            .add(&read)
            .map_err(|error| format!("not a histogram of latencies: {error}"))?;
        Ok(ours)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(us: impl IntoIterator<Item = u64>) -> Latencies {
        let mut latencies = Latencies::default();
        us.into_iter()
            .for_each(|us| latencies.record(Duration::from_micros(us)));
        latencies
    }

    #[test]
    fn merged_histograms_equal_a_single_one() {
        let mut sum = of((1..=1_000).map(|n| n * 10));
        sum.add(&of((1..=1_000).map(|n| n * 1_000)));
        let all = (1..=1_000)
            .map(|n| n * 10)
            .chain((1..=1_000).map(|n| n * 1_000));
        assert_eq!(sum, of(all));
        assert_eq!(sum.count(), 2_000);
    }

    #[test]
    fn histograms_are_read_back_as_written() {
        let latencies = of([1, 250, 999, 1_000, 1_001, 73_000, LONGEST_US]);
        assert_eq!(Latencies::decode(&latencies.encode()), Ok(latencies));
        assert_eq!(Latencies::decode(&of([]).encode()), Ok(of([])));
        assert!(Latencies::decode("AAAA").is_err());
        assert!(Latencies::decode("%").is_err());
    }

    #[test]
    fn percentiles_and_shares_count_all_messages() {
        let latencies = of((1..=10_000).map(|n| if n <= 9_995 { 500 } else { 100_000 }));
        assert_eq!(latencies.percentile_ms(50.0), 0.5);
        assert_eq!(latencies.percentile_ms(99.9), 0.5);
        assert!((latencies.percentile_ms(99.99) - 100.0).abs() < 0.1);
        assert!((latencies.within_percent(Duration::from_millis(1)) - 99.95).abs() < 1e-9);
        assert_eq!(of([]).within_percent(Duration::from_millis(1)), 0.0);
    }

    #[test]
    fn latencies_are_limited_to_an_hour() {
        let latencies = of([LONGEST_US * 5]);
        assert!(latencies.percentile_ms(100.0) >= LONGEST_US as f64 / 1e3);
    }
}

//! The result of one or several processes. It can be saved as JSON, loaded and merged.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::latencies::{Latencies, Leg};

/// Identifies the document format. A change of the fields' meaning requires a new number.
const FORMAT: &str = "klamm-bench-1";

/// The parameters of the load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Parameters {
    /// Messages per second, of all processes together.
    pub(super) rate: u64,
    /// Size of a value in bytes; the average if the messages come from a file.
    pub(super) size: u64,
    pub(super) seconds: u64,
    pub(super) warm_up: u64,
    pub(super) partitions: u64,
    pub(super) producers: u64,
    pub(super) consumers: u64,
    pub(super) linger_ms: u64,
    pub(super) acks: String,
    pub(super) compression: String,
    pub(super) bootstrap: String,
}

/// Numbers of messages that were due in the measured time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) due: u64,
    /// Accepted by the client.
    pub(super) sent: u64,
    pub(super) acknowledged: u64,
    /// Refused, or not acknowledged by the end.
    pub(super) failed: u64,
    pub(super) consumed: u64,
    /// Messages received again. They are not included in `consumed`.
    pub(super) duplicates: u64,
}

/// Messages per second, from the first due time to the last acknowledgement or received message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Rates {
    pub(super) acknowledged: f64,
    pub(super) consumed: f64,
}

/// The result of a load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) parameters: Parameters,
    /// Number of processes whose results are included.
    pub(super) processes: u64,
    #[serde(rename = "messages")]
    pub(super) counts: Counts,
    pub(super) rate: Rates,
    /// Errors of the clients, each with its number of occurrences.
    pub(super) errors: BTreeMap<String, u64>,
    /// Clocks of the processes that were started together for this load.
    #[serde(default)]
    pub(super) clocks: Clocks,
    /// Written twice: as percentiles, and as histograms.
    #[serde(skip)]
    latencies: [Latencies; Leg::ALL.len()],
}

/// The differences between the clocks of several processes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Clocks {
    /// Empty if there was only one process.
    pub(super) parts: Vec<PartClock>,
    /// The largest possible error of the latency of a message between two processes.
    pub(super) error_us: u64,
}

/// The clock of one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PartClock {
    /// The host or container of the process.
    pub(super) part: String,
    /// How far the clock is ahead of the clock of the machine that started the process.
    pub(super) ahead_us: i64,
    /// The largest possible error of `ahead_us`; 0 if it is the same clock.
    pub(super) uncertain_us: u64,
}

impl Outcome {
    /// An empty result.
    pub(super) fn new(parameters: Parameters) -> Self {
        Self {
            parameters,
            processes: 1,
            counts: Counts::default(),
            rate: Rates::default(),
            errors: BTreeMap::new(),
            clocks: Clocks::default(),
            latencies: Default::default(),
        }
    }

    pub(super) fn of(&self, leg: Leg) -> &Latencies {
        &self.latencies[leg as usize]
    }

    pub(super) fn of_mut(&mut self, leg: Leg) -> &mut Latencies {
        &mut self.latencies[leg as usize]
    }

    /// Number of messages that were not received.
    pub(super) fn unfinished(&self) -> u64 {
        self.counts.due.saturating_sub(self.counts.consumed)
    }

    /// Adds the result of another process that ran at the same time. Returns whether both had the
    /// same kind of load.
    pub(super) fn add(&mut self, other: &Self) -> bool {
        let is_same_load = self.parameters.add(&other.parameters);
        self.add_measured(other);
        is_same_load
    }

    /// Adds the measurements of another process of the same load.
    pub(super) fn add_measured(&mut self, other: &Self) {
        self.processes += other.processes;
        self.rate.acknowledged += other.rate.acknowledged;
        self.rate.consumed += other.rate.consumed;
        let counts = &mut self.counts;
        counts.due += other.counts.due;
        counts.sent += other.counts.sent;
        counts.acknowledged += other.counts.acknowledged;
        counts.failed += other.counts.failed;
        counts.consumed += other.counts.consumed;
        counts.duplicates += other.counts.duplicates;
        for (why, times) in &other.errors {
            *self.errors.entry(why.clone()).or_default() += times;
        }
        for leg in Leg::ALL {
            self.of_mut(leg).add(other.of(leg));
        }
        let clocks = &mut self.clocks;
        clocks.parts.extend(other.clocks.parts.iter().cloned());
        clocks.error_us = clocks.error_us.max(other.clocks.error_us);
    }

    /// The result as a JSON document, with everything that [`Self::from_json`] needs.
    pub(super) fn to_json(&self) -> Value {
        let per_leg = |convert: &dyn Fn(&Latencies) -> Value| {
            let legs = Leg::ALL.map(|leg| (leg.name().to_owned(), convert(self.of(leg))));
            Value::Object(legs.into_iter().collect())
        };
        let mut document = json!(self);
        document["format"] = json!(FORMAT);
        document["klamm_version"] = json!(env!("CARGO_PKG_VERSION"));
        document["latency_ms"] = per_leg(&Latencies::summary);
        document["histograms_us"] = per_leg(&|latencies| json!(latencies.encode()));
        document
    }

    /// Parses the output of [`Self::to_json`].
    ///
    /// # Errors
    /// The document is not a result.
    pub(super) fn from_json(value: &Value) -> Result<Self, String> {
        if value["format"] != FORMAT {
            return Err(format!(
                "not a result of klamm bench: \"format\" is not \"{FORMAT}\""
            ));
        }
        let mut outcome: Self = parse(value)?;
        for leg in Leg::ALL {
            let text = value["histograms_us"][leg.name()].as_str();
            let text = text.ok_or_else(|| missing(leg.name()))?;
            *outcome.of_mut(leg) = Latencies::decode(text)?;
        }
        Ok(outcome)
    }
}

impl Parameters {
    /// Adds the parameters of a process that ran at the same time: rates and numbers of clients are
    /// summed. Returns whether the other parameters are the same.
    fn add(&mut self, other: &Self) -> bool {
        let kind = |parameters: &Self| {
            let texts = [parameters.acks.clone(), parameters.compression.clone()];
            (
                [
                    parameters.size,
                    parameters.linger_ms,
                    parameters.seconds,
                    parameters.warm_up,
                ],
                texts,
            )
        };
        let is_same_load = kind(self) == kind(other);
        self.rate += other.rate;
        self.partitions += other.partitions;
        self.producers += other.producers;
        self.consumers += other.consumers;
        self.seconds = self.seconds.max(other.seconds);
        self.warm_up = self.warm_up.max(other.warm_up);
        is_same_load
    }
}

/// Reads a document. Its whole numbers must be small enough for the sum of many results.
pub(super) fn parse<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    check_numbers(value)?;
    T::deserialize(value).map_err(|error| error.to_string())
}

/// Leaves out arrays, whose offsets and differences between clocks are not added up.
fn check_numbers(value: &Value) -> Result<(), String> {
    for (name, field) in value.as_object().into_iter().flatten() {
        let is_whole = field.is_i64() || field.is_u64();
        if is_whole && field.as_u64().is_none_or(|number| number >= 1 << 53) {
            return Err(missing(name));
        }
        check_numbers(field)?;
    }
    Ok(())
}

fn missing(name: &str) -> String {
    format!("\"{name}\" is missing or invalid")
}

#[cfg(test)]
pub(super) mod tests {
    use std::time::Duration;

    use super::*;

    /// A result of `count` messages whose latencies are multiples of `step_us`.
    pub(in crate::bench) fn example(count: u64, step_us: u64) -> Outcome {
        let mut outcome = Outcome::new(Parameters {
            rate: count,
            size: 200,
            seconds: 1,
            warm_up: 0,
            partitions: 6,
            producers: 1,
            consumers: 2,
            linger_ms: 0,
            acks: "all".to_owned(),
            compression: "none".to_owned(),
            bootstrap: "127.0.0.1:9092".to_owned(),
        });
        outcome.counts = Counts {
            due: count,
            sent: count,
            acknowledged: count,
            consumed: count,
            ..Counts::default()
        };
        outcome.rate.acknowledged = count as f64;
        outcome.rate.consumed = count as f64;
        outcome.errors.insert("Timed out".to_owned(), 1);
        outcome.clocks = Clocks {
            parts: vec![PartClock {
                part: "load1".to_owned(),
                ahead_us: -812,
                uncertain_us: 201,
            }],
            error_us: 402,
        };
        for leg in Leg::ALL {
            for n in 1..=count {
                outcome
                    .of_mut(leg)
                    .record(Duration::from_micros(n * step_us));
            }
        }
        outcome
    }

    #[test]
    fn results_are_read_back_as_written() {
        let outcome = example(1_000, 7);
        let text = outcome.to_json().to_string();
        let value: Value = serde_json::from_str(&text).expect("valid");
        assert_eq!(Outcome::from_json(&value), Ok(outcome));
    }

    #[test]
    fn merged_results_equal_that_of_one_process() {
        let mut sum = example(1_000, 7);
        assert!(sum.add(&example(500, 1_000)));
        assert_eq!(sum.processes, 2);
        assert_eq!(sum.parameters.rate, 1_500);
        assert_eq!(sum.parameters.consumers, 4);
        assert_eq!(sum.counts.consumed, 1_500);
        assert_eq!(sum.errors["Timed out"], 2);
        assert_eq!(sum.rate.acknowledged, 1_500.0);
        let latencies = sum.of(Leg::DueToConsumed);
        assert_eq!(latencies.count(), 1_500);
        assert!((latencies.percentile_ms(100.0) - 500.0).abs() < 0.5);
    }

    #[test]
    fn results_of_different_loads_cannot_be_merged() {
        let mut other = example(1, 1);
        other.parameters.linger_ms = 5;
        assert!(!example(1, 1).add(&other));
    }

    #[test]
    fn other_documents_are_refused() {
        let check = |change: &dyn Fn(&mut Value), expected: &str| {
            let mut value = example(1, 1).to_json();
            change(&mut value);
            let refused = Outcome::from_json(&value).expect_err(expected);
            assert!(refused.contains(expected), "{refused}");
        };
        check(&|value| value["format"] = json!("other"), "format");
        check(&|value| value["messages"]["due"] = json!(-1), "due");
        check(&|value| value["messages"]["due"] = json!(u64::MAX), "due");
        check(
            &|value| value["histograms_us"]["due_to_sent"] = json!("AAAA"),
            "histogram",
        );
    }
}

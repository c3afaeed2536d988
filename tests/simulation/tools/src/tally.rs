//! Counts the faults in one or many simulations, by kind, and the simulated time.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// Counts of runs, faults and simulated time.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    runs: u64,
    elapsed: Duration,
    faults: BTreeMap<&'static str, u64>,
}

impl Tally {
    /// Counts a fault. `kind` is a plural.
    pub fn count(&mut self, kind: &'static str) {
        *self.faults.entry(kind).or_default() += 1;
    }

    /// Records that a simulation has ended after this virtual time.
    pub fn ended(&mut self, after: Duration) {
        self.runs += 1;
        self.elapsed += after;
    }

    /// The sum of all tallies.
    pub fn sum<'a>(tallies: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sum = Self::default();
        for tally in tallies {
            sum.runs += tally.runs;
            sum.elapsed += tally.elapsed;
            for (kind, count) in &tally.faults {
                *sum.faults.entry(kind).or_default() += count;
            }
        }
        sum
    }

    /// Number of simulations that have ended.
    pub fn runs(&self) -> u64 {
        self.runs
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hours = self.elapsed.as_secs_f64() / 3_600.0;
        let all: u64 = self.faults.values().sum();
        write!(
            f,
            "{} seeds, {hours:.1} virtual hours, {all} faults",
            self.runs
        )?;
        let mut before = ": ";
        for (kind, count) in &self.faults {
            write!(f, "{before}{count} {kind}")?;
            before = ", ";
        }
        Ok(())
    }
}

#[test]
fn events_of_many_runs_are_added_up() {
    let run = |kinds: &[&'static str]| {
        let mut tally = Tally::default();
        kinds.iter().for_each(|kind| tally.count(kind));
        tally.ended(Duration::from_secs(1_800));
        tally
    };
    let sum = Tally::sum(&[run(&["kills"]), run(&["cuts", "kills"]), run(&[])]);
    let expected = "3 seeds, 1.5 virtual hours, 3 faults: 1 cuts, 2 kills";
    assert_eq!(sum.to_string(), expected);
}

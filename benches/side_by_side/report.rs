//! The table with the results: medians of all measurements of a broker, and the ratio between the
//! two brokers.

use std::fmt::Write as _;

use crate::contestant::Contestant;
use crate::plan::Part;
use crate::statistics::median;

/// One result of one measured broker.
pub(crate) struct Measurement {
    pub(crate) contestant: Contestant,
    pub(crate) part: Part,
    pub(crate) name: String,
    pub(crate) value: f64,
}

/// All results of a comparison.
pub(crate) struct Report {
    contestants: Vec<Contestant>,
    measurements: Vec<Measurement>,
}

impl Report {
    pub(crate) fn new(contestants: Vec<Contestant>) -> Self {
        Self {
            contestants,
            measurements: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, measurement: Measurement) {
        self.measurements.push(measurement);
    }

    /// Formats the medians as a Markdown table.
    pub(crate) fn to_markdown(&self, machine: &str) -> String {
        let mut text = format!("{machine}; medians of what was measured in turn.\n\n| |");
        let names = self.contestants.iter().map(|contestant| contestant.name());
        for name in names.chain((self.contestants.len() == 2).then_some("ratio")) {
            write!(text, " {name} |").expect("a string takes everything");
        }
        text.push_str(&format!("\n|---|{}\n", "---:|".repeat(self.columns())));
        for name in self.names(|_| true) {
            let medians: Vec<_> = self
                .contestants
                .iter()
                .map(|contestant| self.median(*contestant, name))
                .collect();
            write!(text, "| {name} |").expect("a string takes everything");
            for value in &medians {
                write!(text, " {} |", shown(*value)).expect("a string takes everything");
            }
            if let [first, second] = medians[..] {
                let is_comparable = (first + second + first / second).is_finite();
                let ratio = if is_comparable {
                    first / second
                } else {
                    f64::NAN
                };
                write!(text, " {} |", shown(ratio)).expect("a string takes everything");
            }
            text.push('\n');
        }
        text
    }

    fn columns(&self) -> usize {
        self.contestants.len() + usize::from(self.contestants.len() == 2)
    }

    /// The names of the results of some parts, in the order in which they were first measured.
    pub(crate) fn names(&self, is_wanted: impl Fn(Part) -> bool) -> Vec<&str> {
        let mut names: Vec<&str> = Vec::new();
        for measurement in &self.measurements {
            if is_wanted(measurement.part) && !names.contains(&measurement.name.as_str()) {
                names.push(&measurement.name);
            }
        }
        names
    }

    /// The median of a result over all pairs.
    pub(crate) fn median(&self, contestant: Contestant, name: &str) -> f64 {
        let of_name = |measurement: &&Measurement| {
            measurement.contestant == contestant && measurement.name == name
        };
        let values: Vec<_> = self
            .measurements
            .iter()
            .filter(of_name)
            .map(|measurement| measurement.value)
            .collect();
        median(&values)
    }
}

/// Formats a value with three significant digits; a dash stands for one that was not measured.
pub(crate) fn shown(value: f64) -> String {
    match value {
        f64::INFINITY => "not sustained".to_owned(),
        value if value.is_nan() => "–".to_owned(),
        value if value.abs() >= 100.0 => format!("{value:.0}"),
        value if value.abs() >= 10.0 => format!("{value:.1}"),
        value => format!("{value:.2}"),
    }
}

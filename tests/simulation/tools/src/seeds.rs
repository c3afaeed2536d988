//! Selects the seeds to run, and prints the trace of one that fails.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::trace::Trace;

/// The seeds to run: a single one, a given number, or the default number. `KLAMM_FIRST_SEED` lets several
/// processes share the work.
#[derive(Clone, Copy, Debug)]
pub struct Seeds {
    /// The environment variable with a single seed.
    pub one: &'static str,
    /// The environment variable with the number of seeds.
    pub many: &'static str,
    /// The default number of seeds.
    pub ordinary: u64,
}

/// Number of trace lines to print if one of many seeds fails.
const LINES_SHOWN: usize = 80;

impl Seeds {
    /// Whether a single seed is requested.
    pub fn is_one(&self) -> bool {
        number_from(self.one).is_some()
    }

    /// The requested seeds.
    pub fn asked(&self) -> Range<u64> {
        match number_from(self.one) {
            Some(seed) => seed..seed + 1,
            None => {
                let first = number_from("KLAMM_FIRST_SEED").unwrap_or(0);
                first..first + number_from(self.many).unwrap_or(self.ordinary)
            }
        }
    }

    /// Runs all seeds, and returns the results. If one fails, prints the end of its trace, or the
    /// whole trace if it was the only one.
    pub fn run<T>(&self, run: impl Fn(u64, &Trace) -> T) -> Vec<T> {
        let shown = match self.is_one() {
            true => usize::MAX,
            false => LINES_SHOWN,
        };
        let run_one = |seed| {
            let trace = Trace::default();
            attempt(|| run(seed, &trace)).unwrap_or_else(|panic| {
                eprintln!("{}", trace.tail(shown));
                eprintln!("seed {seed} failed: rerun with {}={seed}", self.one);
                std::panic::resume_unwind(panic)
            })
        };
        self.asked().map(run_one).collect()
    }
}

/// Runs a seed twice, and returns its trace, which must be the same both times.
///
/// Panics if the traces differ.
pub fn run_twice<T>(seed: u64, run: impl Fn(u64, &Trace) -> T) -> Vec<String> {
    let [first, second] = [(); 2].map(|()| {
        let trace = Trace::default();
        // Other tests check whether the simulation succeeds.
        let _ = attempt(|| run(seed, &trace));
        trace.lines()
    });
    assert!(first.len() > 100, "something happens");
    assert_eq!(first, second, "seed {seed}");
    first
}

/// Whether any of this many seeds fails.
pub fn any_fails<T>(seeds: u64, run: impl Fn(u64, &Trace) -> T) -> bool {
    (0..seeds).any(|seed| attempt(|| run(seed, &Trace::default())).is_err())
}

fn attempt<T>(run: impl FnOnce() -> T) -> std::thread::Result<T> {
    catch_unwind(AssertUnwindSafe(run))
}

#[expect(
    clippy::disallowed_methods,
    reason = "the seeds come from environment variables"
)]
fn number_from(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().expect("a number"))
}

//! The result of a step.

use std::ops::AddAssign;
use std::time::Duration;

use crate::command::CommandResult;
use crate::tally::Tally;

/// The result of a step, or of one of its commands.
#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) tally: Tally,
    /// Lines for the summary, such as failed tests and reasons for skipping.
    pub(crate) notes: Vec<String>,
    pub(crate) compile_time: Duration,
    pub(crate) run_time: Duration,
    pub(crate) cpu_time: Duration,
}

impl Outcome {
    /// A single check that passed.
    pub(crate) fn passed() -> Self {
        let mut outcome = Self::default();
        outcome.tally.passed = 1;
        outcome
    }

    /// A single check that failed, with the reason.
    pub(crate) fn failed(note: String) -> Self {
        let mut outcome = Self::default();
        outcome.tally.failed = 1;
        outcome.notes.push(note);
        outcome
    }

    /// A step that this machine cannot run, with the command that enables it.
    pub(crate) fn skipped(note: String) -> Self {
        let mut outcome = Self::default();
        outcome.tally.skipped = 1;
        outcome.notes.push(note);
        outcome
    }

    /// The result of a command that counts as one check.
    pub(crate) fn of_check(finished: CommandResult) -> Self {
        let tally = Tally {
            passed: u64::from(finished.success),
            failed: u64::from(!finished.success),
            skipped: 0,
        };
        Self::of(CommandResult { tally, ..finished })
    }

    /// The result of a command that runs tests. It fails if it ran none.
    pub(crate) fn of_tests(finished: CommandResult) -> Self {
        let ran_none = finished.success && finished.tally.is_empty();
        let mut outcome = Self::of(finished);
        if ran_none {
            outcome += Self::failed("ran no test".to_owned());
        }
        outcome
    }

    /// The result of a command that may run tests.
    pub(crate) fn of(finished: CommandResult) -> Self {
        let mut outcome = Self {
            tally: finished.tally,
            notes: finished.notes,
            compile_time: finished.compile_time,
            run_time: Duration::ZERO,
            cpu_time: finished.cpu_time,
        };
        if !finished.success && finished.tally.failed == 0 {
            outcome.tally.failed = 1;
            if !finished.has_timed_out {
                outcome
                    .notes
                    .insert(0, "failed, although no test did".to_owned());
            }
        }
        outcome
    }

    /// Counts skipped tests as failed.
    pub(crate) fn forbid_skips(&mut self) {
        if self.tally.skipped > 0 {
            self.tally.failed += std::mem::take(&mut self.tally.skipped);
            self.notes.push("--install allows no skips".to_owned());
        }
    }

    pub(crate) fn verdict(&self) -> Verdict {
        match self.tally {
            Tally { failed: 1.., .. } => Verdict::Failed,
            Tally { skipped: 1.., .. } => Verdict::Skipped,
            _ => Verdict::Passed,
        }
    }
}

/// The worst result among the tests of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Passed,
    Skipped,
    Failed,
}

impl Verdict {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Passed => "ok",
            Self::Skipped => "skipped",
            Self::Failed => "FAILED",
        }
    }

    pub(crate) fn parse(label: &str) -> Option<Self> {
        let all = [Self::Passed, Self::Skipped, Self::Failed];
        all.into_iter().find(|verdict| verdict.label() == label)
    }
}

impl AddAssign for Outcome {
    fn add_assign(&mut self, other: Self) {
        self.tally += other.tally;
        self.notes.extend(other.notes);
        self.compile_time += other.compile_time;
        self.run_time += other.run_time;
        self.cpu_time += other.cpu_time;
    }
}

#[test]
fn a_runner_fails_if_it_crashes_runs_nothing_or_skips_where_it_may_not() {
    let outcome = |success, line| {
        let tally = Tally::from_line(line).unwrap();
        Outcome::of_tests(CommandResult {
            success,
            tally,
            ..CommandResult::default()
        })
    };
    assert_eq!(outcome(false, "3 passed, 0 failed").tally.failed, 1);
    assert_eq!(outcome(true, "0 passed, 0 failed").tally.failed, 1);
    let mut skipping = outcome(true, "3 passed, 0 failed, 2 skipped");
    assert_eq!(skipping.verdict(), Verdict::Skipped);
    skipping.forbid_skips();
    assert_eq!(skipping.tally.to_string(), "3 passed, 2 failed");
}

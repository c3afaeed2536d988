//! Performs the work of a task.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::command::{self, CommandResult, words};
use crate::outcome::Outcome;
use crate::run::Run;
use crate::step::{Binary, Load, Work};
use crate::task::Task;
use crate::{executables, packages};

/// The time limit of a command, against tests that hang.
const LIMIT: Duration = Duration::from_secs(30 * 60);
const LIMIT_ALONE: Duration = Duration::from_secs(60 * 60);

/// A task that is running.
pub(crate) struct Job<'a> {
    pub(crate) task: Task,
    pub(crate) run: &'a Run<'a>,
}

impl Job<'_> {
    pub(crate) fn perform(&self) -> Outcome {
        let step = self.task.step;
        let missing = packages::missing(step.needs.iter()).join(" ");
        if !missing.is_empty() {
            let name = step.name;
            return Outcome::skipped(format!(
                "needs {missing}: install that, or run `cargo ci --install {name}` as root"
            ));
        }
        match step.work {
            Work::Check(line) => self.check(words(line)),
            Work::Tests(binary, line) => {
                self.tests(binary, &format!("{line} {}", self.task.part()))
            }
            Work::Function(function) => function(self),
        }
    }

    /// Runs a command that counts as one check. A compiler ends with the slice, and then has no result. Cargo continues
    /// where it was in the next slice.
    pub(crate) fn check(&self, command: Command) -> Outcome {
        self.outcome_of_check(self.run(command))
    }

    /// The second half of [`check`](Self::check), for a caller that needs the command's output.
    pub(crate) fn outcome_of_check(&self, finished: CommandResult) -> Outcome {
        match finished.has_timed_out && self.task.step.load == Load::Compiler {
            true => Outcome::default(),
            false => Outcome::of_check(finished),
        }
    }

    /// Runs the command line of a test runner against a binary.
    pub(crate) fn tests(&self, binary: Binary, line: &str) -> Outcome {
        let mut command = executables::command(line);
        let path = Binary::given().unwrap_or_else(|| self.path_of(binary));
        command.env(Binary::VARIABLE, path);
        command.env("SEED", self.run.seed.to_string());
        Outcome::of_tests(self.run(command))
    }

    /// Runs a command with the step's time limit.
    pub(crate) fn run(&self, command: Command) -> CommandResult {
        let limit = match self.task.step.load {
            Load::Shared => LIMIT,
            Load::Alone => LIMIT_ALONE,
            Load::Compiler => self.run.remaining_time(),
        };
        command::run(&self.task.label(), command, limit)
    }

    pub(crate) fn path_of(&self, binary: Binary) -> PathBuf {
        binary.path(self.run.product_hash)
    }
}

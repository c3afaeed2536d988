//! Performs the work of a step.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::arguments::Plan;
use crate::command::{self, CommandResult, words};
use crate::executables;
use crate::outcome::Outcome;
use crate::step::{Lane, Step, Work};

/// The variable with the path of the binary to test.
const BINARY: &str = "KLAMM_BINARY";

/// A step that is running.
pub(crate) struct Job<'a> {
    pub(crate) step: &'static Step,
    pub(crate) plan: &'a Plan,
}

impl Job<'_> {
    pub(crate) fn perform(&self) -> Outcome {
        match self.step.work {
            Work::Check(line) => Outcome::of_check(self.run(words(line))),
            Work::Tests(line) => self.tests(words(line), "debug"),
            Work::Target(name, arguments) => {
                self.tests(executables::target(name, arguments), "debug")
            }
            Work::Function(function) => function(self),
        }
    }

    /// Runs tests against the `klamm` in this folder of the target directory, unless `KLAMM_BINARY`
    /// names another binary.
    pub(crate) fn tests(&self, mut command: Command, profile: &str) -> Outcome {
        let binary = match std::env::var_os(BINARY) {
            Some(path) => std::path::absolute(&path).unwrap_or_else(|_| path.into()),
            None => built_binary(profile),
        };
        command.env(BINARY, binary);
        Outcome::of_tests(self.run(command))
    }

    /// Runs a command with the priority and the time limit of the step's lane.
    pub(crate) fn run(&self, command: Command) -> CommandResult {
        let (command, minutes) = match self.step.lane {
            Lane::Main | Lane::Side => (command, 30),
            Lane::Background => (command::nice(&command), 180),
            Lane::Alone => (command, 60),
        };
        command::run(self.step.name, command, Duration::from_secs(minutes * 60))
    }
}

/// The `klamm` in this folder of the target directory.
pub(crate) fn built_binary(profile: &str) -> PathBuf {
    crate::cache::tree()
        .join("target")
        .join(profile)
        .join("klamm")
}

//! Checks the format of the tests' Python and lints it with `ruff`; `ruff.toml` contains the rules.

use crate::command::in_tree;
use crate::job::Job;
use crate::outcome::Outcome;
use crate::pypi;

const RUFF: (&str, &str, &str) = ("ruff", "ruff", "0.17.9");

/// Only reports problems; `ruff format` and `ruff check --fix` correct them.
pub(crate) fn check(job: &Job) -> Outcome {
    let (name, package, version) = RUFF;
    let ruff = match pypi::program(job, name, package, version) {
        Ok(program) => program,
        Err(problem) => return Outcome::failed(problem),
    };
    let checks: [&[&str]; 2] = [
        &["format", "--diff", "--quiet"],
        &["check", "--output-format", "concise", "--quiet"],
    ];
    for arguments in checks {
        let mut command = in_tree(&ruff);
        command.args(arguments).arg("--no-cache");
        let finished = job.run(command);
        if !finished.success {
            return Outcome::of_check(finished);
        }
    }
    Outcome::passed()
}

//! Finds tests that no step runs. Steps select tests by name, so a new file could otherwise go unnoticed.

use std::collections::BTreeSet;

use klamm_xtask::git;

use crate::cache::tree;
use crate::executables;
use crate::job::Job;
use crate::outcome::Outcome;
use crate::step::Step;
use crate::steps::STEPS;

/// The test targets with a runner of their own, each with the arguments that select all of its tests.
const RUNNERS: [&str; 2] = ["process --all", "conformance"];
/// The first is not a suite, and the second only combines two others.
const NOT_SUITES: [&str; 2] = ["tests/runner", "tests/deploy"];

/// Compares the list of each suite with the lists that the commands of the steps select.
pub(crate) fn check(_: &Job) -> Outcome {
    let commands = Vec::from_iter(STEPS.iter().flat_map(Step::test_commands));
    let mut outcome = Outcome::default();
    for whole_suite in python_suites()
        .into_iter()
        .chain(RUNNERS.map(str::to_owned))
    {
        outcome += match unrun_tests(&whole_suite, &commands) {
            Ok(names) if names.is_empty() => Outcome::passed(),
            Ok(names) => Outcome::failed(format!("no step runs {}", names.join(", "))),
            Err(problem) => Outcome::failed(problem),
        };
    }
    outcome
}

fn python_suites() -> Vec<String> {
    let arguments = "ls-files --cached --others --exclude-standard tests/*/__main__.py";
    let files = git(&tree(), arguments).expect("the step needs Git");
    let folders = files
        .lines()
        .filter_map(|file| file.strip_suffix("/__main__.py"));
    let suites = folders.filter(|folder| !NOT_SUITES.contains(folder));
    suites.map(|folder| format!("python3 {folder}")).collect()
}

fn unrun_tests(whole_suite: &str, commands: &[String]) -> Result<Vec<String>, String> {
    let start = format!("{} ", whole_suite.trim_end_matches(" --all"));
    let mut unrun = list(whole_suite)?;
    for line in commands {
        if line.trim_start().starts_with(&start) {
            unrun = &unrun - &list(line)?;
        }
    }
    Ok(unrun.into_iter().collect())
}

/// The names of the tests that a command line selects. It is an error if there is none.
fn list(line: &str) -> Result<BTreeSet<String>, String> {
    let output = executables::command(line).arg("--list").output();
    let output = output.map_err(|error| format!("`{line}` cannot be started: {error}"))?;
    if !output.status.success() || output.stdout.is_empty() {
        let problem = String::from_utf8_lossy(&output.stderr);
        return Err(format!("`{line}` lists no test: {}", problem.trim()));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let names = text.lines().filter_map(|line| line.split(' ').next());
    Ok(names
        .map(|name| name.trim_end_matches(':').to_owned())
        .collect())
}

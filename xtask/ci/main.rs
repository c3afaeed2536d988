//! `cargo ci`: runs the checks of the project with one command, also on a new machine.
//!
//! Later steps run even if one fails. The run ends with `N passed, N failed`, followed by
//! `, N skipped` if the machine lacks something. A check such as rustfmt counts as one, a test runner
//! as many as it ran. A full run adds a line that says whether work is left.
//!
//! This is not a build system: each step is an ordinary command, and is printed.
//!
//! Start with [`steps`], the table. A run then passes through these modules:
//!
//! 1. [`cache`] copies the sources to the folder that has the build.
//! 2. [`plan`] chooses the tasks. For a full run it asks the [`ledger`] which results the [`inputs`] have outdated.
//! 3. [`mod@run`] starts each task when the [`queue`] has room for it. [`job`] performs it, and [`command`] follows a process.
//! 4. [`summary`] prints the results of this run, and [`status`] those of all runs.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a command for people: it prints, measures time, starts processes and reads the environment"
)]

mod arguments;
mod step;
mod steps;
mod task;

mod cache;
mod inputs;
mod ledger;
mod plan;
mod status;

mod command;
mod job;
mod outcome;
mod queue;
mod run;
mod summary;
mod tally;
mod watchdog;

// The work of single steps.
mod binaries;
mod executables;
mod licences;
mod packages;
mod prerequisites;
mod pypi;
mod python;
mod sizes;
mod unrun;

use std::io;
use std::process::ExitCode;

use klamm_xtask::Sources;

use arguments::{Action, Request};
use cache::{COMPILER, Lease};
use ledger::Ledger;
use run::Run;
use status::Status;
use step::Binary;
use steps::STEPS;

fn main() -> ExitCode {
    let result = match arguments::parse(std::env::args().skip(1)) {
        Ok(Action::List) => Ok(list()),
        Ok(Action::Status) => show_status(),
        Ok(Action::Exec(words)) => exec(&words),
        Ok(Action::Run(request)) => run(&request),
        Err(problem) => Err(io::Error::other(problem)),
    };
    result.unwrap_or_else(|problem| {
        println!("{problem}");
        ExitCode::from(2)
    })
}

fn list() -> ExitCode {
    for step in STEPS {
        println!("{:<21} {:<8} {}", step.name, step.scope.label(), step.what);
    }
    ExitCode::SUCCESS
}

/// Reads the checkout instead of the copy, so that it need not wait for a run.
fn show_status() -> io::Result<ExitCode> {
    let sources = Sources::read(cache::checkout())?;
    let status = status_of(&sources);
    print!("{}", status.table());
    Ok(ExitCode::from(u8::from(!status.has_passed())))
}

fn exec(words: &[String]) -> io::Result<ExitCode> {
    let _lease = Lease::take()?;
    // `env` lets the command begin with variables, whose paths then refer to the copy.
    let mut command = command::in_tree("env");
    command.envs(Binary::given().map(|path| (Binary::VARIABLE, path)));
    let code = command.args(words).status()?.code();
    Ok(ExitCode::from(code.map_or(1, |code| code as u8)))
}

fn run(request: &Request) -> io::Result<ExitCode> {
    let lease = Lease::take()?;
    let tasks = plan::tasks(request, &status_of(&lease.sources));
    let run = Run::new(request, tasks, &lease.sources);
    let results = run.perform();
    let total = summary::print(results, run.started.elapsed());
    let mut has_failed = total.failed > 0;
    if request.is_full {
        let status = status_of(&lease.sources);
        println!("{}", status.conclusion());
        // A slice was not asked to complete the ledger.
        let is_slice = request.time_limit.is_some() || !request.named.is_empty();
        has_failed |= !is_slice && !status.has_passed();
    }
    Ok(ExitCode::from(u8::from(has_failed)))
}

fn status_of(sources: &Sources) -> Status<'_> {
    // With such a variable the run tests something else, about which nothing is known.
    let ledger = match inputs::overriding_variable() {
        Some(name) => {
            println!("{name} is set, so the ledger is neither read nor written");
            Ledger::default()
        }
        None => Ledger::read(&cache::ledger_path()),
    };
    Status {
        ledger,
        sources,
        compiler: &COMPILER,
    }
}

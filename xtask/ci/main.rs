//! `cargo ci`: runs the checks of the project with one command, also on a new machine.
//!
//! Later steps run even if one fails. The run ends with `N passed, N failed`, followed by
//! `, N skipped` if the machine lacks something. A check such as rustfmt counts as one, a test runner
//! as many as it ran.
//!
//! This is not a build system: each step is an ordinary command, and is printed.
//!
//! Start with [`steps`], the table. A run then passes through these modules:
//!
//! 1. [`cache`] copies the sources to the folder that has the build.
//! 2. [`plan`] chooses the tasks.
//! 3. [`run`] starts each task when the [`queue`] has room for it. [`job`] performs it, and [`command`] follows a process.
//! 4. [`summary`] prints the results.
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
mod plan;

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

use std::io;
use std::process::ExitCode;

use arguments::{Action, Request};
use cache::Lease;
use run::Run;
use step::Binary;
use steps::STEPS;

fn main() -> ExitCode {
    let result = match arguments::parse(std::env::args().skip(1)) {
        Ok(Action::List) => Ok(list()),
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
    let tasks = plan::tasks(request);
    let run = Run::new(request, tasks, &lease.sources);
    let results = run.perform();
    let total = summary::print(results, run.started.elapsed());
    Ok(ExitCode::from(u8::from(total.failed > 0)))
}

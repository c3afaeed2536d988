//! `cargo ci`: runs the checks of the project with one command, also on a new machine.
//!
//! Later steps run even if one fails. The last line is `N passed, N failed`, followed by
//! `, N skipped` if the machine lacks something. A check such as rustfmt counts as one, a test runner
//! as many as it ran.
//!
//! This is not a build system: each step is an ordinary command, and is printed.
//!
//! Start with [`steps`], the table. [`schedule`] decides when a step runs, [`job`] runs it, and
//! [`command`] follows a child process.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a command for people: it prints, measures time, starts processes and reads the environment"
)]

mod arguments;

mod cache;
mod command;
mod executables;
mod job;
mod licences;
mod outcome;
mod packages;
mod prerequisites;
mod pypi;
mod python;
mod schedule;
mod sizes;
mod step;
mod steps;
mod tally;
mod watchdog;

use std::process::ExitCode;
use std::time::Instant;

use arguments::{Action, Plan};
use steps::STEPS;
use tally::Tally;

fn main() -> ExitCode {
    match arguments::parse(std::env::args().skip(1)) {
        Ok(Action::List) => {
            for step in STEPS {
                println!("{:<19} {:<8} {}", step.name, step.scope.label(), step.what);
            }
            ExitCode::SUCCESS
        }
        Ok(Action::Run(plan)) => match cache::Lease::take() {
            Ok(_lease) => run(&plan),
            Err(problem) => {
                println!("{problem}");
                ExitCode::from(2)
            }
        },
        Err(problem) => {
            println!("{problem}");
            ExitCode::from(2)
        }
    }
}

/// Runs the steps, prints their results, and ends with the totals.
fn run(plan: &Plan) -> ExitCode {
    let started = Instant::now();
    let outcomes = schedule::run(plan);
    println!(
        "\nsummary, {} s in all; steps overlap:",
        started.elapsed().as_secs()
    );
    println!("{:28} {:>9} {:>7} {:>7}", "", "compile", "run", "CPU");
    let mut total = Tally::default();
    for (step, outcome) in plan.steps.iter().zip(&outcomes) {
        println!(
            "  {:<7} {:<19}{:>7} s {:>5} s {:>5} s  {}",
            outcome.verdict(),
            step.name,
            outcome.compile_time.as_secs(),
            outcome.run_time.as_secs(),
            outcome.cpu_time.as_secs(),
            outcome.tally
        );
        for note in &outcome.notes {
            println!("          {note}");
        }
        total += outcome.tally;
    }
    println!("\n{total}");
    ExitCode::from(u8::from(total.failed > 0))
}

//! `cargo simulate`: runs the simulations of whole clusters with new seeds, and repeats or shrinks a failure.
//!
//! Each run is a process of the optimised test program, so the search continues after a run that aborts or hangs.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a command for people: it prints, writes files and starts processes"
)]

mod arguments;
mod marks;
mod program;
mod search;
mod shrinking;

use std::process::ExitCode;

use arguments::{Arguments, Goal, USAGE};
use program::Program;

fn main() -> ExitCode {
    let words = Vec::from_iter(std::env::args().skip(1));
    if words == ["--help"] {
        println!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    match Arguments::parse(&words).and_then(|arguments| run(&arguments)) {
        Ok(Verdict::Passed) => ExitCode::SUCCESS,
        Ok(Verdict::Failed) => ExitCode::FAILURE,
        Err(problem) => {
            eprintln!("error: {problem}");
            ExitCode::from(2)
        }
    }
}

enum Verdict {
    Passed,
    Failed,
}

fn run(arguments: &Arguments) -> Result<Verdict, String> {
    let program = match &arguments.program {
        Some(path) => Program::at(path)?,
        None => Program::build()?,
    };
    match &arguments.goal {
        Goal::Search { time, first_seed } => {
            search::search(&program, arguments, *time, *first_seed)
        }
        Goal::Shrink(subject) => shrinking::shrink_and_save(&program, arguments, subject),
        Goal::Repeat(subject) => {
            let mut request = arguments.request(subject);
            request.extend(["trace", "twice"].map(str::to_owned));
            let report = program.run(&request)?;
            print!("{}{}", report.plan, report.trace);
            let Some(failure) = report.failure else {
                println!("passed");
                return Ok(Verdict::Passed);
            };
            println!("{}", failure.output);
            Ok(Verdict::Failed)
        }
    }
}

//! Conformance tests: real clients and Kafka's own tools against a running broker.
//!
//! Each group starts a new broker, and runs a client program that prints one line of JSON per
//! check. Then Kafka's own `DumpLogSegments` reads all files that the broker has left. With
//! `--target kafka`, the same groups run against Apache Kafka. This verifies that the expectations
//! are Kafka's behaviour.
//!
//! This is a program with its own small test runner instead of `#[test]` functions, because test
//! cases are only known when the client reports them, and those of a group share a broker. Groups
//! run in parallel, because clients spend much of their time waiting.

#![expect(
    clippy::disallowed_methods,
    reason = "the test runner uses the clock, files, sockets, threads and processes"
)]

mod args;
mod broker;
mod busy;
mod certificates;
mod client;
mod comparison;
mod dump;
mod identity_provider;
mod install;
mod listeners;
mod oracle;
mod permissions;
mod places;
mod process;
mod protocol;
mod report;
mod secured;
mod security;
mod suite;
mod upstream;

use std::process::ExitCode;

use args::{Args, Command};
use places::RunnerPaths;

fn main() -> ExitCode {
    let args = match Args::parse(std::env::args().skip(1)) {
        Ok(args) => args,
        Err(message) => {
            println!("{message}");
            return ExitCode::from(2);
        }
    };
    match args.command {
        Command::Help => println!("{}", args::USAGE),
        Command::List => suite::list(&args),
        Command::Install => return install_all(&args),
        Command::Run => return run(&args),
    }
    ExitCode::SUCCESS
}

fn install_all(args: &Args) -> ExitCode {
    let places = RunnerPaths::find(args);
    let groups = suite::selected(args);
    match install::install(&places, &suite::parts(&groups, args)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            println!("install: {message}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: &Args) -> ExitCode {
    let places = RunnerPaths::find(args);
    let groups = suite::selected(args);
    if groups.is_empty() && !suite::wants_own(args) {
        println!("no group matches; `list` prints all groups");
        return ExitCode::from(2);
    }
    if let Err(message) = places.check(args.target) {
        println!("{message}");
        return ExitCode::FAILURE;
    }
    if let Err(message) = install::install(&places, &suite::parts(&groups, args)) {
        println!("install: {message}");
        return ExitCode::FAILURE;
    }
    suite::run(&groups, args, &places).finish()
}

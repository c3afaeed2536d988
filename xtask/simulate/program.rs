//! Builds and starts the test program. `tests/simulation/whole/worker.rs` describes what the two tell each other.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

const BUILD: &str = "test --profile simulate --package klamm-tests --test simulation --no-run \
    --message-format json-render-diagnostics";
const TEST: &str = "whole::worker::a_run_gives_the_same_trace_twice";
/// A run that takes longer counts as one that never ends.
const RUN_LIMIT: Duration = Duration::from_secs(300);

pub(crate) struct Program(PathBuf);

/// The result of one run.
#[derive(Default)]
pub(crate) struct Report {
    pub(crate) scenario: String,
    /// Empty for the scenarios that have no plans.
    pub(crate) plan: String,
    pub(crate) trace: String,
    /// The marks that the run has reached, as `file:line`.
    pub(crate) marks: Vec<String>,
    pub(crate) failure: Option<Failure>,
}

pub(crate) struct Failure {
    /// The same for all runs in which the same assertion fails.
    pub(crate) assertion: String,
    /// Everything from the first panic on.
    pub(crate) output: String,
}

/// The root of the workspace.
pub(crate) fn root() -> &'static Path {
    let xtask = Path::new(env!("CARGO_MANIFEST_DIR"));
    xtask.parent().expect("it is a folder of the workspace")
}

impl Program {
    pub(crate) fn at(path: &Path) -> Result<Self, String> {
        let found = path.canonicalize();
        found
            .map(Self)
            .map_err(|error| format!("{}: {error}", path.display()))
    }

    pub(crate) fn build() -> Result<Self, String> {
        let mut cargo = Command::new("cargo");
        cargo.args(BUILD.split_whitespace()).current_dir(root());
        // They are from the cargo that has started this program. Some build scripts run again whenever they differ.
        cargo
            .env_remove("CARGO_MANIFEST_DIR")
            .env_remove("CARGO_MANIFEST_PATH");
        let output = cargo.stderr(Stdio::inherit()).output();
        let output = output.map_err(|error| format!("cargo cannot be started: {error}"))?;
        let messages = String::from_utf8_lossy(&output.stdout);
        let mut paths = messages
            .split("\"executable\":\"")
            .skip(1)
            .filter_map(|rest| rest.split('"').next());
        match paths.find(|path| path.contains("/simulation-")) {
            Some(path) if output.status.success() => Self::at(Path::new(path)),
            _ => Err("the simulations cannot be built".to_owned()),
        }
    }

    pub(crate) fn run(&self, request: &[String]) -> Result<Report, String> {
        let failed = |error: std::io::Error| format!("{} cannot be run: {error}", self.0.display());
        let (mut reader, writer) = std::io::pipe().map_err(failed)?;
        let mut command = Command::new(&self.0);
        // A backtrace takes longer than many runs, and is shown only with the trace.
        if !request.iter().any(|word| word == "trace") {
            command.env_remove("RUST_BACKTRACE");
        }
        let mut child = command
            .args(["--exact", TEST, "--nocapture"])
            .env("KLAMM_SIMULATE", request.join("\n"))
            .stdout(writer.try_clone().map_err(failed)?)
            .stderr(writer)
            .spawn()
            .map_err(failed)?;
        // The command holds the write end of the pipe, which must close when the child ends.
        drop(command);
        let (sender, ended) = mpsc::channel();
        let reading = std::thread::spawn(move || {
            let mut bytes = Vec::new();
            let read = reader.read_to_end(&mut bytes);
            sender.send(()).ok();
            read.map(|_| bytes)
        });
        let has_timed_out = ended.recv_timeout(RUN_LIMIT).is_err();
        if has_timed_out {
            child.kill().map_err(failed)?;
        }
        let status = child.wait().map_err(failed)?;
        let bytes = reading
            .join()
            .expect("reading does not panic")
            .map_err(failed)?;
        let output = String::from_utf8_lossy(&bytes);
        let mut report = Report::read(&output);
        if report.scenario.is_empty() {
            return Err(format!("the test program has not begun the run:\n{output}"));
        }
        if status.success() {
            report.failure = None;
        } else if report.failure.is_none() {
            let assertion = if has_timed_out {
                "the run never ends".to_owned()
            } else {
                format!("the run ends with {status}")
            };
            report.failure = Some(Failure {
                output: assertion.clone(),
                assertion,
            });
        }
        Ok(report)
    }
}

impl Report {
    fn read(output: &str) -> Self {
        let mut report = Self::default();
        let mut panic = Vec::new();
        for line in output.lines() {
            match line.split_once(' ') {
                Some(("@scenario", name)) => report.scenario = name.to_owned(),
                Some(("@plan", line)) => report.plan.extend([line, "\n"]),
                Some(("@trace", line)) => report.trace.extend([line, "\n"]),
                Some(("@mark", rest)) => report
                    .marks
                    .extend(rest.split(' ').next().map(str::to_owned)),
                _ if !panic.is_empty() || line.contains(" panicked at ") => panic.push(line),
                _ => {}
            }
        }
        if let [header, message, ..] = panic[..] {
            let place = header.rsplit(' ').next().unwrap_or_default();
            let lines = panic
                .iter()
                .take_while(|line| !line.starts_with("failures:"));
            report.failure = Some(Failure {
                assertion: format!("{place} {}", claim(message)),
                output: Vec::from_iter(lines.copied())
                    .join("\n")
                    .trim_end()
                    .to_owned(),
            });
        }
        report
    }
}

/// The part of a message that is the same in all runs. Facts follow a colon, or are numbers.
fn claim(message: &str) -> String {
    let message = message
        .split_once(" failed: ")
        .map_or(message, |(_, rest)| rest);
    let without_numbers = |part: &str| part.replace(|letter: char| letter.is_ascii_digit(), "");
    let mut parts = message.split(": ").map(without_numbers);
    parts.find(|part| !part.is_empty()).unwrap_or_default()
}

#[test]
fn runs_that_fail_in_the_same_assertion_have_the_same_name() {
    let assertion = |message: &str| {
        let output = format!(
            "@scenario swarm\nthread 'a' panicked at b.rs:7:9:\n{message}\n@mark c.rs:1 text\n"
        );
        Report::read(&output).failure.unwrap().assertion
    };
    assert_eq!(
        assertion("records return: a-0 at 7"),
        "b.rs:7:9: records return"
    );
    assert_eq!(
        assertion("assertion `left == right` failed: two leaders: 3"),
        "b.rs:7:9: two leaders"
    );
    assert_eq!(
        assertion("3: broker 1 exits"),
        assertion("4: broker 2 exits")
    );
}

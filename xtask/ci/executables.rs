//! Compiles all tests with one command, and finds their executables.
//!
//! Steps start the executables directly. Cargo would wait for the lock of the target directory,
//! which clippy holds for minutes.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use crate::command::{add_words, in_tree, words};
use crate::job::Job;
use crate::outcome::Outcome;
use crate::step::Step;
use crate::steps::STEPS;

/// The build of `cargo test --workspace`, and the targets with `test = false`.
const BUILD: &str = "cargo test --workspace --no-run --lib --bins --test * --features klamm-benches/programs \
    --message-format json-render-diagnostics";

static EXECUTABLES: OnceLock<Vec<Executable>> = OnceLock::new();

/// A compiled test program.
#[derive(Debug, PartialEq, Eq)]
struct Executable {
    name: String,
    path: PathBuf,
    /// The folder of its package, in which cargo would run it.
    folder: PathBuf,
}

impl Executable {
    /// Parses a message of cargo; `None` unless it announces a test program.
    fn from_message(message: &str) -> Option<Self> {
        let after = |key: &str| Some(message.split_once(&format!("\"{key}\":"))?.1);
        let text = |key: &str| after(key)?.strip_prefix('"')?.split('"').next();
        let profile = after("profile")?.split('}').next()?;
        profile.contains("\"test\":true").then_some(Self {
            name: text("name")?.to_owned(),
            path: text("executable")?.into(),
            folder: Path::new(text("manifest_path")?).parent()?.to_owned(),
        })
    }

    fn command(&self) -> Command {
        let mut command = in_tree(&self.path);
        command.current_dir(&self.folder);
        command
    }
}

/// Compiles the binary and all tests.
pub(crate) fn compile(job: &Job) -> Outcome {
    let finished = job.run(words(BUILD));
    let messages = finished.messages.iter();
    EXECUTABLES.get_or_init(|| {
        messages
            .filter_map(|line| Executable::from_message(line))
            .collect()
    });
    job.outcome_of_check(finished)
}

/// The command for a line whose first word is a test target, or else any program.
pub(crate) fn command(line: &str) -> Command {
    let mut arguments = line.split_whitespace();
    let name = arguments.next();
    let Some(executable) = executables().find(|executable| Some(&*executable.name) == name) else {
        return words(line);
    };
    let mut command = executable.command();
    add_words(&mut command, arguments);
    command
}

/// Runs the test programs that have no step of their own, so that none is forgotten.
pub(crate) fn run_others(job: &Job) -> Outcome {
    let lines = Vec::from_iter(STEPS.iter().flat_map(Step::test_commands));
    let has_step = |name: &str| {
        lines
            .iter()
            .any(|line| line.split(' ').next() == Some(name))
    };
    let mut outcome = Outcome::default();
    for executable in executables().filter(|executable| !has_step(&executable.name)) {
        outcome += Outcome::of(job.run(executable.command()));
    }
    if outcome.tally.is_empty() {
        return Outcome::failed("ran no test".to_owned());
    }
    outcome
}

fn executables() -> impl Iterator<Item = &'static Executable> {
    EXECUTABLES
        .get()
        .expect("the step depends on `build`")
        .iter()
}

#[test]
fn only_test_programs_are_taken_from_the_messages_of_cargo() {
    let message = r#"{"reason":"compiler-artifact","manifest_path":"/k/broker/Cargo.toml",
        "target":{"kind":["bin"],"name":"klamm","test":true},"profile":{"opt_level":"0","test":true},
        "executable":"/k/target/debug/deps/klamm-1","fresh":true}"#;
    let expected = Executable {
        name: "klamm".to_owned(),
        path: "/k/target/debug/deps/klamm-1".into(),
        folder: "/k/broker".into(),
    };
    assert_eq!(Executable::from_message(message), Some(expected));
    let binary = message.replace(r#""0","test":true"#, r#""0","test":false"#);
    assert_eq!(Executable::from_message(&binary), None);
}

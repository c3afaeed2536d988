//! Runs the command of a step: prints the relevant lines of its output, counts its tests, and ends
//! it when it exceeds its time limit.
//!
//! Lines that only report success (a passed test, a compiled crate) are not printed, unless the
//! command fails.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsStr;
use std::io::{BufRead, BufReader, PipeReader};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use crate::cache::{self, tree};
use crate::tally::Tally;
use crate::watchdog::Watchdog;

/// While a command prints nothing, its name is printed at this interval.
const HEARTBEAT: Duration = Duration::from_secs(60);
/// How often to check whether a silent command has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long to wait for output of processes that a finished command has left behind.
const DRAIN: Duration = Duration::from_secs(2);
/// Number of unprinted lines to keep in case the command fails.
const HELD_BACK_LINES_MAX: usize = 200;
/// Limit for the reason of a failed test in the summary.
const REASON_CHARS_MAX: usize = 300;
/// Largest number of queued lines from the command.
const QUEUED_LINES_MAX: usize = 1024;

/// The result of a command.
#[derive(Default)]
pub(crate) struct CommandResult {
    /// Whether the command exited with 0 within its time limit.
    pub(crate) success: bool,
    pub(crate) has_timed_out: bool,
    pub(crate) tally: Tally,
    /// The failed tests, each with the first line of its reason, and the reasons for skipped ones.
    /// CI services shorten long output, and keep its end.
    pub(crate) notes: Vec<String>,
    /// The last lines of its output.
    pub(crate) tail: VecDeque<String>,
    /// Cargo's messages in JSON.
    pub(crate) messages: Vec<String>,
    /// The time until cargo had compiled everything.
    pub(crate) compile_time: Duration,
    /// The processor time of the command and of the processes that it has waited for.
    pub(crate) cpu_time: Duration,
}

/// A command that runs in the copy of the sources, with the same environment for every checkout.
pub(crate) fn in_tree(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(tree());
    // Suites keep their own tools there.
    command.env("XDG_CACHE_HOME", &*cache::HOME);
    // Tests look for the build in `target`. The others are from the cargo that has started this program, and some build
    // scripts would run again whenever they differ.
    for name in [
        "CARGO_TARGET_DIR",
        "CARGO_MANIFEST_DIR",
        "CARGO_MANIFEST_PATH",
    ] {
        command.env_remove(name);
    }
    // Python packages are installed without bytecode. With this variable, every start would compile them again.
    command.env_remove("PYTHONDONTWRITEBYTECODE");
    command
}

/// A command `program argument…`, split at spaces.
pub(crate) fn words(line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = in_tree(words.next().expect("a command line has a first word"));
    add_words(&mut command, words);
    command
}

/// Adds arguments to a command. A word such as `KLAMM_SEEDS=50` sets a variable instead.
pub(crate) fn add_words<'a>(command: &mut Command, words: impl Iterator<Item = &'a str>) {
    let is_variable = |name: &str| {
        name.chars()
            .all(|letter| letter.is_ascii_uppercase() || letter == '_')
    };
    for word in words {
        match word.split_once('=') {
            Some((name, value)) if is_variable(name) => command.env(name, value),
            _ => command.arg(word),
        };
    }
}

/// Prints and runs a command, for at most `limit`. Steps run side by side, so each line begins with
/// the name of its step.
pub(crate) fn run(step: &str, mut command: Command, limit: Duration) -> CommandResult {
    println!("{step} $ {}", typed(&command));
    let (output, writer) = std::io::pipe().expect("creating a pipe does not fail");
    let stdout = writer
        .try_clone()
        .expect("duplicating a file descriptor does not fail");
    command
        .stdin(Stdio::null())
        .stdout(stdout)
        .stderr(writer)
        .process_group(0);
    command
        .env("CARGO_TERM_COLOR", "never")
        .env("CARGO_TERM_PROGRESS_WHEN", "never");
    let spawned = command.spawn();
    // The command holds the write end of the pipe, which must close when the child ends.
    drop(command);
    match spawned {
        Ok(child) => {
            let (sender, lines) = sync_channel(QUEUED_LINES_MAX);
            std::thread::spawn(move || send_lines(output, &sender));
            follow(step, child, &lines, limit)
        }
        Err(error) => {
            println!("{step} | cannot be started: {error}");
            CommandResult::default()
        }
    }
}

/// Reads lines until the child, and all processes that inherited its output, have ended.
fn send_lines(output: PipeReader, lines: &SyncSender<String>) {
    for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line).trim_end().to_owned();
        if lines.send(line).is_err() {
            return;
        }
    }
}

/// Prints and counts lines until the child has ended or the time limit is reached.
fn follow(
    step: &str,
    mut child: Child,
    lines: &Receiver<String>,
    limit: Duration,
) -> CommandResult {
    let started = Instant::now();
    let mut last_sign = started;
    let mut exited: Option<Instant> = None;
    let mut watchdog = Watchdog::start(&child);
    let mut report = Report {
        step,
        ..Report::default()
    };
    loop {
        match lines.recv_timeout(POLL_INTERVAL) {
            Ok(line) => {
                if line.trim_start().starts_with("Finished `") {
                    report.finished.compile_time = started.elapsed();
                }
                if report.take(line) {
                    last_sign = Instant::now();
                }
            }
            Err(RecvTimeoutError::Disconnected) if exited.is_some() => break,
            // The child closes its output just before it ends.
            Err(RecvTimeoutError::Disconnected) => std::thread::sleep(POLL_INTERVAL / 10),
            Err(RecvTimeoutError::Timeout) => {}
        }
        if exited.is_none()
            && let Some(cpu_time) = cpu_time_if_ended(&child)
        {
            report.finished.cpu_time = cpu_time;
            exited = Some(Instant::now());
        }
        if exited.is_some_and(|since| since.elapsed() > DRAIN) {
            break;
        }
        if exited.is_none() && started.elapsed() > limit && !report.finished.has_timed_out {
            report.time_out(limit);
            watchdog.end_command();
        }
        if last_sign.elapsed() > HEARTBEAT {
            last_sign = Instant::now();
            let last = report.held_back.back().map_or("", String::as_str);
            println!("{step} | … {} s: {last}", started.elapsed().as_secs());
        }
    }
    let status = child.wait().expect("our own child can be waited for");
    watchdog.stop();
    report.finish(status.success())
}

/// The child's processor time, which the kernel keeps from its end until we wait for it.
fn cpu_time_if_ended(child: &Child) -> Option<Duration> {
    const TICK: Duration = Duration::from_millis(10);
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.id())).ok()?;
    // Fields 14 to 17 follow the state, which is field 3: user and system time, then the children's.
    let fields = stat.rsplit_once(") ")?.1.strip_prefix("Z ")?.split(' ');
    let ticks = fields.skip(10).take(4).flat_map(str::parse::<u32>);
    Some(TICK * ticks.sum())
}

/// Results found in the output so far.
#[derive(Default)]
struct Report<'a> {
    step: &'a str,
    finished: CommandResult,
    failures: Vec<String>,
    /// The machine's load at the first failure, which tells whether a timeout may be the machine's fault.
    load_at_failure: Option<String>,
    /// Number of skipped tests, by their reason.
    skips: BTreeMap<String, usize>,
    /// The first line that tells why a test failed, by its name.
    reasons: BTreeMap<String, String>,
    held_back: VecDeque<String>,
}

impl Report<'_> {
    /// Counts a line, and prints it unless it only reports success. Returns whether it was printed.
    fn take(&mut self, line: String) -> bool {
        if line.starts_with("{\"reason\":") {
            self.finished.messages.push(line);
            return false;
        }
        if let Some((_, reason)) = line.split_once(" ... skipped (") {
            let reason = reason.strip_suffix(')').unwrap_or(reason);
            *self.skips.entry(reason.to_owned()).or_default() += 1;
        }
        if let Some(tally) = Tally::from_line(&line) {
            self.finished.tally += tally;
        }
        if let Some((name, _)) = line.split_once(" ... FAILED") {
            self.failures
                .push(name.trim_start_matches("test ").to_owned());
        }
        self.failures.extend(failed_check(&line).map(str::to_owned));
        if !self.failures.is_empty() {
            self.load_at_failure.get_or_insert_with(load);
        }
        if let Some(name) = self
            .finished
            .tail
            .back()
            .and_then(|last| announces_reason(last))
        {
            let reason = self.reasons.entry(name.to_owned());
            reason.or_insert_with(|| line.trim().chars().take(REASON_CHARS_MAX).collect());
        }
        remember(&mut self.finished.tail, line.clone());
        if is_good_news(&line) {
            remember(&mut self.held_back, line);
            return false;
        }
        println!("{} | {line}", self.step);
        true
    }

    fn time_out(&mut self, limit: Duration) {
        let last_line = self.finished.tail.back().map_or("", |line| line.trim());
        let note = format!(
            "ended after its limit of {} s, at: {last_line}",
            limit.as_secs()
        );
        println!("{} | {note}", self.step);
        self.failures.push(note);
        self.finished.has_timed_out = true;
    }

    fn finish(self, has_exited_with_0: bool) -> CommandResult {
        let success = has_exited_with_0 && !self.finished.has_timed_out;
        if !success && self.finished.tally.is_empty() {
            // The command failed before any test ran. The unprinted lines may tell why.
            for line in self.held_back.iter().rev().take(5).rev() {
                println!("{} | {line}", self.step);
            }
        }
        let with_reason = |name: &String| match self.reasons.get(name) {
            Some(reason) => format!("{name}: {reason}"),
            None => name.clone(),
        };
        let skips = self.skips.iter();
        let skips = skips.map(|(reason, count)| format!("{count} skipped: {reason}"));
        let mut notes = Vec::from_iter(self.failures.iter().map(with_reason).chain(skips));
        if !success {
            let load = self.load_at_failure.unwrap_or_else(load);
            notes.push(format!("the machine's load was {load}"));
        }
        CommandResult {
            success,
            notes,
            ..self.finished
        }
    }
}

/// The name in a line with which a runner in Python reports a failure.
fn failed_check(line: &str) -> Option<&str> {
    line.strip_prefix("FAIL ")?.split([' ', ':']).next()
}

/// The name of the test whose reason for failing follows this line.
fn announces_reason(line: &str) -> Option<&str> {
    match line.strip_prefix("thread '") {
        Some(rest) if rest.contains(" panicked at ") => rest.split('\'').next(),
        _ => failed_check(line).or_else(|| Some(line.split_once(" ... FAILED (")?.0)),
    }
}

fn remember(lines: &mut VecDeque<String>, line: String) {
    if lines.len() == HELD_BACK_LINES_MAX {
        lines.pop_front();
    }
    lines.push_back(line);
}

/// Whether a line only reports success.
fn is_good_news(line: &str) -> bool {
    const VERBS: [&str; 15] = [
        "Compiling ",
        "Checking ",
        "Documenting ",
        "Downloading ",
        "Downloaded ",
        "Updating ",
        "Locking ",
        "Blocking ",
        "Finished ",
        "Running ",
        "Doc-tests ",
        "Generated ",
        "Fresh ",
        "Adding ",
        "Executable ",
    ];
    let line = line.trim();
    line.is_empty()
        || (line.starts_with("test ") && line.ends_with("ok"))
        || line.contains(" ... ok (")
        || (line.starts_with("running ") && line.contains(" test"))
        || VERBS.iter().any(|verb| line.starts_with(verb))
}

/// The machine's load in the last minute.
fn load() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().unwrap_or_default().to_owned()
}

/// The command as text for the terminal.
fn typed(command: &Command) -> String {
    let variables = command
        .get_envs()
        .filter(|(key, _)| *key != "XDG_CACHE_HOME")
        .filter_map(|(key, value)| Some(format!("{}={:?} ", key.to_str()?, value?.to_str()?)));
    let arguments = command
        .get_args()
        .map(|argument| format!(" {}", argument.to_string_lossy()));
    let program = command.get_program().to_string_lossy();
    let line = format!(
        "{}{program}{}",
        variables.collect::<String>(),
        arguments.collect::<String>()
    );
    line.replace(&format!("{}/", tree().display()), "")
}

#[test]
fn failed_and_skipped_tests_are_listed_with_their_reasons() {
    let output = "test a::b ... FAILED\ntest c ... FAILED\ntest d ... ok\n\
        test e ... skipped (needs root)\nf ... skipped (needs root)\n\
        thread 'a::b' (17) panicked at a.rs:1:2:\nno leader\nstack backtrace:\n\
        java/stop ... FAILED (1.5 s)\n    exit status: 1\n    more\n\
        PASS a.it_works (1 s)\n    all\nFAIL a.it_lasts (60 s)\n    not within 60 s";
    let mut report = Report::default();
    for line in output.lines() {
        report.take(line.to_owned());
    }
    let expected = [
        "a::b: no leader",
        "c",
        "java/stop: exit status: 1",
        "a.it_lasts: not within 60 s",
        "2 skipped: needs root",
    ];
    let mut notes = report.finish(false).notes;
    assert!(notes.pop().unwrap().starts_with("the machine's load was "));
    assert_eq!(notes, expected);
}

#[test]
fn a_command_that_exceeds_its_limit_is_ended_and_says_so() {
    let mut command = Command::new("tail");
    command.args(["--follow", "/dev/null"]);
    let finished = run("test", command, Duration::ZERO);
    assert!(finished.has_timed_out && !finished.success);
    assert!(finished.notes[0].starts_with("ended after its limit"));
}

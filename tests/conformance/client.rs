//! Runs a client program against a broker, and converts its output to test cases.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use klamm_test_support::process::{Process, tail};

use crate::broker::Broker;
use crate::process::Invocation;
use crate::protocol::Line;
use crate::report::Report;

/// Time limit of a check.
const CHECK_LIMIT: Duration = Duration::from_secs(150);
/// Time limit for a program to exit after its last line.
const EXIT_LIMIT: Duration = Duration::from_secs(15);
/// Largest number of queued lines.
const LINES: usize = 1024;

/// Runs the program of a group. Standard error and other output go to `log`.
pub(crate) fn run(
    group: &str,
    program: Invocation,
    broker: &mut Broker,
    log: &Path,
    report: &mut Report,
) {
    let started = Instant::now();
    let (mut process, stdin, stdout) = match Process::piped(program.0, log) {
        Ok(started) => started,
        Err(message) => {
            report.case(
                &format!("{group}/completes"),
                started.elapsed(),
                Err(message),
            );
            return;
        }
    };
    let lines = read_lines(stdout, log);
    let mut session = Session {
        group,
        broker,
        stdin,
        lines,
        current: None,
        last: started,
    };
    let outcome = session.follow(report).and_then(|()| ended(&mut process));
    if session.current.is_some() {
        let name = session.case_name();
        report.case(
            &name,
            session.last.elapsed(),
            Err("the check did not end".to_owned()),
        );
    }
    let outcome = outcome.map_err(|message| format!("{message}\n{}", tail(log)));
    report.case(&format!("{group}/completes"), started.elapsed(), outcome);
}

/// The communication with a client program.
struct Session<'a> {
    group: &'a str,
    broker: &'a mut Broker,
    stdin: ChildStdin,
    lines: Receiver<String>,
    current: Option<String>,
    last: Instant,
}

impl Session<'_> {
    /// Processes lines until `done`. The error tells why it did not arrive.
    fn follow(&mut self, report: &mut Report) -> Result<(), String> {
        loop {
            match self.lines.recv_timeout(CHECK_LIMIT) {
                Ok(text) => {
                    if self.line(Line::parse(&text), report)? {
                        return Ok(());
                    }
                }
                Err(RecvTimeoutError::Timeout) => {
                    return Err(format!("the client said nothing for {CHECK_LIMIT:?}"));
                }
                Err(RecvTimeoutError::Disconnected) => {
                    return Err("the client ended before it said done".to_owned());
                }
            }
            if self.current.is_some() && self.last.elapsed() > CHECK_LIMIT {
                return Err(format!("the check runs longer than {CHECK_LIMIT:?}"));
            }
        }
    }

    /// Processes a line. Returns whether it was the last one.
    fn line(&mut self, line: Line, report: &mut Report) -> Result<bool, String> {
        match line {
            Line::Begin(name) => {
                self.current = Some(name);
                self.last = Instant::now();
            }
            Line::Check { name, ok, detail } => {
                self.current = None;
                let outcome = if ok { Ok(()) } else { Err(detail) };
                report.case(
                    &format!("{}/{name}", self.group),
                    self.last.elapsed(),
                    outcome,
                );
                self.last = Instant::now();
            }
            Line::Skipped { name, reason } => {
                report.skipped(&format!("{}/{name}", self.group), &reason);
            }
            Line::Down(number) => self.restarted(|broker| broker.stop_one(number))?,
            Line::KillOne(number) => self.restarted(|broker| broker.kill_one(number))?,
            Line::Up => self.restarted(|broker| broker.launch())?,
            Line::Kill => self.restarted(|broker| broker.kill_and_restart())?,
            Line::Stop => self.restarted(|broker| broker.stop_and_restart())?,
            Line::Done => return Ok(true),
            Line::Noise => {}
        }
        Ok(false)
    }

    fn restarted(
        &mut self,
        restart: impl FnOnce(&mut Broker) -> Result<(), String>,
    ) -> Result<(), String> {
        restart(self.broker)?;
        writeln!(self.stdin, "ready")
            .and_then(|()| self.stdin.flush())
            .map_err(|error| format!("the client is gone error={error}"))
    }

    fn case_name(&self) -> String {
        format!("{}/{}", self.group, self.current.as_deref().unwrap_or("?"))
    }
}

fn ended(process: &mut Process) -> Result<(), String> {
    match process.try_wait(EXIT_LIMIT) {
        Some(status) if status.success() => Ok(()),
        Some(status) => Err(format!("the client failed {status}")),
        None => Err(format!(
            "the client still runs {EXIT_LIMIT:?} after its last check"
        )),
    }
}

/// Reads on a separate thread, so that the time limit applies to a client that prints nothing.
fn read_lines(stdout: ChildStdout, log: &Path) -> Receiver<String> {
    let (sender, receiver) = sync_channel(LINES);
    let mut log = std::fs::File::options()
        .create(true)
        .append(true)
        .open(log)
        .ok();
    std::thread::spawn(move || {
        for line in BufReader::new(stdout).split(b'\n') {
            let Ok(line) = line else { break };
            let line = String::from_utf8_lossy(&line).into_owned();
            if let Some(log) = &mut log {
                let _ = writeln!(log, "stdout: {line}");
            }
            if sender.send(line).is_err() {
                break;
            }
        }
    });
    receiver
}

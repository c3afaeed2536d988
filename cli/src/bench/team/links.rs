//! Runs the processes of the parts, and exchanges lines with them.
//!
//! Each part has one thread for each of its three streams, so a part that does not read blocks only
//! its own thread. Their output arrives through one channel.
#![expect(
    clippy::disallowed_methods,
    reason = "pipes of child processes are read and written by threads, as lines of a terminal are"
)]

use std::io::{BufReader, Read};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use super::launch::Member;
use super::protocol::{Order, Report};
use crate::bench::outcome::parse;
use crate::clock::Deadline;
use crate::error::{CliError, FAILED, UNREACHABLE};
use crate::output::note;
use crate::text::Lines;

/// Lines from all parts that wait to be processed.
const WAITING_MAX: usize = 1_024;
/// Orders that wait to be written to a part.
const ORDERS_MAX: usize = 64;
/// How long the parts may take to end. They wait for acknowledgements, and may delete a topic.
const GRACE: Duration = Duration::from_secs(20);
/// How long a process that has closed its output may keep running before its exit status is given
/// up.
const EXIT_STATUS_WAIT: Duration = Duration::from_millis(500);

/// The running parts. Dropping this value ends them.
pub(super) struct Links {
    links: Vec<Link>,
    output: Receiver<(usize, PartOutput)>,
}

struct Link {
    name: String,
    child: Child,
    /// `None` once the part is to end.
    orders: Option<SyncSender<String>>,
    /// Whether the part has sent its first report.
    has_begun: bool,
    has_ended: bool,
    /// The last line of its standard error.
    last_note: Option<String>,
}

enum PartOutput {
    Line(Vec<u8>),
    /// A line on standard error, from the part itself or from the program that connects to it, such
    /// as ssh.
    Note(Vec<u8>),
    /// Standard output was closed.
    End,
}

impl Links {
    /// Starts the parts.
    ///
    /// # Errors
    /// One of them cannot be started.
    pub(super) fn start(members: Vec<Member>) -> Result<Self, CliError> {
        let (sender, output) = sync_channel(WAITING_MAX);
        let links = Vec::new();
        let mut all = Self { links, output };
        for (index, member) in members.into_iter().enumerate() {
            all.links.push(Link::start(index, member, &sender)?);
        }
        Ok(all)
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.links.iter().map(|link| link.name.clone()).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.links.len()
    }

    /// Sends an order to a part. If the part has ended, its closed output reports that.
    pub(super) fn send(&self, part: usize, order: &Order) {
        if let Some(orders) = &self.links[part].orders {
            // The queue is full only if the part hangs, which the leader soon notices from its
            // missing reports.
            let _ = orders.try_send(format!("{}\n", json!(order)));
        }
    }

    /// Sends an order to every part.
    pub(super) fn send_to_all(&self, order: &Order) {
        (0..self.links.len()).for_each(|part| self.send(part, order));
    }

    /// The next report of any part; `None` if there is none within `timeout`.
    ///
    /// # Errors
    /// A part has failed or ended.
    pub(super) fn next(&mut self, timeout: Duration) -> Result<Option<(usize, Report)>, CliError> {
        let deadline = Deadline::after(timeout);
        loop {
            let (part, output) = match self.output.recv_timeout(deadline.left()) {
                Ok(output) => output,
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => return Ok(None),
            };
            match output {
                PartOutput::Note(text) => self.links[part].take_note(&text),
                PartOutput::End => return Err(self.why_ended(part)),
                PartOutput::Line(text) => {
                    if let Some(report) = self.links[part].take_line(&text)? {
                        return Ok(Some((part, report)));
                    }
                }
            }
        }
    }

    /// The error for a part that failed for this reason.
    pub(super) fn failed(&self, part: usize, why: impl Into<String>) -> CliError {
        self.links[part].failed(why.into())
    }

    /// The error for a part that has closed its standard output.
    fn why_ended(&mut self, part: usize) -> CliError {
        self.links[part].has_ended = true;
        // The reason may still be on its way through standard error.
        let deadline = Deadline::after(EXIT_STATUS_WAIT);
        let mut status = None;
        while !deadline.has_passed() && (status.is_none() || self.links[part].last_note.is_none()) {
            status = self.links[part].child.try_wait().ok().flatten();
            match self.output.recv_timeout(Duration::from_millis(20)) {
                Ok((from, PartOutput::Note(text))) => self.links[from].take_note(&text),
                Ok((from, PartOutput::End)) => self.links[from].has_ended = true,
                Ok((_, PartOutput::Line(_))) | Err(_) => {}
            }
        }
        let link = &self.links[part];
        let how = match status {
            Some(status) => format!("ended ({status})"),
            None => "closed its output".to_owned(),
        };
        let when = if link.has_begun {
            ""
        } else {
            " before it began"
        };
        let said = link.last_note.as_ref();
        let said = said.map_or_else(String::new, |text| format!(": {text}"));
        link.failed(format!("{how}{when}{said}"))
    }

    fn await_ends(&mut self) {
        let deadline = Deadline::after(GRACE);
        while self.links.iter().any(|link| !link.has_ended) {
            match self.output.recv_timeout(deadline.left()) {
                Ok((part, PartOutput::End)) => self.links[part].has_ended = true,
                Ok((part, PartOutput::Note(text))) => self.links[part].take_note(&text),
                Ok((_, PartOutput::Line(_))) => {}
                Err(_) => return,
            }
        }
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        for link in &mut self.links {
            link.orders = None;
            // Kill it now: it has created nothing that needs cleaning up, and may hang while
            // connecting to a host.
            if !link.has_begun {
                link.kill();
            }
        }
        self.await_ends();
        for link in &mut self.links {
            if !link.has_ended {
                note(&format!("{} did not end, and is killed", link.name));
            }
            link.kill();
            let _ = link.child.wait();
        }
    }
}

impl Link {
    fn start(
        index: usize,
        member: Member,
        sender: &SyncSender<(usize, PartOutput)>,
    ) -> Result<Self, CliError> {
        let Member { name, command } = member;
        let (program, words) = command.split_first().expect("there is a program");
        let mut command = Command::new(program);
        command.args(words);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.stderr(Stdio::piped());
        // Ctrl-C in a terminal reaches only this process, which then ends the others cleanly.
        command.process_group(0);
        let mut child = command.spawn().map_err(|error| CliError::Part {
            part: name.clone(),
            why: format!("{program} cannot be started: {error}"),
            code: UNREACHABLE,
        })?;
        let (orders, written) = sync_channel(ORDERS_MAX);
        if let Some(stdin) = child.stdin.take() {
            std::thread::spawn(move || write(stdin, &written));
        }
        if let Some(stdout) = child.stdout.take() {
            let sender = sender.clone();
            std::thread::spawn(move || {
                read(stdout, |text| {
                    sender.send((index, PartOutput::Line(text))).is_ok()
                });
                let _ = sender.send((index, PartOutput::End));
            });
        }
        if let Some(stderr) = child.stderr.take() {
            let sender = sender.clone();
            std::thread::spawn(move || {
                read(stderr, |text| {
                    sender.send((index, PartOutput::Note(text))).is_ok()
                });
            });
        }
        Ok(Self {
            name,
            child,
            orders: Some(orders),
            has_begun: false,
            has_ended: false,
            last_note: None,
        })
    }

    /// Kills the process, and its children that connect to a host.
    fn kill(&mut self) {
        // If it has ended already, its process id may belong to another process by now.
        if matches!(self.child.try_wait(), Ok(None)) {
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        }
    }

    fn take_note(&mut self, text: &[u8]) {
        let text = String::from_utf8_lossy(text).trim().to_owned();
        if !text.is_empty() {
            note(&format!("{}: {text}", self.name));
            self.last_note = Some(text);
        }
    }

    /// Parses a line of the part. Lines before its first report may come from the host's login
    /// message.
    fn take_line(&mut self, text: &[u8]) -> Result<Option<Report>, CliError> {
        let value: Result<Value, _> = serde_json::from_slice(text);
        let report = value.map_err(|error| error.to_string());
        match report.and_then(|value| parse(&value)) {
            Ok(Report::Failed { why, code }) => Err(CliError::Part {
                part: self.name.clone(),
                why,
                code,
            }),
            Ok(report) => {
                self.has_begun = true;
                Ok(Some(report))
            }
            Err(_) if !self.has_begun => {
                self.take_note(text);
                Ok(None)
            }
            Err(why) => Err(self.failed(format!("it sent an invalid report: {why}"))),
        }
    }

    fn failed(&self, why: String) -> CliError {
        CliError::Part {
            part: self.name.clone(),
            why,
            code: if self.has_begun { FAILED } else { UNREACHABLE },
        }
    }
}

fn write(mut stdin: impl std::io::Write, orders: &Receiver<String>) {
    for order in orders {
        let written = stdin.write_all(order.as_bytes());
        if written.and_then(|()| stdin.flush()).is_err() {
            return;
        }
    }
}

fn read(stream: impl Read, take: impl Fn(Vec<u8>) -> bool) {
    let lines = Lines::new(BufReader::new(stream));
    for text in lines.map_while(Result::ok) {
        if !take(text) {
            return;
        }
    }
}

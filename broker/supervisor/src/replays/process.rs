//! The process that copies records for a replay.

use std::collections::BTreeMap;
use std::io;

use klamm_admin_api::replay::ReplayProgress;
use serde_json::json;
use tokio::io::{AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};
use tokio::sync::watch;

use crate::jobs::Job;

/// Exit codes of the command line for refused and for invalid requests.
const REFUSAL_EXIT_CODES: [i32; 2] = [1, 2];

/// One replay's child process, and its last reported progress.
pub(super) struct Process {
    /// Heartbeats. The process ends when they stop.
    pub(super) heartbeat: watch::Receiver<()>,
    /// The last progress that the process reported.
    pub(super) reported: watch::Sender<Option<ReplayProgress>>,
}

/// How to start the process.
pub(super) struct Launch {
    pub(super) arguments: Vec<String>,
    /// The client properties with which the process connects to the brokers.
    pub(super) properties: BTreeMap<String, String>,
}

/// The result of a process.
pub(super) enum ProcessResult {
    Done,
    /// The process reported that the replay is impossible.
    Refused(String),
    /// The process was interrupted; another one can continue.
    Interrupted(String),
}

impl Process {
    /// Number of offsets that the replay had passed at the last report.
    pub(super) fn position(&self) -> u64 {
        let progress = self.reported.borrow();
        progress
            .as_ref()
            .and_then(|last| last.position)
            .unwrap_or(0)
    }

    /// Runs the process once, or returns why the request is invalid. Dropping the future ends it.
    pub(super) fn run(
        &self,
        launch: Result<Launch, String>,
    ) -> impl Future<Output = ProcessResult> + Send + use<> {
        let heartbeat = self.heartbeat.clone();
        let reported = self.reported.clone();
        async move {
            match launch {
                Ok(launch) => {
                    let result = run(&launch, heartbeat, &reported).await;
                    result.unwrap_or_else(|error| ProcessResult::Interrupted(error.to_string()))
                }
                Err(reason) => ProcessResult::Refused(reason),
            }
        }
    }
}

async fn run(
    launch: &Launch,
    heartbeat: watch::Receiver<()>,
    reported: &watch::Sender<Option<ReplayProgress>>,
) -> io::Result<ProcessResult> {
    let Job {
        mut child,
        mut input,
        output,
        errors,
    } = Job::start(&launch.arguments)?;
    input
        .write_all(format!("{}\n", json!(launch.properties)).as_bytes())
        .await?;
    let (reason, ()) =
        tokio::try_join!(last_line(errors), relay(input, output, heartbeat, reported))?;
    let reason = reason.trim_start_matches("klamm: ").to_owned();
    let status = child.wait().await?;
    Ok(match status.code() {
        Some(0) => ProcessResult::Done,
        Some(code) if REFUSAL_EXIT_CODES.contains(&code) => ProcessResult::Refused(reason),
        _ => ProcessResult::Interrupted(format!("{status} {reason}")),
    })
}

/// Forwards progress reports from the process and heartbeats to it, until the process closes its
/// output.
async fn relay(
    mut input: ChildStdin,
    mut lines: Lines<BufReader<ChildStdout>>,
    mut heartbeat: watch::Receiver<()>,
    reported: &watch::Sender<Option<ReplayProgress>>,
) -> io::Result<()> {
    loop {
        tokio::select! {
            biased;
            line = lines.next_line() => match line? {
                Some(line) => drop(reported.send_replace(serde_json::from_str(&line).ok())),
                None => return Ok(()),
            },
            // If the process no longer reads, it has ended, which its output will show.
            changed = heartbeat.changed() => match changed {
                Ok(()) => drop(input.write_all(b"\n").await),
                Err(_) => return Err(io::Error::other("the broker has stopped the replay")),
            },
        }
    }
}

/// Returns the last line of standard error, which contains the reason if the process fails.
async fn last_line(mut lines: Lines<BufReader<ChildStderr>>) -> io::Result<String> {
    let mut last = String::new();
    while let Some(line) = lines.next_line().await? {
        last = line;
    }
    Ok(last)
}

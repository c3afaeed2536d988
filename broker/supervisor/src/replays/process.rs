//! The process that copies records for a replay.

use std::collections::BTreeMap;
use std::io;

use futures_util::future::BoxFuture;
use klamm_admin_api::replay::ReplayProgress;
use serde_json::json;
use tokio::io::{AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};
use tokio::sync::watch;

use crate::jobs::Job;

/// Exit codes of the command line for refused and for invalid requests.
const REFUSAL_EXIT_CODES: [i32; 2] = [1, 2];

/// What a broker shares with all processes of one replay.
#[derive(Clone)]
pub struct Channels {
    /// Heartbeats. The process ends when they stop.
    pub heartbeat: watch::Receiver<()>,
    /// The last progress that a process has reported.
    pub reported: watch::Sender<Option<ReplayProgress>>,
}

/// How to start a process.
pub struct Launch {
    /// The result of [`ReplayProgram::arguments`](super::ReplayProgram::arguments).
    pub arguments: Vec<String>,
    /// The client properties with which the process connects to the brokers.
    pub properties: BTreeMap<String, String>,
    /// How the broker and the process talk to each other.
    pub channels: Channels,
}

/// The result of a process.
pub enum ProcessResult {
    /// The process has read all records. Its last report says whether some are missing.
    Done,
    /// The process reported that the replay is impossible.
    Refused(String),
    /// The process was interrupted; another one can continue.
    Interrupted(String),
}

impl Channels {
    /// Number of offsets that the replay had passed at the last report.
    pub(super) fn position(&self) -> u64 {
        let progress = self.reported.borrow();
        progress
            .as_ref()
            .and_then(|last| last.position)
            .unwrap_or(0)
    }
}

/// Runs a child process of this program. Dropping the future ends it.
pub fn run_process(launch: Launch) -> BoxFuture<'static, ProcessResult> {
    Box::pin(async {
        let result = run(launch).await;
        result.unwrap_or_else(|error| ProcessResult::Interrupted(error.to_string()))
    })
}

async fn run(launch: Launch) -> io::Result<ProcessResult> {
    let Job {
        mut child,
        mut input,
        output,
        errors,
    } = Job::start(&launch.arguments)?;
    input
        .write_all(format!("{}\n", json!(launch.properties)).as_bytes())
        .await?;
    let (reason, ()) = tokio::try_join!(last_line(errors), relay(input, output, launch.channels))?;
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
    channels: Channels,
) -> io::Result<()> {
    let Channels {
        mut heartbeat,
        reported,
    } = channels;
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

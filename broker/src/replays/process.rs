//! The process that copies records for a replay.

use std::io;
use std::process::Stdio;

use klamm_admin_api::replay::ReplayProgress;
use klamm_identity::cluster::ClientCertificate;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::sync::watch;

/// The executable of this process, even if its file has been replaced since.
const THIS_PROGRAM: &str = "/proc/self/exe";

/// Exit codes of the command line for refused and for invalid requests.
const REFUSED: [i32; 2] = [1, 2];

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
    /// With which the process connects to the brokers; `None` if they do not encrypt.
    pub(super) certificate: Option<ClientCertificate>,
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
        let (heartbeat, reported) = (self.heartbeat.clone(), self.reported.clone());
        async move {
            match launch {
                Ok(launch) => {
                    let ended = run(&launch, heartbeat, &reported).await;
                    ended.unwrap_or_else(|error| ProcessResult::Interrupted(error.to_string()))
                }
                Err(reason) => ProcessResult::Refused(reason),
            }
        }
    }
}

impl Launch {
    /// The client properties for the process, in one line: an object with librdkafka's names.
    fn properties(&self) -> String {
        let mut line = match &self.certificate {
            None => json!({}),
            Some(certificate) => json!({
                "security.protocol": "ssl",
                "ssl.ca.pem": certificate.authorities,
                "ssl.certificate.pem": certificate.certificate,
                "ssl.key.pem": certificate.key.expose(),
                // The CA signs only for brokers of this cluster, and names no hosts.
                "ssl.endpoint.identification.algorithm": "none",
            }),
        }
        .to_string();
        line.push('\n');
        line
    }
}

async fn run(
    launch: &Launch,
    heartbeat: watch::Receiver<()>,
    reported: &watch::Sender<Option<ReplayProgress>>,
) -> io::Result<ProcessResult> {
    let mut command = Command::new(THIS_PROGRAM);
    command.args(&launch.arguments).kill_on_drop(true);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn()?;
    let mut input = child.stdin.take().expect("it is piped");
    // Arguments would be visible to other users of the machine.
    input.write_all(launch.properties().as_bytes()).await?;
    let output = child.stdout.take().expect("it is piped");
    let errors = child.stderr.take().expect("it is piped");
    let (reason, ()) = tokio::try_join!(
        last_line(errors),
        follow(input, output, heartbeat, reported)
    )?;
    let reason = reason.trim_start_matches("klamm: ").to_owned();
    let status = child.wait().await?;
    Ok(match status.code() {
        Some(0) => ProcessResult::Done,
        Some(code) if REFUSED.contains(&code) => ProcessResult::Refused(reason),
        _ => ProcessResult::Interrupted(format!("{status} {reason}")),
    })
}

/// Forwards progress reports from the process and heartbeats to it, until the process closes its
/// output.
async fn follow(
    mut input: ChildStdin,
    output: ChildStdout,
    mut heartbeat: watch::Receiver<()>,
    reported: &watch::Sender<Option<ReplayProgress>>,
) -> io::Result<()> {
    let mut lines = BufReader::new(output).lines();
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
async fn last_line(errors: ChildStderr) -> io::Result<String> {
    let (mut lines, mut last) = (BufReader::new(errors).lines(), String::new());
    while let Some(line) = lines.next_line().await? {
        last = line;
    }
    Ok(last)
}

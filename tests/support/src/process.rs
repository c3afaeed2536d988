//! Child processes that end with their test.
//!
//! Children run under `setpriv --pdeathsig KILL`, so that the kernel ends them even if the test is
//! killed. The signal is sent when the *thread* that started the child ends, so a thread must outlive
//! its children.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::{LIMIT, needs};

/// Interval for checking the state of another process.
pub const POLL: Duration = Duration::from_millis(10);

/// A running child process; killed when dropped.
pub struct Process {
    child: Child,
    /// The child's standard error. `None` if that goes to a file: such a child leads a process group,
    /// which is killed as a whole.
    log: Option<Arc<Log>>,
}

/// The lines that the child has written so far.
#[derive(Default)]
struct Log {
    state: Mutex<Lines>,
    grown: Condvar,
}

#[derive(Default)]
struct Lines {
    lines: Vec<String>,
    ended: bool,
}

/// Prepares a command that ends with the thread that starts it. It inherits no `KLAMM_` variables,
/// which a broker would read as settings.
pub fn supervised(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("KLAMM_") {
            command.env_remove(name);
        }
    }
    command
}

/// Like [`supervised`], but skips the test if the program is a name that is not on `PATH`.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    needs::program("setpriv");
    if let Some(name) = program.as_ref().to_str().filter(|name| !name.contains('/')) {
        needs::program(name);
    }
    supervised(program)
}

/// Runs a [`supervised`] command to its end, with its output in `log`.
pub fn run(command: Command, log: &Path, limit: Duration) -> Result<(), String> {
    let program = command.get_args().nth(3).unwrap_or_default();
    let name = program.display().to_string();
    let file = log.display();
    match Process::logged(command, log)?.try_wait(limit) {
        Some(status) if status.success() => Ok(()),
        Some(status) => Err(format!("{name} failed {status} log={file}")),
        None => Err(format!("{name} took longer than {limit:?} log={file}")),
    }
}

/// The last lines of a log file.
pub fn tail(log: &Path) -> String {
    const LINES: usize = 15;
    let text = std::fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LINES)..].join("\n")
}

impl Process {
    /// Starts a program, and reads its standard error line by line.
    pub fn start(mut command: Command) -> Self {
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command.stderr(Stdio::piped());
        let mut child = command.spawn().expect("the program can be started");
        let stderr = child.stderr.take().expect("it is piped");
        let log = Arc::new(Log::default());
        let ours = log.clone();
        std::thread::spawn(move || {
            for line in BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
                let line = String::from_utf8_lossy(&line).into_owned();
                ours.state.lock().lines.push(line);
                ours.grown.notify_all();
            }
            ours.state.lock().ended = true;
            ours.grown.notify_all();
        });
        let log = Some(log);
        Self { child, log }
    }

    /// Starts a program that appends all its output to a file.
    pub fn logged(mut command: Command, log: &Path) -> Result<Self, String> {
        command.stdin(Stdio::null()).stdout(append_to(log)?);
        Self::in_own_group(command, log)
    }

    /// Starts a program that the caller talks to. Its standard error is appended to a file.
    pub fn piped(
        mut command: Command,
        log: &Path,
    ) -> Result<(Self, ChildStdin, ChildStdout), String> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Self::in_own_group(command, log)?;
        let stdin = process.child.stdin.take().expect("it is piped");
        let stdout = process.child.stdout.take().expect("it is piped");
        Ok((process, stdin, stdout))
    }

    fn in_own_group(mut command: Command, log: &Path) -> Result<Self, String> {
        let child = command.stderr(append_to(log)?).process_group(0).spawn();
        let child = child.map_err(|error| format!("{command:?} does not start error={error}"))?;
        Ok(Self { child, log: None })
    }

    fn log(&self) -> &Log {
        self.log.as_ref().expect("started with `Process::start`")
    }

    /// All lines that the process has written so far.
    pub fn lines(&self) -> Vec<String> {
        self.log().state.lock().lines.clone()
    }

    /// The lines for tests that count them. A broker reports a stall whenever the machine is busy, so those
    /// reports are left out.
    pub fn lines_without_stalls(&self) -> Vec<String> {
        let mut lines = self.lines();
        lines.retain(|line| !line.contains("the data plane has stalled"));
        lines
    }

    /// Waits for the first line that contains `text`. If there is none in time, or the process has
    /// ended, the error contains all its lines.
    pub fn line_with(&self, text: &str) -> Result<String, String> {
        let deadline = Instant::now() + LIMIT;
        let mut state = self.log().state.lock();
        loop {
            if let Some(line) = state.lines.iter().find(|line| line.contains(text)) {
                return Ok(line.clone());
            }
            if state.ended || Instant::now() >= deadline {
                let all = state.lines.join("\n");
                return Err(format!("no line with {text:?}:\n{all}"));
            }
            self.log().grown.wait_until(&mut state, deadline);
        }
    }

    /// Like [`Process::line_with`], but panics if there is no such line.
    pub fn says(&self, text: &str) -> String {
        self.line_with(text).unwrap_or_else(|all| panic!("{all}"))
    }

    /// Waits until a broker with the setting [`REGISTRY`](crate::settings::REGISTRY) has logged the URL of its schema
    /// registry, such as `http://127.0.0.1:41234`.
    pub fn registry_url(&self) -> String {
        let line = self.says("schema registry: http");
        let (_, rest) = line.split_once("schema registry: ").expect("it was found");
        let url = rest.split([' ', ',']).next().unwrap_or(rest);
        url.trim_end_matches('/').to_owned()
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the process exists");
    }

    /// The exit status, if the process has ended.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("it is our child")
    }

    pub fn is_running(&mut self) -> bool {
        self.exited().is_none()
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Waits until the process has ended by itself, and all its lines are read.
    pub fn wait(&mut self, limit: Duration) -> ExitStatus {
        let mut state = self.log().state.lock();
        let grown = &self.log().grown;
        grown.wait_while_for(&mut state, |state| !state.ended, limit);
        let all = &state.lines;
        assert!(
            state.ended,
            "still running after {limit:?}:\n{}",
            all.join("\n")
        );
        drop(state);
        self.child.wait().expect("it is our child")
    }

    /// Waits for the exit status; `None` if the process still runs after `limit`.
    pub fn try_wait(&mut self, limit: Duration) -> Option<ExitStatus> {
        let deadline = Instant::now() + limit;
        while self.is_running() && Instant::now() < deadline {
            std::thread::sleep(POLL);
        }
        self.exited()
    }

    /// Sends SIGTERM, and waits like [`Process::try_wait`].
    pub fn terminate(&mut self, limit: Duration) -> Option<ExitStatus> {
        self.signal(Signal::TERM);
        self.try_wait(limit)
    }

    /// Sends SIGKILL and waits for the end of the process.
    pub fn kill(&mut self) {
        self.child.kill().expect("it is our child");
        self.child.wait().expect("it is our child");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Killing fails if the process has ended already.
        if self.log.is_none() {
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        } else if needs::is_failing() {
            eprintln!("---- the process said\n{}", self.lines().join("\n"));
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn append_to(log: &Path) -> Result<File, String> {
    let file = File::options().create(true).append(true).open(log);
    file.map_err(|error| format!("{}: {error}", log.display()))
}

//! A child process whose standard error is read line by line; it ends with its test.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rustix::process::{Pid, Signal, kill_process};

use crate::{LIMIT, needs};

/// A running child process; killed when dropped.
pub struct Process {
    child: Child,
    log: Arc<Log>,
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

/// Prepares a command that runs under `setpriv`, so that it ends with the thread that started it.
/// Skips the test if the program is a name that is not on `PATH`.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    needs::program("setpriv");
    if let Some(name) = program.as_ref().to_str().filter(|name| !name.contains('/')) {
        needs::program(name);
    }
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("KLAMM_") {
            command.env_remove(name);
        }
    }
    command
}

impl Process {
    pub fn start(mut command: Command) -> Self {
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command.stderr(Stdio::piped());
        let mut child = command.spawn().expect("the program can be started");
        let stderr = child.stderr.take().expect("it is piped");
        let log = Arc::new(Log::default());
        let ours = log.clone();
        std::thread::spawn(move || {
            for line in BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
                ours.push(String::from_utf8_lossy(&line).into_owned());
            }
            ours.end();
        });
        Self { child, log }
    }

    /// All lines that the process has written so far.
    pub fn lines(&self) -> Vec<String> {
        self.log.lock().lines.clone()
    }

    /// Waits for the first line that contains `text`. If there is none in time, or the process has
    /// ended, the error contains all its lines.
    pub fn line_with(&self, text: &str) -> Result<String, String> {
        let deadline = Instant::now() + LIMIT;
        let mut state = self.log.lock();
        loop {
            if let Some(line) = state.lines.iter().find(|line| line.contains(text)) {
                return Ok(line.clone());
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if state.ended || left.is_zero() {
                return Err(format!(
                    "no line with {text:?}:\n{}",
                    state.lines.join("\n")
                ));
            }
            self.log.grown.wait_for(&mut state, left);
        }
    }

    /// Like [`Process::line_with`], but panics if there is no such line.
    pub fn says(&self, text: &str) -> String {
        self.line_with(text).unwrap_or_else(|all| panic!("{all}"))
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the process exists");
    }

    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("it is our child").is_none()
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Waits until the process has ended by itself.
    pub fn wait(&mut self, limit: Duration) -> ExitStatus {
        let deadline = Instant::now() + limit;
        let mut state = self.log.lock();
        while !state.ended {
            let left = deadline.saturating_duration_since(Instant::now());
            assert!(
                !left.is_zero(),
                "still running after {limit:?}:\n{}",
                state.lines.join("\n")
            );
            self.log.grown.wait_for(&mut state, left);
        }
        drop(state);
        self.child.wait().expect("it is our child")
    }

    /// Sends SIGKILL and waits for the end of the process.
    pub fn kill(&mut self) {
        self.child.kill().expect("it is our child");
        self.child.wait().expect("it is our child");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if needs::is_failing() {
            eprintln!("---- the process said\n{}", self.lines().join("\n"));
        }
        // The process may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Log {
    fn lock(&self) -> parking_lot::MutexGuard<'_, Lines> {
        self.state.lock()
    }

    fn push(&self, line: String) {
        self.lock().lines.push(line);
        self.grown.notify_all();
    }

    fn end(&self) {
        self.lock().ended = true;
        self.grown.notify_all();
    }
}

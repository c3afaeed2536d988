//! Ends a command with all of its processes, also if `cargo ci` itself is killed.
//!
//! A command has a process group of its own, so Ctrl-C does not reach it. It would otherwise keep running in the copy of
//! the sources, and disturb the next run.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// Waits for a line, and ends the group `$1` if its input closes without one. Suites clean up after SIGTERM.
const SCRIPT: &str = "read -r _ && exit; kill -TERM -$1; \
    for _ in 1 2 3 4 5 6 7 8 9 10; do sleep 1; kill -0 -$1 || exit; done; kill -KILL -$1";

/// A shell that watches a pipe from this process. The kernel closes the pipe however this process ends.
pub(crate) struct Watchdog(Child);

impl Watchdog {
    /// Watches over a child that leads its process group.
    pub(crate) fn start(child: &Child) -> Self {
        let mut shell = Command::new("sh");
        shell.args(["-c", SCRIPT, "watchdog", &child.id().to_string()]);
        shell
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Self(
            shell
                .process_group(0)
                .spawn()
                .expect("every machine has a shell"),
        )
    }

    /// Ends the command, without waiting for that.
    pub(crate) fn end_command(&mut self) {
        self.0.stdin = None;
    }

    /// Stops watching. After [`end_command`](Self::end_command), waits until the whole group has ended.
    pub(crate) fn stop(mut self) {
        if let Some(mut input) = self.0.stdin.take() {
            input.write_all(b"\n").ok();
        }
        self.0.wait().ok();
    }
}

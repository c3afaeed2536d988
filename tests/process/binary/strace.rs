//! Runs strace on a process.

use std::process::{Child, Stdio};

use crate::needs;
use crate::process::command;
use crate::support::eventually;

/// Attaches strace with these arguments to a process and all its threads.
pub(crate) fn attach(process: u32, arguments: &[&str]) -> Child {
    needs::tracing();
    let mut strace = command("strace");
    strace.arg("-f").args(arguments);
    strace.args(["-p", &process.to_string()]);
    let child = strace.stderr(Stdio::piped()).spawn();
    // strace attaches to one thread after the other.
    eventually("all threads are traced", || {
        let threads = std::fs::read_dir(format!("/proc/{process}/task")).expect("it runs");
        // A thread without a status has just ended.
        let mut statuses = threads
            .flatten()
            .filter_map(|thread| std::fs::read_to_string(thread.path().join("status")).ok());
        statuses
            .all(|status| is_traced_or_dead(&status))
            .then_some(())
    });
    child.expect("strace is installed")
}

/// An injected signal may end the process before its status is read.
fn is_traced_or_dead(status: &str) -> bool {
    !status.contains("TracerPid:\t0\n") || status.contains("State:\tZ")
}

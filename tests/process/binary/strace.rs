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
    let status = format!("/proc/{process}/status");
    eventually("the process is traced", || {
        let status = std::fs::read_to_string(&status).expect("it runs");
        (!status.contains("TracerPid:\t0\n")).then_some(())
    });
    child.expect("strace is installed")
}

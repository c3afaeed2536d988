//! Runs a command as the first process of a container.
//!
//! The kernel delivers a signal to process 1 only if that has a handler for it, so `docker stop` and Ctrl-C would not
//! end most commands. Therefore the command runs in a child, which gets the signals.

use std::io::{self, IsTerminal};
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

/// Shells report a process that a signal has ended with this plus the signal's number.
const SIGNAL_EXIT_BASE: i32 = 128;

/// Runs this program again with the same arguments, and returns its exit code.
pub(crate) fn run_as_child() -> io::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build()?;
    let status = runtime.block_on(supervise())?;
    let code = status
        .code()
        .unwrap_or_else(|| SIGNAL_EXIT_BASE + status.signal().unwrap_or_default());
    Ok(u8::try_from(code).map_or(ExitCode::FAILURE, ExitCode::from))
}

async fn supervise() -> io::Result<ExitStatus> {
    let mut terminations = signal(SignalKind::terminate())?;
    let mut interrupts = signal(SignalKind::interrupt())?;
    let mut child = Command::new(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .spawn()?;
    // A terminal sends Ctrl-C to the child itself, which would take a second one for impatience.
    let has_terminal = io::stdin().is_terminal();
    loop {
        let received = tokio::select! {
            biased;
            status = child.wait() => return status,
            _ = terminations.recv() => Signal::TERM,
            _ = interrupts.recv(), if !has_terminal => Signal::INT,
        };
        if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            kill_process(pid, received)?;
        }
    }
}

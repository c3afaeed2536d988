//! Ends this process when the broker that started it stops sending heartbeats.
//!
//! The broker writes a line to this process's standard input each second while it is responsible
//! for the replay. If the lines stop, another broker may have taken over, and two processes must
//! not copy the same records.
//!
//! The first line holds the client properties with which this process connects to the brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::error::CliError;
use crate::lines::{LineEvent, Lines};

/// Longest gap between heartbeats before the process ends.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);

/// The exit code, as after Ctrl-C: the replay is not finished, and another broker continues it.
const INTERRUPTED: i32 = 130;

/// Starts a thread that ends this process when the heartbeats stop, whatever the process is doing.
/// Returns the client properties.
#[expect(
    clippy::disallowed_methods,
    reason = "a replay is a process of its own"
)]
pub(super) fn watch() -> Result<Vec<(String, String)>, CliError> {
    let lines = Lines::of(None)?;
    let LineEvent::Line(first) = lines.next(HEARTBEAT_TIMEOUT)? else {
        return Err(CliError::Interrupted("the broker is gone".to_owned()));
    };
    let properties: BTreeMap<String, String> = serde_json::from_slice(&first)
        .map_err(|error| CliError::Usage(format!("the first line is no JSON object: {error}")))?;
    let thread = std::thread::Builder::new().name("heartbeat".to_owned());
    thread.spawn(move || {
        while let Ok(LineEvent::Line(_)) = lines.next(HEARTBEAT_TIMEOUT) {}
        std::process::exit(INTERRUPTED);
    })?;
    Ok(properties.into_iter().collect())
}

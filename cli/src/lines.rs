//! Reads lines from standard input or a file on a separate thread, so that the command can be
//! interrupted and can serve its connections while it waits for the next line.
#![expect(
    clippy::disallowed_methods,
    reason = "a read from a terminal cannot be interrupted; it ends with the process"
)]

use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use crate::error::CliError;
use crate::{files, text};

/// Lines that are read ahead.
const WAITING_MAX: usize = 1024;

/// The result of waiting for a line.
#[derive(Debug)]
pub(crate) enum LineEvent {
    /// A line without its line ending.
    Line(Vec<u8>),
    /// No line within the time limit.
    Nothing,
    /// The end of the input.
    End,
}

/// The lines of an input, in order.
pub(crate) struct Lines(Receiver<io::Result<Vec<u8>>>);

impl Lines {
    /// Reads a file, or standard input for `None` and `-`.
    pub(crate) fn of(file: Option<&Path>) -> Result<Self, CliError> {
        let input = files::open(file.unwrap_or(Path::new("-")))?;
        let (sender, receiver) = sync_channel(WAITING_MAX);
        std::thread::spawn(move || match text::open(input) {
            Ok(input) => send(text::Lines::new(input), &sender),
            Err(error) => send([Err(error)], &sender),
        });
        Ok(Self(receiver))
    }

    /// Waits up to `timeout` for the next line.
    pub(crate) fn next(&self, timeout: Duration) -> Result<LineEvent, CliError> {
        match self.0.recv_timeout(timeout) {
            Ok(line) => Ok(LineEvent::Line(line?)),
            Err(RecvTimeoutError::Timeout) => Ok(LineEvent::Nothing),
            Err(RecvTimeoutError::Disconnected) => Ok(LineEvent::End),
        }
    }
}

fn send(
    lines: impl IntoIterator<Item = io::Result<Vec<u8>>>,
    sender: &SyncSender<io::Result<Vec<u8>>>,
) {
    for line in lines {
        let is_last = line.is_err();
        // The receiver was dropped: nobody reads the lines any more.
        if sender.send(line).is_err() || is_last {
            return;
        }
    }
}

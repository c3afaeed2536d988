//! Reads the response to a search on a separate thread, so that the command can be interrupted and
//! can time out while it waits for the next line.
#![expect(
    clippy::disallowed_methods,
    reason = "a read from the HTTP client cannot be interrupted; it ends with the process"
)]

use std::io::{BufRead as _, BufReader, Read as _};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use ureq::http::StatusCode;

use crate::admin::{Client, HttpResult, describe_http_error};

/// Lines that are read ahead. Few, because one may have many megabytes.
const READ_AHEAD_LINES: usize = 32;
/// Limit for a line: a record of 32 MiB in which every byte needs an escape, and its decoded value.
const LINE_BYTES_MAX: u64 = 384 << 20;
/// Limit for the body of an error.
const ERROR_BYTES_MAX: u64 = 64 << 10;

/// A part of the response.
#[derive(Debug)]
pub(super) enum StreamEvent {
    /// A complete line, with its line break.
    Line(Vec<u8>),
    /// The broker has refused the search, with this status and body.
    Refused(StatusCode, String),
    /// The response has ended or never began, for this reason.
    Closed(String),
}

/// The parts of a response, in order.
pub(super) struct Stream(Receiver<StreamEvent>);

impl Stream {
    /// Sends the request.
    pub(super) fn open(client: Client, port: String, path: String) -> Self {
        let (sender, receiver) = sync_channel(READ_AHEAD_LINES);
        std::thread::spawn(move || {
            let last = forward(client.get(&port, &path), &sender);
            // Fails only if the command has ended.
            let _ = sender.send(
                last.unwrap_or_else(|error| StreamEvent::Closed(describe_http_error(&error))),
            );
        });
        Self(receiver)
    }

    /// Waits up to `timeout` for the next part.
    pub(super) fn next(&self, timeout: Duration) -> Option<StreamEvent> {
        self.0.recv_timeout(timeout).ok()
    }
}

/// Passes the lines of the response to `sender`. Returns the event that ends the stream.
fn forward(
    answer: HttpResult,
    sender: &SyncSender<StreamEvent>,
) -> Result<StreamEvent, ureq::Error> {
    let (head, body) = answer?.into_parts();
    let mut body = BufReader::new(body.into_reader());
    if !head.status.is_success() {
        let mut text = Vec::new();
        body.take(ERROR_BYTES_MAX).read_to_end(&mut text)?;
        return Ok(StreamEvent::Refused(
            head.status,
            String::from_utf8_lossy(&text).into_owned(),
        ));
    }
    loop {
        let mut line = Vec::new();
        (&mut body)
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut line)?;
        if !line.ends_with(b"\n") || sender.send(StreamEvent::Line(line)).is_err() {
            return Ok(StreamEvent::Closed(
                "the response ended before the search did".to_owned(),
            ));
        }
    }
}

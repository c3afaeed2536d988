//! Sends the lines of a search to its client.

use std::time::Duration;

use klamm_http::response::Part;
use klamm_view::search::Event;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The time between two events about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// How long a client may stop reading before its search is aborted to make room for others.
const UNREAD_TIME: Duration = Duration::from_secs(300);

/// How long a response without events may be silent before a space is sent. Proxies close silent connections, and
/// JSON allows a space before the next record.
///
/// A search with an end may have no next record, and a last line of spaces could confuse its reader. So such a
/// search sends spaces only through a proxy.
pub(super) fn silence_max(follows: bool, is_proxied: bool) -> Duration {
    match (follows, is_proxied) {
        (true, _) => Duration::from_secs(2),
        (false, true) => Duration::from_secs(20),
        (false, false) => Duration::MAX,
    }
}

/// The sending end of the response to a search.
pub(super) struct Report {
    parts: mpsc::Sender<Part>,
    pub(super) has_events: bool,
    last_event: Instant,
    last_sent: Instant,
    silence_max: Duration,
}

/// The search cannot continue. Its client sees a broken connection.
#[derive(Debug)]
pub(super) struct SearchAbort;

impl Report {
    pub(super) fn new(parts: mpsc::Sender<Part>, has_events: bool, silence_max: Duration) -> Self {
        Self {
            parts,
            has_events,
            last_event: Instant::now(),
            last_sent: Instant::now(),
            silence_max,
        }
    }

    pub(super) async fn records(&mut self, lines: Vec<u8>) -> Result<(), SearchAbort> {
        if !lines.is_empty() {
            self.send(Part::Data(lines.into())).await?;
        }
        Ok(())
    }

    /// Sends an event, if the client wants them.
    pub(super) async fn event(&mut self, event: &Event) -> Result<(), SearchAbort> {
        if self.has_events {
            self.send(Part::Data(format!("{}\n", json!(event)).into()))
                .await?;
            self.last_event = Instant::now();
        }
        Ok(())
    }

    pub(super) fn is_progress_due(&self) -> bool {
        self.has_events && self.last_event.elapsed() >= PROGRESS_INTERVAL
    }

    /// Sends a space if the response has been silent for too long.
    pub(super) async fn keep_alive(&mut self) -> Result<(), SearchAbort> {
        if !self.has_events && self.last_sent.elapsed() >= self.silence_max {
            self.send(Part::Data(" ".into())).await?;
        }
        Ok(())
    }

    /// Marks the response as complete.
    pub(super) async fn finish(&mut self) -> Result<(), SearchAbort> {
        self.send(Part::End).await
    }

    async fn send(&mut self, part: Part) -> Result<(), SearchAbort> {
        let sent = self.parts.send_timeout(part, UNREAD_TIME).await;
        self.last_sent = Instant::now();
        sent.map_err(|_| SearchAbort)
    }
}

//! Sends the lines of a search to its client.

use std::time::Duration;

use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::http::response::Part;

/// The time between two events about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// How long a client may read nothing before its search makes room for others.
const UNREAD_TIME: Duration = Duration::from_secs(300);

/// See the [module](self).
pub(super) struct Report {
    parts: mpsc::Sender<Part>,
    pub(super) has_events: bool,
    last_event: Instant,
}

/// The search cannot continue. Its client sees a broken connection.
#[derive(Debug)]
pub(super) struct Aborted;

impl Report {
    pub(super) fn new(parts: mpsc::Sender<Part>, has_events: bool) -> Self {
        Self {
            parts,
            has_events,
            last_event: Instant::now(),
        }
    }

    pub(super) async fn records(&self, lines: Vec<u8>) -> Result<(), Aborted> {
        match lines.is_empty() {
            true => Ok(()),
            false => self.send(Part::Data(lines.into())).await,
        }
    }

    /// Sends an event, if the client wants them.
    pub(super) async fn event(&mut self, event: &Value) -> Result<(), Aborted> {
        if self.has_events {
            self.send(Part::Data(format!("{event}\n").into())).await?;
            self.last_event = Instant::now();
        }
        Ok(())
    }

    pub(super) fn is_progress_due(&self) -> bool {
        self.has_events && self.last_event.elapsed() >= PROGRESS_INTERVAL
    }

    /// Marks the response as complete.
    pub(super) async fn finish(&self) -> Result<(), Aborted> {
        self.send(Part::End).await
    }

    async fn send(&self, part: Part) -> Result<(), Aborted> {
        let sent = self.parts.send_timeout(part, UNREAD_TIME).await;
        sent.map_err(|_| Aborted)
    }
}

//! The connection over which another broker sends to this one.

use klamm_model::TopicId;
use tokio::sync::Notify;

/// A connection that another broker has made.
#[derive(Debug)]
pub struct IncomingConnection {
    /// Identifies the process at the other end.
    pub(super) incarnation: TopicId,
    /// Notified when a newer connection replaces this one, whose messages no longer count.
    superseded: Notify,
}

impl IncomingConnection {
    /// `incarnation` identifies the process at the other end.
    pub fn new(incarnation: TopicId) -> Self {
        Self {
            incarnation,
            superseded: Notify::new(),
        }
    }

    /// Waits until a newer connection replaces this one.
    pub async fn superseded(&self) {
        self.superseded.notified().await;
    }

    pub(super) fn supersede(&self) {
        self.superseded.notify_one();
    }
}

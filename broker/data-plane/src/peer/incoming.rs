//! The connection over which another broker sends to this one.

use std::future::poll_fn;
use std::task::{Context, Poll};

use klamm_model::TopicId;

use super::socket::LinkError;
use crate::wakeup::Wakeup;

/// A connection that another broker has made.
#[derive(Debug)]
pub struct IncomingConnection {
    /// Identifies the process at the other end.
    pub(super) incarnation: TopicId,
    /// Set when a newer connection replaces this one, whose messages no longer count.
    superseded: Wakeup,
}

impl IncomingConnection {
    /// `incarnation` identifies the process at the other end.
    pub fn new(incarnation: TopicId) -> Self {
        Self {
            incarnation,
            superseded: Wakeup::default(),
        }
    }

    /// Fails if a newer connection has replaced this one. Otherwise the task is woken when one does.
    pub(super) fn check_current(&self, context: &mut Context<'_>) -> Result<(), LinkError> {
        match self.superseded.poll(context) {
            Poll::Ready(()) => Err(LinkError::ClosedHere("a newer connection has replaced it")),
            Poll::Pending => Ok(()),
        }
    }

    /// Fails if a newer connection has replaced this one. Never waits.
    pub async fn still_current(&self) -> Result<(), LinkError> {
        poll_fn(|context| Poll::Ready(self.check_current(context))).await
    }

    pub(super) fn supersede(&self) {
        self.superseded.set();
    }
}

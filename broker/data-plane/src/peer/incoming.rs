//! The connection over which another broker sends to this one.

use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll};

use klamm_model::TopicId;

use super::replies::Replies;
use super::socket::LinkError;
use super::wire::{self, Greeting, Levels, ReturnedCredit};
use crate::wakeup::Wakeup;

/// A connection that another broker has made.
#[derive(Debug)]
pub struct IncomingConnection {
    /// Identifies the process at the other end.
    pub(crate) incarnation: TopicId,
    /// The way back, if the other broker's version reads messages from it.
    pub(super) replies: Option<Rc<Replies>>,
    /// Set when a newer connection replaces this one, whose messages no longer count.
    superseded: Wakeup,
    /// Whether the connection has ended or was replaced.
    is_over: Cell<bool>,
    /// The number of the last question for credit, until it is answered.
    owed_credit: Cell<Option<u64>>,
}

impl IncomingConnection {
    /// The connection that began with this greeting.
    pub fn new(greeting: &Greeting, replies: &Rc<Replies>) -> Self {
        Self {
            incarnation: greeting.incarnation,
            replies: (greeting.level() >= Levels::RETURNED_REPLIES).then(|| replies.clone()),
            superseded: Wakeup::default(),
            is_over: Cell::new(false),
            owed_credit: Cell::new(None),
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

    /// Whether the connection has ended or was replaced. For other tasks than the one that reads it.
    pub(crate) fn is_over(&self) -> bool {
        self.is_over.get()
    }

    /// Notes a question for credit. Its answer covers all earlier ones.
    pub(crate) fn owe_credit(&self, sent_bytes: u64) {
        self.owed_credit.set(Some(sent_bytes));
    }

    /// Queues the answer to the last question for credit, unless it was sent.
    pub(super) fn return_credit(&self, limit_bytes_max: u64) {
        if let (Some(sent_bytes), Some(replies)) = (self.owed_credit.take(), &self.replies) {
            let returned = ReturnedCredit {
                sent_bytes,
                limit_bytes_max,
            };
            replies.queue_with(|out| wire::put_credit(out, returned));
        }
    }

    pub(super) fn end(&self) {
        self.is_over.set(true);
    }

    pub(super) fn supersede(&self) {
        self.end();
        self.superseded.set();
    }
}

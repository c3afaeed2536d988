//! Limits the memory for requests inside the broker (`queued.max.request.bytes`, KIP-72).
//!
//! Bytes are charged as they arrive and released when their request has been answered. While the
//! budget is used up, no connection is read except one: the first that was in the middle of a
//! request, because only a complete request can be answered and release its bytes. So the budget is
//! exceeded by one request at most. That request has to arrive within `OVERDRAFT_TIME`; otherwise a
//! client that never completes a large request would block all others.

use std::cell::Cell;
use std::time::Duration;

use tokio::sync::Notify;

/// How long a request may take to arrive while the budget is used up.
pub(crate) const OVERDRAFT_TIME: Duration = Duration::from_secs(5);

/// Identifies a connection to the budget.
pub(crate) type ReaderId = u64;

/// The budget that all connections share.
#[derive(Debug)]
pub struct RequestBudget {
    limit_bytes: usize,
    used_bytes: Cell<usize>,
    /// The connection that is read although the budget is used up.
    overdrawn_by: Cell<Option<ReaderId>>,
    next_reader: Cell<ReaderId>,
    released: Notify,
}

impl RequestBudget {
    /// Creates an unused budget.
    pub fn new(limit_bytes: usize) -> Self {
        Self {
            limit_bytes,
            used_bytes: Cell::new(0),
            overdrawn_by: Cell::new(None),
            next_reader: Cell::new(0),
            released: Notify::new(),
        }
    }

    /// Returns an id that no other connection has.
    pub(crate) fn new_reader(&self) -> ReaderId {
        let id = self.next_reader.get();
        self.next_reader.set(id + 1);
        id
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.used_bytes.get() >= self.limit_bytes
    }

    /// Whether producers should get only one request at a time.
    #[inline]
    pub fn is_half_used(&self) -> bool {
        self.used_bytes.get() >= self.limit_bytes / 2
    }

    /// Bytes of requests that are being read or have not been answered.
    pub fn used_bytes(&self) -> usize {
        self.used_bytes.get()
    }

    /// Maximum number of bytes (`queued.max.request.bytes`), which one request may exceed.
    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    pub(crate) fn charge(&self, bytes: usize) {
        self.used_bytes.set(self.used_bytes.get() + bytes);
    }

    pub(crate) fn release(&self, bytes: usize) {
        let was_exhausted = self.is_exhausted();
        let used = self.used_bytes.get();
        assert!(bytes <= used, "only charged bytes are released");
        self.used_bytes.set(used - bytes);
        if was_exhausted && !self.is_exhausted() {
            self.released.notify_waiters();
        }
    }

    /// Whether `reader`, which is in the middle of a request, may be read although the budget is
    /// used up.
    pub(crate) fn may_overdraw(&self, reader: ReaderId) -> bool {
        match self.overdrawn_by.get() {
            Some(holder) => holder == reader,
            None => {
                self.overdrawn_by.set(Some(reader));
                true
            }
        }
    }

    /// Called when the request of `reader` is complete or its connection has ended: it no longer
    /// exceeds the budget.
    pub(crate) fn settle(&self, reader: ReaderId) {
        if self.overdrawn_by.get() == Some(reader) {
            self.overdrawn_by.set(None);
            self.released.notify_waiters();
        }
    }

    /// Waits until the budget is no longer used up, or another connection may exceed it.
    pub(crate) async fn released(&self) {
        self.released.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exhausted_budget_is_available_again_when_requests_are_answered() {
        let budget = RequestBudget::new(10);
        budget.charge(6);
        assert!(!budget.is_exhausted());
        budget.charge(6);
        assert!(budget.is_exhausted());
        budget.release(6);
        assert!(!budget.is_exhausted());
    }

    #[test]
    fn one_request_at_a_time_may_exceed_the_budget() {
        let budget = RequestBudget::new(10);
        let first = budget.new_reader();
        let second = budget.new_reader();
        assert!(budget.may_overdraw(first) && budget.may_overdraw(first));
        assert!(!budget.may_overdraw(second));
        budget.settle(second);
        assert!(!budget.may_overdraw(second), "it was not the second's");
        budget.settle(first);
        assert!(budget.may_overdraw(second) && !budget.may_overdraw(first));
    }
}

//! Deadlines of waiting requests: each must be answered by then, even if its condition is not met.
//!
//! The partition that a request waits for can wake it earlier; this module only handles the time. A
//! single task sleeps until the earliest deadline, so a request that is answered in time costs one
//! insertion and one removal, but no timer.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_model::Instant;
use tokio::sync::Notify;

use crate::clock::Clock;

/// A request with a deadline.
pub trait DelayedRequest {
    /// Called when the deadline has passed.
    fn expire(self: Rc<Self>);
}

/// Identifies an entry, so that it can be removed.
pub type Ticket = (Instant, u64);

/// All deadlines of the shard.
#[derive(Default)]
pub struct Purgatory {
    entries: RefCell<BTreeMap<Ticket, Rc<dyn DelayedRequest>>>,
    next: Cell<u64>,
    sleeping_until: Cell<Option<Instant>>,
    earlier: Notify,
}

impl Purgatory {
    /// Calls [`DelayedRequest::expire`] at `deadline`, unless [`remove`](Self::remove)d before.
    pub fn insert(&self, deadline: Instant, delayed: Rc<dyn DelayedRequest>) -> Ticket {
        let ticket = (deadline, self.next.get());
        self.next.set(ticket.1 + 1);
        self.entries.borrow_mut().insert(ticket, delayed);
        if self
            .sleeping_until
            .get()
            .is_none_or(|until| deadline < until)
        {
            self.earlier.notify_one();
        }
        ticket
    }

    /// Number of waiting requests.
    pub fn waiting(&self) -> usize {
        self.entries.borrow().len()
    }

    /// Removes an entry. Has no effect if it has expired.
    pub fn remove(&self, ticket: Ticket) {
        self.entries.borrow_mut().remove(&ticket);
    }

    /// Runs forever, and passes entries to `work` when they are due. `work` has to call
    /// [`DelayedRequest::expire`] on each of them.
    pub async fn run(&self, clock: Clock, work: impl Fn(Vec<Rc<dyn DelayedRequest>>)) {
        loop {
            let due = self.take_due(clock.now());
            if !due.is_empty() {
                work(due);
            }
            let next = self
                .entries
                .borrow()
                .first_key_value()
                .map(|((deadline, _), _)| *deadline);
            self.sleeping_until.set(next);
            match next {
                None => self.earlier.notified().await,
                Some(deadline) => tokio::select! {
                    biased;
                    () = tokio::time::sleep_until(clock.at(deadline)) => {}
                    () = self.earlier.notified() => {}
                },
            }
        }
    }

    fn take_due(&self, now: Instant) -> Vec<Rc<dyn DelayedRequest>> {
        let mut entries = self.entries.borrow_mut();
        let mut due = Vec::new();
        while let Some(entry) = entries.first_entry() {
            if entry.key().0 > now {
                break;
            }
            due.push(entry.remove());
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    struct Flag(Cell<bool>);

    impl DelayedRequest for Flag {
        fn expire(self: Rc<Self>) {
            self.0.set(true);
        }
    }

    #[test]
    fn only_due_entries_that_were_not_removed_expire() {
        let purgatory = Purgatory::default();
        let at = |millis| Instant::START + Duration::from_millis(millis);
        let flags: Vec<Rc<Flag>> = (0..3).map(|_| Rc::new(Flag(Cell::new(false)))).collect();
        purgatory.insert(at(20), flags[0].clone());
        let removed = purgatory.insert(at(10), flags[1].clone());
        purgatory.insert(at(10), flags[2].clone());
        purgatory.remove(removed);
        for due in purgatory.take_due(at(10)) {
            due.expire();
        }
        assert_eq!(
            flags.iter().map(|flag| flag.0.get()).collect::<Vec<_>>(),
            [false, false, true]
        );
    }
}

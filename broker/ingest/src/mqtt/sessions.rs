//! The sessions of MQTT clients on this broker, in memory. A session has no subscriptions and no messages.
//!
//! Invariants:
//! - One connection at a time holds a session, until its messages and its will have their outcomes.
//! - A visit whose takeover another broker has missed is remembered. If it has to be evicted, `complete_since`
//!   advances to its time.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use tokio::sync::{Mutex, MutexGuard, Notify};

use super::queries::{ClientKey, Query, Report, Takeover};
use super::unreleased::UnreleasedMessages;
use super::visits::Micros;

pub(super) struct Sessions {
    slots: RefCell<BTreeMap<Rc<ClientKey>, Rc<Slot>>>,
    connections_max: usize,
    last_claim_number: Cell<u64>,
    /// Missed visits up to this time may have been forgotten. Initially 0, the broker's start.
    complete_since: Cell<Micros>,
}

/// This broker's state for one client.
#[derive(Default)]
struct Slot {
    /// The number of the newest claim. All older claims are replaced.
    newest_claim: Cell<u64>,
    /// Whether the newest claim continues the session.
    takeover: Cell<Takeover>,
    claim_changed: Notify,
    last_visit: Cell<Option<Visit>>,
    /// Locked by the client's connection from its takeover until its will is dealt with.
    stored: Mutex<Option<StoredSession>>,
}

/// A connection that this broker has accepted.
#[derive(Clone, Copy)]
pub(super) struct Visit {
    pub(super) began_at: Micros,
    /// Whether some broker has not confirmed the takeover. That broker may still hold an older session and will,
    /// and only this visit shows that they are outdated.
    pub(super) was_missed: bool,
}

/// A session between two connections.
pub(super) struct StoredSession {
    pub(super) unreleased: UnreleasedMessages,
    pub(super) ends_at: Micros,
}

/// A connection's request to own a session. A takeover query creates a short-lived claim on behalf of a connection
/// to another broker.
pub(super) struct Claim<'a> {
    sessions: &'a Sessions,
    pub(super) client: Rc<ClientKey>,
    slot: Rc<Slot>,
    number: u64,
}

impl Sessions {
    /// Keeps at least as many sessions without a connection as there may be connections.
    pub(super) fn new(connections_max: usize) -> Self {
        Self {
            slots: RefCell::default(),
            connections_max,
            last_claim_number: Cell::new(0),
            complete_since: Cell::new(0),
        }
    }

    /// Claims a session, and signals its current connection to close.
    pub(super) fn claim(&self, client: ClientKey, takeover: Takeover) -> Claim<'_> {
        self.evict_if_full();
        let client = Rc::new(client);
        let slot = self
            .slots
            .borrow_mut()
            .entry(client.clone())
            .or_default()
            .clone();
        self.last_claim_number
            .update(|last_claim_number| last_claim_number + 1);
        slot.newest_claim.set(self.last_claim_number.get());
        slot.takeover.set(takeover);
        slot.claim_changed.notify_waiters();
        Claim {
            sessions: self,
            client,
            number: slot.newest_claim.get(),
            slot,
        }
    }

    /// Answers a query of another broker, without waiting.
    pub(super) fn answer(&self, query: Query, now: Micros) -> Report {
        let Some(takeover) = query.takeover else {
            let visit = self
                .slots
                .borrow()
                .get(&query.client)
                .and_then(|slot| slot.last_visit.get());
            return self.report(visit, now);
        };
        // The claim makes a local connection close. Until that connection unlocks the session, the other broker has
        // to ask again.
        let claim = self.claim(query.client, takeover);
        match claim.slot.stored.try_lock() {
            Ok(mut stored) => claim.hand_over(&mut stored, now),
            Err(_) => Report {
                is_closing: true,
                ..Report::default()
            },
        }
    }

    fn report(&self, visit: Option<Visit>, now: Micros) -> Report {
        Report {
            memory_age: now - self.complete_since.get(),
            visit_age: visit.map(|visit| now - visit.began_at),
            ..Report::default()
        }
    }

    /// Bounds the number of slots by evicting the older half of those that have no claim.
    fn evict_if_full(&self) {
        let mut slots = self.slots.borrow_mut();
        if slots.len() <= 3 * self.connections_max {
            return;
        }
        let is_unused = |slot: &Rc<Slot>| Rc::strong_count(slot) == 1;
        let unused = slots.values().filter(|slot| is_unused(slot));
        // Each connection claims one slot, so most slots are unused, and this list is not empty.
        let mut claim_numbers: Vec<_> = unused.map(|slot| slot.newest_claim.get()).collect();
        let middle = claim_numbers.len() / 2;
        let (_, &mut oldest_kept, _) = claim_numbers.select_nth_unstable(middle);
        for (_, slot) in slots.extract_if(.., |_, slot| {
            is_unused(slot) && slot.newest_claim.get() < oldest_kept
        }) {
            if let Some(visit) = slot.missed_visit() {
                self.complete_since
                    .update(|since| since.max(visit.began_at));
            }
        }
    }
}

impl Slot {
    fn missed_visit(&self) -> Option<Visit> {
        self.last_visit.get().filter(|visit| visit.was_missed)
    }
}

impl Claim<'_> {
    /// Waits until earlier connections to this broker have given up the session.
    pub(super) async fn lock(&self) -> MutexGuard<'_, Option<StoredSession>> {
        self.slot.stored.lock().await
    }

    /// Removes the stored session, and reports it with the last visit. An expired session is left out.
    pub(super) fn hand_over(&self, stored: &mut Option<StoredSession>, now: Micros) -> Report {
        let session = stored.take().filter(|session| now < session.ends_at);
        Report {
            session: session.map(|session| session.unreleased),
            ..self.sessions.report(self.slot.last_visit.get(), now)
        }
    }

    pub(super) fn record_visit(&self, visit: Visit) {
        self.slot.last_visit.set(Some(visit));
    }

    pub(super) fn is_replaced(&self) -> bool {
        self.slot.newest_claim.get() != self.number
    }

    /// Waits until a newer connection claims the session.
    pub(super) async fn replaced(&self) -> Takeover {
        while !self.is_replaced() {
            self.slot.claim_changed.notified().await;
        }
        self.slot.takeover.get()
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        let is_empty = || {
            self.slot
                .stored
                .try_lock()
                .is_ok_and(|stored| stored.is_none())
        };
        // The map holds one reference to the slot, and each claim another.
        let is_last_claim = Rc::strong_count(&self.slot) == 2;
        if is_last_claim && self.slot.missed_visit().is_none() && is_empty() {
            self.sessions.slots.borrow_mut().remove(&self.client);
        }
    }
}

#[cfg(test)]
mod tests;

//! The sessions of MQTT clients on this broker, in memory. A session has no subscriptions and no messages.
//!
//! Invariants:
//! - One connection at a time holds a session, until its messages and its will have their outcomes.
//! - A visit that another broker has missed is remembered, or `complete_since` says that it may not be.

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
    claims: Cell<u64>,
    complete_since: Cell<Micros>,
}

/// All that this broker knows of one client.
#[derive(Default)]
struct Slot {
    /// The number of the newest claim, and its purpose.
    claim: Cell<u64>,
    takeover: Cell<Takeover>,
    claimed: Notify,
    last_visit: Cell<Option<Visit>>,
    stored: Mutex<Option<StoredSession>>,
}

/// A connection that this broker has accepted.
#[derive(Clone, Copy)]
pub(super) struct Visit {
    pub(super) began_at: Micros,
    /// Whether a broker has not confirmed the takeover. It may still have an earlier session and will.
    pub(super) was_missed: bool,
}

/// A session between two connections.
pub(super) struct StoredSession {
    pub(super) unreleased: UnreleasedMessages,
    pub(super) ends_at: Micros,
}

/// The request of one connection for a session. That connection may be to another broker.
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
            claims: Cell::new(0),
            complete_since: Cell::new(0),
        }
    }

    /// Claims a session, and tells its present connection to end.
    pub(super) fn claim(&self, client: ClientKey, takeover: Takeover) -> Claim<'_> {
        self.forget_oldest();
        let client = Rc::new(client);
        let slot = self
            .slots
            .borrow_mut()
            .entry(client.clone())
            .or_default()
            .clone();
        self.claims.update(|claims| claims + 1);
        slot.claim.set(self.claims.get());
        slot.takeover.set(takeover);
        slot.claimed.notify_waiters();
        Claim {
            sessions: self,
            client,
            number: slot.claim.get(),
            slot,
        }
    }

    /// Answers another broker.
    pub(super) fn answer(&self, query: Query, now: Micros) -> Report {
        let Some(takeover) = query.takeover else {
            let visit = self
                .slots
                .borrow()
                .get(&query.client)
                .and_then(|slot| slot.last_visit.get());
            return self.report(visit, now);
        };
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

    fn forget_oldest(&self) {
        let mut slots = self.slots.borrow_mut();
        if slots.len() <= 3 * self.connections_max {
            return;
        }
        let is_unused = |slot: &Rc<Slot>| Rc::strong_count(slot) == 1;
        let unused = slots.values().filter(|slot| is_unused(slot));
        let mut claims: Vec<_> = unused.map(|slot| slot.claim.get()).collect();
        let middle = claims.len() / 2;
        let (_, &mut oldest_kept, _) = claims.select_nth_unstable(middle);
        for (_, slot) in slots.extract_if(.., |_, slot| {
            is_unused(slot) && slot.claim.get() < oldest_kept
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

    /// Takes the session out of this broker's memory.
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
        self.slot.claim.get() != self.number
    }

    /// Waits until a newer connection claims the session.
    pub(super) async fn replaced(&self) -> Takeover {
        while !self.is_replaced() {
            self.slot.claimed.notified().await;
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
        // The map has one reference, and this is the other.
        if Rc::strong_count(&self.slot) == 2 && self.slot.missed_visit().is_none() && is_empty() {
            self.sessions.slots.borrow_mut().remove(&self.client);
        }
    }
}

#[cfg(test)]
mod tests;

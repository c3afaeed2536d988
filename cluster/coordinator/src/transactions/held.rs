//! Requests that wait for something other than an append, each with a deadline. Their number is
//! limited by the driver, which limits the requests it admits.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::Instant;

use super::Request;
use crate::{Token, TransactionalId};

/// The event that a request waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WaitReason {
    /// The markers of the transaction that is ending.
    Markers(TransactionalId),
    /// A producer id from the controller.
    ProducerId,
}

/// A request with its deadline.
#[derive(Debug)]
pub(super) struct HeldRequest {
    pub(super) token: Token,
    pub(super) request: Request,
    pub(super) until: Instant,
}

/// The obstacle, and a number that increases in the order of arrival.
type Key = (WaitReason, u64);

/// All requests that wait.
#[derive(Debug, Default)]
pub(super) struct HeldRequests {
    next: u64,
    by_obstacle: BTreeMap<Key, HeldRequest>,
    by_time: BTreeSet<(Instant, Key)>,
}

impl HeldRequests {
    pub(super) fn hold(&mut self, obstacle: WaitReason, held: HeldRequest) {
        let key = (obstacle, self.next);
        self.next += 1;
        self.by_time.insert((held.until, key.clone()));
        self.by_obstacle.insert(key, held);
    }

    /// Removes and returns the requests that wait for `obstacle`, the earliest first.
    pub(super) fn take(&mut self, obstacle: &WaitReason) -> Vec<HeldRequest> {
        let keys: Vec<Key> = self.keys(obstacle).cloned().collect();
        let held = keys.into_iter().map(|key| self.remove(key));
        held.collect()
    }

    /// Number of requests that wait for `obstacle`.
    pub(super) fn count(&self, obstacle: &WaitReason) -> usize {
        self.keys(obstacle).count()
    }

    /// The earliest deadline.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.by_time.first().map(|(until, _)| *until)
    }

    /// Removes and returns the request with the earliest deadline, if that has passed.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<(WaitReason, HeldRequest)> {
        let (_, key) = self.by_time.first().filter(|(until, _)| *until <= now)?;
        let key = key.clone();
        let obstacle = key.0.clone();
        Some((obstacle, self.remove(key)))
    }

    /// Removes and returns all requests.
    pub(super) fn abandon(&mut self) -> impl Iterator<Item = HeldRequest> + use<> {
        self.by_time.clear();
        std::mem::take(&mut self.by_obstacle).into_values()
    }

    fn keys(&self, obstacle: &WaitReason) -> impl Iterator<Item = &Key> {
        let range = (obstacle.clone(), 0)..=(obstacle.clone(), u64::MAX);
        self.by_obstacle.range(range).map(|(key, _)| key)
    }

    fn remove(&mut self, key: Key) -> HeldRequest {
        let held = self.by_obstacle.remove(&key).expect("the request waits");
        self.by_time.remove(&(held.until, key));
        held
    }
}

//! Decisions that no client requests: transactions that take too long are aborted, unused ids are
//! deleted, and an end of a transaction that could not be recorded is tried again.

use std::time::Duration;

use klamm_model::{Instant, Timestamp};

use super::ids::Entry;
use super::{Config, Durability, TransactionContext, TransactionCoordinator, TransactionState};
use crate::{CurrentTime, Notice, TransactionalId};

/// How long to wait after a record could not be appended.
pub(super) const RETRY: Duration = Duration::from_secs(1);
/// How many ids one event handles. After a long break, all of them may have expired.
const DUE_MAX: usize = 1_000;

impl TransactionCoordinator {
    /// Calculates when something is due for an id, but not before `earliest`.
    pub(super) fn schedule(&mut self, now: CurrentTime, id: &TransactionalId, earliest: Instant) {
        let entry = self.ids.get(id.as_str());
        let deadline = entry.and_then(|entry| deadline(entry, &self.config, now));
        self.ids.schedule(id, deadline.map(|at| at.max(earliest)));
    }

    /// Calculates when something is due for each id.
    pub(super) fn schedule_all(&mut self, now: CurrentTime) {
        let config = &self.config;
        self.ids.schedule_all(|entry| deadline(entry, config, now));
    }

    /// Handles the ids whose deadlines have passed.
    pub(super) fn perform_due(&mut self, context: &mut TransactionContext<'_>) {
        for _ in 0..DUE_MAX {
            let Some(id) = self.ids.pop_due(context.now.instant) else {
                break;
            };
            let entry = self.ids.get(id.as_str());
            let due = entry.and_then(|entry| due(entry, &self.config));
            if due.is_some_and(|at| at <= context.now.wall) {
                self.perform(context, &id);
            } else {
                // The wall clock was set back, or the settings have changed.
                self.schedule(context.now, &id, context.now.instant);
            }
        }
    }

    fn perform(&mut self, context: &mut TransactionContext<'_>, id: &TransactionalId) {
        let Some(transaction) = self.latest(id.as_str()) else {
            return;
        };
        match transaction.state {
            TransactionState::Ongoing => {
                let why = Notice::TransactionTimedOut {
                    id: id.clone(),
                    timeout_ms: transaction.timeout_ms,
                };
                if !self.fence(context, id, why) {
                    // The next epoch requires a producer id, which has been ordered.
                    self.schedule(context.now, id, context.now.instant + RETRY);
                }
            }
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                let unchanged = transaction.clone();
                self.decide(context, id, Some(unchanged), Durability::Synced);
            }
            TransactionState::Empty
            | TransactionState::CompleteCommit
            | TransactionState::CompleteAbort => {
                self.decide(context, id, None, Durability::Visible);
            }
        }
    }
}

/// The time when something is due for an id. Wall-clock time, because the timeout of a transaction
/// continues on the next coordinator.
fn due(entry: &Entry, config: &Config) -> Option<Timestamp> {
    const AT_ONCE: Timestamp = Timestamp(0);
    let transaction = entry.latest()?;
    match transaction.state {
        TransactionState::Ongoing => {
            let started = transaction.started.unwrap_or(transaction.changed);
            // One more, because the last millisecond still belongs to the transaction.
            Some(started.plus_millis(i64::from(transaction.timeout_ms) + 1))
        }
        // The markers are sent after an append. If none is under way, the transaction was loaded,
        // or a record of its end was lost.
        TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
            let is_stuck = entry.unmarked.is_none() && entry.last_append().is_none();
            is_stuck.then_some(AT_ONCE)
        }
        TransactionState::Empty
        | TransactionState::CompleteCommit
        | TransactionState::CompleteAbort => {
            let expiration = i64::try_from(config.id_expiration.as_millis()).unwrap_or(i64::MAX);
            Some(transaction.changed.plus_millis(expiration))
        }
    }
}

/// The monotonic time when something is due for an id.
fn deadline(entry: &Entry, config: &Config, now: CurrentTime) -> Option<Instant> {
    let millis = due(entry, config)?
        .millis()
        .saturating_sub(now.wall.millis());
    Some(now.instant + Duration::from_millis(u64::try_from(millis).unwrap_or(0)))
}

//! The transactional ids, each with its state in the log, later decisions, and a deadline.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::{Instant, TopicPartition};

use super::Transaction;
use super::history::History;
use super::settle::LostMarker;
use crate::{AppendId, TransactionalId};

/// A transactional id.
#[derive(Debug, Default)]
pub(super) struct Entry {
    /// The latest state whose record is visible; `None` if there is none.
    logged: Option<Transaction>,
    /// The later decisions, each with its append. `None` deletes the id.
    staged: Vec<(AppendId, Option<Transaction>)>,
    /// The partitions that have no marker yet, from the time when the markers are sent until the
    /// complete transaction is recorded.
    pub(super) unmarked: Option<BTreeSet<TopicPartition>>,
    /// The results of earlier transactions.
    pub(super) history: History,
    /// Partitions that need a marker for an earlier transaction.
    pub(super) lost: Vec<LostMarker>,
    /// When to check whether something is due.
    deadline: Option<Instant>,
}

impl Entry {
    /// The state after all decisions, on which the next one builds.
    pub(super) fn latest(&self) -> Option<&Transaction> {
        match self.staged.last() {
            Some((_, transaction)) => transaction.as_ref(),
            None => self.logged.as_ref(),
        }
    }

    /// The latest state whose record is visible.
    pub(super) fn logged(&self) -> Option<&Transaction> {
        self.logged.as_ref()
    }

    /// The append of the latest decision, if that is still under way.
    pub(super) fn last_append(&self) -> Option<AppendId> {
        self.staged.last().map(|(append_id, _)| *append_id)
    }

    /// Adds a decision.
    pub(super) fn stage(&mut self, append_id: AppendId, transaction: Option<Transaction>) {
        self.staged.push((append_id, transaction));
    }

    /// The record of a decision is visible, and therefore those of earlier decisions, too. Returns
    /// whether this is the latest decision. A report can come after that of a later decision,
    /// because syncing takes longer.
    pub(super) fn appended(&mut self, append_id: AppendId) -> bool {
        let position = self.staged.iter().position(|(id, _)| *id == append_id);
        let Some(position) = position else {
            return false;
        };
        for (_, transaction) in self.staged.drain(..=position) {
            transaction.iter().for_each(|ended| self.history.add(ended));
            self.logged = transaction;
        }
        self.unmarked = None;
        self.staged.is_empty()
    }

    /// Undoes a decision whose record will never be in the log. Later ones stay valid, since each
    /// record has the whole state.
    pub(super) fn undo(&mut self, append_id: AppendId) {
        if let Some(position) = self.staged.iter().position(|(id, _)| *id == append_id) {
            self.staged.remove(position);
            self.unmarked = None;
        }
    }

    fn is_gone(&self) -> bool {
        self.logged.is_none() && self.staged.is_empty()
    }
}

/// All transactional ids.
#[derive(Debug, Default)]
pub(super) struct Ids {
    entries: BTreeMap<TransactionalId, Entry>,
    by_time: BTreeSet<(Instant, TransactionalId)>,
}

impl Ids {
    pub(super) fn get(&self, id: &str) -> Option<&Entry> {
        self.entries.get(id)
    }

    /// The entry of an id, which is created if necessary.
    pub(super) fn entry(&mut self, id: &TransactionalId) -> &mut Entry {
        self.entries.entry(id.clone()).or_default()
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&TransactionalId, &Entry)> {
        self.entries.iter()
    }

    /// Applies a record while the log is loaded.
    pub(super) fn replay(&mut self, id: TransactionalId, transaction: Option<Transaction>) {
        match transaction {
            Some(transaction) => {
                let entry = self.entries.entry(id).or_default();
                entry.history.add(&transaction);
                entry.logged = Some(transaction);
            }
            None => {
                self.entries.remove(&id);
            }
        }
    }

    /// Removes an id that is neither in the log nor about to be.
    pub(super) fn remove_if_gone(&mut self, id: &TransactionalId) {
        if self.entries.get(id).is_some_and(Entry::is_gone) {
            self.schedule(id, None);
            self.entries.remove(id);
        }
    }

    /// Sets the deadlines of all ids after loading, which is faster than one by one.
    pub(super) fn schedule_all(&mut self, deadline: impl Fn(&Entry) -> Option<Instant>) {
        let deadlines = self.entries.iter_mut().filter_map(|(id, entry)| {
            entry.deadline = deadline(entry);
            Some((entry.deadline?, id.clone()))
        });
        self.by_time = deadlines.collect();
    }

    /// Sets the time to check whether something is due for an id, and replaces any earlier one.
    pub(super) fn schedule(&mut self, id: &TransactionalId, deadline: Option<Instant>) {
        let Some(entry) = self.entries.get_mut(id) else {
            return;
        };
        if entry.deadline == deadline {
            return;
        }
        if let Some(before) = std::mem::replace(&mut entry.deadline, deadline) {
            self.by_time.remove(&(before, id.clone()));
        }
        if let Some(deadline) = deadline {
            self.by_time.insert((deadline, id.clone()));
        }
    }

    /// The earliest deadline.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.by_time.first().map(|(deadline, _)| *deadline)
    }

    /// Returns the id with the earliest deadline, if that has passed, and removes the deadline.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<TransactionalId> {
        if self.next_deadline()? > now {
            return None;
        }
        let (_, id) = self.by_time.pop_first()?;
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.deadline = None;
        }
        Some(id)
    }
}

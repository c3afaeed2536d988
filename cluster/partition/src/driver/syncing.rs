//! Fsyncs of the log and of the journal: when they are due, and what they make durable.

use klamm_model::Instant;
use klamm_replication::{EntryId, Event, JournalTicket, Replica};
use klamm_storage::{AppendError, JournalError, SyncDone, SyncTicket};

use super::{Outcome, PartitionDriver};

/// Once this many entries wait for an fsync, it is due immediately, regardless of the settings:
/// each of them takes memory.
const UNSYNCED_ENTRIES_WANTED_MAX: usize = Replica::UNCOMMITTED_ENTRIES_MAX / 4;
/// The same limit for turns.
const UNSYNCED_TURNS_WANTED_MAX: usize = 16_384;

impl PartitionDriver {
    /// Whether this partition waits for an fsync of the journal.
    pub fn awaits_journal(&self) -> bool {
        self.steps.is_unsynced()
    }

    /// Reports the result of an fsync of the journal that began after the last write to it, and so
    /// covers everything.
    pub fn journal_synced(
        &mut self,
        now: Instant,
        result: &Result<(), JournalError>,
        outcomes: &mut Vec<Outcome>,
    ) {
        let covered = self.journal_sync_begins();
        self.journal_sync_ended(now, covered, result, outcomes);
    }

    /// Call when an fsync of the journal begins. Returns what it covers, for
    /// [`journal_sync_ended`](Self::journal_sync_ended). Later writes [wait](Self::awaits_journal)
    /// for the next fsync.
    pub fn journal_sync_begins(&mut self) -> Option<JournalTicket> {
        self.steps.take_unsynced()
    }

    /// Reports the result of an fsync of the journal.
    pub fn journal_sync_ended(
        &mut self,
        now: Instant,
        covered: Option<JournalTicket>,
        result: &Result<(), JournalError>,
        outcomes: &mut Vec<Outcome>,
    ) {
        match (result, covered) {
            (Ok(()), Some(ticket)) => {
                self.step(now, Event::JournalSynced(ticket), outcomes);
            }
            (Ok(()), None) => {}
            (Err(error), _) => self.go_offline(error.clone().into(), outcomes),
        }
    }

    /// Whether entries have to be fsynced as soon as possible.
    pub fn wants_sync(&self) -> bool {
        self.offline.is_none() && self.flush_wanted > self.log.synced_index()
    }

    /// When the next fsync of the log is due, according to `flush.ms`, `flush.messages` and the
    /// memory limits. Call it after each turn: the first call that finds unsynced entries starts
    /// the interval.
    pub fn sync_deadline(&mut self, now: Instant) -> Option<Instant> {
        if self.offline.is_some() {
            return None;
        }
        let (entries, turns) = self.replica.get()?.uncommitted();
        let Some(due) = self.log.sync_deadline(now) else {
            if !self.log.is_appending() && self.writes.are_done() {
                // Only entries without records were waiting, and those are in the journal.
                self.flush_wanted = self.log.synced_index();
            }
            return None;
        };
        let full = self.flush_wanted > self.log.synced_index()
            || entries >= UNSYNCED_ENTRIES_WANTED_MAX
            || turns >= UNSYNCED_TURNS_WANTED_MAX;
        Some(if full { now } else { due })
    }

    /// Returns the next fsync, which may run on any thread. `None` if there is nothing to sync, or
    /// an fsync is in progress.
    pub fn begin_sync(&mut self, outcomes: &mut Vec<Outcome>) -> Option<SyncTicket> {
        if self.offline.is_some() {
            return None;
        }
        match self.log.begin_sync() {
            Ok(ticket) => ticket,
            Err(error) => {
                self.go_offline(AppendError::from(error).into(), outcomes);
                None
            }
        }
    }

    /// Takes back an fsync that has run.
    pub fn sync_finished(&mut self, now: Instant, done: SyncDone, outcomes: &mut Vec<Outcome>) {
        match self.log.sync_done(done) {
            Ok(synced) => {
                let through = EntryId {
                    index: synced.index,
                    term: self.log.term_at(synced.index),
                };
                self.step(now, Event::Synced { through }, outcomes);
            }
            Err(error) => self.go_offline(AppendError::from(error).into(), outcomes),
        }
    }
}

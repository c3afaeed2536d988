//! Appends that are on their way to the disk, with one write at a time, in the replica's order.
//! Entries that arrive during a write wait for the next one. So do entries that a full disk
//! refuses: to other replicas, this one merely lags until there is room again.

use klamm_model::raft::DataEntry;
use klamm_model::{Instant, Timestamp};
use klamm_storage::{
    AppendDone, AppendError, AppendOutcome, AppendRefused, AppendTicket, Log, OfflineError,
};

use super::steps::ROOM_RETRY;

/// The queue of entries to be written.
#[derive(Debug, Default)]
pub(super) struct Writes {
    waiting: Vec<DataEntry>,
    waiting_bytes: u64,
    /// Bytes of the write in progress; `None` if there is none.
    out: Option<u64>,
    /// When to retry after the disk was full.
    retry_at: Option<Instant>,
    was_refused: bool,
}

impl Writes {
    pub(super) fn push(&mut self, mut entries: Vec<DataEntry>) {
        self.waiting_bytes += DataEntry::size_bytes_of(&entries);
        if self.waiting.is_empty() {
            self.waiting = entries;
        } else {
            self.waiting.append(&mut entries);
        }
    }

    /// Whether all entries are in the log.
    pub(super) fn are_done(&self) -> bool {
        self.waiting.is_empty() && self.out.is_none()
    }

    /// Whether a write can start.
    pub(super) fn are_ready(&self) -> bool {
        !self.waiting.is_empty() && self.out.is_none() && self.retry_at.is_none()
    }

    /// Whether a write is in progress, or can start at once.
    pub(super) fn are_going_on(&self) -> bool {
        self.out.is_some() || self.are_ready()
    }

    /// When to [retry](Self::retry) after the disk was full.
    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Allows writing again if the pause after a full disk is over.
    pub(super) fn retry(&mut self, now: Instant) {
        self.retry_at = self.retry_at.filter(|at| *at > now);
    }

    /// Allows writing again immediately.
    pub(super) fn retry_now(&mut self) {
        self.retry_at = None;
    }

    /// Whether the disk was full since the last call.
    pub(super) fn take_refused(&mut self) -> bool {
        std::mem::take(&mut self.was_refused)
    }

    /// Bytes that are not in the log yet.
    pub(super) fn bytes(&self) -> u64 {
        self.waiting_bytes + self.out.unwrap_or(0)
    }

    /// Hands all waiting entries to the log, unless a write is in progress.
    pub(super) fn begin(
        &mut self,
        log: &mut Log,
        now: Instant,
        wall: Timestamp,
    ) -> Result<Option<AppendTicket>, OfflineError> {
        if !self.are_ready() {
            return Ok(None);
        }
        match log.begin_append(std::mem::take(&mut self.waiting), wall) {
            Ok(ticket) => {
                self.out = Some(std::mem::take(&mut self.waiting_bytes));
                Ok(Some(ticket))
            }
            Err(refused) => self.put_off(refused, log, now).map(|()| None),
        }
    }

    /// Completes a write. Returns the number of bytes added to the log, or `None` if the entries
    /// wait for room.
    pub(super) fn finish(
        &mut self,
        log: &mut Log,
        now: Instant,
        done: AppendDone,
    ) -> Result<Option<(AppendOutcome, u64)>, OfflineError> {
        let bytes = self.out.take().expect("a write was begun");
        match log.append_done(done) {
            Ok(appended) => Ok(Some((appended, bytes))),
            Err(refused) => {
                self.waiting_bytes += bytes;
                self.put_off(refused, log, now).map(|()| None)
            }
        }
    }

    /// Puts refused entries back in front of those that have arrived meanwhile.
    fn put_off(
        &mut self,
        refused: AppendRefused,
        log: &Log,
        now: Instant,
    ) -> Result<(), OfflineError> {
        let AppendRefused { mut entries, error } = refused;
        let error = match error {
            AppendError::NoSpace(error) => error,
            AppendError::Offline(offline) => return Err(offline),
        };
        let partition = log.topic_partition();
        let bytes = self.waiting_bytes;
        // The broker reports the disk, once for all partitions.
        tracing::debug!(%partition, %error, bytes, "appends are waiting for disk space");
        entries.append(&mut self.waiting);
        self.waiting = entries;
        self.retry_at = Some(now + ROOM_RETRY);
        self.was_refused = true;
        Ok(())
    }
}

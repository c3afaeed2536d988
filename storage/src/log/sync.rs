//! Syncing a log: the fsyncs run on another thread.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use klamm_model::{Instant, LogIndex, Offset};

use super::{Log, LogConfig, OfflineError};
use crate::deferred::DeferredWrite;
use crate::disk::{Disk, DiskError, DiskFile};
use crate::journal::GroupId;
use crate::segment::Segment;

/// Syncs a log's files, on any thread.
#[derive(Debug)]
pub struct SyncTicket {
    /// The writes of [derived files](super::derived).
    writes: Vec<Box<dyn DeferredWrite>>,
    files: Vec<Arc<dyn DiskFile>>,
    directory: Option<(Arc<dyn Disk>, Arc<Path>)>,
    through: SyncedEnd,
}

/// The result of a [`SyncTicket`], to be passed to [`Log::sync_done`].
#[derive(Debug)]
#[must_use = "pass it to Log::sync_done"]
pub struct SyncDone {
    result: Result<(), DiskError>,
    through: SyncedEnd,
}

/// Delay before a sync is retried that failed because no file descriptor was left.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The number of moments within `flush.ms` at which syncs begin. More would spread the load better, but
/// the file system could merge fewer fsyncs into one commit of its journal.
const PHASES: u32 = 10;

/// The phases are spread over at most this time, so that a long `flush.ms` stays long.
const PHASES_TIME_MAX: Duration = Duration::from_secs(1);

/// The phase of a log's syncs. Any ten consecutive partitions of a topic have different ones.
pub(super) fn phase_of(group: GroupId) -> u32 {
    // Has no common factor with `PHASES`, and keeps the partitions of a small topic apart.
    const STRIDE: u32 = 3;
    let first = u32::from(group.topic_id.as_bytes()[0]);
    let partition = group.partition.0.unsigned_abs() % PHASES;
    (first + partition * STRIDE) % PHASES
}

/// The last moment of a phase that is at most `wait` after `since`.
fn last_moment_in_phase(since: Instant, wait: Duration, phase: u32) -> Instant {
    let latest = (since + wait).since_start();
    let period = wait.min(PHASES_TIME_MAX);
    let shift = period - period * phase / PHASES;
    let early_nanos = (latest + shift).as_nanos().checked_rem(period.as_nanos());
    let early = Duration::from_nanos(early_nanos.unwrap_or(0) as u64);
    Instant::after_start(latest - early)
}

/// The durable part of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncedEnd {
    /// The offset before which everything is durable.
    pub offset: Offset,
    /// The last durable entry.
    pub index: LogIndex,
}

impl SyncTicket {
    /// Syncs the files. Blocks on the disk.
    pub fn run(self) -> SyncDone {
        // The log learns of a failure when it settles the writes.
        for write in &self.writes {
            if !write.run() {
                break;
            }
        }
        SyncDone {
            result: self.sync(),
            through: self.through,
        }
    }

    fn sync(&self) -> Result<(), DiskError> {
        for file in &self.files {
            file.sync_data()?;
        }
        match &self.directory {
            Some((disk, path)) => disk.sync_dir(path),
            None => Ok(()),
        }
    }
}

/// The state of a log's durability.
#[derive(Debug)]
pub(super) struct SyncState {
    synced: SyncedEnd,
    /// Whether a [`SyncTicket`] is outstanding.
    ticket_outstanding: bool,
    /// The files of that ticket, which may or may not have been synced.
    ticket_files: Vec<Arc<dyn DiskFile>>,
    /// The lowest end to which the log was truncated while the ticket was outstanding.
    truncated_to: Option<SyncedEnd>,
    /// Whether file names in the directory have changed since the last sync began.
    directory_changed: bool,
    records: u64,
    bytes: u64,
    since: Option<Instant>,
    /// Whether the last ticket failed before it began, for lack of a file descriptor.
    is_postponed: bool,
    /// Further files to sync, in addition to the segments.
    extra_files: Vec<Arc<dyn DiskFile>>,
}

impl SyncState {
    pub(super) fn new(synced: SyncedEnd) -> Self {
        Self {
            synced,
            ticket_outstanding: false,
            ticket_files: Vec::new(),
            truncated_to: None,
            directory_changed: false,
            records: 0,
            bytes: 0,
            since: None,
            is_postponed: false,
            extra_files: Vec::new(),
        }
    }

    pub(super) fn synced(&self) -> SyncedEnd {
        self.synced
    }

    pub(super) fn is_syncing(&self) -> bool {
        self.ticket_outstanding
    }

    pub(super) fn unsynced_records(&self) -> u64 {
        self.records
    }

    pub(super) fn appended(&mut self, records: u64, bytes: u64) {
        self.records = self.records.saturating_add(records);
        self.bytes = self.bytes.saturating_add(bytes);
    }

    pub(super) fn directory_changed(&mut self) {
        self.directory_changed = true;
    }

    pub(super) fn add_file(&mut self, file: Arc<dyn DiskFile>) {
        self.extra_files.push(file);
    }

    /// The further files to sync. Includes those of an outstanding ticket, which may never run.
    pub(super) fn take_extra(&mut self) -> Vec<Arc<dyn DiskFile>> {
        let mut files = std::mem::take(&mut self.extra_files);
        files.append(&mut self.ticket_files);
        files
    }

    /// Called when everything up to `end` was synced and the log is closed.
    pub(super) fn closed(&mut self, end: SyncedEnd) {
        *self = Self::new(end);
    }

    /// Called when the log was truncated to `end`: durability beyond it no longer counts.
    pub(super) fn truncate(&mut self, end: SyncedEnd) {
        self.synced = lower(self.synced, end);
        if self.ticket_outstanding {
            self.truncated_to = Some(self.truncated_to.map_or(end, |cut| lower(cut, end)));
        }
    }

    pub(super) fn deadline(
        &mut self,
        now: Instant,
        config: &LogConfig,
        phase: u32,
    ) -> Option<Instant> {
        if self.records == 0 && !self.is_postponed {
            return None;
        }
        let since = *self.since.get_or_insert(now);
        if self.is_postponed {
            return Some(since + RETRY_DELAY);
        }
        if i64::try_from(self.records).unwrap_or(i64::MAX) >= config.flush_messages
            || self.bytes >= config.flush_bytes
        {
            return Some(since);
        }
        let wait = Duration::from_millis(u64::try_from(config.flush_ms).unwrap_or(0));
        Some(last_moment_in_phase(since, wait, phase))
    }

    /// Handles a ticket that could not open its files. Nothing is lost, but everything still has to
    /// be synced.
    fn postpone(&mut self) {
        self.ticket_outstanding = false;
        self.extra_files.append(&mut self.ticket_files);
        self.directory_changed = true;
        self.truncated_to = None;
        self.since = None;
        self.is_postponed = true;
    }

    fn done(&mut self, through: SyncedEnd) {
        self.ticket_outstanding = false;
        self.ticket_files.clear();
        let through = match self.truncated_to.take() {
            Some(cut) => lower(through, cut),
            None => through,
        };
        if through.index > self.synced.index || through.offset > self.synced.offset {
            self.synced = through;
        }
    }
}

fn lower(a: SyncedEnd, b: SyncedEnd) -> SyncedEnd {
    SyncedEnd {
        offset: a.offset.min(b.offset),
        index: a.index.min(b.index),
    }
}

impl Log {
    /// Begins a sync; `None` if everything is durable or a ticket is outstanding.
    pub fn begin_sync(&mut self) -> Result<Option<SyncTicket>, OfflineError> {
        if let Some(offline) = &self.offline {
            return Err(offline.clone());
        }
        if self.durable.ticket_outstanding || !self.is_dirty() {
            return Ok(None);
        }
        match self.collect_unsynced() {
            Ok(ticket) => Ok(Some(ticket)),
            // The index of a closed segment could not be written. This can wait until there is
            // space, but the segment must not count as synced before.
            Err(error) if error.is_refusal() => Ok(None),
            Err(error) => Err(self.go_offline(error)),
        }
    }

    fn is_dirty(&self) -> bool {
        self.end() != self.durable.synced
            || self.durable.directory_changed
            || self.segments.iter().rev().any(Segment::is_unsynced)
    }

    fn collect_unsynced(&mut self) -> Result<SyncTicket, DiskError> {
        self.flush_indexes()?;
        let disk = self.disk();
        let mut files = Vec::new();
        let last = self.segments.len() - 1;
        for (at, segment) in self.segments.iter_mut().enumerate().rev() {
            let closed = at < last;
            if closed && !segment.is_unsynced() {
                // Older segments were synced with their indexes when they were closed.
                break;
            }
            if let Err(error) = segment.take_unsynced(&*disk, closed, &mut files) {
                // Files already taken would count as synced with their segment, so the segment is
                // marked as unsynced again.
                segment.set_unsynced();
                self.durable.extra_files.append(&mut files);
                return Err(error);
            }
            if closed {
                segment.close_files();
            }
        }
        // This comes after the last step that can be refused, because a ticket has to follow.
        let writes = self.defer_derived_files()?;
        files.append(&mut self.durable.extra_files);
        let directory = std::mem::take(&mut self.durable.directory_changed)
            .then(|| (disk, Arc::clone(&self.place.directory)));
        self.durable.is_postponed = false;
        self.durable.ticket_outstanding = true;
        self.durable.ticket_files.clone_from(&files);
        self.durable.records = 0;
        self.durable.bytes = 0;
        self.durable.since = None;
        Ok(SyncTicket {
            writes,
            files,
            directory,
            through: self.end(),
        })
    }

    /// Writes the index entries that a full disk has kept in memory. Closed segments are not read by
    /// recovery, so theirs must be written before anything counts as synced. Those of the active segment
    /// can wait, because recovery can rebuild them from the batches.
    fn flush_indexes(&mut self) -> Result<(), DiskError> {
        let disk = self.disk();
        match self.active_mut().transactions().flush(&*disk) {
            Err(error) if error.is_refusal() => {}
            result => result?,
        }
        for closed in self.segments.iter_mut().rev().skip(1) {
            closed.flush_indexes(&*disk)?;
            if !closed.is_unsynced() {
                break;
            }
        }
        Ok(())
    }

    /// The end of the log, which a sync beginning now would make durable.
    pub(super) fn end(&self) -> SyncedEnd {
        SyncedEnd {
            offset: self.log_end_offset(),
            index: self.last_index(),
        }
    }

    /// Processes the result of a ticket. After a failure the log is offline. Only if no file
    /// descriptor was left, the sync is retried later ([`sync_deadline`](Self::sync_deadline)).
    pub fn sync_done(&mut self, done: SyncDone) -> Result<SyncedEnd, OfflineError> {
        if let Err(cause) = self.settle_derived_files() {
            return Err(self.go_offline(cause));
        }
        match done.result {
            Ok(()) => {
                self.durable.done(done.through);
                Ok(self.durable.synced)
            }
            Err(cause) if cause.is_no_files() => {
                self.durable.postpone();
                Ok(self.durable.synced)
            }
            Err(cause) => Err(self.go_offline(cause)),
        }
    }

    /// Syncs the log on this thread. Blocks on the disk.
    pub fn sync(&mut self) -> Result<SyncedEnd, OfflineError> {
        match self.begin_sync()? {
            Some(ticket) => match ticket.run() {
                // The caller waits for the result, so the sync cannot be postponed.
                SyncDone { result, .. } if result.is_err() => result
                    .map(|()| self.durable.synced)
                    .map_err(|cause| self.go_offline(cause)),
                done => self.sync_done(done),
            },
            None => Ok(self.durable.synced),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enough_bytes_are_synced_without_waiting() {
        let at = |ms| Instant::after_start(Duration::from_millis(ms));
        let config = LogConfig {
            flush_bytes: 1000,
            ..LogConfig::default()
        };
        let start = SyncedEnd {
            offset: Offset::ZERO,
            index: LogIndex(0),
        };
        let mut durable = SyncState::new(start);
        durable.appended(1, 999);
        assert_eq!(durable.deadline(at(10), &config, 0), Some(at(1000)));
        durable.appended(1, 1);
        assert_eq!(durable.deadline(at(20), &config, 0), Some(at(10)));
    }

    #[test]
    fn a_sync_is_due_in_its_phase_and_never_after_flush_ms() {
        let at = |ms| Instant::after_start(Duration::from_millis(ms));
        let check = |since_ms, wait_ms, phase, expected_ms| {
            let due = last_moment_in_phase(at(since_ms), Duration::from_millis(wait_ms), phase);
            assert_eq!(due, at(expected_ms), "{since_ms} {wait_ms} {phase}");
        };
        check(0, 1_000, 3, 300);
        check(299, 1_000, 3, 300);
        check(300, 1_000, 3, 1_300);
        check(301, 1_000, 3, 1_300);
        check(301, 1_000, 0, 1_000);
        check(301, 60_000, 9, 59_900);
        check(301, 10, 5, 305);
        check(301, 0, 5, 301);
        let never = last_moment_in_phase(at(1), Duration::from_millis(i64::MAX as u64), 5);
        assert!(never > at(1 << 40));
    }

    #[test]
    fn ten_partitions_of_a_topic_have_all_phases() {
        let phase = |partition| {
            phase_of(GroupId {
                topic_id: crate::testing::TOPIC_ID,
                partition: klamm_model::PartitionIndex(partition),
            })
        };
        let phases: std::collections::BTreeSet<_> = (25..35).map(phase).collect();
        assert!(phases.into_iter().eq(0..PHASES));
    }
}

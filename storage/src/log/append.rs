//! Appending entries, and rolling segments.
//!
//! An append has three steps, so that an error leaves the log unchanged:
//!
//! 1. *Plan* which batches go to which segment ([`Log::begin_append`]).
//! 2. *Write* new segment files, then the batches, on any thread ([`AppendTicket::run`]).
//! 3. *Record* the result in memory, indexes and journal ([`Log::append_done`]).
//!
//! Until the third step the log keeps its old end: nobody reads, syncs or rolls what is being
//! written.

use std::sync::Arc;

use klamm_model::Timestamp;
use klamm_model::raft::{DataEntry, Placement};

use super::plan::Run;
use super::write::{ActiveEnd, AppendDone, AppendTicket, RollState};
use super::{AppendError, AppendOutcome, AppendRefused, Log};
use crate::disk::DiskError;
use crate::segment::Segment;

impl Log {
    /// Ensures that `bytes` more bytes can be appended, in addition to an append in progress:
    /// allocates disk space in the active segment and, if they might not fit, in the next one, and
    /// opens the files. Must be called before Raft accepts the entries, because only here a full
    /// disk or a lack of file descriptors can be refused without consequences.
    pub fn reserve(&mut self, bytes: u64) -> Result<(), AppendError> {
        self.online()?;
        let disk = self.disk();
        let segment_bytes = u64::from(self.config.segment_bytes);
        let active = self.active_mut();
        let end = active.length() + bytes;
        let overflows = end > segment_bytes && !active.is_empty();
        let reserved = active.open_files(&*disk).and_then(|()| match overflows {
            true => self.reserve_spare(bytes),
            false => self.allocate_active(end),
        });
        reserved.map_err(|error| self.remember_offline(AppendError::of(error)))
    }

    /// Allocates disk space in the active segment up to `end`.
    pub(super) fn allocate_active(&mut self, end: u64) -> Result<(), DiskError> {
        let disk = self.disk();
        let segment_bytes = u64::from(self.config.segment_bytes);
        let preallocate = self.config.preallocate;
        self.active_mut()
            .allocate(&*disk, end, segment_bytes, preallocate)
    }

    /// Like [`begin_append`](Self::begin_append), but also writes on this thread. After an error,
    /// none of the entries is appended.
    pub fn append(
        &mut self,
        entries: &[DataEntry],
        now: Timestamp,
    ) -> Result<AppendOutcome, AppendError> {
        let ticket = self.begin_append(entries.to_vec(), now)?;
        Ok(self.append_done(ticket.run())?)
    }

    /// Begins to append entries with records. Running the ticket writes them: with one write, or
    /// one per segment. The log keeps its old end until [`append_done`](Self::append_done). If the
    /// entries do not say where segments begin, the log decides; it needs `now` for the age of
    /// segments. Panics if offsets, indexes or terms do not follow the last entry, or if another
    /// append is in progress.
    pub fn begin_append(
        &mut self,
        entries: Vec<DataEntry>,
        now: Timestamp,
    ) -> Result<AppendTicket, AppendRefused> {
        match self.prepare_append(&entries, now) {
            Ok((runs, active)) => {
                let rolls = runs.iter().any(|run| run.rolls);
                self.appending = true;
                Ok(AppendTicket {
                    entries,
                    runs,
                    active,
                    rolling: rolls.then(|| self.rolling(now)),
                })
            }
            Err(error) => Err(AppendRefused { entries, error }),
        }
    }

    /// Plans which entries go to which segment, and finds the end of the active one.
    fn prepare_append(
        &mut self,
        entries: &[DataEntry],
        now: Timestamp,
    ) -> Result<(Vec<Run>, ActiveEnd), AppendError> {
        self.online()?;
        assert!(!self.appending, "one append at a time");
        self.assert_follows(entries);
        let first = entries.first().map(|entry| entry.placement);
        if first == Some(Placement::Continues) {
            self.reopen().map_err(|error| self.go_offline(error))?;
        }
        let room = std::mem::take(&mut self.spare_runs);
        let runs = self.plan(entries, now, room);
        match self.active_end(&runs) {
            Ok(active) => Ok((runs, active)),
            Err(error) => Err(self.remember_offline(AppendError::of(error))),
        }
    }

    /// The end of the active segment, after allocating space for the first run of entries.
    fn active_end(&mut self, runs: &[Run]) -> Result<ActiveEnd, DiskError> {
        let disk = self.disk();
        let position = self.active().length();
        let mut space_ahead = None;
        if let Some(run) = runs.first().filter(|run| !run.rolls) {
            let end = position + run.bytes;
            self.allocate_active(end)
                .or_else(|error| self.allocate_instead_of_spare(error, end))?;
            if runs.len() == 1 {
                let segment_bytes = u64::from(self.config.segment_bytes);
                space_ahead = self.active().space_ahead(end, segment_bytes);
            }
        }
        let file = self.active_mut().file(&*disk)?;
        Ok(ActiveEnd {
            file,
            position,
            space_ahead,
        })
    }

    fn rolling(&mut self, now: Timestamp) -> RollState {
        RollState {
            place: self.place.clone(),
            spare: self.spare.take(),
            segment_bytes: u64::from(self.config.segment_bytes),
            preallocate: self.config.preallocate,
            now,
        }
    }

    /// Whether an append is in progress.
    pub fn is_appending(&self) -> bool {
        self.appending
    }

    /// Completes an append after its ticket has run. After an error the log is unchanged.
    pub fn append_done(&mut self, done: AppendDone) -> Result<AppendOutcome, AppendRefused> {
        assert!(self.appending, "an append is in progress");
        self.appending = false;
        let AppendDone {
            entries,
            runs,
            new_segments,
            result,
            allocated_ahead,
        } = done;
        if let Some(allocated) = allocated_ahead {
            self.active_mut().note_allocated_ahead(allocated.ok());
        }
        let rolled = !new_segments.is_empty();
        match self.finish_append(&entries, runs, new_segments, result) {
            Ok(()) => Ok(AppendOutcome {
                log_end_offset: self.log_end_offset(),
                last_index: self.last_index(),
                rolled,
            }),
            Err(error) => Err(AppendRefused { entries, error }),
        }
    }

    fn finish_append(
        &mut self,
        entries: &[DataEntry],
        runs: Vec<Run>,
        new_segments: Vec<Segment>,
        result: Result<(), DiskError>,
    ) -> Result<(), AppendError> {
        self.online()?;
        if let Err(error) = result {
            return Err(self.undo(&new_segments, error));
        }
        // If this fails, the records are written but the state in memory does not match. Only
        // reopening the log helps.
        self.record_append(entries, runs, new_segments)
            .map_err(|error| self.go_offline(error))?;
        self.clear_placed();
        Ok(())
    }

    /// Asserts that the entries follow the last one, before anything reaches the disk.
    fn assert_follows(&self, entries: &[DataEntry]) {
        let term = self.last_term();
        let mut offset = self.log_end_offset();
        let mut index = self.next_index;
        for entry in entries {
            let header = entry.batch.header();
            assert_eq!(header.base_offset(), offset, "batches follow each other");
            assert_eq!(entry.index, index, "entries follow each other");
            assert!(
                entry.term == term && header.leader_epoch() == term.leader_epoch(),
                "a batch is of the term whose no-op came last term={} last={}",
                entry.term.get(),
                term.get()
            );
            offset = entry.batch.next_offset();
            index = entry.index.next();
        }
    }

    /// Removes what was written, last segment first, so that a remaining segment never begins after
    /// a gap. If that fails, the log goes offline.
    fn undo(&mut self, new_segments: &[Segment], error: DiskError) -> AppendError {
        let place = &self.place;
        let removed = new_segments.iter().rev().try_for_each(|segment| {
            Segment::remove_files(&*place.disk, &place.directory, segment.base_offset())
        });
        let undone = removed.and_then(|()| self.active_mut().undo_write());
        match undone {
            Ok(()) => self.remember_offline(AppendError::of(error)),
            Err(worse) => self.go_offline(worse).into(),
        }
    }

    fn record_append(
        &mut self,
        entries: &[DataEntry],
        runs: Vec<Run>,
        new_segments: Vec<Segment>,
    ) -> Result<(), DiskError> {
        let disk = self.disk();
        let interval_bytes = self.config.index_interval_bytes;
        let mut new_segments = new_segments.into_iter();
        for run in &runs {
            if run.rolls {
                let segment = new_segments.next().expect("created for this run");
                self.push_segment(segment)?;
            }
            if self.active().base_index().is_none() {
                self.journal_segment(&entries[run.entries.start])?;
            }
            let active = self.active_mut();
            let from = active.length();
            active.set_unsynced();
            for entry in &entries[run.entries.clone()] {
                active.register_batch(&*disk, entry.batch.header(), entry.index, interval_bytes)?;
            }
            // These bytes were just checksummed or verified.
            let to = active.length();
            active.verified().add(from, to);
            self.bytes_since_snapshot += run.bytes;
            self.tail.appended(run.bytes);
            for entry in &entries[run.entries.clone()] {
                self.next_index = entry.index.next();
                let records = entry.batch.next_offset().since(entry.batch.base_offset());
                self.durable
                    .appended(records.unsigned_abs(), entry.batch.size_bytes() as u64);
                self.note_producer(entry)?;
            }
        }
        self.spare_runs = runs;
        Ok(())
    }

    /// Updates the state of the batch's producer. If the disk is full, an aborted transaction stays
    /// in memory for now: its marker is already in the log.
    fn note_producer(&mut self, entry: &DataEntry) -> Result<(), DiskError> {
        let Some(aborted) = self.producers.record(&entry.batch) else {
            return Ok(());
        };
        let disk = self.disk();
        let transactions = self.active_mut().transactions();
        transactions.add(&*disk, aborted)?;
        match transactions.flush(&*disk) {
            Err(error) if error.is_refusal() => Ok(()),
            result => result,
        }
    }

    /// Records the first log index of the active segment in the journal. A full disk is harmless:
    /// until the record exists, the index is computed from the segment before.
    fn journal_segment(&mut self, first: &DataEntry) -> Result<(), DiskError> {
        let base_offset = self.active().base_offset();
        let journal = &self.place.journal;
        match journal.segment(self.place.group, base_offset, first.index) {
            Ok(()) | Err(crate::JournalError::NoSpace { .. }) => {
                self.raft.segments.insert(base_offset, first.index);
                Ok(())
            }
            Err(error) => match AppendError::from(error) {
                AppendError::NoSpace(cause) => Err(cause),
                AppendError::Offline(offline) => Err(offline.cause),
            },
        }
    }

    /// Closes the active segment and begins the next one, unless the active one is empty or more
    /// entries are on their way to it.
    pub fn roll(&mut self, now: Timestamp) -> Result<(), AppendError> {
        self.online()?;
        if self.has_pending_entries()
            || self.active().is_empty() && self.active().holes().is_empty()
        {
            return Ok(());
        }
        let base_offset = self.log_end_offset();
        let segment = match self.rolling(now).create(base_offset, 0) {
            Ok(segment) => segment,
            Err(error) => return Err(self.remember_offline(AppendError::of(error))),
        };
        self.push_segment(segment)
            .map_err(|error| self.go_offline(error).into())
    }

    /// Closes the active segment, makes `segment` the active one, and takes a producer snapshot.
    fn push_segment(&mut self, segment: Segment) -> Result<(), DiskError> {
        self.settle_derived_files()?;
        let disk = self.disk();
        let active = self.active_mut();
        match active.seal(&*disk) {
            // Index rows that remain in memory are written once there is space. Nothing counts as
            // synced before that.
            Ok(()) => {}
            Err(error) if error.is_refusal() => {}
            Err(error) => return Err(error),
        }
        let mappings = Arc::clone(&self.place.mappings);
        let active = self.active_mut();
        // The segment is synced again, now with its indexes, because recovery trusts the indexes of
        // closed segments.
        active.set_unsynced();
        active.retire_mapping(&mappings);
        self.segments.push(segment);
        self.spare_wanted = true;
        self.durable.directory_changed();
        self.take_snapshot()?;
        self.save_checksums(self.segments.len() - 2)
    }
}

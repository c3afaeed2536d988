//! Appends batches: checks and stages them, proposes them together, and writes what the group
//! appends.

use klamm_model::{Instant, RecordBatch, Timestamp};
use klamm_replication::{EntryId, Event, Replica};
use klamm_storage::{AppendDone, AppendError, AppendTicket};

use super::{AppendOrigin, Intake, Outcome, PartitionDriver, StageError, StagedBatch};

impl PartitionDriver {
    /// Checks a batch and assigns its offsets; [`turn`](Self::turn) proposes it. The caller has
    /// validated the batch and set its timestamp if the topic uses `LogAppendTime`.
    pub fn stage(
        &mut self,
        batch: RecordBatch,
        origin: AppendOrigin,
    ) -> Result<StagedBatch, StageError> {
        self.check_leadership(origin)?;
        match (self.intake, origin) {
            (Intake::Mirror, AppendOrigin::Mirror)
                if batch.base_offset() == self.staging.end_offset() => {}
            (_, AppendOrigin::Mirror) => return Err(StageError::Mirrored),
            // No batch of the transaction was accepted, and its coordinator has to finish.
            (Intake::Mirror, AppendOrigin::Marker(_)) => return Ok(self.staging.last_staged()),
            (Intake::Own, _) | (Intake::Markers, AppendOrigin::Marker(_)) => {
                if let Some(original) = self.staging.check(&batch, origin, self.log.producers())? {
                    return Ok(original);
                }
                self.check_size(&batch)?;
            }
            (Intake::Markers | Intake::Mirror, _) => return Err(StageError::Mirrored),
        }
        self.reserve(&batch)?;
        Ok(self.staging.push(batch, self.epoch, self.log.producers()))
    }

    /// Whether a client's batch repeats one that is staged or in the log.
    pub fn is_duplicate(&self, batch: &RecordBatch) -> bool {
        let checked = self
            .staging
            .check(batch, AppendOrigin::Client, self.log.producers());
        matches!(checked, Ok(Some(_)))
    }

    /// The batches that are accepted while this replica leads.
    pub fn intake(&self) -> Intake {
        self.intake
    }

    /// Changes the [`intake`](Self::intake). Staged batches stay.
    pub fn set_intake(&mut self, intake: Intake) {
        self.intake = intake;
    }

    /// Makes this replica sync what it has, without waiting for `flush.ms`.
    pub fn sync_now(&mut self) {
        self.flush_wanted = self.flush_wanted.max(self.log.last_index());
    }

    /// Makes all replicas sync the staged batches immediately, because somebody waits until they are
    /// [committed](Self::committed_offset).
    pub fn sync_staged(&mut self) {
        self.sync_staged = true;
    }

    /// Whether batches of this origin are accepted now, apart from checks of the batch itself.
    pub fn check_leadership(&self, origin: AppendOrigin) -> Result<(), StageError> {
        if self.offline.is_some() {
            return Err(StageError::Offline);
        }
        let replica = self.replica.get().ok_or(StageError::Offline)?;
        // A leader that is handing over accepts nothing: it would check a producer's sequence
        // against batches it has just refused.
        if !replica.is_leading() || replica.is_transferring_leadership() {
            return Err(StageError::NotLeader);
        }
        match origin {
            AppendOrigin::Coordinator { leader_epoch } if leader_epoch != self.epoch => {
                return Err(StageError::NotLeader);
            }
            AppendOrigin::Client
            | AppendOrigin::Enlisted
            | AppendOrigin::Verified
            | AppendOrigin::Marker(_)
            | AppendOrigin::Mirror
            | AppendOrigin::Coordinator { .. } => {}
        }
        if !self.staging.is_certain() {
            return Err(StageError::NotLeader);
        }
        let (uncommitted, _) = replica.uncommitted();
        if uncommitted + self.staging.len() >= Replica::UNCOMMITTED_ENTRIES_MAX {
            return Err(StageError::Overloaded);
        }
        Ok(())
    }

    fn check_size(&self, batch: &RecordBatch) -> Result<(), StageError> {
        let size_bytes = batch.size_bytes() as u64;
        let segment_bytes = u64::from(self.log.config().segment_bytes);
        if size_bytes > segment_bytes {
            return Err(StageError::BatchTooLarge {
                size_bytes,
                segment_bytes,
            });
        }
        Ok(())
    }

    fn reserve(&mut self, batch: &RecordBatch) -> Result<(), StageError> {
        let bytes = self.writes.bytes() + self.staging.bytes() + batch.size_bytes() as u64;
        self.log.reserve(bytes).map_err(|error| match error {
            AppendError::NoSpace(_) => StageError::NoSpace,
            AppendError::Offline(_) => StageError::Offline,
        })
    }

    /// Proposes all staged batches, for [`begin_write`](Self::begin_write) to append, and decides
    /// where new segments begin; `wall` determines their age. Call it also after reads and
    /// retention, so that a disk failure they ran into is reported.
    pub fn turn(&mut self, now: Instant, wall: Timestamp, outcomes: &mut Vec<Outcome>) {
        self.wall = wall;
        self.notice_log(now, outcomes);
        if self.staging.is_empty() {
            return;
        }
        let (batches, end) = self.staging.take();
        let sync = std::mem::take(&mut self.sync_staged);
        self.step(now, Event::Propose { batches, sync }, outcomes);
        if let Some(replica) = self.replica.get() {
            let last = replica.last();
            // A change of members may follow the batches.
            let stand = last.offset == end.offset && last.index >= end.index;
            let dropped = last.offset < end.offset;
            assert!(dropped || stand, "batches have the announced positions");
            self.staging.log_ends_at(last);
        }
    }

    /// Whether all of the replica's batches are in the log. Some may wait for the fsync of an entry
    /// without records, although no write is in progress.
    pub(super) fn is_log_caught_up(&self) -> bool {
        let written = self.log.log_end_offset();
        let replica = self.replica.get();
        replica.is_none_or(|replica| replica.last().offset <= written)
    }

    /// Whether [`begin_write`](Self::begin_write) would return a ticket.
    pub fn wants_write(&self) -> bool {
        self.offline.is_none() && self.writes.are_ready()
    }

    /// The size of the write that [`begin_write`](Self::begin_write) would return; `None` if there is none.
    pub fn next_write_bytes(&self) -> Option<u64> {
        self.wants_write().then(|| self.writes.bytes())
    }

    /// Whether entries are being written. The log must not be closed meanwhile. Entries that wait
    /// for room on a full disk do not count.
    pub fn is_writing(&self) -> bool {
        self.log.is_appending() || self.offline.is_none() && self.writes.are_going_on()
    }

    /// Returns the next write, which may run on any thread. `None` if there is nothing to write, or
    /// a write is in progress.
    pub fn begin_write(
        &mut self,
        now: Instant,
        wall: Timestamp,
        outcomes: &mut Vec<Outcome>,
    ) -> Option<AppendTicket> {
        if self.offline.is_some() {
            return None;
        }
        match self.writes.begin(&mut self.log, now, wall) {
            Ok(ticket) => ticket,
            Err(offline) => {
                self.go_offline(AppendError::from(offline).into(), outcomes);
                None
            }
        }
    }

    /// Takes back a write that has run. Returns whether it began a new segment.
    pub fn write_finished(
        &mut self,
        now: Instant,
        done: AppendDone,
        outcomes: &mut Vec<Outcome>,
    ) -> bool {
        match self.writes.finish(&mut self.log, now, done) {
            // The replica has been stopped.
            _ if self.offline.is_some() => false,
            Ok(None) => false,
            Ok(Some((appended, bytes))) => {
                let end = appended.log_end_offset;
                self.watermarks.written(end, bytes as usize);
                if self.is_log_caught_up() {
                    self.staging.log_caught_up();
                }
                let through = EntryId {
                    index: appended.last_index,
                    term: self.log.last_term(),
                };
                self.step(now, Event::Written { through }, outcomes);
                appended.rolled
            }
            Err(offline) => {
                self.go_offline(AppendError::from(offline).into(), outcomes);
                false
            }
        }
    }
}

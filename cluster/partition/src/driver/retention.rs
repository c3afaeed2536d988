//! Deletes the oldest records. Retention waits until they are in the archive, if the topic has one.
//!
//! The leader [proposes](PartitionDriver::propose_log_start) each new log start offset to its group.
//! [`delete_records`](PartitionDriver::delete_records) acts on this replica alone. It is for clusters with older
//! brokers, and for followers that are behind or whose disks are full.

use klamm_model::{Instant, Offset, Timestamp};
use klamm_replication::{Event, Replica, ReplicaId};
use klamm_storage::{AppendError, DeleteTicket};

use super::{Outcome, PartitionDriver};

/// The entries without records that are kept for followers, at least. Each archived object has two, and each
/// deletion one.
const METAS_KEPT: usize = 1_024;

impl PartitionDriver {
    /// The log start offset that the group has agreed on, as far as this replica knows.
    pub fn agreed_log_start(&self) -> Offset {
        self.replica
            .get()
            .map_or(Offset::ZERO, Replica::agreed_log_start)
    }

    /// See [`Replica::proposed_log_start`].
    pub fn proposed_log_start(&self) -> Offset {
        self.replica
            .get()
            .map_or(Offset::ZERO, Replica::proposed_log_start)
    }

    /// See [`Replica::knows_log_start`].
    pub fn knows_log_start(&self, follower: ReplicaId) -> bool {
        self.replica
            .get()
            .is_some_and(|replica| replica.knows_log_start(follower))
    }

    /// See [`Replica::is_elected`].
    pub fn is_elected(&self) -> bool {
        self.replica.get().is_some_and(Replica::is_elected)
    }

    /// The log start offset that this replica's settings ask for.
    pub fn start_after_retention(&self, wall: Timestamp) -> Offset {
        // After a restart, a follower with a full disk may keep this leader from learning what is committed. The
        // records of earlier epochs come before the entry that deletes them, so they are committed with it.
        let bound = self.archived_part_of(self.committed_offset().max(self.epoch_start));
        self.log
            .start_after_retention(wall, bound, self.is_at_rest())
    }

    /// Proposes to delete the records before an offset. Has no effect unless this replica leads; the caller repeats
    /// it. Panics if `before` is beyond the log end.
    pub fn propose_log_start(
        &mut self,
        now: Instant,
        wall: Timestamp,
        before: Offset,
        outcomes: &mut Vec<Outcome>,
    ) {
        // Followers end a segment whose records are all deleted. So the next batch must begin one here, too, even if
        // it comes before the commit. A full disk is no reason to keep the records, and a failed one is noticed below.
        if self.is_leader() && before == self.log.log_end_offset() {
            self.end_segment(wall).ok();
        }
        self.notice_log(now, outcomes);
        self.step(now, Event::RaiseLogStart(before), outcomes);
    }

    /// Call when this replica begins to lead. An earlier leader may have acknowledged each deletion in the log.
    pub(super) fn inherit_deletions(&mut self) {
        let archive_start = self.replica.get().and_then(Replica::proposed_archive_start);
        self.inherited_archive_start = archive_start.unwrap_or(Offset::ZERO);
        self.inherited_start = self.proposed_log_start();
        self.apply_inherited_start();
    }

    /// Whether an earlier leader may have reported a higher log start offset. No record of the log is readable meanwhile.
    #[inline]
    pub fn is_log_start_behind(&self) -> bool {
        self.inherited_start > self.log.log_start_offset()
    }

    /// Hides the records that an earlier leader may have deleted, as soon as they would become readable.
    #[inline]
    pub(super) fn apply_inherited_start(&mut self) {
        if self.is_log_start_behind() {
            // Records above the high watermark could still be truncated.
            self.log
                .raise_start(self.inherited_start.min(self.high_watermark()));
        }
    }

    /// Drops the segments that have only deleted records.
    ///
    /// # Errors
    /// The disk is full, or has failed.
    pub fn drop_deleted_segments(
        &mut self,
        wall: Timestamp,
    ) -> Result<Option<DeleteTicket>, AppendError> {
        if self.log.log_start_offset() == self.log.log_end_offset() {
            match self.end_segment(wall) {
                // Dropping the other segments makes room for the next attempt.
                Ok(_) | Err(AppendError::NoSpace(_)) => {}
                Err(error) => return Err(error),
            }
        }
        self.log
            .drop_deleted_segments(self.watermarks.commit.offset)
    }

    /// Drops old entries without records, which would otherwise stay in memory as long as the records
    /// around them stay on the disk.
    ///
    /// # Errors
    /// The disk is full, or has failed.
    pub fn forget_old_entries(&mut self) -> Result<(), AppendError> {
        let metas = self.log.metas();
        let Some(kept) = metas.len().checked_sub(METAS_KEPT) else {
            return Ok(());
        };
        // Segments that wait for the archive keep their indexes.
        let archived = self
            .archive
            .map_or(self.log.log_end_offset(), |archive| archive.end());
        let bound = metas[kept].at_offset.min(archived);
        self.log
            .forget_entries(bound.min(self.watermarks.commit.offset))
    }

    /// Raises the log start offset
    /// ([`Log::delete_records`](klamm_storage::Log::delete_records)). If no records are left, this
    /// also ends the active segment, so that its file can be deleted. Panics if `before` is beyond
    /// the log end.
    pub fn delete_records(
        &mut self,
        before: Offset,
        wall: Timestamp,
    ) -> Result<Option<DeleteTicket>, AppendError> {
        if before == self.log.log_end_offset() {
            self.end_segment(wall)?;
        }
        self.log
            .delete_records(before, self.watermarks.commit.offset)
    }

    /// Ends the active segment, unless entries are waiting to be written. Returns whether it has.
    ///
    /// # Errors
    /// The disk is full, or has failed.
    pub fn end_segment(&mut self, wall: Timestamp) -> Result<bool, AppendError> {
        let is_at_rest = self.is_at_rest();
        if is_at_rest {
            self.log.roll(wall)?;
        }
        Ok(is_at_rest)
    }

    /// Drops all closed segments that are archived, regardless of local retention.
    ///
    /// # Errors
    /// The disk is full, or has failed.
    pub fn leave_to_archive(&mut self) -> Result<Option<DeleteTicket>, AppendError> {
        if !self.log.config().keeps_until_archived {
            return Ok(None);
        }
        self.drop_closed_segments(self.removable_before())
    }

    /// Drops the segments up to and including the one with `offset`, if all their records are archived. A
    /// leader ends its active segment for that.
    ///
    /// # Errors
    /// The disk is full, or has failed.
    pub fn leave_to_archive_through(
        &mut self,
        offset: Offset,
        wall: Timestamp,
    ) -> Result<Option<DeleteTicket>, AppendError> {
        if !self.log.config().keeps_until_archived {
            return Ok(None);
        }
        // While the segment grows, the archive may never reach its end.
        if self.is_leader() && self.log.segment_end(offset) == self.log.log_end_offset() {
            self.end_segment(wall)?;
        }
        let end = self.log.segment_end(offset);
        match end <= self.removable_before() {
            true => self.drop_closed_segments(end),
            false => Ok(None),
        }
    }

    /// Drops the closed segments that end at or before `bound`, which must be committed.
    ///
    /// # Errors
    /// The disk is full, or has failed.
    pub fn drop_closed_segments(
        &mut self,
        bound: Offset,
    ) -> Result<Option<DeleteTicket>, AppendError> {
        let mut before = self.log.log_start_offset();
        while let Some(end) = self.log.closed_segment_end(before, bound) {
            before = end;
        }
        self.log.delete_records(before, bound)
    }

    /// Retention may remove records below this offset. They are committed and, if the topic is
    /// archived, in the archive.
    fn removable_before(&self) -> Offset {
        self.archived_part_of(self.watermarks.commit.offset)
    }

    /// The end of the records below `committed` that need not wait for the archive.
    fn archived_part_of(&self, committed: Offset) -> Offset {
        match self.log.config().keeps_until_archived {
            false => committed,
            true => committed.min(self.archive.map_or(Offset::ZERO, |archive| archive.end())),
        }
    }

    /// Whether everything the replica knows is written.
    fn is_at_rest(&self) -> bool {
        let end = self.replica.get().map(|replica| replica.last().offset);
        end == Some(self.log.log_end_offset()) && self.steps.are_done()
    }
}

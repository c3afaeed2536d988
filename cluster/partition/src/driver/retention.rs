//! Deletes the oldest records, but only what is committed and, if the topic is archived, in the
//! archive.

use klamm_model::{Offset, Timestamp};
use klamm_storage::{AppendError, DeleteTicket};

use super::PartitionDriver;

/// The entries without records that are kept for followers, at least. Each archived object has two.
const METAS_KEPT: usize = 1_024;

impl PartitionDriver {
    /// Drops old entries without records, which would otherwise stay in memory as long as the records
    /// around them stay on the disk.
    ///
    /// # Errors
    /// As for [`apply_retention`](Self::apply_retention).
    pub fn forget_old_entries(&mut self) -> Result<(), AppendError> {
        let metas = self.log.metas();
        let (Some(archive), Some(kept)) = (self.archive, metas.len().checked_sub(METAS_KEPT))
        else {
            return Ok(());
        };
        // Segments that wait for the archive keep their indexes.
        let bound = metas[kept].at_offset.min(archive.end());
        self.log
            .forget_entries(bound.min(self.watermarks.commit.offset))
    }

    /// Deletes the oldest segments that have expired
    /// ([`Log::apply_retention`](klamm_storage::Log::apply_retention)), as far as they are committed
    /// and, if the topic is archived, in the archive. Only a leader deletes the active segment,
    /// since all replicas begin the next one at the same offset.
    pub fn apply_retention(
        &mut self,
        wall: Timestamp,
    ) -> Result<Option<DeleteTicket>, AppendError> {
        let rolls = self.is_leader() && self.is_at_rest();
        let bound = self.removable_before();
        self.log.apply_retention(wall, bound, rolls)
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
    /// As for [`apply_retention`](Self::apply_retention).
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
    /// As for [`apply_retention`](Self::apply_retention).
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
    /// As for [`apply_retention`](Self::apply_retention).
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
    /// As for [`apply_retention`](Self::apply_retention).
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
        let committed = self.watermarks.commit.offset;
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

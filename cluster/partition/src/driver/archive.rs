//! The state of the partition's archive, on which its group agrees through the Raft log.

use klamm_model::archive::{ArchivePlan, ArchiveState, TablePart};
use klamm_model::{Instant, Offset};
use klamm_replication::{Event, Replica};

use super::{Outcome, PartitionDriver};

impl PartitionDriver {
    /// The archive state that the group has agreed on, as far as this replica knows. `None` if
    /// nothing was ever archived.
    pub fn archive(&self) -> Option<ArchiveState> {
        self.archive
    }

    /// Whether this replica leads and no change of the archive state is pending.
    pub fn can_change_archive(&self) -> bool {
        let replica = self.replica.get().filter(|_| self.offline.is_none());
        replica.is_some_and(Replica::can_change_archive)
    }

    /// Proposes to archive the committed records up to `end` as one object, which replaces the
    /// planned one, if any. Has no effect unless [`can_change_archive`](Self::can_change_archive);
    /// the caller repeats it. Panics if the object would be empty.
    pub fn plan_archive(&mut self, now: Instant, end: Offset, outcomes: &mut Vec<Outcome>) {
        assert!(
            end <= self.watermarks.commit.offset,
            "only what is committed is archived"
        );
        let epoch = self.epoch;
        let state = self.archive_or_new().planned(ArchivePlan { end, epoch });
        self.step(now, Event::Archive(state), outcomes);
    }

    /// Reports that the planned object is in the archive. Repeat it like
    /// [`plan_archive`](Self::plan_archive). Panics if no object is planned.
    pub fn archive_planned(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        let state = self.archive_or_new().object_written();
        self.step(now, Event::Archive(state), outcomes);
    }

    /// Proposes a change without effect. Once it is agreed on, this replica is known to have been the leader
    /// when it proposed it.
    pub fn confirm_archive(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        let state = self.archive_or_new().renumbered();
        self.step(now, Event::Archive(state), outcomes);
    }

    /// Proposes the next files of the topic's table; all their records are committed. Like
    /// [`plan_archive`](Self::plan_archive), but replaces an earlier plan.
    pub fn plan_table(&mut self, now: Instant, part: TablePart, outcomes: &mut Vec<Outcome>) {
        assert!(
            part.end <= self.watermarks.commit.offset,
            "only what is committed is a row"
        );
        let state = self.archive_or_new().table_planned(part);
        self.step(now, Event::Archive(state), outcomes);
    }

    /// Proposes that the table's next plans have numbers above `number`. Drops the current plan. Repeat
    /// it like [`plan_archive`](Self::plan_archive).
    pub fn skip_table_plans(&mut self, now: Instant, number: u64, outcomes: &mut Vec<Outcome>) {
        let state = self.archive_or_new();
        let state = state.with_rows(state.table_end(), state.table_plan_number().max(number) + 1);
        self.step(now, Event::Archive(state), outcomes);
    }

    /// Proposes that the records from `end` on become rows again, because the table lacks them. Drops the
    /// current plan. Repeat it like [`plan_archive`](Self::plan_archive).
    pub fn rewind_table(&mut self, now: Instant, end: Offset, outcomes: &mut Vec<Outcome>) {
        let state = self.archive_or_new();
        let end = end.max(state.start()).min(state.table_end());
        let state = state.with_rows(end, state.table_plan_number());
        self.step(now, Event::Archive(state), outcomes);
    }

    /// Reports that the planned files of the table are written. Like
    /// [`archive_planned`](Self::archive_planned).
    pub fn table_written(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        let state = self.archive_or_new().table_written();
        self.step(now, Event::Archive(state), outcomes);
    }

    /// Proposes to delete the archived records before an offset. Repeat it like
    /// [`plan_archive`](Self::plan_archive).
    pub fn shorten_archive(&mut self, now: Instant, before: Offset, outcomes: &mut Vec<Outcome>) {
        let state = self.archive_or_new().without(before);
        self.step(now, Event::Archive(state), outcomes);
    }

    /// Proposes to archive the records from `end` on again, because the archive has lost them. Repeat
    /// it like [`plan_archive`](Self::plan_archive).
    pub fn rewind_archive(&mut self, now: Instant, end: Offset, outcomes: &mut Vec<Outcome>) {
        let state = self.archive_or_new().ending_at(end);
        self.step(now, Event::Archive(state), outcomes);
    }

    /// Proposes to delete the archive, so that the next one has all records that are still in the log. Repeat
    /// it like [`plan_archive`](Self::plan_archive).
    pub fn clear_archive(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        let state = self.archive_or_new().cleared(self.log.log_start_offset());
        self.step(now, Event::Archive(state), outcomes);
    }

    /// A new archive begins with the log.
    fn archive_or_new(&self) -> ArchiveState {
        let new = ArchiveState::beginning_at(self.log.log_start_offset());
        self.archive.unwrap_or(new)
    }

    /// The first offset that clients may read, in the archive or in the log.
    pub fn earliest_offset(&self) -> Offset {
        let local = self.log.log_start_offset();
        let archive = self.archive.filter(|archive| !archive.is_empty());
        let start = archive.map_or(local, |archive| archive.start());
        start.max(self.inherited_archive_start).min(local)
    }

    /// Whether a read at `offset` has to go to the archive. The log serves all records that it still has, even
    /// if they are archived.
    #[inline]
    pub fn needs_archive(&self, offset: Offset) -> bool {
        offset < self.log.log_start_offset()
    }

    /// Where a consumer continues that requests `offset`. Records that were deleted before they were
    /// archived leave a gap between the archive and the log.
    pub fn after_gap(&self, offset: Offset) -> Offset {
        let log_start = self.log.log_start_offset();
        let archive = self.archive.filter(|archive| !archive.is_empty());
        let is_in_gap = archive.is_some_and(|archive| (archive.end()..log_start).contains(&offset))
            && !self.may_be_archived(offset);
        match is_in_gap {
            true => log_start,
            false => offset,
        }
    }

    /// Whether the archive may hold a record that the log no longer has. The answer is `true` while
    /// the end of the archive is not known yet, after a start or an election, so that no client is
    /// told that a record is gone when it is not.
    pub fn may_be_archived(&self, offset: Offset) -> bool {
        let is_behind = self.is_high_watermark_behind();
        let awaits_agreement = self.is_leader() && !self.can_change_archive();
        let is_uncertain =
            self.log.config().keeps_until_archived && (is_behind || awaits_agreement);
        match self.archive {
            _ if offset < self.inherited_archive_start => false,
            Some(archive) if archive.contains(offset) => true,
            Some(archive) => is_uncertain && offset >= archive.end(),
            None => is_uncertain,
        }
    }
}

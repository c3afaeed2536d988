//! Removing entries: the end of the log after a Raft conflict, its beginning by retention and
//! DeleteRecords.

use std::sync::Arc;

use bytes::Bytes;
use klamm_model::raft::MetaEntry;
use klamm_model::{LogIndex, Offset, Term, Timestamp};

use super::read::Content;
use super::{AppendError, Log, LogLocation, ReadError, SyncedEnd, is_noop, snapshots};
use crate::EpochEntry;
use crate::disk::DiskError;
use crate::journal::{Anchor, CompactedPart};
use crate::segment::Segment;
use crate::segment::residency::WaitPolicy;

impl Log {
    /// Removes every entry from `index` on, with and without records, after a Raft conflict.
    /// Durable after the next sync. The caller must ensure that no reader still uses them.
    pub fn truncate_from(&mut self, index: LogIndex) -> Result<(), AppendError> {
        self.online()?;
        assert!(!self.is_appending(), "no append is in progress");
        assert!(
            index >= self.first_index(),
            "entries before the anchor are committed index={index} first={}",
            self.first_index()
        );
        if index >= self.next_index {
            return Ok(());
        }
        let (at, position, offset) = self.place_of(index)?;
        let journal = Arc::clone(&self.place.journal);
        let journaled = journal.truncate_from(self.place.group, index, offset);
        self.check_journaled(journaled)?;
        // Synced before new entries replace the removed ones: otherwise an entry without records of
        // the old leader could reappear among those of the new one.
        self.check_journaled(journal.sync())?;
        self.raft = journal.group(self.place.group);
        let cut = self
            .truncate_end(at, position, offset, index)
            .and_then(|()| self.reopen());
        cut.map_err(|error| self.go_offline(error).into())
    }

    /// The place of the first batch or hole at or after a log index: segment, position, offset.
    fn place_of(&mut self, index: LogIndex) -> Result<(usize, u64, Offset), AppendError> {
        for at in self.segment_of_index(index)..self.segments.len() {
            let written = self.written(at, WaitPolicy::Here)?;
            match self
                .seek_content(at, &written, index, None, |_| true)
                .map_err(ReadError::from)
            {
                Ok(Some((_, Content::Batch(found)))) => {
                    return Ok((at, found.position, found.header.base_offset()));
                }
                Ok(Some((_, Content::Hole(hole)))) => {
                    return Ok((at, hole.position, hole.first_offset));
                }
                Ok(Some((_, Content::End)) | None) => {}
                Err(ReadError::Offline(offline)) => return Err(offline.into()),
                Err(ReadError::Unreadable(error)) => return Err(self.go_offline(error).into()),
                // A lookup by log index skips damage, and has no offset range.
                Err(ReadError::Corrupt(_) | ReadError::OffsetOutOfRange { .. }) => {}
            }
        }
        let last = self.segments.len() - 1;
        Ok((last, self.active().length(), self.log_end_offset()))
    }

    fn truncate_end(
        &mut self,
        at: usize,
        position: u64,
        offset: Offset,
        index: LogIndex,
    ) -> Result<(), DiskError> {
        // Before anything can fail: a later checkpoint would otherwise cover records that are gone, and the
        // next start would take them for damaged ones.
        self.durable.truncate(SyncedEnd {
            offset,
            index: LogIndex(index.0 - 1),
        });
        self.settle_derived_files()?;
        let place = self.place.clone();
        while self.segments.len() > at + 1 {
            let mut segment = self.segments.pop().expect("more than one segment");
            segment.unmap(&place.mappings);
            let base = segment.base_offset();
            Segment::remove_files(&*place.disk, &place.directory, base)?;
            self.durable.directory_changed();
        }
        self.next_index = index;
        self.placed = None;
        self.cursors.clear();
        self.tail.truncate();
        self.truncations += 1;
        let active = self.active_mut();
        // The hole at the end of a shortened file may have no bytes.
        if position < active.length() || offset < active.end_offset() {
            active.truncate(&*place.disk, position, offset)?;
            active.unmap(&place.mappings);
            active.assign_generation(&place.mappings);
            self.reindex_end()?;
        }
        let beyond: Vec<Offset> = self.snapshots.range(offset..).copied().collect();
        for snapshot in beyond.into_iter().filter(|snapshot| *snapshot > offset) {
            self.remove_snapshot(snapshot)?;
        }
        // If removed snapshots came back after a power loss, they would describe records that no
        // longer exist.
        place.disk.sync_dir(&place.directory)?;
        self.reload_producers()?;
        self.rebuild_epochs();
        self.are_epochs_outdated = true;
        Ok(())
    }

    /// The log start offset after the oldest segments that exceed `retention.ms` or `retention.bytes`. Only segments
    /// that end at or before `bound` (the last committed offset) count.
    ///
    /// The active segment counts only if `rolls` is set. Only the leader may set it, because it decides where segments
    /// begin.
    pub fn start_after_retention(&self, now: Timestamp, bound: Offset, rolls: bool) -> Offset {
        let first_kept = self.segments.get(self.count_expired(now, bound, rolls));
        let start = first_kept.map_or(self.log_end_offset(), Segment::base_offset);
        start.max(self.log_start)
    }

    fn count_expired(&self, now: Timestamp, bound: Offset, rolls: bool) -> usize {
        let mut count = self.count_deletable(now, bound);
        // If an append is in progress, the active segment is about to get newer records.
        if count == self.segments.len() && (!rolls || self.has_pending_entries()) {
            count -= 1;
        }
        count.min(self.before_swap())
    }

    /// Counts the segments to delete, as Kafka's `UnifiedLog.deleteOldSegments` does.
    fn count_deletable(&self, now: Timestamp, bound: Offset) -> usize {
        let config = &self.config;
        let mut excess = match u64::try_from(config.retention_bytes) {
            Ok(keep) if config.delete_old_segments => self.size_bytes().saturating_sub(keep),
            _ => 0,
        };
        let mut count = 0;
        for segment in &self.segments {
            // Only the active segment can be empty.
            if segment.end_offset() > bound || segment.end_offset() == segment.base_offset() {
                break;
            }
            let below_start = segment.end_offset() <= self.log_start;
            let too_much = excess > 0 && excess >= segment.length();
            let too_old = config.delete_old_segments
                && config.retention_ms >= 0
                && age_ms(segment, now, config.keeps_until_archived) > config.retention_ms;
            if !below_start && !too_much && !too_old {
                break;
            }
            excess = excess.saturating_sub(segment.length());
            count += 1;
        }
        count
    }

    /// Raises the log start offset (DeleteRecords). Removes the segments that lie completely below
    /// it and end at or before `bound` (the last committed offset); retention removes the others
    /// later. Does nothing if the log start offset is already there. Panics beyond the log end
    /// offset.
    pub fn delete_records(
        &mut self,
        before: Offset,
        bound: Offset,
    ) -> Result<Option<DeleteTicket>, AppendError> {
        self.online()?;
        assert!(
            before <= self.log_end_offset(),
            "only existing records are deleted"
        );
        if before <= self.log_start {
            return Ok(None);
        }
        let count = self.segment_of(before.min(bound)).min(self.before_swap());
        self.drop_front(count, before).map(Some)
    }

    /// Raises the log start offset in memory, because a committed entry of this log says so. That needs no room on the
    /// disk, and the entry does it again after a restart. Panics beyond the log end offset.
    pub fn raise_start(&mut self, before: Offset) {
        assert!(
            before <= self.log_end_offset(),
            "only existing records are deleted"
        );
        self.log_start = self.log_start.max(before);
        if self.epochs.truncate_from_start(self.log_start) {
            self.are_epochs_outdated = true;
        }
    }

    /// Removes the segments that lie completely below the log start offset and end at or before `bound` (the last
    /// committed offset).
    pub fn drop_deleted_segments(
        &mut self,
        bound: Offset,
    ) -> Result<Option<DeleteTicket>, AppendError> {
        self.online()?;
        match self
            .segment_of(self.log_start.min(bound))
            .min(self.before_swap())
        {
            0 => Ok(None),
            count => self.drop_front(count, self.log_start).map(Some),
        }
    }

    /// Stops offering the segments that end at or before `bound` as Raft entries, and drops the entries
    /// without records among them. Their records stay. A follower that lacks them has to copy the log.
    pub fn forget_entries(&mut self, bound: Offset) -> Result<(), AppendError> {
        self.online()?;
        let whole = self.segment_of(bound.max(self.log_start));
        if whole <= self.first_whole() || self.swapping.is_some() {
            return Ok(());
        }
        let anchor = self.anchor_at(0, whole, self.log_start);
        let journaled = self.place.journal.anchor(self.place.group, &anchor);
        self.check_journaled(journaled)?;
        self.raft = self.place.journal.group(self.place.group);
        Ok(())
    }

    /// Makes segment `count` the first one, and `log_start` the log start offset.
    fn drop_front(&mut self, count: usize, log_start: Offset) -> Result<DeleteTicket, AppendError> {
        let anchor = self.anchor_at(count, count.max(self.first_whole()), log_start);
        let journaled = self.place.journal.anchor(self.place.group, &anchor);
        self.check_journaled(journaled)?;
        self.raft = self.place.journal.group(self.place.group);
        let segments: Vec<Segment> = self.segments.drain(..count).collect();
        self.log_start = log_start;
        let first = self.segments[0].base_offset();
        let snapshots: Vec<Offset> = self.snapshots.range(..first).copied().collect();
        self.snapshots = self.snapshots.split_off(&first);
        self.durable.directory_changed();
        if self.epochs.truncate_from_start(log_start) {
            self.are_epochs_outdated = true;
        }
        Ok(DeleteTicket {
            place: self.place.clone(),
            unsynced_snapshot: (count > 0 && !self.producers.is_empty()).then_some(first),
            segments,
            snapshots,
        })
    }

    /// Records the group's members before any membership change in the log, as encoded by the
    /// consensus core. Durable after the journal is synced. Panics if they are already recorded.
    pub fn set_first_members(&mut self, members: Bytes) -> Result<(), AppendError> {
        self.online()?;
        assert!(
            self.anchored_members().is_empty(),
            "the first members are recorded once"
        );
        let anchor = Anchor {
            members,
            ..self.anchor_at(0, self.first_whole(), self.log_start)
        };
        let journaled = self.place.journal.anchor(self.place.group, &anchor);
        self.check_journaled(journaled)?;
        self.raft = self.place.journal.group(self.place.group);
        Ok(())
    }

    /// The anchor of a log that begins with segment `first`. `whole` is its first segment without
    /// missing batches.
    pub(super) fn anchor_at(&self, first: usize, whole: usize, log_start: Offset) -> Anchor {
        let (first_index, prev_term) = match whole == self.first_whole() {
            true => (self.first_index(), self.prev_term()),
            false => self.entry_of(whole),
        };
        let first_offset = self.segments[first].base_offset();
        Anchor {
            first_index,
            prev_term,
            first_offset,
            log_start_offset: log_start,
            compacted: (whole > first).then(|| CompactedPart {
                end_offset: self.segments[whole].base_offset(),
                epochs: self.epochs_until(first_offset, prev_term),
            }),
            members: self.anchored_members(),
        }
    }

    /// The first entry of a segment, and the term of the entry before it. Entries without records
    /// at the segment's base offset belong to the segment, because they may be uncommitted when all
    /// records before them are committed.
    fn entry_of(&self, at: usize) -> (LogIndex, Term) {
        let base_offset = self.segments[at].base_offset();
        let first_batch = self.segments[at].base_index().unwrap_or(self.next_index);
        let at_its_beginning = |meta: &&MetaEntry| meta.at_offset >= base_offset;
        let first_meta = self.raft.metas.iter().find(at_its_beginning);
        let first_index = first_meta.map_or(first_batch, |meta| meta.index.min(first_batch));
        let before = |meta: &&MetaEntry| is_noop(meta) && meta.index < first_index;
        let noop = self.raft.metas.iter().rfind(before);
        let prev_term = noop.map_or(self.prev_term(), |noop| noop.term);
        (first_index, prev_term)
    }

    /// The leader epochs of the batches from `first_offset` on, up to and including the term
    /// `last`.
    fn epochs_until(&self, first_offset: Offset, last: Term) -> Vec<EpochEntry> {
        let mut epochs = self.epochs.clone();
        epochs.truncate_from_start(first_offset);
        let rows = epochs.entries().iter().copied();
        rows.filter(|row| row.epoch <= last.leader_epoch())
            .collect()
    }
}

/// The age of a segment's newest record, according to its timestamp. If it has none, the time since
/// the segment was created or first opened. The same applies to archived segments with timestamps
/// in the future, because they can be deleted safely; Kafka keeps them until the clock has caught
/// up.
fn age_ms(segment: &Segment, now: Timestamp, is_archived: bool) -> i64 {
    let newest = segment.max_time().timestamp;
    let newest = match newest.millis() {
        ..0 => segment.created(),
        _ if is_archived && newest > now => segment.created(),
        _ => newest,
    };
    now.millis().saturating_sub(newest.millis())
}

/// Deletes segment files, on any thread.
#[derive(Debug)]
#[must_use = "the files stay until the ticket runs"]
pub struct DeleteTicket {
    place: LogLocation,
    segments: Vec<Segment>,
    snapshots: Vec<Offset>,
    /// The snapshot at the new beginning of the log, until this ticket has synced it. Only it knows the producers of the
    /// deleted records. Its segment may have begun a moment ago, and a log without new records is not synced.
    unsynced_snapshot: Option<Offset>,
}

impl DeleteTicket {
    /// Number of segments that were removed from the log.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Makes the new start of the log durable. Only needed if the files are to stay for a while; [`run`](Self::run) does
    /// it too.
    pub fn make_durable(&mut self) -> Result<(), AppendError> {
        if let Some(offset) = self.unsynced_snapshot {
            match snapshots::sync(&self.place, offset) {
                Ok(()) => self.unsynced_snapshot = None,
                // The deletion may be what ends the shortage, so it goes on.
                Err(error) if error.is_refusal() => {}
                Err(error) => return Err(AppendError::of(error)),
            }
        }
        Ok(self.place.journal.sync()?)
    }

    /// Makes the new start of the log durable, then deletes the files.
    pub fn run(mut self) -> Result<(), AppendError> {
        self.make_durable()?;
        self.delete().map_err(AppendError::of)
    }

    fn delete(self) -> Result<(), DiskError> {
        let place = self.place;
        for snapshot in self.snapshots {
            snapshots::remove(&place, snapshot)?;
        }
        for mut segment in self.segments {
            segment.unmap(&place.mappings);
            let base = segment.base_offset();
            Segment::remove_files(&*place.disk, &place.directory, base)?;
        }
        Ok(())
    }
}

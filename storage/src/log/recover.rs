//! Recovery: turns the files found after a start into a consistent log.
//!
//! Everything below the recovery point was synced and is trusted; closed segments there are not
//! even read, unless their files differ from their [checksums](crate::segment::checksums). From the
//! recovery point on, every batch is checked. The recovered log is the longest prefix in which
//!
//! - every batch is complete and has a valid checksum,
//! - offsets follow each other without gaps,
//! - every batch has the leader epoch of the last no-op in the journal at or before it.
//!
//! The rest is truncated: it comes from a write that did not finish or was never synced.
//!
//! Damage to acknowledged records looks similar, but is never truncated. It is kept as a hole. Two
//! rules tell it apart:
//!
//! 1. Below the recovery point, anything that is missing is damage.
//! 2. Above it, if the page cache was not lost, only the very last write can be unfinished. So a
//!    bad batch followed by a good one is damage. A bad last batch is truncated, but marks the log as
//!    incomplete unless its end is missing.

use std::collections::BTreeMap;
use std::path::Path;

use klamm_model::record_batch::BatchHeader;
use klamm_model::{LogIndex, Offset};

use super::finish::epochs_of;
use super::read::has_expected_epoch;
use super::sync::SyncState;
use super::{Log, OpenLogError, next_data_index};
use crate::disk::DiskError;
use crate::log_dir::BootKind;
use crate::segment::checksums::Comparison;
use crate::segment::residency::WaitPolicy;
use crate::segment::walk::WrittenBytes;
use crate::segment::{FoundFiles, Hole, IndexedBatch, Segment};

/// The rules for checking a segment.
#[derive(Clone, Copy, Debug)]
struct SegmentCheck {
    /// The offset before which everything was synced.
    recovery_point: Offset,
    /// Whether any unsynced byte may be lost, regardless of order.
    lossy: bool,
    /// Whether the next segment begins where this one should end.
    has_next_segment: bool,
}

/// Where the check of a segment begins.
#[derive(Debug)]
struct CheckStart {
    /// The log index of the first batch that is checked.
    index: Option<LogIndex>,
    /// The offset before which `.txnindex` is right.
    aborts_verified_to: Offset,
    /// The entries that `.raftindex` had before.
    old_entries: Vec<IndexedBatch>,
}

impl CheckStart {
    /// The log index that the batch at `position` had according to the old `.raftindex`.
    fn old_index_at(&self, position: u64) -> Option<LogIndex> {
        let entries = &self.old_entries;
        let at = entries.binary_search_by_key(&position, |entry| entry.position);
        Some(entries[at.ok()?].index)
    }
}

/// The result of checking a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The whole segment is valid.
    Valid,
    /// The segment was truncated, and all later segments must be removed.
    Truncated,
}

impl Log {
    /// Recovers all segments, then derives the log's state from them.
    pub(super) fn recover(
        &mut self,
        boot: BootKind,
        recovery_point: Offset,
        found: &BTreeMap<Offset, FoundFiles>,
    ) -> Result<(), OpenLogError> {
        let is_new = found.is_empty() && recovery_point == Offset::ZERO;
        if is_new && self.raft.is_new() {
            return self.begin_new();
        }
        self.epochs = epochs_of(&self.raft, self.raft.first_index());
        let lossy = boot == BootKind::Lossy;
        self.drop_empty()?;
        let mut at = 0;
        while at < self.segments.len() {
            let next_base = self.segments.get(at + 1).map(Segment::base_offset);
            self.determine_base_index(at)?;
            // A segment that ends exactly at the recovery point may have been truncated without a
            // later sync. Compacted segments were synced before they replaced the originals.
            let synced = self.segments[at].is_sparse()
                || next_base.is_some_and(|base| base < recovery_point);
            if let (Some(next_base), true) = (next_base, synced) {
                self.segments[at].set_end_offset(next_base);
                self.accept_synced(at, found, boot)?;
            } else {
                let check = SegmentCheck {
                    recovery_point,
                    lossy,
                    has_next_segment: next_base.is_some(),
                };
                match self.recover_segment(at, &check, next_base)? {
                    // Removing its neighbours can change where this segment ends.
                    Outcome::Valid if self.remove_overlapping_segments(at)? => continue,
                    Outcome::Valid => {}
                    Outcome::Truncated => self.drop_segments_after(at)?,
                }
            }
            at += 1;
        }
        self.finish(boot, recovery_point)
    }

    /// Sets up a new log. It has nothing to recover, and is not synced before it contains
    /// something, so that topics with many partitions are created quickly.
    fn begin_new(&mut self) -> Result<(), OpenLogError> {
        let snapshots = std::mem::take(&mut self.snapshots);
        for snapshot in snapshots {
            self.remove_snapshot(snapshot)?;
        }
        self.durable = SyncState::new(self.end());
        self.durable.directory_changed();
        Ok(())
    }

    /// Removes empty segments except the first: leftovers of failed rolls, or of rolls that nothing
    /// was appended to. The segment before shows where the log ends.
    fn drop_empty(&mut self) -> Result<(), DiskError> {
        let place = self.place.clone();
        let whole_from = self.raft.whole_from();
        let mut at = 1;
        while at < self.segments.len() {
            // An empty segment at `whole_from` has lost its records, and the segments after it do
            // not continue the log. It must stay.
            let begins = self.segments[at].base_offset() == whole_from;
            if self.segments[at].is_empty() && !begins {
                let base = self.segments.remove(at).base_offset();
                Segment::remove_files(&*place.disk, &place.directory, base)?;
            } else {
                at += 1;
            }
        }
        Ok(())
    }

    /// Determines the log index of a segment's first batch, from the journal or by counting on from
    /// the segment before.
    fn determine_base_index(&mut self, at: usize) -> Result<(), OpenLogError> {
        let base_offset = self.segments[at].base_offset();
        let known = self.raft.segments.get(&base_offset).copied();
        let index = match known {
            // An empty segment has lost its batches, and another entry may get the index of the
            // first one.
            _ if self.segments[at].is_empty() => None,
            _ if self.segments[at].is_sparse() => None,
            Some(index) => Some(index),
            None if at == self.first_whole() => {
                let before = LogIndex(self.raft.first_index().0 - 1);
                Some(next_data_index(&self.raft.metas, before))
            }
            None => self.index_after(at - 1)?,
        };
        self.segments[at].set_base_index(index);
        Ok(())
    }

    /// The log index of the first batch after a segment.
    pub(super) fn index_after(&mut self, at: usize) -> Result<Option<LogIndex>, OpenLogError> {
        let end = LogIndex(u64::MAX);
        let disk = self.disk();
        let Some((position, index, ends_with)) = self
            .indexed(at)
            .position_before_index(&*disk, end, WaitPolicy::Here)
            .map_err(DiskError::from)?
        else {
            return Ok(None);
        };
        let written = self.written(at, WaitPolicy::Here);
        let written = written.map_err(|offline| offline.cause)?;
        let base = self.segments[at].base_offset();
        let base_index = self.segments[at].base_index().unwrap_or(index);
        let checked = self.check_index_entry(at, &written, position, ends_with);
        let checked = checked.map_err(DiskError::from)?;
        let ((mut position, mut expected), mut index) = match checked {
            Some(place) => (place, index),
            None => ((0, base), base_index),
        };
        loop {
            use super::read::Content;
            (position, expected) = match self
                .content_at(at, &written, position, expected)
                .map_err(DiskError::from)?
            {
                Content::Batch(found) => (found.end_position(), found.next_offset()),
                Content::Hole(hole) => (hole.end_position, hole.next_offset),
                Content::End => return Ok(Some(index)),
            };
            index = self.next_data_index(index);
        }
    }

    /// Accepts a completely synced segment without reading its records, unless one of its indexes
    /// is missing or has changed.
    fn accept_synced(
        &mut self,
        at: usize,
        found: &BTreeMap<Offset, FoundFiles>,
        boot: BootKind,
    ) -> Result<(), OpenLogError> {
        let disk = self.disk();
        let base = self.segments[at].base_offset();
        let files = found.get(&base).copied().unwrap_or_default();
        let segment = &mut self.segments[at];
        match segment.compare_closed(&*disk, files)? {
            Comparison::Matches => {}
            Comparison::Differs(file) => self.reindex(at, &file)?,
            // Rebuilding would make the first start after an upgrade read the whole disk. After a power loss it is worth
            // that, because a wrong `.raftindex` would make a truncation remove committed records.
            Comparison::NoChecksums
                if boot != BootKind::Lossy && segment.indexes_look_right(&*disk, files)? =>
            {
                segment.adopt_indexes(&*disk)?;
                self.save_checksums(at)?;
            }
            Comparison::NoChecksums => {
                segment.require_rebuild(&*disk)?;
                let file = segment.path();
                self.reindex(at, &file)?;
            }
        }
        self.segments[at].close_files();
        Ok(())
    }

    /// Rebuilds the indexes of a closed segment from its batches. `file` is the reason.
    fn reindex(&mut self, at: usize, file: &Path) -> Result<(), OpenLogError> {
        tracing::warn!(file = %file.display(), "rebuilding the indexes of a segment");
        let check = SegmentCheck {
            recovery_point: self.segments[at].end_offset(),
            lossy: true,
            has_next_segment: true,
        };
        let end = self.segments[at].end_offset();
        self.recover_segment(at, &check, Some(end)).map(|_| ())
    }

    /// Checks a segment from the last position that can be trusted, rebuilds its indexes from
    /// there, and sets its end.
    fn recover_segment(
        &mut self,
        at: usize,
        check: &SegmentCheck,
        next_base: Option<Offset>,
    ) -> Result<Outcome, OpenLogError> {
        let disk = self.disk();
        let length = self.segments[at].length();
        let base = self.segments[at].base_offset();
        // Offsets before `must_reach` must exist; offsets before `end` can exist.
        let must_reach = check.recovery_point.max(base);
        let end = next_base.unwrap_or(Offset::new(i64::MAX));
        self.segments[at].set_end_offset(end);
        let written = self.written(at, WaitPolicy::Here);
        let written = written.map_err(|offline| offline.cause)?;
        let start = self.begin_check(at, check, &written)?;
        let mut index = start.index;
        let mut has_markers = false;
        let mut position = self.segments[at].length();
        let mut expected = self.segments[at].end_offset();
        let outcome = loop {
            if position >= length && (next_base.is_none() || expected >= end) {
                break Outcome::Valid;
            }
            if let Some(header) = self.valid_batch(at, &written, position, expected, check)? {
                // A hole hides how many entries it had, but the old index may know it.
                if !self.segments[at].holes().is_empty() && expected < check.recovery_point {
                    index = index.max(start.old_index_at(position));
                }
                has_markers |= header.is_control();
                let next = index.unwrap_or(self.raft.first_index());
                let interval_bytes = self.config.index_interval_bytes;
                self.segments[at].register_batch(&*disk, &header, next, interval_bytes)?;
                position += header.size_bytes() as u64;
                expected = header.last_offset().plus(1);
                index = Some(next_data_index(&self.raft.metas, next));
                continue;
            }
            if next_base.is_some() && expected >= end {
                // These batches were truncated before the next segment began, but the truncation
                // was not durable.
                break Outcome::Valid;
            }
            let hole = self.hole(&written, position, expected, check, must_reach, end)?;
            let Some(hole) = hole else {
                // A kill between a truncation's record and its cut leaves whole batches that no longer count.
                let may_be_cut = check.lossy || self.raft.cut_to.is_some();
                if !may_be_cut
                    && !written
                        .is_unfinished(position, expected)
                        .map_err(DiskError::from)?
                {
                    // Before the truncation, which removes the evidence.
                    self.place.incomplete.add(&[self.place.group])?;
                }
                break Outcome::Truncated;
            };
            self.report(at, &hole);
            self.segments[at].add_hole(hole);
            self.segments[at].skip_to(hole.end_position, hole.next_offset);
            position = hole.end_position;
            expected = hole.next_offset;
            index = index.map(|index| next_data_index(&self.raft.metas, index));
        };
        if has_markers || self.segments[at].transactions().exists() {
            self.segments[at].set_unverified_aborts(start.aborts_verified_to);
        }
        self.finish_check(at, length, must_reach, next_base, outcome)?;
        Ok(outcome)
    }

    /// Rewinds the segment to the position where the check begins: before the recovery point, and
    /// before the first index entry that has no checksum.
    fn begin_check(
        &mut self,
        at: usize,
        check: &SegmentCheck,
        written: &WrittenBytes,
    ) -> Result<CheckStart, DiskError> {
        let disk = self.disk();
        let segment = &mut self.segments[at];
        segment.forget_holes();
        let base = segment.base_offset();
        let base_index = segment.base_index();
        if let Some(first) = written.any_header(0)? {
            segment.set_first_timestamp(first.max_timestamp());
        }
        let old_entries = segment.indexed_batches(&*disk)?;
        let verified_to = segment.verify_beginning(&*disk, !check.lossy)?;
        let trusted_to = verified_to.min(check.recovery_point.max(base));
        let mut start = CheckStart {
            index: base_index,
            // A power loss can bring back checksums from before a truncation.
            aborts_verified_to: if check.lossy { trusted_to } else { verified_to },
            old_entries,
        };
        // After a power loss, index entries can be missing even though later ones exist.
        if !check.lossy
            && trusted_to > base
            && let Some(resume) = segment.find_resume_point(&*disk, trusted_to)?
            && let Some(header) = written.any_header(resume.position)?
            && header.last_offset() == resume.ends_with
            && has_expected_epoch(&self.epochs, self.log_start, &header)
        {
            let segment = &mut self.segments[at];
            segment.rewind(resume.position, header.base_offset(), resume.max_time);
            start.index = Some(resume.index);
            return Ok(start);
        }
        let segment = &mut self.segments[at];
        segment.reset_indexes(&*disk)?;
        segment.rewind(0, base, None);
        Ok(start)
    }

    /// The batch at `position`; `None` if it is not the batch that the log should have there.
    fn valid_batch(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        position: u64,
        expected: Offset,
        check: &SegmentCheck,
    ) -> Result<Option<BatchHeader>, DiskError> {
        let Some(header) = written.header(position, expected)? else {
            return Ok(None);
        };
        if !has_expected_epoch(&self.epochs, self.log_start, &header) {
            return Ok(None);
        }
        // Batches below the recovery point may be many. They are verified when they are first read,
        // unless no batch follows: a damaged length would then hide the next one.
        let end = position + header.size_bytes() as u64;
        let next_offset = header.last_offset().plus(1);
        if next_offset > check.recovery_point || written.header(end, next_offset)?.is_none() {
            if written.batch(position, &header)?.is_none() {
                return Ok(None);
            }
            self.segments[at].verified().add(position, end);
        }
        Ok(Some(header))
    }

    /// The damaged range that begins at `expected`; `None` if the log ends there.
    fn hole(
        &self,
        written: &WrittenBytes,
        position: u64,
        expected: Offset,
        check: &SegmentCheck,
        must_reach: Offset,
        end: Offset,
    ) -> Result<Option<Hole>, DiskError> {
        let lost = expected < must_reach;
        if check.lossy && !lost {
            return Ok(None);
        }
        let log_start = self.log_start;
        let valid = |header: &BatchHeader| has_expected_epoch(&self.epochs, log_start, header);
        let (end_position, next_offset) = match written.resync(position, expected, end, valid)? {
            Some((position, header)) => (position, header.base_offset()),
            // This segment has no valid batch after the damage, but the next segment has.
            None if check.has_next_segment && (lost || !check.lossy) => (written.length(), end),
            None if lost => (written.length(), must_reach),
            None => return Ok(None),
        };
        Ok(Some(Hole {
            position,
            end_position,
            first_offset: expected,
            next_offset,
        }))
    }

    fn report(&self, at: usize, hole: &Hole) {
        tracing::error!(
            file = %self.segments[at].path().display(),
            position = hole.position,
            first_offset = %hole.first_offset,
            next_offset = %hole.next_offset,
            "records are damaged"
        );
    }

    /// Sets the end of the segment.
    fn finish_check(
        &mut self,
        at: usize,
        length: u64,
        must_reach: Offset,
        next_base: Option<Offset>,
        outcome: Outcome,
    ) -> Result<(), OpenLogError> {
        let disk = self.disk();
        let segment = &mut self.segments[at];
        let position = segment.length();
        if position < length {
            let path = segment.path();
            let end = segment.end_offset();
            tracing::info!(file = %path.display(), position, %end, "truncating an unfinished write");
            segment.file(&*disk)?.truncate(position)?;
            segment.unmap(&self.place.mappings);
        }
        let segment = &mut self.segments[at];
        if next_base.is_none() && segment.end_offset() < must_reach {
            // The file is shorter than it was when it was synced.
            let hole = Hole {
                position,
                end_position: position,
                first_offset: segment.end_offset(),
                next_offset: must_reach,
            };
            segment.add_hole(hole);
            segment.set_end_offset(must_reach);
            self.report(at, &hole);
        }
        let segment = &mut self.segments[at];
        segment.set_all_unsynced();
        if segment.is_empty() {
            segment.set_base_index(None);
        }
        if next_base.is_some() && outcome == Outcome::Valid {
            segment.index_max_time(&*disk)?;
        }
        let flushed = segment.flush_indexes(&*disk);
        Ok(self.allow_refusal_if_active(at, flushed)?)
    }

    /// Removes segments that begin before this one ends. They were deleted when the log was
    /// truncated, but a power loss restored their names. They cannot be valid, because then the
    /// batches of this segment would have the wrong leader epoch. Returns whether any segment was
    /// removed.
    fn remove_overlapping_segments(&mut self, at: usize) -> Result<bool, DiskError> {
        let end = self.segments[at].end_offset();
        let place = self.place.clone();
        let before = self.segments.len();
        while let Some(next) = self.segments.get(at + 1)
            && next.base_offset() < end
        {
            let base = self.segments.remove(at + 1).base_offset();
            Segment::remove_files(&*place.disk, &place.directory, base)?;
        }
        Ok(self.segments.len() < before)
    }

    fn drop_segments_after(&mut self, at: usize) -> Result<(), OpenLogError> {
        while self.segments.len() > at + 1 {
            let base = self.active().base_offset();
            self.segments.pop();
            let place = &self.place;
            Segment::remove_files(&*place.disk, &place.directory, base)?;
        }
        Ok(())
    }
}

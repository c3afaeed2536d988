//! The compaction state of a log: the part that can be compacted, the plan of a compaction, and the
//! part that is compacted. Kafka's `LogCleanerManager` and `LogToClean`.

use std::collections::BTreeMap;

use klamm_model::{Offset, ProducerId, Timestamp};

use super::{AppendError, Log, LogLocation};
use crate::compaction::{CleanerConfig, Compaction, LastRecord, Plan, Source};
use crate::disk::DiskError;
use crate::segment::Segment;

/// When to compact a topic's logs. The fields are the topic's settings of the same names; times are
/// in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompactionRule {
    /// `delete.retention.ms`: how long a tombstone is kept after its first compaction.
    pub delete_retention_ms: i64,
    /// `min.compaction.lag.ms`: younger records are not compacted.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: a record is compacted after this time at the latest.
    pub max_compaction_lag_ms: i64,
    /// `min.cleanable.dirty.ratio`, 0 to 1.
    pub min_cleanable_dirty_ratio: f64,
}

/// The part of a log that can be compacted now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanableRange {
    /// The end of the compacted part.
    pub first_dirty: Offset,
    /// The end of the part that can be compacted.
    pub end: Offset,
    /// Size of the segments before `first_dirty`.
    pub clean_bytes: u64,
    /// Size of the segments from `first_dirty` to `end`.
    pub dirty_bytes: u64,
    /// Whether a record has waited longer than `max.compaction.lag.ms`.
    pub is_overdue: bool,
}

impl CleanableRange {
    /// The dirty share of the part, 0 to 1.
    pub fn dirty_ratio(&self) -> f64 {
        self.dirty_bytes as f64 / (self.clean_bytes + self.dirty_bytes).max(1) as f64
    }

    /// Whether compaction is due (`LogCleanerManager.grabFilthiestCompactedLog`).
    pub fn is_due(&self, rule: &CompactionRule) -> bool {
        self.dirty_bytes > 0
            && (self.is_overdue || self.dirty_ratio() > rule.min_cleanable_dirty_ratio)
    }
}

impl LogLocation {
    /// Creates the segment for a compacted copy, under a temporary name.
    pub(crate) fn create_cleaned(
        &self,
        base: Offset,
        now: Timestamp,
    ) -> Result<Segment, DiskError> {
        Segment::create_cleaned(&*self.disk, &self.directory, base, &self.mappings, now)
    }
}

impl Log {
    /// The end of the compacted part; `None` if the log was never compacted.
    pub fn cleaned_to(&self) -> Option<Offset> {
        (self.cleaned_to > Offset::ZERO).then_some(self.cleaned_to)
    }

    /// The first offset from which on no batch is missing.
    pub fn whole_from(&self) -> Offset {
        self.segments[self.first_whole()].base_offset()
    }

    /// Whether the log begins with compacted segments. Unlike [`cleaned_to`](Self::cleaned_to), this also holds for a copy.
    pub fn has_compacted_part(&self) -> bool {
        self.first_whole() > 0
    }

    /// The first offset of the oldest segment, whose file may have records below the log start offset.
    pub fn stored_from(&self) -> Offset {
        self.segments[0].base_offset()
    }

    /// Records that compaction hit damage. It is not tried again until the log is reopened.
    pub fn set_uncleanable(&mut self) {
        self.uncleanable = true;
    }

    /// Whether compaction hit damage.
    pub fn is_uncleanable(&self) -> bool {
        self.uncleanable
    }

    /// The part that can be compacted: closed and durable segments that end before `bound` (the
    /// last committed and stable offset) and are older than `min.compaction.lag.ms`. `None` while
    /// another compaction is replacing segments, or after damage.
    pub fn cleanable(
        &mut self,
        rule: &CompactionRule,
        now: Timestamp,
        bound: Offset,
    ) -> Result<Option<CleanableRange>, AppendError> {
        self.online()?;
        if self.uncleanable || self.swapping.is_some() {
            return Ok(None);
        }
        let found = self.find_cleanable(rule, now, bound);
        found.map_err(|error| self.unreadable(error).into())
    }

    fn find_cleanable(
        &mut self,
        rule: &CompactionRule,
        now: Timestamp,
        bound: Offset,
    ) -> Result<Option<CleanableRange>, DiskError> {
        let disk = self.disk();
        let first_dirty = match self.cleaned_to <= self.log_end_offset() {
            true => self.cleaned_to.max(self.log_start),
            // The checkpoint belongs to a longer log.
            false => self.log_start,
        };
        let bound = bound.min(self.recovery_point());
        let mut cleanable = CleanableRange {
            first_dirty,
            end: self.segments[0].base_offset(),
            clean_bytes: 0,
            dirty_bytes: 0,
            is_overdue: false,
        };
        let closed = self.segments.len() - 1;
        for at in 0..closed {
            let segment = &self.segments[at];
            let is_dirty = segment.end_offset() > first_dirty;
            let stays = segment.end_offset() > bound
                || segment.is_unsynced()
                || !segment.holes().is_empty()
                || is_dirty && is_young(segment, rule, now);
            if stays {
                break;
            }
            cleanable.end = segment.end_offset();
            if is_dirty {
                cleanable.dirty_bytes += segment.length();
                let age = now.millis() - self.indexed(at).first_time(&*disk)?.millis();
                cleanable.is_overdue |= age > rule.max_compaction_lag_ms;
            } else {
                cleanable.clean_bytes += segment.length();
            }
        }
        Ok((cleanable.end > first_dirty).then_some(cleanable))
    }

    /// Begins to compact what [`cleanable`](Self::cleanable) has just found. The log can be used
    /// meanwhile.
    pub fn begin_compaction(
        &mut self,
        cleanable: &CleanableRange,
        rule: &CompactionRule,
        config: &CleanerConfig,
        now: Timestamp,
    ) -> Result<Compaction, AppendError> {
        self.online()?;
        let plan = self.plan_compaction(cleanable, rule, now);
        match plan {
            Ok(plan) => Ok(Compaction::new(plan, config)),
            Err(error) => Err(self.unreadable(error).into()),
        }
    }

    fn plan_compaction(
        &mut self,
        cleanable: &CleanableRange,
        rule: &CompactionRule,
        now: Timestamp,
    ) -> Result<Plan, DiskError> {
        let disk = self.disk();
        let mut aborted = Vec::new();
        for segment in &mut self.segments {
            // A transaction's marker may lie far behind its records.
            let rows = segment.transactions().entries(&*disk)?;
            aborted.extend(rows.iter().filter(|row| row.first_offset < cleanable.end));
        }
        let count = self
            .segments
            .partition_point(|segment| segment.end_offset() <= cleanable.end);
        Ok(Plan {
            place: self.place.clone(),
            sources: self.segments[..count].iter().map(Segment::source).collect(),
            first_dirty: cleanable.first_dirty,
            now,
            delete_retention_ms: (!self.config.is_compacted_with_archive)
                .then_some(rule.delete_retention_ms),
            segment_bytes: u64::from(self.config.segment_bytes),
            segment_index_bytes: u64::from(self.config.segment_index_bytes),
            index_interval_bytes: self.config.index_interval_bytes,
            producers: self.last_records(),
            aborted,
        })
    }

    /// The last record of each live producer (Kafka's `UnifiedLog.lastRecordsOfActiveProducers`).
    fn last_records(&self) -> BTreeMap<ProducerId, LastRecord> {
        let of = |entry: &crate::ProducerEntry| LastRecord {
            data_offset: entry.last_batch().map(|batch| batch.last_offset),
            epoch: entry.epoch(),
        };
        let producers = self.producers.iter();
        producers.map(|(id, entry)| (id, of(entry))).collect()
    }

    /// Records that a compaction has finished: everything before `cleaned_to` is compacted.
    pub fn compacted(&mut self, cleaned_to: Offset) {
        self.cleaned_to = self.cleaned_to.max(cleaned_to);
        if self.cleaned_to > self.log_end_offset() {
            self.cleaned_to = cleaned_to;
        }
    }

    /// The position of the first segment that is being replaced; the number of segments if none is.
    pub(super) fn before_swap(&self) -> usize {
        match &self.swapping {
            Some(range) => self.segment_of(range.start),
            None => self.segments.len(),
        }
    }

    /// Finds the segments that a copy was made from; `None` if any of them has changed.
    pub(super) fn sources_at(&self, sources: &[Source]) -> Option<usize> {
        let first = sources[0].base_offset;
        let at = self
            .segments
            .binary_search_by_key(&first, Segment::base_offset)
            .ok()?;
        // The active segment is never compacted.
        let found = self.segments.get(at..at + sources.len())?;
        let same = found
            .iter()
            .map(Segment::source)
            .eq(sources.iter().cloned());
        (same && at + sources.len() < self.segments.len()).then_some(at)
    }
}

/// Whether `min.compaction.lag.ms` protects a segment.
fn is_young(segment: &Segment, rule: &CompactionRule, now: Timestamp) -> bool {
    if rule.min_compaction_lag_ms <= 0 {
        return false;
    }
    let newest = segment.max_time().timestamp.millis();
    let newest = match newest {
        ..0 => segment.created().millis(),
        _ => newest,
    };
    newest > now.millis().saturating_sub(rule.min_compaction_lag_ms)
}

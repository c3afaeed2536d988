//! Decides which records of a batch to keep (Kafka's `Cleaner.cleanInto` and `shouldRetainRecord`).

use std::collections::BTreeMap;

use klamm_model::record_batch::{BatchHeader, RecordFacts};
use klamm_model::{ProducerId, RecordBatch, Timestamp};

use super::{INFLATED_BYTES_MAX, LastRecord, OffsetMap};

/// The part of a batch to keep.
#[derive(Debug)]
pub(super) enum KeptPart {
    Nothing,
    Whole,
    Changed(RecordBatch),
}

/// The rules for one compaction.
#[derive(Debug)]
pub(super) struct Filter<'a> {
    pub(super) map: &'a OffsetMap,
    pub(super) producers: &'a BTreeMap<ProducerId, LastRecord>,
    pub(super) now: Timestamp,
    /// `None` if tombstones and markers are kept.
    pub(super) delete_retention_ms: Option<i64>,
}

impl Filter<'_> {
    /// Filters one batch. `can_discard` comes from
    /// [`CleanedTransactions`](super::CleanedTransactions); `is_last` marks the last batch of a
    /// segment.
    pub(super) fn filter(&self, batch: &RecordBatch, can_discard: bool, is_last: bool) -> KeptPart {
        let header = batch.header();
        let stays_empty = is_last || self.recovers_producer(header);
        if header.record_count() == 0 {
            return match stays_empty {
                true => KeptPart::Whole,
                false => KeptPart::Nothing,
            };
        }
        let emptied = || match stays_empty {
            true => KeptPart::Changed(batch.emptied()),
            false => KeptPart::Nothing,
        };
        match (header.is_control(), can_discard) {
            (true, _) if !can_discard => KeptPart::Whole,
            (true, _) if self.is_past_horizon(header) => emptied(),
            (true, _) => self.filter_marker(batch),
            (false, true) => emptied(),
            (false, false) => self.filter_data(batch).unwrap_or_else(emptied),
        }
    }

    /// Keeps a marker, but sets its delete horizon, after which a later compaction removes it.
    fn filter_marker(&self, batch: &RecordBatch) -> KeptPart {
        let records: Vec<_> = batch.facts(batch.record_bytes()).flatten().collect();
        let horizon = self.new_horizon();
        if batch.header().delete_horizon().is_some() || records.is_empty() || horizon.is_none() {
            return KeptPart::Whole;
        }
        KeptPart::Changed(batch.keeping(&records, horizon))
    }

    /// Filters a batch of data; `None` if no record is kept.
    fn filter_data(&self, batch: &RecordBatch) -> Option<KeptPart> {
        let Ok(inflated) = batch.inflated_record_bytes(INFLATED_BYTES_MAX) else {
            return Some(KeptPart::Whole);
        };
        let Ok(records) = batch.facts(&inflated).collect::<Result<Vec<_>, _>>() else {
            return Some(KeptPart::Whole);
        };
        let all = records.len();
        let kept: Vec<_> = records
            .into_iter()
            .filter(|record| self.must_keep(batch, record))
            .collect();
        if kept.is_empty() {
            return None;
        }
        let has_tombstone = kept.iter().any(|record| !record.has_value);
        let needs_horizon = has_tombstone && batch.header().delete_horizon().is_none();
        let horizon = self.new_horizon().filter(|_| needs_horizon);
        Some(match kept.len() == all && horizon.is_none() {
            true => KeptPart::Whole,
            false => KeptPart::Changed(batch.keeping(&kept, horizon)),
        })
    }

    fn must_keep(&self, batch: &RecordBatch, record: &RecordFacts<'_>) -> bool {
        let offset = batch.base_offset().plus(i64::from(record.offset_delta));
        if offset >= self.map.end_offset() {
            return true;
        }
        // Nobody can look up a record without a key, and compacted topics refuse them.
        let Some(key) = record.key else {
            return false;
        };
        let is_latest = self.map.get(key).is_none_or(|latest| offset >= latest);
        is_latest && (record.has_value || !self.is_past_horizon(batch.header()))
    }

    fn is_past_horizon(&self, header: &BatchHeader) -> bool {
        let horizon = header.delete_horizon();
        self.delete_retention_ms.is_some() && horizon.is_some_and(|horizon| horizon <= self.now)
    }

    fn new_horizon(&self) -> Option<Timestamp> {
        self.delete_retention_ms
            .map(|millis| self.now.plus_millis(millis))
    }

    /// Whether the sequence number (or the epoch) of a live producer is recovered from this batch.
    fn recovers_producer(&self, header: &BatchHeader) -> bool {
        let last = self.producers.get(&header.producer_id());
        last.is_some_and(|last| match last.data_offset {
            Some(offset) => header.last_offset() == offset,
            None => header.is_control() && header.producer_epoch() == last.epoch,
        })
    }
}

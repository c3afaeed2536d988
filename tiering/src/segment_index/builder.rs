//! Builds the index of an object from its batches.

use std::collections::BTreeMap;

use bytes::Bytes;
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Offset, ProducerId, Timestamp};
use klamm_storage::{AbortedTransaction, EpochEntry};

use super::{OpenTransaction, PositionEntry, SegmentFacts, SegmentIndex, TimeEntry};

/// Bytes of batches between two index entries. For an object of a gigabyte this yields half a
/// megabyte of entries, and readers that fetch chunks of megabytes have little to search.
pub const INTERVAL_BYTES: u64 = 32 << 10;

/// An index that grows batch by batch.
#[derive(Debug)]
pub struct SegmentIndexBuilder {
    index: SegmentIndex,
    interval_bytes: u64,
    /// Bytes of batches since the last entry.
    bytes_since_entry: u64,
    open: BTreeMap<ProducerId, Offset>,
}

/// The batch cannot follow the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a batch does not follow the one before it base_offset={base}")]
pub struct BatchOrderError {
    /// The first offset of the batch.
    pub base: Offset,
}

impl SegmentIndexBuilder {
    /// Starts the index of an object whose first offset is `base`, with an entry for every
    /// `interval_bytes` of batches, usually [`INTERVAL_BYTES`]. `open` are the transactions that
    /// are open at this offset, which the index of the previous object contains
    /// ([`SegmentIndex::open_transactions`]).
    pub fn new(base: Offset, interval_bytes: u64, open: &[OpenTransaction]) -> Self {
        let facts = SegmentFacts {
            base,
            end: base,
            bytes: 0,
            records: 0,
            min_timestamp: Timestamp::NONE,
            max_timestamp: Timestamp::NONE,
        };
        let index = SegmentIndex {
            facts,
            positions: Vec::new(),
            times: Vec::new(),
            epochs: Vec::new(),
            aborted: Vec::new(),
            open: Vec::new(),
            producers: Bytes::new(),
        };
        let open = open
            .iter()
            .map(|transaction| (transaction.producer_id, transaction.first_offset));
        Self {
            index,
            interval_bytes,
            bytes_since_entry: 0,
            open: open.collect(),
        }
    }

    /// Adds the next batch. Batches must be in order, but some may be missing because of
    /// compaction. The first batch may start before the object, if its first records were deleted.
    ///
    /// # Errors
    /// The batch starts below the end of the previous one, or has a lower leader epoch. Neither
    /// field is covered by the batch's checksum. The batch is not added.
    pub fn add(&mut self, batch: &BatchHeader) -> Result<(), BatchOrderError> {
        let last_epoch = self.index.epochs.last().map(|entry| entry.epoch);
        let end = self.index.facts.end;
        let is_next = (batch.base_offset() >= end || self.is_first(batch))
            && last_epoch.is_none_or(|last| last <= batch.leader_epoch());
        if !is_next {
            let base = batch.base_offset();
            return Err(BatchOrderError { base });
        }
        self.note(batch);
        Ok(())
    }

    fn is_first(&self, batch: &BatchHeader) -> bool {
        self.index.facts.bytes == 0 && batch.last_offset() >= self.index.facts.base
    }

    fn note(&mut self, batch: &BatchHeader) {
        if self.index.facts.bytes == 0 || self.bytes_since_entry >= self.interval_bytes {
            self.add_entries(batch.base_offset().max(self.index.facts.base));
        }
        self.note_epoch(batch);
        self.note_transaction(batch);
        let size = batch.size_bytes() as u64;
        self.bytes_since_entry += size;
        let facts = &mut self.index.facts;
        facts.bytes += size;
        facts.end = batch.last_offset().plus(1);
        facts.records += u64::try_from(batch.record_count()).unwrap_or(0);
        facts.max_timestamp = facts.max_timestamp.max(batch.max_timestamp());
        facts.min_timestamp = earlier(facts.min_timestamp, first_timestamp(batch));
    }

    /// Adds entries for the batch that starts at `offset`.
    fn add_entries(&mut self, offset: Offset) {
        self.bytes_since_entry = 0;
        let facts = &self.index.facts;
        self.index.positions.push(PositionEntry {
            offset,
            position: facts.bytes,
        });
        let timestamp = facts.max_timestamp;
        let last = self.index.times.last();
        let last = last.map_or(Timestamp::NONE, |entry| entry.timestamp);
        if timestamp > last {
            self.index.times.push(TimeEntry { timestamp, offset });
        }
    }

    fn note_epoch(&mut self, batch: &BatchHeader) {
        let epoch = batch.leader_epoch();
        let last = self.index.epochs.last().map(|entry| entry.epoch);
        if last != Some(epoch) {
            self.index.epochs.push(EpochEntry {
                epoch,
                start_offset: match last {
                    Some(_) => batch.base_offset(),
                    None => self.index.facts.base,
                },
            });
        }
    }

    /// Updates the open transactions. A marker, which is a separate batch, ends the transaction of
    /// its producer.
    fn note_transaction(&mut self, batch: &BatchHeader) {
        let producer_id = batch.producer_id();
        match (batch.is_transactional(), batch.is_control()) {
            (false, _) => {}
            (true, true) => drop(self.open.remove(&producer_id)),
            (true, false) => {
                self.open.entry(producer_id).or_insert(batch.base_offset());
            }
        }
    }

    /// Total size of the batches so far, in bytes.
    pub fn bytes(&self) -> u64 {
        self.index.facts.bytes
    }

    /// Completes the index of an object that ends at `end`, which is at or above the end of the
    /// last batch. `aborted` are the transactions whose markers are in the object, in order.
    /// `producers` is the state of all producers at `end`, in the format of a `.snapshot` file.
    ///
    /// # Panics
    /// There was no batch, or `end` is too low.
    pub fn finish(
        mut self,
        end: Offset,
        aborted: Vec<AbortedTransaction>,
        producers: Bytes,
    ) -> SegmentIndex {
        let facts = &mut self.index.facts;
        assert!(facts.bytes > 0, "an object has at least one batch");
        assert!(end >= facts.end, "an object has complete batches");
        facts.end = end;
        self.index.aborted = aborted;
        let open = self.open.into_iter();
        let open = open.map(|(producer_id, first_offset)| OpenTransaction {
            producer_id,
            first_offset,
        });
        self.index.open = open.collect();
        self.index.producers = producers;
        self.index
    }
}

/// The timestamp of a batch's first record, if known.
fn first_timestamp(batch: &BatchHeader) -> Timestamp {
    use klamm_model::record_batch::TimestampType;
    match batch.timestamp_type() {
        TimestampType::LogAppendTime => batch.max_timestamp(),
        TimestampType::CreateTime if batch.delete_horizon().is_some() => batch.max_timestamp(),
        TimestampType::CreateTime => batch.base_timestamp(),
    }
}

/// The earlier of two timestamps, each of which may be missing.
fn earlier(left: Timestamp, right: Timestamp) -> Timestamp {
    match (left.millis() < 0, right.millis() < 0) {
        (true, _) => right,
        (_, true) => left,
        _ => left.min(right),
    }
}

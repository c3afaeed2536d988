//! The index of an archived object: the `.idx` file beside the `.log` file.
//!
//! It is created from the headers of the batches ([`SegmentIndexBuilder`]), written once, and never
//! changed. The module `codec` describes its format.
//!
//! Positions and timestamps are sparse: a lookup returns the position from which to search. There
//! is a batch at each of these positions.

mod builder;
mod codec;

use std::ops::Range;

use bytes::Bytes;
use klamm_model::{LeaderEpoch, Offset, ProducerId, Timestamp};
use klamm_storage::{AbortedTransaction, EpochEntry};

pub use builder::{BatchOrderError, INTERVAL_BYTES, SegmentIndexBuilder};
pub use codec::SegmentIndexError;

/// The offsets, times and transactions of one archived object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentIndex {
    facts: SegmentFacts,
    /// The positions of batches. The first batch is always included, whatever the interval.
    positions: Vec<PositionEntry>,
    times: Vec<TimeEntry>,
    epochs: Vec<EpochEntry>,
    aborted: Vec<AbortedTransaction>,
    open: Vec<OpenTransaction>,
    producers: Bytes,
}

/// A summary of the batches in an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentFacts {
    /// The first offset.
    pub base: Offset,
    /// The offset after the last one.
    pub end: Offset,
    /// Total size of the batches in bytes.
    pub bytes: u64,
    /// Number of records, according to the batches.
    pub records: u64,
    /// The earliest timestamp of any batch's first record, or [`Timestamp::NONE`]. Other records
    /// may be earlier.
    pub min_timestamp: Timestamp,
    /// The latest timestamp of any batch, or [`Timestamp::NONE`].
    pub max_timestamp: Timestamp,
}

/// The position of a batch.
///
/// The first batch of an object may start before the object does, if its first records were
/// deleted. Its entry then contains the object's first offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PositionEntry {
    /// The first offset of the batch.
    pub offset: Offset,
    /// The position in the object, in bytes.
    pub position: u64,
}

/// An upper limit for the timestamps of all records below an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeEntry {
    /// The latest timestamp of any batch below `offset`.
    pub timestamp: Timestamp,
    /// The first offset of a batch that has a [`PositionEntry`].
    pub offset: Offset,
}

/// A transaction that is still open at the end of the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    /// The producer of the transaction.
    pub producer_id: ProducerId,
    /// The first known record of the transaction, in this object or an earlier one.
    pub first_offset: Offset,
}

/// The aborted transactions found in one or more objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AbortedSearch {
    /// The transactions that overlap the range.
    pub transactions: Vec<AbortedTransaction>,
    /// Whether later objects cannot contain any more of them. Otherwise the next object must be
    /// searched, too, and finally the local log.
    pub is_complete: bool,
}

impl SegmentIndex {
    /// The summary of the batches.
    pub fn facts(&self) -> &SegmentFacts {
        &self.facts
    }

    /// The leader epochs of the batches, each with its first offset in this object, both in
    /// ascending order. The first one starts at the object's first offset.
    pub fn epochs(&self) -> &[EpochEntry] {
        &self.epochs
    }

    /// The leader epochs of the first and the last batch.
    pub fn first_and_last_epoch(&self) -> (LeaderEpoch, LeaderEpoch) {
        let epoch =
            |entry: Option<&EpochEntry>| entry.map_or(LeaderEpoch::UNKNOWN, |entry| entry.epoch);
        (epoch(self.epochs.first()), epoch(self.epochs.last()))
    }

    /// The transactions that are open at the end of the object, sorted by producer id.
    pub fn open_transactions(&self) -> &[OpenTransaction] {
        &self.open
    }

    /// The aborted transactions that overlap the object, in the order of their markers.
    pub fn all_aborted(&self) -> &[AbortedTransaction] {
        &self.aborted
    }

    /// Sorts the aborted transactions of several objects by their markers, and removes duplicates. These
    /// occur because each object lists all transactions that overlap it.
    pub fn each_once(mut aborted: Vec<AbortedTransaction>) -> Vec<AbortedTransaction> {
        aborted.sort_unstable_by_key(|transaction| transaction.last_offset);
        aborted.dedup();
        aborted
    }

    /// The state of all producers at the end of the object, in the format of the log's `.snapshot`
    /// files; may be empty.
    pub fn producers(&self) -> &Bytes {
        &self.producers
    }

    /// The position from which to search for the batch that contains `offset`.
    pub fn position_of(&self, offset: Offset) -> PositionEntry {
        let after = self
            .positions
            .partition_point(|entry| entry.offset <= offset);
        self.positions[after.saturating_sub(1)]
    }

    /// The first entry above `position`, or the end of the object. It limits the size of all
    /// batches that start at or before `position`.
    pub(crate) fn next_entry(&self, position: u64) -> PositionEntry {
        let after = self
            .positions
            .partition_point(|entry| entry.position <= position);
        let end = PositionEntry {
            offset: self.facts.end,
            position: self.facts.bytes,
        };
        self.positions.get(after).copied().unwrap_or(end)
    }

    /// Returns `true` if the record count equals the size of the offset range. This rules out gaps, unless the first
    /// batch starts below the object's base offset.
    pub(crate) fn has_all_records(&self) -> bool {
        let offsets = self.facts.end.since(self.facts.base);
        u64::try_from(offsets) == Ok(self.facts.records)
    }

    /// The position from which to search for the first record with a timestamp of at least
    /// `timestamp`; `None` if no batch has one.
    pub fn position_of_time(&self, timestamp: Timestamp) -> Option<PositionEntry> {
        if self.facts.max_timestamp < timestamp {
            return None;
        }
        let earlier = self
            .times
            .partition_point(|entry| entry.timestamp < timestamp);
        let from = match earlier.checked_sub(1) {
            Some(last) => self.times[last].offset,
            None => self.facts.base,
        };
        Some(self.position_of(from))
    }

    /// The aborted transactions in this object that matter to a reader of `range` (as in Kafka's
    /// `collectAbortedTxns`), in the order of their markers. Others may be in the next objects.
    /// Objects list all that overlap them, so one transaction can be found in several.
    pub fn aborted(&self, range: &Range<Offset>) -> AbortedSearch {
        // A transaction that matters to the range and is aborted after this object is open at its
        // end.
        let is_open = |transaction: &OpenTransaction| transaction.first_offset < range.end;
        let mut found = AbortedSearch {
            transactions: Vec::new(),
            is_complete: range.end <= self.facts.end && !self.open.iter().any(is_open),
        };
        for entry in &self.aborted {
            if entry.last_offset >= range.start && entry.first_offset < range.end {
                found.transactions.push(*entry);
            }
            if entry.last_stable_offset >= range.end {
                found.is_complete = true;
                break;
            }
        }
        found
    }

    /// The approximate memory usage in bytes.
    pub fn memory_bytes(&self) -> usize {
        let lists = size_of_val(&*self.positions)
            + size_of_val(&*self.times)
            + size_of_val(&*self.epochs)
            + size_of_val(&*self.aborted)
            + size_of_val(&*self.open);
        size_of::<Self>() + lists + self.producers.len()
    }
}

#[cfg(test)]
mod tests;

//! Log compaction: keeps only the newest record of each key.
//!
//! The counterpart of Kafka's `Cleaner`, for one log at a time, outside the data plane. A
//! [`Compaction`]
//!
//! 1. reads the batches written since the last compaction and notes the last offset of each key
//!    ([`OffsetMap`]);
//! 2. copies all closed segments before that point, in groups that make full-sized segments again.
//!    It leaves out superseded records, tombstones whose retention has passed, and what aborted
//!    transactions left behind.
//!
//! The log then replaces the originals by each copy ([`Log::begin_swap`](crate::Log::begin_swap)).
//!
//! Offsets, sequence numbers, timestamps and the bytes of unchanged batches stay the same. Two
//! kinds of batches are kept even without records: the last batch of each segment, so that the
//! segment ends at the same offset and damage at its end can be distinguished from compaction; and
//! the last batch of each live producer, because its sequence number is recovered from it.

mod batches;
mod filter;
mod offset_map;
mod output;
mod source;
mod transactions;

use std::collections::{BTreeMap, VecDeque};

use klamm_model::{Offset, ProducerEpoch, ProducerId, RecordBatch, Timestamp};

use crate::DiskError;
use crate::log::{Damage, LogLocation};
use crate::producer_state::AbortedTransaction;
use crate::segment::CleanedCopy;
pub use batches::BatchCompaction;
use filter::{Filter, KeptPart};
use offset_map::OffsetMap;
use output::Output;
pub(crate) use source::Source;
use transactions::CleanedTransactions;

/// Largest batch that is decompressed to filter its records. A larger batch is kept unchanged.
const INFLATED_BYTES_MAX: usize = 256 << 20;

/// Compaction settings (`log.cleaner.*`).
#[derive(Clone, Copy, Debug)]
pub struct CleanerConfig {
    /// `log.cleaner.dedupe.buffer.size`: memory for the offset map of one compaction. While the map
    /// grows, the old and the new one together take up to 1.5 times as much.
    pub dedupe_buffer_bytes: usize,
    /// `log.cleaner.io.buffer.load.factor`, 0 to 1.
    pub load_factor: f64,
    /// `log.cleaner.io.buffer.size`: size of the write buffer.
    pub io_buffer_bytes: usize,
    /// Secret seed for hashing keys, so that nobody can construct two keys with the same hash.
    pub hash_seed: u128,
}

/// Limits the speed of a compaction, and can stop it.
pub trait Pace {
    /// Called after `bytes` have been read or written. May block to limit the rate. `false` stops
    /// the compaction.
    fn moved(&mut self, bytes: u64) -> bool;
}

/// Why a compaction ended early. Nothing is lost: the originals stay until a complete copy replaces
/// them.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CompactionError {
    /// Its [`Pace`] stopped it.
    #[error("compaction was stopped")]
    Stopped,
    /// A segment was removed from the log meanwhile.
    #[error("the log changed during compaction")]
    Gone,
    /// A segment is damaged and cannot be copied.
    #[error("records are damaged file={} position={} first_offset={}", .0.file.display(), .0.position, .0.first_offset)]
    Damaged(Damage),
    /// The disk failed to read records.
    #[error("records cannot be read from the disk: {0}")]
    Unreadable(DiskError),
    /// The disk failed to write the copy.
    #[error("compacted records cannot be written: {0}")]
    Unwritable(DiskError),
}

/// Progress of a compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionStats {
    /// Size of the segments copied so far.
    pub bytes_before: u64,
    /// Size of their copies.
    pub bytes_after: u64,
    /// Records in the copied segments, counting only batches that were decompressed.
    pub records_before: u64,
    /// Records in their copies.
    pub records_after: u64,
}

/// The last record of a live producer. The batch that holds it must be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastRecord {
    /// `None` if the producer has written only markers.
    pub(crate) data_offset: Option<Offset>,
    pub(crate) epoch: ProducerEpoch,
}

/// The part of a log that a compaction works on, as it was when the compaction began.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) place: LogLocation,
    /// All segments to compact, in order.
    pub(crate) sources: Vec<Source>,
    pub(crate) first_dirty: Offset,
    pub(crate) now: Timestamp,
    /// `None` if tombstones and markers are kept.
    pub(crate) delete_retention_ms: Option<i64>,
    pub(crate) segment_bytes: u64,
    pub(crate) segment_index_bytes: u64,
    pub(crate) index_interval_bytes: u32,
    pub(crate) producers: BTreeMap<ProducerId, LastRecord>,
    pub(crate) aborted: Vec<AbortedTransaction>,
}

/// One compaction of one log. Can run on any thread.
#[derive(Debug)]
pub struct Compaction {
    plan: Plan,
    io_buffer_bytes: usize,
    map: OffsetMap,
    /// `None` until the keys are mapped.
    groups: Option<VecDeque<Vec<Source>>>,
    transactions: CleanedTransactions,
    stats: CompactionStats,
}

/// A durable copy of a group of segments, under temporary names.
#[derive(Debug)]
#[must_use = "the copy uses disk space until the log installs or discards it"]
pub struct CleanedGroup {
    pub(crate) sources: Vec<Source>,
    pub(crate) copy: CleanedCopy,
}

impl CleanedGroup {
    pub(crate) fn base_offset(&self) -> Offset {
        self.sources[0].base_offset
    }

    pub(crate) fn end_offset(&self) -> Offset {
        self.sources[self.sources.len() - 1].end_offset
    }
}

impl Compaction {
    pub(crate) fn new(plan: Plan, config: &CleanerConfig) -> Self {
        let transactions = CleanedTransactions::new(plan.aborted.clone());
        Self {
            plan,
            io_buffer_bytes: config.io_buffer_bytes,
            map: OffsetMap::new(
                config.dedupe_buffer_bytes,
                config.load_factor,
                config.hash_seed,
            ),
            groups: None,
            transactions,
            stats: CompactionStats::default(),
        }
    }

    /// Copies the next group of segments; `None` when all groups are done. Skips groups in which
    /// compaction would change nothing.
    pub fn next_group(
        &mut self,
        pace: &mut dyn Pace,
    ) -> Result<Option<CleanedGroup>, CompactionError> {
        if self.groups.is_none() {
            self.map_keys(pace)?;
            self.groups = Some(self.group_sources());
        }
        while let Some(group) = self.groups.as_mut().and_then(VecDeque::pop_front) {
            let copied = self.copy(&group, pace);
            match copied {
                Ok(Some(copy)) => {
                    return Ok(Some(CleanedGroup {
                        sources: group,
                        copy,
                    }));
                }
                Ok(None) => self.plan.place.remove_cleaned(group[0].base_offset),
                Err(error) => {
                    self.plan.place.remove_cleaned(group[0].base_offset);
                    return Err(error);
                }
            }
        }
        Ok(None)
    }

    /// Removes a copy that is not going to replace the originals.
    pub fn discard(&self, group: CleanedGroup) {
        self.plan.place.remove_cleaned(group.base_offset());
    }

    /// The end of the compacted part of the log. Valid once [`next_group`](Self::next_group) has
    /// returned `None`.
    pub fn cleaned_to(&self) -> Offset {
        self.map.end_offset().max(self.plan.first_dirty)
    }

    /// Progress so far.
    pub fn stats(&self) -> CompactionStats {
        self.stats
    }

    /// Maps the keys of the uncompacted part, until the map is full.
    fn map_keys(&mut self, pace: &mut dyn Pace) -> Result<(), CompactionError> {
        let first_dirty = self.plan.first_dirty;
        let mut transactions = CleanedTransactions::new(self.plan.aborted.clone());
        for source in &self.plan.sources {
            if source.end_offset <= first_dirty || self.map.is_full() {
                continue;
            }
            let map = &mut self.map;
            source.walk(&self.plan.place, |batch| {
                throttle(pace, batch.size_bytes() as u64)?;
                map_batch(map, &mut transactions, batch, first_dirty);
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Groups neighbouring segments whose combined size fits into one segment (Kafka's
    /// `Cleaner.groupSegmentsBySize`).
    fn group_sources(&self) -> VecDeque<Vec<Source>> {
        let end = self.map.end_offset();
        let mut groups: VecDeque<Vec<Source>> = VecDeque::new();
        for source in &self.plan.sources {
            if source.base_offset >= end {
                break;
            }
            match groups.back_mut() {
                Some(group) if self.fits(group, source) => group.push(source.clone()),
                _ => groups.push_back(vec![source.clone()]),
            }
        }
        groups
    }

    fn fits(&self, group: &[Source], next: &Source) -> bool {
        let total =
            |size_of: fn(&Source) -> u64| group.iter().map(size_of).sum::<u64>() + size_of(next);
        total(|source| source.length) <= self.plan.segment_bytes
            && total(|source| source.index_bytes) <= self.plan.segment_index_bytes
            && next.end_offset.since(group[0].base_offset) <= i64::from(i32::MAX)
    }

    /// Copies the records to keep of a group; `None` if that is all of them.
    fn copy(
        &mut self,
        group: &[Source],
        pace: &mut dyn Pace,
    ) -> Result<Option<CleanedCopy>, CompactionError> {
        let plan = &self.plan;
        let mut output = Output::create(plan, group, self.io_buffer_bytes)?;
        let end = group[group.len() - 1].end_offset;
        let filter = Filter {
            map: &self.map,
            producers: &plan.producers,
            now: plan.now,
            delete_retention_ms: plan.delete_retention_ms,
        };
        let mut changed = group.len() > 1;
        let mut stats = self.stats;
        for source in group {
            let transactions = &mut self.transactions;
            source.walk(&plan.place, |batch| {
                throttle(pace, batch.size_bytes() as u64)?;
                let can_discard = transactions.observe(batch);
                let is_last = batch.next_offset() == end;
                stats.records_before += batch.header().record_count().max(0).unsigned_abs() as u64;
                match filter.filter(batch, can_discard, is_last) {
                    KeptPart::Nothing => changed = true,
                    KeptPart::Whole => output.append(batch)?,
                    KeptPart::Changed(less) => {
                        changed = true;
                        output.append(&less)?;
                    }
                }
                output.note_aborted(transactions.take_kept())
            })?;
            stats.bytes_before += source.length;
        }
        stats.bytes_after += output.length();
        stats.records_after += output.records();
        self.stats = stats;
        if !changed {
            return Ok(None);
        }
        throttle(pace, output.length())?;
        output.finish().map(Some)
    }
}

/// Adds the keys of a batch from `first_dirty` on, unless it is aborted.
fn map_batch(
    map: &mut OffsetMap,
    transactions: &mut CleanedTransactions,
    batch: &RecordBatch,
    first_dirty: Offset,
) {
    match transactions.observe(batch) || batch.header().is_control() {
        true => map.skip_to(batch.last_offset()),
        false => map.add_keys(batch, first_dirty, INFLATED_BYTES_MAX),
    }
}

fn throttle(pace: &mut dyn Pace, bytes: u64) -> Result<(), CompactionError> {
    match pace.moved(bytes) {
        true => Ok(()),
        false => Err(CompactionError::Stopped),
    }
}

#[cfg(test)]
pub(crate) mod tests;

//! The state of a partition's idempotent and transactional producers.
//!
//! For each producer id it contains the epoch, the last [`BATCHES_KEPT`] batches (so that a retry
//! is answered with the offsets of the original), and the open transaction, if any. Every append
//! updates it. At start it is rebuilt from a snapshot file and the log after it. Kafka's
//! counterparts are `ProducerStateManager` and `ProducerAppendInfo`.
//!
//! Checking and recording are separate steps: [`StagedProducers`] decides about batches that are
//! not in the log yet, and [`ProducerState::record`] adds one that is.

mod check;
mod ended;
mod entry;
mod refused;
mod snapshot;
mod staged;

use std::collections::BTreeMap;

use klamm_model::record_batch::AbortedRange;
use klamm_model::record_batch::{BatchHeader, Marker};
use klamm_model::{Offset, ProducerId, RecordBatch, Timestamp};

pub use check::{MarkerCheck, MarkerEpoch, ProducerCheck, ProducerRefusal};
use ended::EndedTransactions;
pub use entry::{BatchRange, ProducerEntry};
use refused::RefusedBatches;
pub(crate) use snapshot::{HEADER_BYTES as SNAPSHOT_HEADER_BYTES, decode, encode, stated_checksum};
pub use staged::StagedProducers;

/// Number of batches remembered per producer, and so the most that one may have in flight.
const BATCHES_KEPT: usize = 5;

/// The state of all producers of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerState {
    entries: BTreeMap<ProducerId, ProducerEntry>,
    /// First offset of each open transaction.
    ongoing: BTreeMap<Offset, ProducerId>,
    /// Ended transactions whose markers are not committed yet.
    ended: EndedTransactions,
    /// Only in memory.
    refused: RefusedBatches,
}

/// An aborted transaction, which readers of committed records have to skip; a row of `.txnindex`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The transaction's producer.
    pub producer_id: ProducerId,
    /// Offset of its first record.
    pub first_offset: Offset,
    /// Offset of its marker.
    pub last_offset: Offset,
    /// The last stable offset when the marker was appended.
    pub last_stable_offset: Offset,
}

impl AbortedTransaction {
    /// The producer and the offsets, which identify the transaction's batches.
    pub fn range(&self) -> AbortedRange {
        AbortedRange {
            producer_id: self.producer_id,
            first_offset: self.first_offset,
            last_offset: self.last_offset,
        }
    }
}

impl ProducerState {
    /// The state of a producer.
    pub fn get(&self, producer_id: ProducerId) -> Option<&ProducerEntry> {
        self.entries.get(&producer_id)
    }

    /// All producers, by id.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (ProducerId, &ProducerEntry)> {
        self.entries.iter().map(|(id, entry)| (*id, entry))
    }

    /// Number of known producers.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether no producer is known.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The transactions without a marker: their first offsets and their producers.
    pub fn open_transactions(&self) -> impl Iterator<Item = (Offset, ProducerId)> {
        self.ongoing.iter().map(|(first, id)| (*first, *id))
    }

    /// Adds a batch that is in the log. If it aborts a transaction, returns that transaction for
    /// the `.txnindex`.
    pub fn record(&mut self, batch: &RecordBatch) -> Option<AbortedTransaction> {
        let header = batch.header();
        if header.producer_id().0 < 0 {
            return None;
        }
        self.refused.remove(header.producer_id());
        if header.is_control() {
            return self.end_transaction(batch);
        }
        let entry = self.entries.entry(header.producer_id()).or_default();
        let began = entry.append(header);
        if began {
            self.ongoing
                .insert(header.base_offset(), header.producer_id());
        }
        None
    }

    /// Notes a batch that was refused and will be sent again. If its producer is unknown, the batches
    /// behind it are refused until then.
    pub fn note_refused(&mut self, header: &BatchHeader, now: Timestamp) {
        let producer_id = header.producer_id();
        if producer_id.0 >= 0 && header.base_sequence() >= 0 && self.get(producer_id).is_none() {
            self.refused.add(header, now);
        }
    }

    /// Whether a batch that another cluster will append may overtake a refused one. That is not certain: another
    /// broker may have passed the refused batch on, and this log may lag for hours. So old refusals do not count.
    pub fn may_overtake_refused(&self, header: &BatchHeader, arrived_at: Timestamp) -> bool {
        self.refused.follows_recent(header, arrived_at)
    }

    /// Notes that another cluster has appended a batch of this producer, and checks its later ones.
    pub fn note_accepted(&mut self, producer_id: ProducerId) {
        self.refused.remove(producer_id);
    }

    /// Forgets the batches below `end` of the producers whose ids are below `ids_end`. Those batches were
    /// copied from another cluster, where the same ids belong to other producers.
    pub fn forget_copied(&mut self, ids_end: ProducerId, end: Offset) {
        self.entries
            .retain(|id, entry| *id >= ids_end || entry.forget_before(end));
    }

    fn end_transaction(&mut self, batch: &RecordBatch) -> Option<AbortedTransaction> {
        let marker = Marker::read(batch)?;
        let header = batch.header();
        let entry = self.entries.entry(header.producer_id()).or_default();
        let first_offset = entry.end_transaction(header, marker)?;
        self.ongoing.remove(&first_offset);
        self.ended.push(first_offset, header.base_offset());
        let last_stable_offset = match self.ongoing.keys().next() {
            Some(first) => *first,
            None => header.base_offset().plus(1),
        };
        marker.aborts.then_some(AbortedTransaction {
            producer_id: header.producer_id(),
            first_offset,
            last_offset: header.base_offset(),
            last_stable_offset,
        })
    }

    /// The start of the oldest transaction that is open, or whose marker is not below `bound`.
    /// Readers of committed records must not reach it if `bound` is the high watermark. Below the
    /// commit offset, the result of all transactions before it is final.
    pub fn first_unstable_offset(&self, bound: Offset) -> Option<Offset> {
        let open = self.ongoing.keys().next().copied();
        let undecided = self.ended.first_undecided(bound);
        open.into_iter().chain(undecided).min()
    }

    /// Forgets ended transactions whose markers are committed.
    pub fn committed(&mut self, commit_offset: Offset) {
        self.ended.forget_below(commit_offset);
    }

    /// Forgets producers that have been idle for `expiration_ms` (`producer.id.expiration.ms`),
    /// unless they have an open transaction. Returns their number.
    pub fn expire(&mut self, now: Timestamp, expiration_ms: i64) -> usize {
        self.refused.expire(now, expiration_ms);
        let before = self.entries.len();
        self.entries.retain(|_, entry| {
            entry.transaction_start().is_some()
                || now.millis().saturating_sub(entry.last_timestamp().millis()) < expiration_ms
        });
        before - self.entries.len()
    }

    /// Adds a producer from a snapshot.
    pub(crate) fn restore(&mut self, producer_id: ProducerId, entry: ProducerEntry) {
        if let Some(first) = entry.transaction_start() {
            self.ongoing.insert(first, producer_id);
        }
        self.entries.insert(producer_id, entry);
    }

    /// Adds an older batch to a producer restored from a snapshot, which contains only the last
    /// one.
    pub(crate) fn prefill(&mut self, header: &BatchHeader) {
        if let Some(entry) = self.entries.get_mut(&header.producer_id()) {
            entry.prefill(header);
        }
    }
}

#[cfg(test)]
mod tests;

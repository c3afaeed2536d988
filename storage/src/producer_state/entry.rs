//! The state of one producer.

use std::collections::VecDeque;
use std::sync::Arc;

use klamm_model::record_batch::{BatchHeader, Marker};
use klamm_model::{LeaderEpoch, Offset, ProducerEpoch, Timestamp};

use super::BATCHES_KEPT;

/// The sequence number that means "none".
const NO_SEQUENCE: i32 = -1;

/// How many offsets later a batch of the previous leader is forgotten: well before its sequence numbers repeat.
const INHERITED_OFFSETS: i64 = 1 << 30;

/// Sequence numbers and offsets of a producer's batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchRange {
    /// Sequence number of the batch's last record.
    pub last_sequence: i32,
    /// Offset of the batch's last record.
    pub last_offset: Offset,
    /// Number of records in the batch, minus one.
    pub offset_delta: i32,
    /// The batch's largest timestamp; with log append time, the broker's clock.
    pub timestamp: Timestamp,
}

impl BatchRange {
    fn of(header: &BatchHeader) -> Self {
        Self {
            last_sequence: header.last_sequence(),
            last_offset: header.last_offset(),
            offset_delta: header.last_offset_delta(),
            timestamp: header.max_timestamp(),
        }
    }

    /// Offset of the batch's first record.
    pub fn base_offset(&self) -> Offset {
        // For a compacted batch, or one from a foreign snapshot, the delta may be too large.
        Offset::checked(self.last_offset.get() - i64::from(self.offset_delta))
            .unwrap_or(Offset::ZERO)
    }

    /// Sequence number of the batch's first record. Numbers wrap from `i32::MAX` to 0.
    pub fn base_sequence(&self) -> i32 {
        let first = i64::from(self.last_sequence) - i64::from(self.offset_delta);
        (first & i64::from(i32::MAX)) as i32
    }
}

/// The state of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerEntry {
    epoch: ProducerEpoch,
    /// The last batches of `epoch`, oldest first.
    batches: VecDeque<BatchRange>,
    /// The leader epoch of the last batch.
    leader_epoch: LeaderEpoch,
    /// The last batches of the previous leader. A producer limits the requests of each connection, so it
    /// can write any number of batches to the new leader before it learns that it has to repeat these.
    inherited: Option<Arc<[BatchRange]>>,
    /// -1 if no transaction has ended yet.
    coordinator_epoch: i32,
    last_timestamp: Timestamp,
    transaction_start: Option<Offset>,
}

impl Default for ProducerEntry {
    fn default() -> Self {
        Self {
            epoch: ProducerEpoch::NONE,
            batches: VecDeque::new(),
            leader_epoch: LeaderEpoch::UNKNOWN,
            inherited: None,
            coordinator_epoch: -1,
            last_timestamp: Timestamp::NONE,
            transaction_start: None,
        }
    }
}

impl ProducerEntry {
    /// A producer from a snapshot.
    pub(super) fn restored(
        epoch: ProducerEpoch,
        last: Option<BatchRange>,
        coordinator_epoch: i32,
        last_timestamp: Timestamp,
        transaction_start: Option<Offset>,
    ) -> Self {
        Self {
            epoch,
            batches: last.into_iter().collect(),
            coordinator_epoch,
            last_timestamp,
            transaction_start,
            ..Self::default()
        }
    }

    /// The producer's newest epoch.
    pub fn epoch(&self) -> ProducerEpoch {
        self.epoch
    }

    /// Sequence number of the producer's last record, or -1.
    pub fn last_sequence(&self) -> i32 {
        self.batches
            .back()
            .map_or(NO_SEQUENCE, |batch| batch.last_sequence)
    }

    /// The producer's last batch in this epoch.
    pub fn last_batch(&self) -> Option<&BatchRange> {
        self.batches.back()
    }

    /// Timestamp of the producer's last batch.
    pub fn last_timestamp(&self) -> Timestamp {
        self.last_timestamp
    }

    /// Epoch of the coordinator that ended the producer's last transaction, or -1.
    pub fn coordinator_epoch(&self) -> i32 {
        self.coordinator_epoch
    }

    /// First offset of the producer's open transaction.
    pub fn transaction_start(&self) -> Option<Offset> {
        self.transaction_start
    }

    /// The remembered batch with the same sequence numbers.
    pub(super) fn find(&self, header: &BatchHeader) -> Option<BatchRange> {
        if header.producer_epoch() != self.epoch || header.base_sequence() < 0 {
            return None;
        }
        let first = header.base_sequence();
        let last = header.last_sequence();
        let is_same =
            |batch: &&BatchRange| batch.last_sequence == last && batch.base_sequence() == first;
        let inherited = || {
            let found = self.inherited.as_ref()?.iter().find(is_same)?;
            let age = self.batches.back()?.last_offset.get() - found.last_offset.get();
            (age < INHERITED_OFFSETS).then_some(found)
        };
        self.batches
            .iter()
            .find(is_same)
            .or_else(inherited)
            .copied()
    }

    /// Whether a batch of this or a later epoch is the next one in sequence.
    pub(super) fn continues_with(&self, header: &BatchHeader) -> bool {
        let first = header.base_sequence();
        if header.producer_epoch() != self.epoch {
            return first == 0 || self.epoch == ProducerEpoch::NONE;
        }
        let last = self.last_sequence();
        i64::from(first) == i64::from(last) + 1 || (first == 0 && last == i32::MAX)
    }

    /// Adds a batch that is in the log. Returns whether it began a transaction.
    pub(super) fn append(&mut self, header: &BatchHeader) -> bool {
        self.adopt_epoch(header.producer_epoch());
        if header.leader_epoch() != self.leader_epoch {
            self.leader_epoch = header.leader_epoch();
            let has_batches = !self.batches.is_empty();
            self.inherited = has_batches.then(|| self.batches.iter().copied().collect());
        }
        if self.batches.len() == BATCHES_KEPT {
            self.batches.pop_front();
        }
        self.batches.push_back(BatchRange::of(header));
        self.last_timestamp = header.max_timestamp();
        let begins = header.is_transactional() && self.transaction_start.is_none();
        if begins {
            self.transaction_start = Some(header.base_offset());
        }
        begins
    }

    /// Ends the open transaction. Returns its first offset.
    pub(super) fn end_transaction(
        &mut self,
        header: &BatchHeader,
        marker: Marker,
    ) -> Option<Offset> {
        self.adopt_epoch(header.producer_epoch());
        self.coordinator_epoch = marker.coordinator_epoch;
        self.last_timestamp = header.max_timestamp();
        self.transaction_start.take()
    }

    /// Forgets what happened below `end`. Returns whether anything is left.
    pub(super) fn forget_before(&mut self, end: Offset) -> bool {
        self.batches.retain(|batch| batch.last_offset >= end);
        self.inherited
            .take_if(|inherited| inherited.iter().any(|batch| batch.last_offset < end));
        // The offset of its marker is not known.
        self.coordinator_epoch = -1;
        !self.batches.is_empty() || self.transaction_start.is_some()
    }

    fn adopt_epoch(&mut self, epoch: ProducerEpoch) {
        if epoch != self.epoch {
            self.epoch = epoch;
            self.batches.clear();
            self.inherited = None;
        }
    }

    /// Inserts a batch before the last one. Called with batches in log order.
    pub(super) fn prefill(&mut self, header: &BatchHeader) {
        if header.producer_epoch() != self.epoch || header.is_control() {
            return;
        }
        let Some(last) = self.batches.back().copied() else {
            return;
        };
        if header.last_offset() >= last.last_offset {
            return;
        }
        self.batches.pop_back();
        if self.batches.len() == BATCHES_KEPT - 1 {
            self.batches.pop_front();
        }
        self.batches.push_back(BatchRange::of(header));
        self.batches.push_back(last);
    }
}

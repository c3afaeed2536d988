//! The records of one partition. One batch is in flight at a time, and later records wait for the
//! next, so a slower log gets larger batches.
//!
//! Invariants:
//! - A [`Stamp`] is never used for two different batches. The log would treat the second as a duplicate, and
//!   acknowledge it without writing it.
//! - A record that may be in the log is never sent with another stamp. The log would write it again.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use klamm_model::{
    BrokerId, Instant, Offset, PartitionIndex, ProducerEpoch, ProducerId, Timestamp,
};
use klamm_protocol::ErrorCode;

use super::RETRY_PAUSE;
use crate::record::batch_of;
use crate::{Position, ProduceError, Record, Stamp};

/// Below the default of `max.message.bytes`. A larger record gets a batch of its own.
const BATCH_BYTES_MAX: usize = 1_000_000;

/// The tokens of records, each with the outcome of its record.
pub(crate) type Outcomes<T> = Vec<(T, Result<Position, ProduceError>)>;

/// A successful write of a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Append {
    pub(crate) base_offset: Offset,
    /// The time of the append, if the topic has `LogAppendTime`.
    pub(crate) time: Option<Timestamp>,
}

/// A failed attempt to write a batch: the leader has refused it, or has not responded.
#[derive(Clone, Debug)]
pub(crate) struct Rejection {
    pub(crate) error: ProduceError,
    /// The leader's error message for each invalid record, by its index in the batch.
    pub(crate) invalid_records: BTreeMap<usize, String>,
}

pub(super) struct Entry<T> {
    pub(super) record: Record,
    pub(super) token: T,
    pub(super) deadline: Instant,
}

pub(super) struct Queue<T> {
    pub(super) leader: Option<BrokerId>,
    waiting: VecDeque<Entry<T>>,
    batch: Option<Batch<T>>,
    /// The stamp for the next batch. Sealing a batch takes it, and only an acknowledgement sets it again. So the
    /// batch after a failed one starts a new epoch.
    stamp: Option<Stamp>,
    /// Limits the records per batch while a refused batch is bisected. The limit ends when the queue is empty.
    records_max: usize,
    /// How many records remain of a batch whose invalid ones were removed. No newer record joins them, or a sender
    /// that keeps sending invalid records would spoil every batch.
    remainder: Option<usize>,
    retry_at: Instant,
}

/// A batch that has been sent at least once. Retries send the same bytes.
struct Batch<T> {
    entries: Vec<Entry<T>>,
    bytes: Bytes,
    /// The stamp for the following batch, if this one is acknowledged.
    next_stamp: Stamp,
    is_in_flight: bool,
    /// The last failure of an attempt that may have reached the log.
    ambiguous_error: Option<ProduceError>,
}

/// Hands out each epoch of a producer id once, across all partitions.
#[derive(Default)]
pub(super) struct EpochAllocator {
    /// The first stamp of the next epoch; `None` if a new producer id is needed.
    next: Option<Stamp>,
    /// No new batch gets a producer id below this one.
    id_min: i64,
}

impl EpochAllocator {
    pub(super) fn use_id(&mut self, id: ProducerId) {
        self.next = Some(Stamp {
            id,
            epoch: ProducerEpoch(0),
            sequence: 0,
        });
    }

    pub(super) fn give_up_ids_below(&mut self, end: ProducerId) {
        // Only the id in use is given up. A broker that hands out another low one must not stop all writes.
        if let Some(stamp) = self.next.take_if(|stamp| stamp.id.0 < end.0) {
            self.id_min = stamp.id.0 + 1;
        }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.next.is_none()
    }

    fn allocate(&mut self) -> Option<Stamp> {
        let stamp = self.next?;
        let epoch = ProducerEpoch(stamp.epoch.0 + 1);
        self.next = (epoch.0 < i16::MAX).then_some(Stamp { epoch, ..stamp });
        Some(stamp)
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self {
            leader: None,
            waiting: VecDeque::new(),
            batch: None,
            stamp: None,
            records_max: usize::MAX,
            remainder: None,
            retry_at: Instant::START,
        }
    }
}

impl<T> Queue<T> {
    pub(super) fn push(&mut self, entry: Entry<T>) {
        self.waiting.push_back(entry);
    }

    pub(super) fn has_records(&self) -> bool {
        self.batch.is_some() || !self.waiting.is_empty()
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        match &self.batch {
            Some(batch) => !batch.is_in_flight && self.retry_at <= now,
            None => !self.waiting.is_empty(),
        }
    }

    /// Returns the batch to send, and marks it as in flight. The queue must be [due](Self::is_due). Returns `None`
    /// if the queue has to wait for a producer id.
    pub(super) fn send(&mut self, epochs: &mut EpochAllocator) -> Option<Bytes> {
        if self.batch.is_none() {
            let continued = self.stamp.take();
            let continued = continued.filter(|stamp| stamp.id.0 >= epochs.id_min);
            let stamp = continued.or_else(|| epochs.allocate())?;
            self.batch = Some(self.seal(stamp));
        }
        let batch = self.batch.as_mut()?;
        assert!(!batch.is_in_flight, "a partition has one batch in flight");
        batch.is_in_flight = true;
        Some(batch.bytes.clone())
    }

    /// Encodes the oldest waiting records as a batch.
    fn seal(&mut self, stamp: Stamp) -> Batch<T> {
        let mut bytes = 0;
        let fitting = self
            .waiting
            .iter()
            .take(self.remainder.take().unwrap_or(self.records_max))
            .take_while(|entry| {
                bytes += entry.record.size_bytes();
                bytes <= BATCH_BYTES_MAX
            });
        let count = fitting.count().max(1);
        let entries: Vec<_> = self.waiting.drain(..count).collect();
        // As in Kafka, sequences wrap from `i32::MAX` to 0.
        let sequence = stamp.sequence.wrapping_add(count as i32) & i32::MAX;
        Batch {
            bytes: batch_of(entries.iter().map(|entry| &entry.record), stamp),
            entries,
            next_stamp: Stamp { sequence, ..stamp },
            is_in_flight: false,
            ambiguous_error: None,
        }
    }

    pub(super) fn on_acknowledged(
        &mut self,
        partition: PartitionIndex,
        append: Append,
        outcomes: &mut Outcomes<T>,
    ) {
        let batch = self.batch.take().expect("a batch in flight is kept");
        self.stamp = Some(batch.next_stamp);
        if self.waiting.is_empty() {
            self.records_max = usize::MAX;
            self.waiting.shrink_to(batch.entries.len());
        }
        for (entry, offset) in batch.entries.into_iter().zip(append.base_offset.get()..) {
            let position = Position {
                partition,
                offset: Offset::new(offset),
                timestamp: append.time.unwrap_or(entry.record.timestamp),
            };
            outcomes.push((entry.token, Ok(position)));
        }
    }

    /// Handles a failed attempt. A batch mixes the records of many senders, so as far as possible only the records
    /// that have caused the error fail.
    pub(super) fn on_rejected(
        &mut self,
        now: Instant,
        rejection: Rejection,
        outcomes: &mut Outcomes<T>,
    ) {
        use ErrorCode as E;
        let Rejection {
            error,
            mut invalid_records,
        } = rejection;
        let mut batch = self.batch.take().expect("a batch in flight is kept");
        let count = batch.entries.len();
        invalid_records.retain(|index, _| *index < count);
        // A leader that names records has not written the batch. If it cannot check their schema ids, they fail with
        // its retriable error, so that the others need not wait.
        if error.code.is_retriable()
            && (invalid_records.is_empty() || batch.ambiguous_error.is_some())
        {
            // Retry with the same stamp. The batch may be in the log: even a broker that has lost its leadership
            // may have replicated it first.
            batch.is_in_flight = false;
            batch.ambiguous_error = Some(error);
            self.batch = Some(batch);
            // Forgetting the leader makes the accumulator request metadata.
            self.leader = None;
            self.retry_at = now + RETRY_PAUSE;
            return;
        }
        match error.code {
            // An earlier attempt may have succeeded. With another stamp, the records could be written twice.
            _ if batch.ambiguous_error.is_some() => {
                return batch.fail_after_retry(&error, &invalid_records, outcomes);
            }
            // The leader has named the invalid records. The others get a new batch.
            _ if !invalid_records.is_empty() => {
                self.remainder = Some(count - invalid_records.len()).filter(|count| *count > 0);
            }
            // The log has lost earlier batches. A new epoch starts again at sequence 0.
            E::OutOfOrderSequenceNumber | E::UnknownProducerId | E::InvalidProducerEpoch => {}
            // The leader has not said which record is at fault. Halve the batches until that record is alone.
            E::MessageTooLarge | E::RecordListTooLarge | E::InvalidRecord | E::InvalidTimestamp
                if count > 1 =>
            {
                self.records_max = count / 2;
            }
            _ => return batch.fail(&error, outcomes),
        }
        // Put the records back at the front of the queue, the last one first, so that they keep their order.
        for (index, entry) in batch.entries.into_iter().enumerate().rev() {
            match invalid_records.get(&index) {
                Some(record_error) => outcomes.push((
                    entry.token,
                    Err(ProduceError::new(error.code, Some(record_error))),
                )),
                None => self.waiting.push_front(entry),
            }
        }
    }

    /// Fails the records that have timed out. A batch in flight gets its outcome from its response.
    pub(super) fn expire(&mut self, now: Instant, outcomes: &mut Outcomes<T>) {
        let is_late =
            |batch: &mut Batch<T>| !batch.is_in_flight && batch.entries[0].deadline <= now;
        if let Some(batch) = self.batch.take_if(is_late) {
            let error = batch
                .ambiguous_error
                .clone()
                .expect("only a failed batch waits");
            batch.fail(&error, outcomes);
        }
        while let Some(entry) = self.waiting.pop_front_if(|entry| entry.deadline <= now) {
            let message =
                "the partition has taken no records for too long: see `klamm cluster status`";
            let error = ProduceError::new(ErrorCode::RequestTimedOut, Some(message));
            outcomes.push((entry.token, Err(error)));
        }
    }

    /// Fails all records that are not in flight.
    pub(super) fn fail_unsent(&mut self, error: &ProduceError, outcomes: &mut Outcomes<T>) {
        if let Some(batch) = self.batch.take_if(|batch| !batch.is_in_flight) {
            batch.fail(error, outcomes);
        }
        let waiting = self.waiting.drain(..);
        outcomes.extend(waiting.map(|entry| (entry.token, Err(error.clone()))));
    }
}

impl<T> Batch<T> {
    /// Fails a batch that may be in the log. If the leader has named the invalid records, the others get the earlier,
    /// retriable error: their senders would drop them after a permanent one.
    fn fail_after_retry(
        self,
        error: &ProduceError,
        invalid_records: &BTreeMap<usize, String>,
        outcomes: &mut Outcomes<T>,
    ) {
        let earlier_error = self.ambiguous_error.expect("the batch was retried");
        for (index, entry) in self.entries.into_iter().enumerate() {
            let mut error = match invalid_records.get(&index) {
                Some(reason) => ProduceError::new(error.code, Some(reason)),
                None if invalid_records.is_empty() => error.clone(),
                None => earlier_error.clone(),
            };
            error.may_be_written = true;
            outcomes.push((entry.token, Err(error)));
        }
    }

    fn fail(self, error: &ProduceError, outcomes: &mut Outcomes<T>) {
        let error = ProduceError {
            may_be_written: self.ambiguous_error.is_some(),
            ..error.clone()
        };
        let entries = self.entries.into_iter();
        outcomes.extend(entries.map(|entry| (entry.token, Err(error.clone()))));
    }
}

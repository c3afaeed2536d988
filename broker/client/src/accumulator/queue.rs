//! The records of one partition. One batch is in flight at a time, and later records wait for the
//! next, so a slower log gets larger batches.
//!
//! Invariant: a [`Stamp`] is never used for two different batches. The log would take the second
//! for a repetition, and acknowledge it without writing it.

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

/// A batch is in the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Append {
    pub(crate) base_offset: Offset,
    /// The time of the append, if the topic uses it.
    pub(crate) time: Option<Timestamp>,
}

/// A batch was refused, or got no response.
#[derive(Clone, Debug)]
pub(crate) struct Rejection {
    pub(crate) error: ProduceError,
    /// The indexes of invalid records, each with what is wrong.
    pub(crate) culprits: BTreeMap<usize, String>,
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
    /// For the next batch; `None` after a batch that was not acknowledged.
    stamp: Option<Stamp>,
    /// Limits batches after one was refused as a whole, until the queue is empty.
    records_max: usize,
    retry_at: Instant,
}

/// A batch that has been sent. It is repeated unchanged.
struct Batch<T> {
    entries: Vec<Entry<T>>,
    bytes: Bytes,
    /// For the batch after it.
    next: Stamp,
    is_in_flight: bool,
    /// The last failure of an attempt that may have reached the log.
    doubt: Option<ProduceError>,
}

/// Hands out each epoch of a producer id once.
#[derive(Default)]
pub(super) struct Stamps(Option<(ProducerId, i16)>);

impl Stamps {
    pub(super) fn of(id: ProducerId) -> Self {
        Self(Some((id, 0)))
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.0.is_none()
    }

    fn next(&mut self) -> Option<Stamp> {
        let (id, epoch) = self.0?;
        self.0 = (epoch < i16::MAX - 1).then_some((id, epoch + 1));
        Some(Stamp {
            id,
            epoch: ProducerEpoch(epoch),
            sequence: 0,
        })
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

    /// The batch of a queue that is due; `None` if it has to wait for a producer id.
    pub(super) fn send(&mut self, stamps: &mut Stamps) -> Option<Bytes> {
        if self.batch.is_none() {
            let stamp = self.stamp.take().or_else(|| stamps.next())?;
            self.batch = Some(self.seal(stamp));
        }
        let batch = self.batch.as_mut()?;
        batch.is_in_flight = true;
        Some(batch.bytes.clone())
    }

    fn seal(&mut self, stamp: Stamp) -> Batch<T> {
        let mut bytes = 0;
        let fitting = self
            .waiting
            .iter()
            .take(self.records_max)
            .take_while(|entry| {
                bytes += entry.record.size_bytes();
                bytes <= BATCH_BYTES_MAX
            });
        let count = fitting.count().max(1);
        let entries: Vec<_> = self.waiting.drain(..count).collect();
        // Sequences continue with 0 after the largest.
        let sequence = stamp.sequence.wrapping_add(count as i32) & i32::MAX;
        Batch {
            bytes: batch_of(entries.iter().map(|entry| &entry.record), stamp),
            entries,
            next: Stamp { sequence, ..stamp },
            is_in_flight: false,
            doubt: None,
        }
    }

    pub(super) fn acknowledged(
        &mut self,
        partition: PartitionIndex,
        append: Append,
        outcomes: &mut Outcomes<T>,
    ) {
        let batch = self.batch.take().expect("it was sent");
        self.stamp = Some(batch.next);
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

    /// Keeps the batch for another attempt, or fails only those records that are to blame: the others
    /// come from other senders.
    pub(super) fn rejected(
        &mut self,
        now: Instant,
        rejection: Rejection,
        outcomes: &mut Outcomes<T>,
    ) {
        use ErrorCode as E;
        let Rejection {
            error,
            mut culprits,
        } = rejection;
        let mut batch = self.batch.take().expect("it was sent");
        if error.code.is_retriable() {
            // Even a broker that no longer leads may have passed the batch on.
            (batch.is_in_flight, batch.doubt) = (false, Some(error));
            (self.batch, self.leader, self.retry_at) = (Some(batch), None, now + RETRY_PAUSE);
            return;
        }
        let count = batch.entries.len();
        culprits.retain(|index, _| *index < count);
        match error.code {
            // With another stamp, its records could be written twice.
            _ if batch.doubt.is_some() => return batch.fail(&error, outcomes),
            _ if !culprits.is_empty() => {}
            // The log has lost earlier batches.
            E::OutOfOrderSequenceNumber | E::UnknownProducerId | E::InvalidProducerEpoch => {}
            E::MessageTooLarge | E::RecordListTooLarge | E::InvalidRecord | E::InvalidTimestamp
                if count > 1 =>
            {
                self.records_max = count / 2;
            }
            _ => return batch.fail(&error, outcomes),
        }
        for (index, entry) in batch.entries.into_iter().enumerate().rev() {
            match culprits.get(&index) {
                Some(fault) => {
                    outcomes.push((entry.token, Err(ProduceError::new(error.code, Some(fault)))))
                }
                None => self.waiting.push_front(entry),
            }
        }
    }

    /// Fails the records whose time is over.
    pub(super) fn expire(&mut self, now: Instant, outcomes: &mut Outcomes<T>) {
        let is_late =
            |batch: &mut Batch<T>| !batch.is_in_flight && batch.entries[0].deadline <= now;
        if let Some(batch) = self.batch.take_if(is_late) {
            let error = batch.doubt.clone().expect("only a failed batch waits");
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
    pub(super) fn give_up(&mut self, error: &ProduceError, outcomes: &mut Outcomes<T>) {
        if let Some(batch) = self.batch.take_if(|batch| !batch.is_in_flight) {
            batch.fail(error, outcomes);
        }
        let waiting = self.waiting.drain(..);
        outcomes.extend(waiting.map(|entry| (entry.token, Err(error.clone()))));
    }
}

impl<T> Batch<T> {
    fn fail(self, error: &ProduceError, outcomes: &mut Outcomes<T>) {
        let error = ProduceError {
            may_be_written: self.doubt.is_some(),
            ..error.clone()
        };
        let entries = self.entries.into_iter();
        outcomes.extend(entries.map(|entry| (entry.token, Err(error.clone()))));
    }
}

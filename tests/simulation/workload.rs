//! Simulated producers, some of them idempotent. Each writes to one partition.
//!
//! An idempotent producer behaves like Kafka's: it numbers its batches, keeps the last ones until
//! they are acknowledged, and sends them again in order if their result is unknown.

use std::collections::VecDeque;

use klamm_model::record_batch::BatchBuilder;
use klamm_model::{ProducerEpoch, ProducerId, RecordBatch, Timestamp};

use klamm_simulation::Random;

/// A simulated producer.
pub(crate) struct Producer {
    pub(crate) partition: usize,
    identity: Option<Identity>,
    /// The unacknowledged batches, oldest first.
    unacknowledged: VecDeque<SentBatch>,
    /// How many of them the broker has accepted, as far as the producer knows.
    taken: usize,
    /// Whether the broker may have forgotten sequence numbers, because records were lost or
    /// deleted.
    pub(crate) may_be_unknown: bool,
}

struct Identity {
    id: ProducerId,
    next_sequence: i32,
}

/// A batch with the numbers of its records, and its base offset when it was last sent.
#[derive(Clone)]
pub(crate) struct SentBatch {
    pub(crate) batch: RecordBatch,
    pub(crate) records: Vec<u64>,
    base: Option<i64>,
}

/// Generates unique numbers.
#[derive(Default)]
pub(crate) struct Numbers {
    last_record: u64,
    last_producer: i64,
}

/// The key of a record. There are few, so that most keys are written several times.
pub(crate) fn key_of(number: u64) -> u64 {
    const KEYS: u64 = 12;
    number % KEYS
}

/// Like Kafka's `max.in.flight.requests.per.connection` for idempotent producers.
const IN_FLIGHT_MAX: usize = 5;

impl Producer {
    pub(crate) fn new(partition: usize, idempotent: bool, numbers: &mut Numbers) -> Self {
        Self {
            partition,
            identity: idempotent.then(|| numbers.identity()),
            unacknowledged: VecDeque::new(),
            taken: 0,
            may_be_unknown: false,
        }
    }

    pub(crate) fn is_idempotent(&self) -> bool {
        self.identity.is_some()
    }

    /// The next batch to send: one that has to be repeated, or a new one. `None` if too many are in
    /// flight.
    pub(crate) fn next(
        &mut self,
        random: &mut Random,
        numbers: &mut Numbers,
        wall: Timestamp,
    ) -> Option<SentBatch> {
        if self.taken == self.unacknowledged.len() {
            if self.taken == IN_FLIGHT_MAX {
                return None;
            }
            let sent = self.compose(random, numbers, wall);
            self.unacknowledged.push_back(sent);
        }
        Some(self.unacknowledged[self.taken].clone())
    }

    /// A batch that was already sent, to simulate a duplicate.
    pub(crate) fn again(&self, random: &mut Random) -> Option<SentBatch> {
        let taken: Vec<&SentBatch> = self.unacknowledged.iter().take(self.taken).collect();
        if taken.is_empty() || !self.is_idempotent() {
            return None;
        }
        Some(taken[random.place(&taken)].clone())
    }

    fn compose(
        &mut self,
        random: &mut Random,
        numbers: &mut Numbers,
        wall: Timestamp,
    ) -> SentBatch {
        let count = 1 + random.below(4) as usize;
        let mut builder = BatchBuilder::new();
        if let Some(identity) = &mut self.identity {
            let epoch = ProducerEpoch(0);
            builder = builder.producer(identity.id, epoch, identity.next_sequence);
            identity.next_sequence += count as i32;
        }
        let records: Vec<u64> = (0..count).map(|_| numbers.record()).collect();
        for number in &records {
            let mut value = number.to_be_bytes().to_vec();
            value.resize(8 + random.below(300) as usize, b'.');
            let key = key_of(*number).to_be_bytes();
            builder.append(wall, Some(&key), Some(&value), &[]);
        }
        SentBatch {
            batch: builder.build(),
            records,
            base: None,
        }
    }

    /// Records that the broker has accepted the batch from [`next`](Self::next) at offset `base`.
    pub(crate) fn taken(&mut self, base: i64) {
        self.unacknowledged[self.taken].base = Some(base);
        self.taken += 1;
    }

    /// Whether a batch that may be repeated has been deleted or compacted. After a restart, the
    /// broker only remembers the last of such batches.
    pub(crate) fn stood_below(&self, whole_from: i64) -> bool {
        let mut bases = self.unacknowledged.iter().filter_map(|sent| sent.base);
        bases.any(|base| base < whole_from)
    }

    /// Records that the broker has acknowledged a batch.
    pub(crate) fn acknowledged(&mut self, records: &[u64]) {
        let position = self
            .unacknowledged
            .iter()
            .position(|sent| sent.records == records);
        if let Some(position) = position {
            assert_eq!(position, 0, "acknowledged out of order");
            self.unacknowledged.pop_front();
            self.taken = self.taken.saturating_sub(1);
        }
    }

    /// Called when the connection is lost. An idempotent producer repeats its unacknowledged
    /// batches. Others drop them, because repeating them could duplicate records.
    pub(crate) fn disconnected(&mut self) {
        self.taken = 0;
        if !self.is_idempotent() {
            self.unacknowledged.clear();
        }
    }

    /// Continues with a new producer id, and drops the unacknowledged batches.
    pub(crate) fn reset(&mut self, numbers: &mut Numbers) {
        assert!(self.may_be_unknown, "a valid sequence number was refused");
        self.identity = Some(numbers.identity());
        self.unacknowledged.clear();
        self.taken = 0;
        self.may_be_unknown = false;
    }
}

impl Numbers {
    fn record(&mut self) -> u64 {
        self.last_record += 1;
        self.last_record
    }

    fn identity(&mut self) -> Identity {
        self.last_producer += 1;
        Identity {
            id: ProducerId(self.last_producer),
            next_sequence: 0,
        }
    }
}

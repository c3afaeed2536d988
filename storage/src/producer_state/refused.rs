//! The first batches of unknown producers that were refused.
//!
//! An unknown producer may start at any sequence number. If its first batch is refused and the second
//! one accepted, the retry of the first is out of order forever. So later batches are refused until
//! the first one is in the log. Kafka's counterpart is `VerificationStateEntry`.

use std::collections::BTreeMap;

use klamm_model::record_batch::BatchHeader;
use klamm_model::{ProducerEpoch, ProducerId, Timestamp};

use super::ProducerRefusal;

/// Number of producers to remember. The lowest id, which is the oldest, is forgotten first.
const PRODUCERS_MAX: usize = 1_000;
/// Kafka's default for `request.timeout.ms`. After this time, a producer knows that its batch has failed, and
/// sends no later one first.
const RECENT_MS: i64 = 30_000;

/// The lowest refused sequence number of each producer, in its newest epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RefusedBatches(BTreeMap<ProducerId, RefusedBatch>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RefusedBatch {
    epoch: ProducerEpoch,
    sequence: i32,
    refused_at: Timestamp,
}

impl RefusedBatches {
    pub(super) fn add(&mut self, header: &BatchHeader, now: Timestamp) {
        let new = RefusedBatch {
            epoch: header.producer_epoch(),
            sequence: header.base_sequence(),
            refused_at: now,
        };
        let known = self.0.entry(header.producer_id()).or_insert(new);
        if new.epoch > known.epoch || new.epoch == known.epoch && new.sequence <= known.sequence {
            *known = new;
        }
        if self.0.len() > PRODUCERS_MAX {
            self.0.pop_first();
        }
    }

    /// Refuses a batch that follows a refused one.
    pub(super) fn check(&self, header: &BatchHeader) -> Result<(), ProducerRefusal> {
        let epoch = header.producer_epoch();
        let sequence = header.base_sequence();
        match self.0.get(&header.producer_id()) {
            Some(refused) if refused.epoch == epoch && refused.sequence < sequence => {
                Err(ProducerRefusal::OutOfOrderSequence {
                    producer_id: header.producer_id().0,
                    epoch: epoch.0,
                    sequence,
                    last_sequence: refused.sequence - 1,
                })
            }
            _ => Ok(()),
        }
    }

    /// Whether a batch follows one that was refused shortly before it arrived.
    pub(super) fn follows_recent(&self, header: &BatchHeader, arrived_at: Timestamp) -> bool {
        let refused = self.0.get(&header.producer_id());
        self.check(header).is_err()
            && refused.is_some_and(|refused| arrived_at < refused.refused_at.plus_millis(RECENT_MS))
    }

    /// Forgets a producer that the log knows now.
    pub(super) fn remove(&mut self, producer_id: ProducerId) {
        self.0.remove(&producer_id);
    }

    pub(super) fn expire(&mut self, now: Timestamp, expiration_ms: i64) {
        let age = |refused: &RefusedBatch| now.millis().saturating_sub(refused.refused_at.millis());
        self.0.retain(|_, refused| age(refused) < expiration_ms);
    }
}

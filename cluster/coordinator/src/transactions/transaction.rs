//! The states of a transactional id, as pure functions: each change returns the next state.
//!
//! | change | from | to |
//! |---|---|---|
//! | `initialized`, `repeated` | `Empty`, `Complete…` | `Empty` |
//! | `enlisted` | `Empty`, `Complete…`, `Ongoing` | `Ongoing` |
//! | `ending` | `Ongoing`; to abort, also `Empty` and `Complete…` | `Prepare…` |
//! | `completed` | `Prepare…` | `Complete…` |
//!
//! **Epochs.** A new producer gets the next epoch, which fences the one before. In
//! [`TransactionVersion::V2`], the epoch also increases when a transaction ends: the markers and
//! the next transaction have the new one. When an epoch would exceed [`EPOCH_MAX`], the id gets a
//! new producer id instead, with epoch 0. Only markers can have the epoch above it.

use std::collections::BTreeSet;

use klamm_model::{ProducerEpoch, ProducerId, Timestamp, TopicPartition};

use super::{
    Producer, Transaction, TransactionError, TransactionResult, TransactionState,
    TransactionVersion,
};

/// The highest epoch that clients receive. There is one more, so that the last producer can be
/// fenced.
pub(super) const EPOCH_MAX: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

impl Transaction {
    /// The first state of a new transactional id.
    pub(super) fn new(producer_id: ProducerId, timeout_ms: i32, now: Timestamp) -> Self {
        Self {
            producer_id,
            epoch: ProducerEpoch(0),
            // Kafka stores this, too.
            previous_producer_id: Some(producer_id),
            next_producer_id: None,
            renewed: false,
            timeout_ms,
            state: TransactionState::Empty,
            partitions: BTreeSet::new(),
            changed: now,
            started: None,
            version: TransactionVersion::V1,
        }
    }

    /// The producer id and epoch that clients may use. While a transaction ends, they are those of
    /// the next one.
    pub(super) fn producer(&self) -> Producer {
        match self.next_producer_id {
            Some(id) => Producer {
                id,
                epoch: ProducerEpoch(0),
            },
            None => Producer {
                id: self.producer_id,
                epoch: self.epoch,
            },
        }
    }

    /// The producer id and epoch before [`Self::producer`].
    pub(super) fn predecessor(&self) -> Option<Producer> {
        match self.epoch {
            ProducerEpoch(0) => Some(Producer {
                id: self.previous_producer_id?,
                epoch: EPOCH_MAX,
            }),
            ProducerEpoch(epoch) => Some(Producer {
                id: self.producer_id,
                epoch: ProducerEpoch(epoch.saturating_sub(1)),
            }),
        }
    }

    /// The [predecessor](Self::predecessor), if its client received the current producer id and
    /// epoch in exchange. A request with the old ones is a retry: the response was lost.
    pub(super) fn replaced(&self) -> Option<Producer> {
        let is_same_client = match self.state {
            TransactionState::Empty => self.renewed,
            // Whoever began this transaction has received the current epoch.
            TransactionState::Ongoing => false,
            TransactionState::PrepareCommit
            | TransactionState::PrepareAbort
            | TransactionState::CompleteCommit
            | TransactionState::CompleteAbort => self.version == TransactionVersion::V2,
        };
        self.predecessor().filter(|_| is_same_client)
    }

    /// Checks the producer id and epoch of a request about the transaction.
    pub(super) fn check(&self, producer: Producer) -> Result<(), TransactionError> {
        let current = self.producer();
        if producer == current {
            Ok(())
        } else if [self.producer_id, current.id].contains(&producer.id) {
            Err(TransactionError::ProducerFenced)
        } else {
            Err(TransactionError::InvalidProducerIdMapping)
        }
    }

    /// Whether the next epoch requires a new producer id.
    pub(super) fn is_exhausted(&self) -> bool {
        self.epoch >= EPOCH_MAX
    }

    /// Gives the transactional id to a producer, with the next epoch or with `new_id`. `renewed`
    /// tells whether the same producer had it before.
    pub(super) fn initialized(
        &self,
        new_id: Option<ProducerId>,
        renewed: bool,
        timeout_ms: i32,
        now: Timestamp,
    ) -> Self {
        let (producer_id, epoch) = match new_id {
            Some(id) => (id, ProducerEpoch(0)),
            None => (self.producer_id, next_epoch(self.epoch)),
        };
        Self {
            producer_id,
            epoch,
            renewed,
            timeout_ms,
            partitions: BTreeSet::new(),
            started: None,
            ..self.changed(TransactionState::Empty, now)
        }
    }

    /// Gives the same producer id and epoch to the same producer again. The epoch stays, because
    /// that producer may have received the lost response after all.
    pub(super) fn repeated(&self, timeout_ms: i32, now: Timestamp) -> Self {
        Self {
            renewed: true,
            timeout_ms,
            partitions: BTreeSet::new(),
            started: None,
            previous_producer_id: self.previous_producer_id,
            ..self.changed(TransactionState::Empty, now)
        }
    }

    /// Adds partitions to the transaction. The first ones begin it.
    pub(super) fn enlisted(
        &self,
        partitions: &[TopicPartition],
        version: TransactionVersion,
        now: Timestamp,
    ) -> Self {
        let started = match self.state {
            TransactionState::Ongoing => self.started,
            _ => Some(now),
        };
        let mut next = self.changed(TransactionState::Ongoing, now);
        next.partitions.extend(partitions.iter().cloned());
        next.started = started;
        next.version = version;
        next
    }

    /// Decides the result of the transaction. `next_id` is needed if the version is
    /// [`TransactionVersion::V2`] and the epoch [is exhausted](Self::is_exhausted).
    pub(super) fn ending(
        &self,
        result: TransactionResult,
        version: TransactionVersion,
        next_id: Option<ProducerId>,
        now: Timestamp,
    ) -> Self {
        let state = match result {
            TransactionResult::Commit => TransactionState::PrepareCommit,
            TransactionResult::Abort => TransactionState::PrepareAbort,
        };
        Self {
            epoch: match version {
                TransactionVersion::V1 => self.epoch,
                TransactionVersion::V2 => next_epoch(self.epoch),
            },
            next_producer_id: next_id,
            started: match self.state {
                TransactionState::Ongoing => self.started,
                _ => Some(now),
            },
            version,
            ..self.changed(state, now)
        }
    }

    /// The result of a transaction that is decided, but not marked in all partitions; `None` in
    /// other states.
    pub(super) fn result(&self) -> Option<TransactionResult> {
        match self.state {
            TransactionState::PrepareCommit => Some(TransactionResult::Commit),
            TransactionState::PrepareAbort => Some(TransactionResult::Abort),
            TransactionState::Empty
            | TransactionState::Ongoing
            | TransactionState::CompleteCommit
            | TransactionState::CompleteAbort => None,
        }
    }

    /// Ends the transaction, after all partitions were marked.
    pub(super) fn completed(&self, now: Timestamp) -> Self {
        let state = match self.state {
            TransactionState::PrepareCommit => TransactionState::CompleteCommit,
            _ => TransactionState::CompleteAbort,
        };
        let Producer { id, epoch } = self.producer();
        Self {
            producer_id: id,
            epoch,
            partitions: BTreeSet::new(),
            ..self.changed(state, now)
        }
    }

    /// The next state, with the fields that every change sets.
    fn changed(&self, state: TransactionState, now: Timestamp) -> Self {
        Self {
            previous_producer_id: Some(self.producer_id),
            next_producer_id: None,
            renewed: false,
            state,
            changed: now,
            ..self.clone()
        }
    }
}

/// The next epoch. The highest possible one stays: some versions of Kafka stored it, and such a
/// transaction must be aborted before the id can get a new producer id.
fn next_epoch(epoch: ProducerEpoch) -> ProducerEpoch {
    ProducerEpoch(epoch.0.saturating_add(1))
}

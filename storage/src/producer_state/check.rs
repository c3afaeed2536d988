//! Decides about batches that are not in the log yet, by Kafka's rules.

use klamm_model::record_batch::{BatchHeader, Marker};
use klamm_model::{ProducerEpoch, RecordBatch};

use super::{BatchRange, ProducerEntry};

/// The decision about a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProducerCheck {
    /// The batch is new and can be appended.
    Accept,
    /// The batch is the first of its transaction in this partition. It can be appended once the
    /// transaction's coordinator knows about the partition. Otherwise the transaction would never
    /// end here.
    Begins,
    /// Like [`Begins`](Self::Begins), but the marker of the producer's previous transaction is still
    /// to come.
    Early,
    /// Like [`Begins`](Self::Begins), but the producer is unknown and its sequence does not start
    /// here. Earlier batches may be missing, or the producer may have been forgotten.
    BeginsLate,
    /// The batch is already in the log. It is answered with the original offsets, once consumers
    /// can see them.
    Duplicate(BatchRange),
}

/// Why a batch is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProducerRefusal {
    /// A newer incarnation of the producer has written: `INVALID_PRODUCER_EPOCH`.
    #[error(
        "producer epoch is older than the last seen producer_id={producer_id} epoch={epoch} last_epoch={last_epoch}"
    )]
    InvalidEpoch {
        /// The producer.
        producer_id: i64,
        /// The epoch of the batch.
        epoch: i16,
        /// The producer's newest epoch.
        last_epoch: i16,
    },
    /// Sequence numbers are missing, or the batch repeats one that is too old to be remembered:
    /// `OUT_OF_ORDER_SEQUENCE_NUMBER`.
    #[error(
        "sequence number is out of order producer_id={producer_id} epoch={epoch} sequence={sequence} last_sequence={last_sequence}"
    )]
    OutOfOrderSequence {
        /// The producer.
        producer_id: i64,
        /// The epoch of the batch.
        epoch: i16,
        /// First sequence number of the batch.
        sequence: i32,
        /// The last known sequence number of this epoch, or -1.
        last_sequence: i32,
    },
    /// A newer coordinator has ended a transaction of the producer: `TRANSACTION_COORDINATOR_FENCED`.
    #[error(
        "coordinator epoch is older than the last seen producer_id={producer_id} epoch={epoch} last_epoch={last_epoch}"
    )]
    CoordinatorFenced {
        /// The producer.
        producer_id: i64,
        /// The epoch of the coordinator.
        epoch: i32,
        /// The newest epoch of a coordinator.
        last_epoch: i32,
    },
    /// The batch or marker does not belong to the producer's open transaction: `INVALID_TXN_STATE`.
    #[error("write outside the open transaction producer_id={producer_id}")]
    InvalidTransactionState {
        /// The producer.
        producer_id: i64,
    },
}

/// The decision about a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerCheck {
    /// The marker can be appended.
    Accept,
    /// The same coordinator has already ended this transaction here.
    Repeated,
}

/// How strictly the epoch of a marker is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerEpoch {
    /// The producer keeps its epoch after a transaction (`transaction.version` 0 and 1), or an
    /// administrator ends the transaction.
    Kept,
    /// The epoch increases with each transaction (`transaction.version` 2), so a marker has a newer
    /// one than the transaction's batches.
    Increased,
}

/// Applies Kafka's rules:
///
/// - Epochs never decrease.
/// - A new epoch starts at sequence 0.
/// - Sequence numbers have no gaps, and wrap from `i32::MAX` to 0.
/// - An unknown producer may start anywhere, except in a transaction of the current protocol.
/// - While a transaction is open, its producer writes nothing else.
///
/// Batches of a coordinator have no sequence numbers.
pub(super) fn check(
    known: Option<&ProducerEntry>,
    header: &BatchHeader,
) -> Result<ProducerCheck, ProducerRefusal> {
    let producer_id = header.producer_id();
    if producer_id.0 < 0 {
        return Ok(ProducerCheck::Accept);
    }
    let accepted = match header.is_transactional() {
        true => ProducerCheck::Begins,
        false => ProducerCheck::Accept,
    };
    let Some(known) = known else {
        return Ok(
            match header.is_transactional() && header.base_sequence() > 0 {
                true => ProducerCheck::BeginsLate,
                false => accepted,
            },
        );
    };
    if let Some(original) = known.find(header) {
        return Ok(ProducerCheck::Duplicate(original));
    }
    let epoch = header.producer_epoch();
    check_epoch(known, header, epoch >= known.epoch())?;
    if header.base_sequence() >= 0 && !known.continues_with(header) {
        return Err(ProducerRefusal::OutOfOrderSequence {
            producer_id: producer_id.0,
            epoch: epoch.0,
            sequence: header.base_sequence(),
            last_sequence: if epoch == known.epoch() {
                known.last_sequence()
            } else {
                -1
            },
        });
    }
    if known.transaction_start().is_none() {
        return Ok(accepted);
    }
    match header.is_transactional() {
        true if epoch == known.epoch() => Ok(ProducerCheck::Accept),
        true => Ok(ProducerCheck::Early),
        false => Err(ProducerRefusal::InvalidTransactionState {
            producer_id: producer_id.0,
        }),
    }
}

/// Decides about a marker. It is written even if the producer has no open transaction here, because
/// its epoch refuses late batches.
pub(super) fn check_marker(
    known: Option<&ProducerEntry>,
    batch: &RecordBatch,
    rule: MarkerEpoch,
) -> Result<MarkerCheck, ProducerRefusal> {
    let header = batch.header();
    let (Some(known), Some(marker)) = (known, Marker::read(batch)) else {
        return Ok(MarkerCheck::Accept);
    };
    if marker.coordinator_epoch < known.coordinator_epoch() {
        return Err(ProducerRefusal::CoordinatorFenced {
            producer_id: header.producer_id().0,
            epoch: marker.coordinator_epoch,
            last_epoch: known.coordinator_epoch(),
        });
    }
    let epoch = header.producer_epoch();
    let is_retry = epoch == known.epoch() && known.transaction_start().is_none();
    let is_valid = match rule {
        MarkerEpoch::Kept => epoch >= known.epoch(),
        // A producer whose epochs are used up gets a new id, and its last marker the last epoch.
        MarkerEpoch::Increased => {
            epoch > known.epoch() || is_retry || epoch == known.epoch() && epoch == LAST_EPOCH
        }
    };
    check_epoch(known, header, is_valid)?;
    let follows_open = epoch.0 <= known.epoch().0.saturating_add(1);
    if rule == MarkerEpoch::Increased && known.transaction_start().is_some() && !follows_open {
        // The open transaction has lost its own marker in a power failure, and may have another
        // result. The coordinator repeats this marker until it has ended that one.
        return Err(ProducerRefusal::InvalidTransactionState {
            producer_id: header.producer_id().0,
        });
    }
    let is_known = marker.coordinator_epoch == known.coordinator_epoch();
    match rule == MarkerEpoch::Increased && is_retry && is_known {
        true => Ok(MarkerCheck::Repeated),
        false => Ok(MarkerCheck::Accept),
    }
}

const LAST_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX);

fn check_epoch(
    known: &ProducerEntry,
    header: &BatchHeader,
    is_valid: bool,
) -> Result<(), ProducerRefusal> {
    match is_valid {
        true => Ok(()),
        false => Err(ProducerRefusal::InvalidEpoch {
            producer_id: header.producer_id().0,
            epoch: header.producer_epoch().0,
            last_epoch: known.epoch().0,
        }),
    }
}

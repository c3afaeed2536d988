//! Replies about transactions, independent of protocol versions.

use klamm_model::{ProducerEpoch, ProducerId, Timestamp, TopicPartition};

use super::{Producer, TransactionError, TransactionState};

/// The reply to the [`Request`](super::Request) of the same name.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// The producer id and epoch to use.
    Init(Result<Producer, TransactionError>),
    /// The partitions in the order of the request, each with its error, if any.
    Enlist(Vec<(TopicPartition, Option<TransactionError>)>),
    /// The producer id and epoch for the next transaction. They change only if the client uses
    /// [`TransactionVersion::V2`](super::TransactionVersion::V2).
    End(Result<Producer, TransactionError>),
    /// The transaction is about to end in the partition.
    Settle(Result<(), TransactionError>),
}

impl Reply {
    /// Turns the reply into a refusal, because the record that it depends on could not be stored.
    #[must_use]
    pub(super) fn refused(self, error: TransactionError) -> Self {
        match self {
            Self::Init(_) => Self::Init(Err(error)),
            Self::Enlist(partitions) => {
                let refused = partitions.into_iter().map(|(id, _)| (id, Some(error)));
                Self::Enlist(refused.collect())
            }
            Self::End(_) => Self::End(Err(error)),
            Self::Settle(_) => Self::Settle(Err(error)),
        }
    }
}

/// A transactional id in the response to DescribeTransactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// The state of the transaction.
    pub state: TransactionState,
    /// The producer id.
    pub producer_id: ProducerId,
    /// The producer epoch.
    pub epoch: ProducerEpoch,
    /// How long a transaction may take, in ms.
    pub timeout_ms: i32,
    /// The start of the last transaction, if there was one since the producer was initialized.
    pub started: Option<Timestamp>,
    /// The partitions of the transaction. If it is ending, those that have no marker yet.
    pub partitions: Vec<TopicPartition>,
}

/// A transactional id in the response to ListTransactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// The transactional id.
    pub transactional_id: String,
    /// The producer id.
    pub producer_id: ProducerId,
    /// The state of the transaction.
    pub state: TransactionState,
    /// The start of the last transaction, if there was one since the producer was initialized.
    pub started: Option<Timestamp>,
}

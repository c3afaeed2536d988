//! Reasons for refusing a request about transactions.

use crate::AppendError;

/// A refusal as reported to clients. Each variant is one of Kafka's error codes. Clients that do
/// not know PRODUCER_FENCED yet must receive INVALID_PRODUCER_EPOCH instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum TransactionError {
    /// UNKNOWN_SERVER_ERROR: the request cannot be stored at all.
    #[error("the request cannot be stored")]
    UnknownServerError,
    /// UNKNOWN_TOPIC_OR_PARTITION: the partition does not exist. The coordinator does not check
    /// this itself.
    #[error("the partition does not exist")]
    UnknownTopicOrPartition,
    /// COORDINATOR_LOAD_IN_PROGRESS: retry soon.
    #[error("the coordinator is still loading")]
    CoordinatorLoadInProgress,
    /// COORDINATOR_NOT_AVAILABLE: the request could not be stored now. Find the coordinator again
    /// and retry.
    #[error("the coordinator is not available")]
    CoordinatorNotAvailable,
    /// NOT_COORDINATOR: another broker coordinates the transactional id.
    #[error("another broker coordinates the transactional id")]
    NotCoordinator,
    /// INVALID_REQUEST: the request contradicts itself, or its transactional id is empty or too
    /// long.
    #[error("the request is invalid")]
    InvalidRequest,
    /// INVALID_TXN_STATE: the transaction cannot do this in its state.
    #[error("the state of the transaction does not allow this")]
    InvalidTxnState,
    /// INVALID_PRODUCER_ID_MAPPING: the transactional id is unknown, or has another producer id.
    #[error("the transactional id is unknown, or has another producer id")]
    InvalidProducerIdMapping,
    /// INVALID_TRANSACTION_TIMEOUT: the timeout is not positive, or longer than
    /// `transaction.max.timeout.ms`.
    #[error("the transaction timeout is not in the allowed range")]
    InvalidTransactionTimeout,
    /// CONCURRENT_TRANSACTIONS: the previous transaction is still ending; retry soon.
    #[error("the previous transaction is still ending")]
    ConcurrentTransactions,
    /// OPERATION_NOT_ATTEMPTED: another partition of the request was refused. The coordinator does
    /// not check partitions itself.
    #[error("another partition of the request was refused")]
    OperationNotAttempted,
    /// PRODUCER_FENCED: another producer has taken over the transactional id, or the transaction
    /// timed out.
    #[error("the producer epoch is outdated")]
    ProducerFenced,
    /// TRANSACTIONAL_ID_NOT_FOUND: the transactional id does not exist.
    #[error("the transactional id does not exist")]
    TransactionalIdNotFound,
    /// TRANSACTION_ABORTABLE: the partition is not in the transaction. The producer must abort the
    /// transaction, and can then continue.
    #[error("the partition is not in the transaction, which has to be aborted")]
    TransactionAbortable,
}

impl TransactionError {
    const ALL: [Self; 14] = [
        Self::UnknownServerError,
        Self::UnknownTopicOrPartition,
        Self::CoordinatorLoadInProgress,
        Self::CoordinatorNotAvailable,
        Self::NotCoordinator,
        Self::InvalidRequest,
        Self::InvalidTxnState,
        Self::InvalidProducerIdMapping,
        Self::InvalidTransactionTimeout,
        Self::ConcurrentTransactions,
        Self::OperationNotAttempted,
        Self::ProducerFenced,
        Self::TransactionalIdNotFound,
        Self::TransactionAbortable,
    ];

    /// The error that another broker has reported by its code.
    pub fn from_code(code: i16) -> Self {
        let mut all = Self::ALL.into_iter();
        let found = all.find(|error| error.code() == code);
        found.unwrap_or(Self::UnknownServerError)
    }

    /// Kafka's error code.
    pub const fn code(self) -> i16 {
        match self {
            Self::UnknownServerError => -1,
            Self::UnknownTopicOrPartition => 3,
            Self::CoordinatorLoadInProgress => 14,
            Self::CoordinatorNotAvailable => 15,
            Self::NotCoordinator => 16,
            Self::InvalidRequest => 42,
            Self::InvalidTxnState => 48,
            Self::InvalidProducerIdMapping => 49,
            Self::InvalidTransactionTimeout => 50,
            Self::ConcurrentTransactions => 51,
            Self::OperationNotAttempted => 55,
            Self::ProducerFenced => 90,
            Self::TransactionalIdNotFound => 105,
            Self::TransactionAbortable => 120,
        }
    }
}

impl From<AppendError> for TransactionError {
    /// The same errors as for groups, as in Kafka's `TransactionStateManager`.
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::NotLeader | AppendError::Storage => Self::NotCoordinator,
            AppendError::NotAvailable => Self::CoordinatorNotAvailable,
            // Records of this coordinator have no producer.
            AppendError::TooLarge | AppendError::Fenced => Self::UnknownServerError,
        }
    }
}

//! Conversions that the handlers of transaction APIs share: error codes, partitions and states.

use std::collections::BTreeMap;

use klamm_coordinator::transactions::{Producer, TransactionError};
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::{PartitionIndex, ProducerEpoch, ProducerId, TopicName, TopicPartition};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;

use crate::handler::call::Call;

/// The first versions whose clients know PRODUCER_FENCED. Older ones get INVALID_PRODUCER_EPOCH.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FencedFrom(pub(crate) i16);

impl FencedFrom {
    /// The error code for a client that uses this version; 0 for none.
    pub(crate) fn code(self, version: i16, error: Option<TransactionError>) -> i16 {
        match error {
            None => ErrorCode::None.code(),
            Some(TransactionError::ProducerFenced) if version < self.0 => {
                ErrorCode::InvalidProducerEpoch.code()
            }
            Some(error) => error.code(),
        }
    }
}

/// The error codes that a client supports for batches and offsets that cannot be added to a transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EnlistErrors {
    /// Whether it knows TRANSACTION_ABORTABLE.
    pub(crate) abortable: bool,
    /// Whether it retries after CONCURRENT_TRANSACTIONS.
    pub(crate) concurrent: bool,
    /// An error after which it always retries.
    pub(crate) retriable: ErrorCode,
}

impl EnlistErrors {
    /// The error code for the client.
    pub(crate) fn code(self, error: TransactionError) -> ErrorCode {
        use TransactionError as ElectionRefusal;
        match error {
            ElectionRefusal::InvalidProducerIdMapping => ErrorCode::InvalidProducerIdMapping,
            ElectionRefusal::ProducerFenced => ErrorCode::InvalidProducerEpoch,
            ElectionRefusal::TransactionAbortable if self.abortable => {
                ErrorCode::TransactionAbortable
            }
            ElectionRefusal::TransactionAbortable | ElectionRefusal::InvalidTxnState => {
                ErrorCode::InvalidTxnState
            }
            ElectionRefusal::ConcurrentTransactions if self.concurrent => {
                ErrorCode::ConcurrentTransactions
            }
            _ => self.retriable,
        }
    }
}

/// Checks whether the client may write with a transactional id.
pub(crate) fn check_permission(call: &Call, transactional_id: &str) -> Result<(), ErrorCode> {
    let id = Resource::transactional_id(transactional_id);
    call.rights.check(Operation::Write, id)
}

/// The producer in a request.
pub(crate) fn producer(id: i64, epoch: i16) -> Producer {
    Producer {
        id: ProducerId(id),
        epoch: ProducerEpoch(epoch),
    }
}

/// The partitions that a request names. `None` stands for one whose topic name is invalid.
pub(crate) fn partitions_of(
    topics: &[AddPartitionsToTxnTopic],
) -> impl Iterator<Item = (&str, Option<TopicPartition>)> {
    topics.iter().flat_map(|topic| {
        let name = TopicName::new(&topic.name).ok();
        topic.partitions.iter().map(move |index| {
            let id = name.clone();
            let id = id.map(|name| TopicPartition::new(name, PartitionIndex(*index)));
            (topic.name.as_str(), id)
        })
    })
}

/// Partition numbers by topic, as most responses list them.
pub(crate) fn by_topic(partitions: Vec<TopicPartition>) -> BTreeMap<TopicName, Vec<i32>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for id in partitions {
        topics.entry(id.topic).or_default().push(id.partition.0);
    }
    topics
}

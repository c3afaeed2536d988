//! Requests about transactions, independent of protocol versions.

use klamm_model::{ProducerEpoch, ProducerId, TopicPartition};

use super::{Reply, TransactionError, TransactionVersion};

/// A request that may change something. Read-only requests are methods of
/// [`TransactionCoordinator`](super::TransactionCoordinator).
#[derive(Clone, Debug)]
pub enum Request {
    /// Initializes a producer (InitProducerId): ends its unfinished transaction, and fences earlier
    /// producers with the same transactional id.
    Init(Init),
    /// Adds partitions to the transaction, or checks that they are in it (AddPartitionsToTxn,
    /// AddOffsetsToTxn, and what partition leaders ask).
    Enlist(Enlist),
    /// Commits or aborts the transaction (EndTxn).
    End(End),
    /// Ends an earlier transaction in a partition that has lost its marker.
    Settle(SettleRequest),
}

impl Request {
    /// The transactional id that the request concerns.
    pub fn transactional_id(&self) -> &str {
        match self {
            Self::Init(request) => &request.transactional_id,
            Self::Enlist(request) => &request.transactional_id,
            Self::End(request) => &request.transactional_id,
            Self::Settle(request) => &request.transactional_id,
        }
    }

    /// The reply if the request is refused.
    pub fn refused(&self, error: TransactionError) -> Reply {
        match self {
            Self::Init(_) => Reply::Init(Err(error)),
            Self::Enlist(request) => {
                let partitions = request.partitions.iter().cloned();
                Reply::Enlist(partitions.map(|id| (id, Some(error))).collect())
            }
            Self::End(_) => Reply::End(Err(error)),
            Self::Settle(_) => Reply::Settle(Err(error)),
        }
    }
}

/// A producer id with an epoch: one producer among all that have used the same transactional id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    /// The producer id.
    pub id: ProducerId,
    /// The producer epoch.
    pub epoch: ProducerEpoch,
}

impl Producer {
    /// The producer in requests of clients that have none yet.
    pub const NONE: Self = Self {
        id: ProducerId::NONE,
        epoch: ProducerEpoch::NONE,
    };
}

/// An InitProducerId request with a transactional id.
#[derive(Clone, Debug)]
pub struct Init {
    /// The transactional id.
    pub transactional_id: String,
    /// How long a transaction may take, in ms.
    pub timeout_ms: i32,
    /// The current producer id and epoch of a client that continues after an error (KIP-360);
    /// otherwise [`Producer::NONE`].
    pub producer: Producer,
}

/// A request to add partitions to a transaction.
#[derive(Clone, Debug)]
pub struct Enlist {
    /// The transactional id.
    pub transactional_id: String,
    /// The producer id and epoch.
    pub producer: Producer,
    /// The partitions.
    pub partitions: Vec<TopicPartition>,
    /// Whether to check only that the partitions are in the transaction, without adding them.
    pub verify_only: bool,
    /// The client's protocol.
    pub version: TransactionVersion,
}

/// An EndTxn request.
#[derive(Clone, Debug)]
pub struct End {
    /// The transactional id.
    pub transactional_id: String,
    /// The producer id and epoch.
    pub producer: Producer,
    /// Whether to commit or to abort.
    pub result: TransactionResult,
    /// The client's protocol.
    pub version: TransactionVersion,
}

/// A partition in which a transaction has been open for long.
#[derive(Clone, Debug)]
pub struct SettleRequest {
    /// The transactional id.
    pub transactional_id: String,
    /// The producer id and epoch in the partition.
    pub producer: Producer,
    /// The partition.
    pub partition: TopicPartition,
}

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransactionResult {
    /// Its records become visible to consumers that read committed records only.
    Commit,
    /// These consumers skip its records.
    Abort,
}

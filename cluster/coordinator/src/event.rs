//! The coordinator's input and output: events and effects.

use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{Instant, Offset, ProducerId, Timestamp, TopicPartition};

use crate::transactions::Producer;
use crate::{AppendError, Catalog, Notice, Reply, Request, Target, TargetJob};

/// Identifies a request that waits for its reply. Chosen by the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// Identifies an append. Chosen by the coordinator, which never reuses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AppendId(pub u64);

/// The current time, according to both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CurrentTime {
    /// The monotonic clock, used for timeouts.
    pub instant: Instant,
    /// The wall clock, used in records and for retention, which outlasts the process.
    pub wall: Timestamp,
}

/// An input of the coordinator.
#[derive(Debug)]
pub enum Event {
    /// A client's request. The reply will have the same `token`.
    Request {
        /// Must not be in use for another request.
        token: Token,
        /// The request.
        request: Request,
    },
    /// The records of an append are committed, or never will be.
    Appended {
        /// The append.
        append_id: AppendId,
        /// The offset of the first record in the log, or the reason why there is none.
        result: Result<Offset, AppendError>,
    },
    /// The partition has a visible marker that ends a transaction. Pass in markers and successful
    /// appends in the order of the log. A marker that was already loaded may be passed in again.
    TransactionEnded {
        /// The producer.
        producer_id: ProducerId,
        /// Whether the transaction is committed.
        commits: bool,
        /// The offset of the marker in the log.
        offset: Offset,
    },
    /// [`next_deadline`](crate::GroupCoordinator::next_deadline) has passed. Pass in all requests
    /// that have already arrived before this event, so that a late heartbeat still counts.
    DeadlineReached,
    /// These partitions were deleted, so their offsets must be deleted.
    PartitionsDeleted(Vec<TopicPartition>),
    /// Topics, permissions or the settings of groups have changed.
    CatalogChanged(Arc<dyn Catalog>),
    /// The job of an [`Effect::Compute`] has ended.
    Computed(Target),
    /// This broker no longer leads the partition. All waiting requests are refused with
    /// NOT_COORDINATOR, and the coordinator forgets its state.
    Resigned,
}

/// One record of `__consumer_offsets`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRecord {
    /// Identifies the offset or group.
    pub key: Bytes,
    /// The new state; `None` deletes it.
    pub value: Option<Bytes>,
}

/// An action for the driver.
#[derive(Debug)]
pub enum Effect {
    /// Send a reply.
    Reply {
        /// The request.
        token: Token,
        /// The reply.
        reply: Reply,
    },
    /// Append the records as one batch, and report when they are committed.
    Append {
        /// The id to use in [`Event::Appended`].
        append_id: AppendId,
        /// The producer whose transaction the records belong to. The batch is transactional, with
        /// its id and epoch, but without a sequence.
        producer: Option<Producer>,
        /// The records; at least one.
        records: Vec<LogRecord>,
    },
    /// Run the job on another thread, and report its result with [`Event::Computed`].
    Compute(TargetJob),
    /// Tell the operator.
    Notice(Notice),
}

//! The transaction coordinator's input and output: events and effects.

use klamm_model::{ProducerId, TopicPartition};

use super::{Producer, Reply, Request, TransactionResult, TransactionVersion};
use crate::{AppendError, AppendId, LogRecord, Notice, Token};

/// Identifies the markers of one transaction. Chosen by the coordinator, which never reuses it. A
/// coordinator that is loaded later may use it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MarkerId(pub u64);

/// An input of the coordinator.
#[derive(Clone, Debug)]
pub enum Event {
    /// A request. The reply will have the same `token`.
    Request {
        /// Must not be in use for another request.
        token: Token,
        /// The request.
        request: Request,
    },
    /// The records of an append are as durable as requested, or will never be in the log.
    Appended {
        /// The append.
        append_id: AppendId,
        /// Its outcome.
        result: Result<(), AppendError>,
    },
    /// New producer ids from the controller, after [`Effect::WantProducerIds`]. At least one: the
    /// driver tries until it succeeds.
    ProducerIds(Vec<ProducerId>),
    /// These partitions have their marker, or no longer exist.
    Marked {
        /// The id from [`Effect::Mark`] of this coordinator, not of one that was loaded earlier.
        transaction: MarkerId,
        /// Some or all of the partitions.
        partitions: Vec<TopicPartition>,
    },
    /// [`next_deadline`](super::TransactionCoordinator::next_deadline) has passed.
    DeadlineReached,
    /// This broker no longer leads the partition, or the outcome of an append is unknown. All
    /// waiting requests are refused with NOT_COORDINATOR, and the coordinator forgets its state.
    Resigned,
}

/// An action for the driver.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Send a reply.
    Reply {
        /// The request.
        token: Token,
        /// The reply.
        reply: Reply,
    },
    /// Append the records as one batch, in the order of these effects.
    Append {
        /// The id to use in [`Event::Appended`].
        append_id: AppendId,
        /// The records; at least one.
        records: Vec<LogRecord>,
        /// When to report success.
        when: Durability,
    },
    /// Request producer ids from the controller. There is one such request at a time.
    WantProducerIds {
        /// How many would be useful.
        count: usize,
    },
    /// Write markers that end a transaction in its partitions, and repeat this until it succeeds.
    Mark(Markers),
    /// Tell the operator.
    Notice(Notice),
}

/// How safe records have to be before their append is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Durability {
    /// A majority has written them. They survive crashes of processes.
    Visible,
    /// A majority has synced them to disk. They also survive a power failure.
    Synced,
}

/// The markers of one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    /// The id to use in [`Event::Marked`].
    pub id: MarkerId,
    /// Whether the transaction is committed.
    pub result: TransactionResult,
    /// The producer id and epoch in the markers.
    pub producer: Producer,
    /// The coordinator epoch in the markers.
    pub coordinator_epoch: i32,
    /// Which producer epochs the partitions accept.
    pub version: TransactionVersion,
    /// The partitions; at least one.
    pub partitions: Vec<TopicPartition>,
}

//! The events of a history: those of producers, transactions, consumers and consumer groups.

use std::fmt;
use std::ops::Range;

/// A partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Partition {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub index: i32,
}

impl Partition {
    /// A partition of a topic.
    pub fn new(topic: &str, index: i32) -> Self {
        let topic = topic.to_owned();
        Self { topic, index }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// Identifies a record. No two sends of a run have the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Value {
    /// The producer's number. Each run of a client has a new one.
    pub producer: u32,
    /// Number of the record among all records of the producer, in the order of sending.
    pub number: u64,
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.producer, self.number)
    }
}

/// An event with its time, in microseconds of a clock that all clients of the run share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The time of the event.
    pub at_us: u64,
    /// The event.
    pub event: Event,
}

/// An operation of a client, or a response to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A client started.
    Started {
        /// The client's name, which is different for each run.
        client: String,
    },
    /// A client was asked to stop, and all its operations ended before it did.
    Stopped {
        /// The client's name.
        client: String,
    },
    /// The client library reported an error to the application.
    Error {
        /// The client's name.
        client: String,
        /// The error message.
        text: String,
    },
    /// A record was passed to an idempotent producer, so it may be in the log at most once.
    Send {
        /// The record's value.
        value: Value,
        /// The partition that it was sent to.
        partition: Partition,
    },
    /// A send was acknowledged.
    Acknowledged {
        /// The record's value.
        value: Value,
        /// The record's offset, if the client reports it.
        offset: Option<i64>,
    },
    /// A send failed, and the record was definitely not written.
    Failed {
        /// The record's value.
        value: Value,
    },
    /// A send failed, but the record may have been written.
    Unknown {
        /// The record's value.
        value: Value,
    },
    /// A consumer now reads exactly these partitions, and may start at any offset.
    Assigned {
        /// The consumer's name.
        consumer: String,
        /// The group and generation of the assignment, if the consumer is in a group.
        group: Option<Membership>,
        /// All assigned partitions.
        partitions: Vec<Partition>,
    },
    /// A consumer received a record.
    Polled {
        /// The consumer's name.
        consumer: String,
        /// The record's partition.
        partition: Partition,
        /// The record's offset.
        offset: i64,
        /// The record's value; `None` if no producer of the run sends such a record to this
        /// partition.
        value: Option<Value>,
        /// The leader epoch in which the record was appended, if the client reports it.
        leader_epoch: Option<i32>,
    },
    /// A consumer was told the high watermark of a partition or, if it reads committed records only,
    /// the last stable offset.
    Watermark {
        /// The consumer's name.
        consumer: String,
        /// The partition.
        partition: Partition,
        /// The reported high watermark.
        high_watermark: i64,
    },
    /// A consumer has read a partition from its start to its end, after all producers had stopped
    /// and all faults were over.
    Drained {
        /// The consumer's name.
        consumer: String,
        /// The partition.
        partition: Partition,
    },
    /// An offset commit of a group was acknowledged.
    Committed {
        /// The group.
        group: String,
        /// The partition.
        partition: Partition,
        /// The next offset to read.
        offset: i64,
        /// When the commit was sent.
        begun_us: u64,
    },
    /// A consumer has asked for its group's committed offset and got this answer.
    Resumed {
        /// The group.
        group: String,
        /// The partition.
        partition: Partition,
        /// The next offset to read.
        offset: i64,
        /// When the request was sent.
        begun_us: u64,
    },
    /// A consumer reads committed records only. Reported before it reads anything.
    ReadsCommitted {
        /// The consumer's name.
        consumer: String,
    },
    /// A consumer found the marker of a transaction at this offset, which has no record.
    Marker {
        /// The partition.
        partition: Partition,
        /// The marker's offset.
        offset: i64,
    },
    /// A producer was given a transactional id. This fences all earlier ones with the same id.
    Initialized {
        /// The transactional id.
        transactional_id: String,
        /// The producer id and epoch, which are higher for each later producer.
        producer: (i64, i16),
    },
    /// A producer began a transaction.
    Began {
        /// The transaction, which all records with this [producer number](Value::producer) belong
        /// to.
        transaction: u32,
        /// The transactional id.
        transactional_id: String,
        /// The producer id and epoch.
        producer: (i64, i16),
    },
    /// A transaction contains the results of these inputs, and the offset of the next one. Each
    /// transactional id has its own inputs, which begin at 0.
    Processed {
        /// The transaction.
        transaction: u32,
        /// The offsets of the inputs.
        inputs: Range<i64>,
    },
    /// A producer read a record while it wrote a transaction, whose content may depend on it.
    ReadFor {
        /// The transaction.
        transaction: u32,
        /// The record.
        value: Value,
    },
    /// A producer asked for the end of a transaction for the first time.
    EndRequested {
        /// The transaction.
        transaction: u32,
        /// Whether to commit or to abort.
        commits: bool,
    },
    /// The end of a transaction was acknowledged, with the requested result.
    Ended {
        /// The transaction.
        transaction: u32,
    },
}

/// A consumer's membership in a generation of its group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Membership {
    /// The group.
    pub group: String,
    /// The generation, which increases with each rebalance.
    pub generation: i32,
}

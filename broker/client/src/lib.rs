//! The Kafka client with which a broker's own services reach the brokers of their cluster.
//!
//! - [`Pool`] sends single requests for any user.
//! - [`UserClient`] reads topics, offsets and records for one user, and tolerates unreachable brokers.
//! - [`Producer`] writes records in batches, without duplicates. Its decisions are in `accumulator`, which performs
//!   no IO.
//!
//! Each request is prefixed with a user, whom the brokers trust. So the caller must have authenticated that user.
#![forbid(unsafe_code)]

mod linger;
mod offsets;
mod pool;
mod producer;
mod user_client;

mod accumulator;
mod error;
mod record;

pub use error::{ClientError, UnreachableBroker, code_of};
pub use linger::Linger;
pub use pool::{Connector, Pool};
pub use producer::{Producer, ProducerConfig, Recipient};
pub use record::{Position, ProduceError, Record, Stamp};
pub use user_client::{
    Bounds, FetchedPartition, GATHER_TIMEOUT, Isolation, OPERATION_TIMEOUT_MS, Partition,
    PartitionId, REQUEST_TIMEOUT, Topic, UserClient, group_id, topic_name, with_timeout,
};

//! The nouns of Kafka: ids, offsets, epochs, time and record batches.
//!
//! All other crates use these types, so that integers with different meanings cannot be mixed up.
//! This crate performs no IO, reads no clock, starts no thread and uses no random numbers.
//!
//! Start with [`offset`] (why [`Offset`] and [`LogIndex`] never convert into each other) and
//! [`record_batch`] (the bytes that travel from the producer to the disk to the consumer).
#![forbid(unsafe_code)]

pub mod archive;
mod backoff;
mod byte_reader;
pub mod compression;
pub mod ids;
mod limit;
pub mod offset;
mod principal;
pub mod raft;
pub mod record_batch;
mod scram;
mod seek;
pub mod time;
pub mod wording;

pub use backoff::Backoff;
pub use byte_reader::{ByteReader, VarintError};
pub use ids::{
    BrokerId, InvalidTopicName, PartitionIndex, ProducerEpoch, ProducerId, TopicId, TopicName,
    TopicPartition,
};
pub use limit::{Limit, with_tiny_limits};
pub use offset::{LeaderEpoch, LogIndex, Offset, Term};
pub use principal::Principal;
pub use record_batch::RecordBatch;
pub use scram::{ScramCredential, ScramMechanism};
pub use seek::SeekPosition;
pub use time::{Instant, Timestamp};

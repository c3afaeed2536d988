//! The Kafka client with which a broker's own services reach the brokers of their cluster.
//!
//! [`Pool`] sends single requests for any user. [`Producer`] writes records in batches, each exactly
//! once; its decisions are in `accumulator`, which performs no IO.
//!
//! The brokers trust the user that is named in front of each request, so the caller has to have
//! identified it.
#![forbid(unsafe_code)]

mod linger;
mod offsets;
mod pool;
mod producer;

mod accumulator;
mod record;

pub use linger::Linger;
pub use offsets::Landmark;
pub use pool::{Connector, Pool};
pub use producer::{Producer, ProducerConfig, Recipient};
pub use record::{Position, ProduceError, Record, Stamp};

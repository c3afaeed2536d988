//! Decides which records a replay copies, and where an interrupted one continues. Pure.
//!
//! Each copy has headers that name the replay and the original record ([`Lineage`]). A producer writes each partition in
//! order and without gaps, so the last copy in a partition shows where to continue. No other state is kept, and source and
//! target can be any Kafka-compatible cluster.
//!
//! A replay first finds its [`Window`]. An export then reads it with a [`Scan`]. A replay that copies takes each record
//! from [`Copies`], and hands it to its producer.
//!
//! Not here: the producer, and the connections, which the caller provides as a [`Client`]. The command line uses
//! librdkafka, and the simulation its own sockets.
#![forbid(unsafe_code)]

mod client;
mod copies;
mod window;

mod gaps;
mod lineage;
mod resume;
mod scope;
mod selection;
mod source;
mod target;
mod topic_settings;

#[cfg(test)]
mod sample;

pub use self::client::{Client, Header, Position, Reader, ReaderEvent, Record, Refusal};
pub use self::copies::{Copies, EarlierCopies, NextCopy, Replay};
pub use self::gaps::Gaps;
pub use self::lineage::Lineage;
pub use self::selection::{HeaderFilter, PartitionOffset, Selection};
pub use self::source::{Origin, ReadOutcome, Span};
pub use self::topic_settings::TopicSettings;
pub use self::window::{Scan, Window};

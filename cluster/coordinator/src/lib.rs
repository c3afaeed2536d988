//! Consumer groups, committed offsets and transactions. Pure.
//!
//! One [`GroupCoordinator`] serves the groups of one partition of `__consumer_offsets`: the
//! classic group protocol, consumer, share and streams groups, offset commits, and the admin requests
//! about them. The behaviour is that of Apache Kafka's `GroupMetadataManager` and
//! `OffsetMetadataManager`; the records are byte-compatible with Kafka's.
//!
//! The crate uses no log, no sockets and no clock. The driver passes in [`Event`]s, and performs
//! the [`Effect`]s in order:
//!
//! - Each [`Token`] passed in with a request returns in exactly one [`Effect::Reply`], immediately
//!   or later (a join waits for other members, a commit for its records).
//! - Each [`Effect::Append`] must be answered with exactly one [`Event::Appended`], in the order of
//!   the appends. A reply that depends on records is sent only when they are committed.
//! - A marker that ends a transaction in this partition is reported with
//!   [`Event::TransactionEnded`], in the order of the log.
//! - Each [`Effect::Compute`] must be answered with one [`Event::Computed`].
//! - [`GroupCoordinator::next_deadline`] returns when to pass in [`Event::DeadlineReached`].
//!
//! Not here: which partition serves a group ([`partition_for_group`]) and which broker leads it,
//! whether a topic exists, authorization, and protocol versions.
//!
//! Start with [`coordinator`] (the effects of each event), then read [`classic`] or [`modern`]
//! (the two families of groups). [`share_partition`] hands out records to share groups.
//! [`transactions`] is a second coordinator of the same design, for `__transaction_state`.
#![forbid(unsafe_code)]

/// The topic of committed offsets and groups.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

pub mod classic;
pub mod consumer;
pub mod coordinator;
pub mod group;
pub mod modern;
pub mod share;
pub mod share_partition;
pub mod streams;
pub mod transactions;

pub mod assign;
pub mod catalog;
pub mod config;
pub mod error;
pub mod event;
pub mod ids;
pub mod notice;
pub mod partition;
pub mod pattern;
pub mod record;
pub mod reply;
pub mod request;

mod append;
mod context;
mod deadlines;
mod member_id;
mod offsets;
mod writes;

pub use assign::Assignor;
pub use catalog::{Catalog, Timing};
pub use config::{Config, ConsumerConfig, MigrationPolicy};
pub use coordinator::{GroupCoordinator, Loader, RecordOrigin};
pub use error::{AppendError, GroupError};
pub use event::{AppendId, CurrentTime, Effect, Event, LogRecord, Token};
pub use group::{GroupState, GroupType};
pub use ids::{Epoch, GroupId, MemberId, TransactionalId};
pub use modern::{ConnectionId, Target, TargetJob};
pub use notice::{MissingRequest, Notice};
pub use partition::partition_for_group;
pub use reply::{GroupOffsets, Reply};
pub use request::Request;

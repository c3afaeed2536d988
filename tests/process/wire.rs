//! Kafka's quirks, with one or more tests for each, named after it: the tests send raw frames over
//! a socket to the real binary.
//!
//! The numbers refer to the list of quirks that a compatible broker must handle. Some have no test
//! here, because no served API is affected:
//! - 29: Raft's own entries (tested with the log);
//! - 35, 37–40, 73: transactions (tested with real clients);
//! - 47: archived records;
//! - 61–66: consumer, share and streams groups;
//! - 71: SASL.
//!
//! Each test starts its own broker on a free port.

mod admin;
pub(crate) mod ask;
mod clients;
mod epochs;
mod every_api;
mod every_version;
mod fetch;
mod fetch_sessions;
mod framing;
mod group_admin;
mod group_offsets;
mod groups;
mod idempotence;
mod member;
mod metadata;
mod offsets;
mod permissions;
mod pipelining;
mod produce;
mod quotas;
mod raw;
mod settings;
mod telemetry;
mod topic_ids;
mod topics;
mod transactions;
mod world;

//! The broker's HTTP server: the web console, the API behind it (`docs/http-api.md`), and the port of the schema
//! registry.
//!
//! Start with [`start`], then `api`. The gateway has a thread of its own.
//! It is a Kafka client of its cluster that acts for the user of each request
//! ([`klamm_client::UserClient`]), so ACLs, quotas and the audit log apply as for any client.
//! Everything else that it needs from its broker is in the trait [`Host`].
//!
//! Invariant: a bug here ends a connection, never the broker.
#![forbid(unsafe_code)]

mod server;

mod api;
mod assets;
mod registry;
mod search;

mod caller;
mod sessions;
mod transactions;

pub mod acl_names;
mod error;
mod gateway;
mod host;
mod input;
mod selection;

pub use api::patterns;
pub use host::{ClusterState, DISCONNECTED, Host, HostFuture};
pub use klamm_search::Schemas;
pub use server::{Config, Port, start};

//! The broker's ports for devices: HTTP, the write APIs of Firehose and Kinesis, and MQTT
//! (`docs/devices.md`).
//!
//! Start with [`start`], then `intake`, which all protocols share: it checks logins, ACLs and quotas,
//! and passes records to one producer. The ports have a thread of their own, which exists only if one
//! of them is open. Everything that they need from their broker is in the trait [`Host`].
//!
//! Invariant: a record is acknowledged only after `acks=all`.
#![forbid(unsafe_code)]

mod server;

mod http;
mod mqtt;

mod intake;

mod buffer;
mod host;
mod refusal;
mod sequence;
mod upload;

pub use host::{ClusterView, Host};
pub use server::{Config, Port, SessionsHandle, SimulatedPorts, start};

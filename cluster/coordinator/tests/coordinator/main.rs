//! Tests the coordinators through their public interfaces, with recorded scripts and random
//! schedules.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test")]

mod catalog;
mod consumers;
mod properties;
mod recorded;
mod script;
mod share_partitions;
mod sharers;
mod show;
mod streams;
mod transactions;
mod world;

//! Tables in a store in memory, with several brokers that pause and lose responses.
#![forbid(unsafe_code)]
#![expect(clippy::unwrap_used, reason = "a test may panic")]
#![expect(
    clippy::disallowed_methods,
    reason = "tests remove objects as a user would"
)]

mod changes;
mod commits;
mod copies;
mod current;
mod engines;
mod erasure;
mod expiry;
mod keeping;
#[path = "../../../tests/archive/memory_store.rs"]
mod memory_store;
mod rebuilds;
mod refusals;
mod world;

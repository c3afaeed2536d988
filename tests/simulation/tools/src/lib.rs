//! Building blocks for simulations:
//!
//! - [random numbers](random) from a seed, and the [seeds] to run
//! - a [trace] of events, and a [tally] of faults
//! - a [network] that loses and delays messages
//! - the [pace](mod@pace) of events, and plans for the [members] of a group
//! - the [history] that simulated or real clients write, with its checker
//!
//! This crate does not know what a simulation checks. It uses only types of `klamm-replication`,
//! and only tests depend on it.
#![forbid(unsafe_code)]

pub mod history;
pub mod members;
pub mod network;
pub mod pace;
pub mod random;
pub mod seeds;
pub mod tally;
pub mod trace;

pub use network::{Network, Packet};
pub use pace::{Pace, Step};
pub use random::Random;
pub use seeds::{Seeds, any_fails, run_twice};
pub use tally::Tally;
pub use trace::Trace;

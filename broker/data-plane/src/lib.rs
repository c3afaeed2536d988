//! The data plane: one thread with its sockets and partitions, and what they need.
//!
//! Start reading at [`shard`], which holds the partitions and runs their turns. [`net`] reads
//! requests from clients and writes responses. [`partition`] contains the requests that wait for a
//! partition, whose synchronous core is the crate `klamm-partition`. [`peer`] connects to the other
//! brokers.
//!
//! Invariants: on the hot path, the data plane takes no lock, spawns no task and does not wait for
//! an fsync. Only [`clock`] reads the time, and only [`entropy`] reads random numbers.
#![forbid(unsafe_code)]

pub mod background;
pub mod channel;
pub mod clock;
pub mod counters;
pub mod entropy;
pub mod health;
pub mod log_dirs;
pub mod log_limit;
pub mod net;
pub mod opening;
pub mod partition;
pub mod peer;
pub mod process;
pub mod purgatory;
pub mod quota;
pub mod shard;
pub mod simulation;
pub mod stalls;
pub mod tasks;
pub mod telemetry;
pub mod throttle;
pub mod wakeup;
pub mod workers;
pub mod writer;

//! One partition on a broker: its Raft replica, its log, and the code that connects them.
//!
//! - [`PartitionDriver`] feeds events to the replica, performs the effects it asks for on the log,
//!   and reports the results as [`Outcome`]s.
//! - [`assignment`] compares a partition's replicas with those the metadata wants, and returns the
//!   leader's next step.
//! - [`unclean`] prepares a log for an unclean election before the log is opened, and [`cut`] for one that
//!   removes the last records.
//!
//! Everything here is synchronous: the caller passes in the time and runs the tickets for writes
//! and fsyncs. The simulation therefore runs the same code as the broker.
//!
//! Not here: threads, sockets, clocks, and the requests that wait for a partition.
#![forbid(unsafe_code)]

pub mod assignment;
pub mod cut;
mod driver;
pub mod unclean;

pub use driver::{
    AppendOrigin, ByTime, CacheBudget, CopyFrom, DriverParams, EntryLoad, HoldingReport, Intake,
    LookupError, OfflineReason, OpenError, Outcome, OutgoingMessage, PartitionDriver,
    RecentBatches, StageError, StagedBatch,
};

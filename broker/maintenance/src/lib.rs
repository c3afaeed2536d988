//! Background work that keeps a cluster and its logs in order.
//!
//! | module | job |
//! |---|---|
//! | [`operations`] | the cluster's status, operators' commands, and the planner that moves replicas between brokers |
//! | [`repairs`] | finds and repairs damaged records |
//! | [`log_copies`] | replaces a replica's log by a copy of another's |
//! | [`log_dir_moves`] | moves replicas between the log directories of this broker |
//! | [`cleaner`] | compacts logs |
//!
//! Not here: the planner's decisions, which are in `klamm-operations`, and the work on files, which is in
//! `klamm-storage`.
#![forbid(unsafe_code)]

pub mod cleaner;
pub mod log_copies;
pub mod log_dir_moves;
pub mod operations;
pub mod repairs;

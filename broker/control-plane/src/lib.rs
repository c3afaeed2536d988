//! The control plane: the [`controller`], which changes the cluster's metadata, and the [`coordinator`]s of groups and
//! transactions. Each keeps its state in a partition. With [`appending`], features write to any other partition.
//!
//! All of it runs on the data plane's thread. The decisions are in `klamm-metadata` and `klamm-coordinator`.
//!
//! Not here: Kafka's requests, and the features that use the controller and the coordinators.
#![forbid(unsafe_code)]

pub mod appending;
pub mod controller;
pub mod coordinator;

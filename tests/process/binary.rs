//! Tests of the binary from outside: its output, the errors it reports, and that no acknowledged
//! record is lost, whatever disks, clients and signals do.
//!
//! Each test starts its own broker on a free port, with its data in its own directory. No test
//! looks inside the process.

mod accidents;
mod admin_port;
mod archive;
mod cluster;
mod cold;
mod commands;
mod compaction;
mod damage;
mod demo;
mod directories;
mod disagreement;
mod dynamic;
mod erasure;
mod frames;
mod full_disk;
mod http_api;
mod interface;
mod interrupted;
mod kill;
mod limits;
mod log_dirs;
mod lost_cluster;
mod memory;
mod metadata_log;
mod moves;
mod notices;
mod ownership;
mod registry;
mod retention;
mod salvaged;
mod schema_validation;
mod security;
mod settings;
mod share_groups;
mod small_disk;
mod stalls;
mod start;
mod strace;
mod transactions;
mod unreadable;
mod workers;

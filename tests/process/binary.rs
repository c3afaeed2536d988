//! Tests of the binary from outside: its output, the errors it reports, and that no acknowledged
//! record is lost, whatever disks, clients and signals do.
//!
//! Each test starts its own broker on a free port, with its data in its own directory. No test
//! looks inside the process. `KLAMM_BINARY` selects another binary than `target/release/klamm`.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    reason = "a test from outside: it starts processes, opens sockets and files, and measures time"
)]

#[path = "../support/broker.rs"]
mod broker;
#[path = "../support/client.rs"]
mod client;
#[path = "../support/http.rs"]
mod http;
#[path = "../support/ports.rs"]
mod ports;
#[path = "../support/process.rs"]
mod process;
#[path = "../support/requests.rs"]
mod requests;
#[path = "../support/s3_server.rs"]
mod s3_server;
#[path = "../support/segments.rs"]
mod segments;
#[path = "../support/support.rs"]
mod support;
#[path = "../support/transactional.rs"]
mod transactional;

mod admin_port;
mod archive;
mod cluster;
mod cold;
mod commands;
mod compaction;
mod damage;
mod demo;
mod directories;
mod dynamic;
mod frames;
mod full_disk;
mod http_api;
mod interface;
mod interrupted;
mod kill;
mod limits;
mod log_dirs;
mod lost_cluster;
mod moves;
mod retention;
mod salvaged;
mod security;
mod settings;
mod small_disk;
mod start;
mod strace;
mod transactions;

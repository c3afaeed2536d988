//! Runs brokers as real processes in network namespaces and injects faults while real clients
//! run. A checker then examines the operations that the clients recorded.
//!
//! `cargo test --package klamm-tests --test cluster` runs these tests. `KLAMM_BINARY` selects
//! another binary than `target/release/klamm`. Where the machine does not allow network namespaces,
//! the tests are skipped and print the reason.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    reason = "a test from outside: it starts processes, opens sockets and files, and measures time"
)]
#![expect(
    clippy::print_stdout,
    reason = "a run says what it did, and why it was skipped: -- --nocapture shows it"
)]

#[path = "../support/broker.rs"]
#[allow(dead_code, reason = "shared; each target uses its part")]
mod broker;
#[path = "../support/client.rs"]
#[allow(dead_code, reason = "shared; each target uses its part")]
mod client;
#[path = "../support/http.rs"]
#[allow(dead_code, reason = "shared; each target uses its part")]
mod http;
#[path = "../support/process.rs"]
#[allow(dead_code, reason = "shared; each target uses its part")]
mod process;
#[path = "../support/requests.rs"]
#[allow(dead_code, reason = "shared; each target uses its part")]
mod requests;
#[path = "../support/segments.rs"]
mod segments;
#[path = "../support/support.rs"]
#[allow(dead_code, reason = "shared; each target uses its part")]
mod support;

mod bed;
mod clients;
mod disks;
mod drains;
mod faults;
mod full_disk;
mod isolation;
mod network;
mod operator;
mod replicas;
mod rolling;
mod rounds;
mod run;
mod scaling;
mod storms;
mod upgrade;
mod waits;
mod zombies;

use klamm_simulation::history;

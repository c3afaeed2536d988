//! Runs brokers as real processes in network namespaces and injects faults while real clients
//! run. A checker then examines the operations that the clients recorded.
//!
//! `cargo test --workspace --test process cluster` runs these tests. They are skipped where the machine does
//! not allow network namespaces.

mod bed;
mod clients;
mod disks;
mod drains;
mod faults;
mod full_disk;
mod half_failures;
mod isolation;
mod network;
mod operator;
mod relay;
mod replicas;
mod rolling;
mod rounds;
mod run;
mod scaling;
mod separate_machines;
mod slowness;
mod storms;
mod upgrade;
mod waits;
mod zombies;

use klamm_simulation::history;

//! Tests with damaged input. Whatever arrives, the code must neither panic nor allocate memory
//! based on a length field.
//!
//! The damage depends on fixed seeds, so that failures can be repeated; the message contains the
//! seed. `KLAMM_FUZZ_FRAMES` sets the number of inputs per test.
#![forbid(unsafe_code)]

mod batches;
mod budget;
mod credentials;
mod damage;
mod devices;
mod files;
mod frames;
mod identity;
mod ingest;
mod queries;
mod search;
mod sources;
mod targets;

use std::alloc::System;

use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

//! Counts the allocations of the hot path: a turn of a partition that appends, and a read at the
//! end of its log.
//!
//! The limits are the measured values, so that any additional allocation is noticed.
//! `klamm-replication` measures a proposal in raft-rs alone, and the broker's `quota` module a
//! metered request.
#![forbid(unsafe_code)]

mod append;
mod count;
mod partition;
mod read;

use std::alloc::System;

use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

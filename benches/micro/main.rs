//! Micro benchmarks: the cost of single steps in processing a record.
//!
//! ```sh
//! cargo bench --workspace --bench micro                # all of them; results in target/criterion
//! cargo bench --workspace --bench micro -- append      # those with this word in their name
//! ```
//!
//! They show whether a change made a step slower, on one machine without other load. The comparison
//! with Apache Kafka (`side_by_side`) measures what clients experience.

mod batch;
mod codec;
mod compaction;
mod log;
mod replication;
mod samples;
mod table;
mod wire;

use std::time::Duration;

use criterion::{Criterion, criterion_group, criterion_main};

/// Short measurements: a step takes microseconds, and appending writes gigabytes per minute.
fn quick() -> Criterion {
    Criterion::default()
        .sample_size(30)
        .warm_up_time(Duration::from_millis(500))
        .measurement_time(Duration::from_secs(2))
}

criterion_group! {
    name = steps;
    config = quick();
    targets = batch::parse, wire::produce, wire::fetch, log::append, log::tail_read,
        compaction::offset_map, codec::inflate, replication::propose, table::build
}
criterion_main!(steps);

//! Tests of a replica through its public interface: recorded scripts, properties of generated
//! histories, elections among several replicas, and whole groups with faulty disks and networks.
#![expect(clippy::unwrap_used, reason = "a test may panic")]

mod election;
mod frames;
mod group;
mod properties;
mod scripts;

use klamm_model::record_batch::BatchBuilder;
use klamm_model::{RecordBatch, Timestamp};

/// A batch with this number of records.
fn batch(records: usize) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for _ in 0..records {
        builder.append(Timestamp(0), None, Some(b"v"), &[]);
    }
    builder.build()
}

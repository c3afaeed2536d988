//! Compares the replicas of a partition on the brokers' disks, byte by byte.

use crate::cluster::bed::Bed;
use crate::segments::common_segments;
use crate::support::eventually;

/// Waits until all replicas of a partition have the same segments, and returns their size in bytes.
pub(crate) fn assert_equal(bed: &Bed, topic: &str, partition: i32) -> usize {
    let folder = format!("{topic}-{partition}");
    let what = format!("all replicas of {folder} have the same segments");
    eventually(&what, || {
        let holders = bed.holders(topic, partition)?.into_iter();
        let segments = common_segments(holders.map(|at| bed.data(at).join(&folder)))?;
        Some(segments.values().map(Vec::len).sum())
    })
}

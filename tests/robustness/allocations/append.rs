//! Allocations of a turn that appends batches.

use crate::count::per_turn;
use crate::partition::{Partition, batch};

/// The number of batches in a turn, and how many allocations it may make. Two are raft-rs' own
/// (which `klamm-replication` measures), and two are lists that are passed on: the staged batches,
/// and those to append. With 16 batches, the write needs a list too, and the batches are long
/// enough for an index entry.
const BOUNDS: [(usize, usize); 2] = [(1, 4), (16, 6)];

#[test]
fn the_allocations_of_a_turn_are_limited() {
    for (batches, bound) in BOUNDS {
        let mut partition = Partition::new(&format!("append-{batches}"));
        let count = per_turn(
            &mut partition,
            || vec![batch(); batches],
            |partition, batches| partition.turn(batches),
            Partition::flush,
        );
        assert!(count <= bound, "{batches} batches: {count} allocations");
    }
}

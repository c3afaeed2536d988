//! The latest row of each key in one slice of the hash range, within a limit of memory.
//!
//! The rows are a sorted list, which needs half the memory of a tree. If it is full, the slice ends earlier.

use std::cmp::Reverse;
use std::ops::RangeInclusive;

use klamm_model::{Offset, PartitionIndex};

use super::keyed::{Rank, RowLocation};
use crate::rewrite::RecordId;

/// The fewest keys in a round, whatever the limit of memory is.
const CAPACITY_MIN: usize = 4;

/// A row of the history. The fields of its [`Rank`] are separate, which saves their padding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Winner {
    pub(super) identity: u128,
    offset: Offset,
    micros: i64,
    partition: PartitionIndex,
    pub(super) place: RowLocation,
    /// False for a delete, and if the current table has this row already or a later one.
    pub(super) is_copied: bool,
    /// Whether Debezium has left out some of its values.
    pub(super) has_gaps: bool,
}

impl Winner {
    pub(super) fn new(identity: u128, rank: Rank, place: RowLocation) -> Self {
        let RecordId { partition, offset } = rank.record;
        Self {
            identity,
            offset,
            micros: rank.micros,
            partition,
            place,
            is_copied: true,
            has_gaps: false,
        }
    }

    pub(super) fn rank(&self) -> Rank {
        Rank {
            record: RecordId {
                partition: self.partition,
                offset: self.offset,
            },
            micros: self.micros,
        }
    }
}

/// Collects the rows of the history.
pub(super) struct Contest {
    rows: Vec<Winner>,
    capacity: usize,
    slice: RangeInclusive<u128>,
}

impl Contest {
    /// `rows_max` is the number of rows that may be offered.
    pub(super) fn new(first_identity: u128, memory_bytes: usize, rows_max: u64) -> Self {
        let capacity = (memory_bytes / size_of::<Winner>()).max(CAPACITY_MIN);
        Self {
            // A list that grows would need its memory twice for a moment.
            rows: Vec::with_capacity(capacity.min(rows_max as usize)),
            capacity,
            slice: first_identity..=u128::MAX,
        }
    }

    pub(super) fn offer(&mut self, row: Winner) {
        if self.rows.len() >= self.capacity {
            self.make_room();
        }
        if self.slice.contains(&row.identity) {
            self.rows.push(row);
        }
    }

    fn make_room(&mut self) {
        self.keep_last_of_each_partition();
        // With less room, the list would be sorted again after a few rows.
        let kept = self.capacity * 3 / 4;
        if self.rows.len() > kept {
            let last = self.rows[kept - 1].identity;
            self.rows
                .truncate(self.rows.partition_point(|row| row.identity <= last));
            self.slice = *self.slice.start()..=last;
        }
    }

    /// Partitions are compared only at the end. Otherwise the result would depend on the order of the files.
    fn keep_last_of_each_partition(&mut self) {
        self.rows
            .sort_unstable_by_key(|row| (row.identity, row.partition, Reverse(row.offset)));
        self.rows.dedup_by_key(|row| (row.identity, row.partition));
    }

    pub(super) fn finish(mut self) -> Winners {
        self.keep_last_of_each_partition();
        let mut has_moved_keys = false;
        self.rows.dedup_by(|next, best| {
            let is_same = next.identity == best.identity;
            has_moved_keys |= is_same;
            if is_same && next.rank().is_after(best.rank()) {
                *best = *next;
            }
            is_same
        });
        let mut filter = vec![0; self.rows.len() / 4 + 1];
        for row in &self.rows {
            let (word, bits) = filter_bits(row.identity, filter.len());
            filter[word] |= bits;
        }
        Winners {
            rows: self.rows,
            slice: self.slice,
            filter,
            has_moved_keys,
        }
    }
}

/// One row for each identity, sorted by it.
pub(super) struct Winners {
    rows: Vec<Winner>,
    slice: RangeInclusive<u128>,
    /// A Bloom filter. Most rows of a current table have no winner, and a search for each would be slow.
    filter: Vec<u64>,
    /// Whether one of these keys was found in two partitions.
    pub(super) has_moved_keys: bool,
}

impl Winners {
    pub(super) fn all(&self) -> &[Winner] {
        &self.rows
    }

    pub(super) fn covers(&self, identity: u128) -> bool {
        self.slice.contains(&identity)
    }

    /// The start of the next slice; `None` after the last one.
    pub(super) fn next_identity(&self) -> Option<u128> {
        self.slice.end().checked_add(1)
    }

    pub(super) fn find(&mut self, identity: u128) -> Option<&mut Winner> {
        let (word, bits) = filter_bits(identity, self.filter.len());
        if self.filter[word] & bits != bits {
            return None;
        }
        let index = self
            .rows
            .binary_search_by_key(&identity, |row| row.identity)
            .ok()?;
        Some(&mut self.rows[index])
    }

    pub(super) fn retain(&mut self, is_kept: impl FnMut(&Winner) -> bool) {
        self.rows.retain(is_kept);
    }

    /// Leaves the identities after this one to the next round.
    pub(super) fn end_slice_at(&mut self, last: u128) {
        assert!(self.covers(last), "a slice only gets shorter");
        self.rows
            .truncate(self.rows.partition_point(|row| row.identity <= last));
        self.slice = *self.slice.start()..=last;
    }
}

/// A word of the filter, and two bits in it. They come from the low bits, because a slice has similar high ones.
fn filter_bits(identity: u128, words: usize) -> (usize, u64) {
    let low = identity as u64;
    (
        ((low >> 12) % words as u64) as usize,
        1 << (low & 63) | 1 << (low >> 6 & 63),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_key_takes_48_bytes() {
        assert_eq!(size_of::<Winner>(), 48);
    }

    proptest! {
        #[test]
        fn the_slices_of_a_pass_have_the_latest_row_of_each_key_once(
            keys in proptest::collection::vec(any::<u8>(), 0..300),
            capacity in 0_usize..100,
        ) {
            let row_at = |(offset, key): (usize, &u8)| {
                let record = RecordId { partition: PartitionIndex(offset as i32 % 3), offset: Offset::new(offset as i64) };
                let identity = u128::from_le_bytes([*key; 16]);
                Winner::new(identity, Rank { record, micros: offset as i64 }, RowLocation { file: 0, position: 0 })
            };
            let rows = Vec::from_iter(keys.iter().enumerate().map(row_at));
            let expected = BTreeMap::from_iter(rows.iter().map(|row| (row.identity, *row)));
            let mut found = Vec::new();
            let mut next = Some(0);
            while let Some(first) = next {
                let mut contest = Contest::new(first, capacity * size_of::<Winner>(), 0);
                rows.iter().rev().for_each(|row| contest.offer(*row));
                let mut winners = contest.finish();
                for row in winners.all().to_vec() {
                    prop_assert_eq!(winners.find(row.identity).copied(), Some(row));
                    found.push(row);
                }
                next = winners.next_identity();
            }
            prop_assert_eq!(found, Vec::from_iter(expected.into_values()));
        }
    }
}

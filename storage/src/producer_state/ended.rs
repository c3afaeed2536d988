//! Transactions that have ended, but whose markers a later leader may still remove.

use std::collections::VecDeque;

use klamm_model::Offset;

/// The first offsets of ended transactions, by their markers.
///
/// A transaction only matters if it began before all later ones that are kept: otherwise one of
/// those hides its records for longer. So both offsets increase from entry to entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct EndedTransactions(VecDeque<EndedTransaction>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct EndedTransaction {
    first: Offset,
    marker: Offset,
}

impl EndedTransactions {
    /// Adds a transaction. Markers come in the order of the log.
    pub(super) fn push(&mut self, first: Offset, marker: Offset) {
        while self.0.pop_back_if(|ended| ended.first >= first).is_some() {}
        self.0.push_back(EndedTransaction { first, marker });
    }

    /// The first offset of all transactions whose marker is at or after `bound`.
    pub(super) fn first_undecided(&self, bound: Offset) -> Option<Offset> {
        let decided = self.0.partition_point(|ended| ended.marker < bound);
        self.0.get(decided).map(|ended| ended.first)
    }

    /// Forgets transactions whose markers are below `bound`.
    pub(super) fn forget_below(&mut self, bound: Offset) {
        while self.0.pop_front_if(|ended| ended.marker < bound).is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Compared with a search through all transactions.
        #[test]
        fn the_earliest_undecided_transaction_is_found(
            lengths in prop::collection::vec(0..20_i64, 1..20),
            forgotten in 0..25_i64,
            bound in 0..25_i64,
        ) {
            let all: Vec<_> = (0..).zip(lengths).map(|(marker, length)| {
                let first = (marker - length).max(0);
                (Offset::new(first), Offset::new(marker))
            }).collect();
            let mut ended = EndedTransactions::default();
            for (first, marker) in &all {
                ended.push(*first, *marker);
            }
            let bound = Offset::new(bound.max(forgotten));
            ended.forget_below(Offset::new(forgotten));
            let undecided = all.iter().filter(|(_, marker)| *marker >= bound);
            let expected = undecided.map(|(first, _)| *first).min();
            prop_assert_eq!(ended.first_undecided(bound), expected);
        }
    }
}

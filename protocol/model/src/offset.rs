//! Positions in a partition: [`Offset`] for clients, [`LogIndex`] for Raft.
//!
//! An offset counts records, a log index counts Raft entries. A batch of any number of records is
//! one entry, and some entries have no record. The two are never converted into each other by
//! counting, because a single mistake would make all later results wrong. Instead both are stored
//! with each batch.

use std::fmt;

/// The position of a record in its partition. Visible to clients, but not to Raft.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Offset(i64);

impl Offset {
    /// The first offset of every partition.
    pub const ZERO: Self = Self(0);

    /// Panics if `offset` is negative. Negative numbers in requests have special meanings, which
    /// are handled when decoding.
    #[track_caller]
    pub const fn new(offset: i64) -> Self {
        assert!(offset >= 0, "an offset is not negative");
        Self(offset)
    }

    /// `None` if `offset` is negative.
    pub const fn checked(offset: i64) -> Option<Self> {
        if offset >= 0 {
            Some(Self(offset))
        } else {
            None
        }
    }

    /// The offset as a number.
    pub const fn get(self) -> i64 {
        self.0
    }

    /// The offset after `records` more records.
    #[must_use]
    #[track_caller]
    pub const fn plus(self, records: i64) -> Self {
        match self.0.checked_add(records) {
            Some(sum) => Self::new(sum),
            None => panic!("an offset fits 63 bits"),
        }
    }

    /// The number of offsets from `earlier` to `self`; negative if `earlier` is later.
    pub const fn since(self, earlier: Self) -> i64 {
        self.0 - earlier.0
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "@{}", self.0)
    }
}

/// The position of an entry in a partition's Raft log, from 1; 0 means "before the first entry".
/// Visible to Raft, but not to clients.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LogIndex(pub u64);

impl LogIndex {
    /// Before the first entry.
    pub const ZERO: Self = Self(0);

    /// The index after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for LogIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for LogIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

/// Raft's number of an election. Clients see it as [`LeaderEpoch`], which has 31 bits, so a term
/// never exceeds `i32::MAX`. Pre-votes keep it small.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Term(u64);

impl Term {
    /// Before the first election.
    pub const ZERO: Self = Self(0);

    /// Panics above `i32::MAX`.
    #[track_caller]
    pub const fn new(term: u64) -> Self {
        assert!(term <= i32::MAX as u64, "a term fits a leader epoch");
        Self(term)
    }

    /// The number.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// The same number as clients and batches use it.
    pub const fn leader_epoch(self) -> LeaderEpoch {
        LeaderEpoch(self.0 as i32)
    }
}

/// The epoch of the leader that wrote a batch; -1 means "unknown" (KIP-101, KIP-320). Equal to its
/// [`Term`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderEpoch(pub i32);

impl LeaderEpoch {
    /// "Unknown". Disables the checks.
    pub const UNKNOWN: Self = Self(-1);

    /// The term with the same number; `None` for a negative epoch.
    pub const fn term(self) -> Option<Term> {
        if self.0 >= 0 {
            Some(Term(self.0 as u64))
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_add_and_subtract_records() {
        let five = Offset::new(5);
        assert_eq!(five.plus(3), Offset::new(8));
        assert_eq!(Offset::new(8).since(five), 3);
        assert_eq!(Offset::checked(-1), None);
    }

    #[test]
    fn terms_convert_to_leader_epochs_and_back() {
        assert_eq!(Term::new(7).leader_epoch(), LeaderEpoch(7));
        assert_eq!(LeaderEpoch(7).term(), Some(Term::new(7)));
        assert_eq!(LeaderEpoch::UNKNOWN.term(), None);
    }
}

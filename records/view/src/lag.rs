//! The lag of a whole group, of which only a part may be known.

use std::ops::Range;

/// The offset of the oldest record that a group has not consumed, from a committed offset and its
/// metadata. A share group finishes records in any order, so its brokers name that offset.
pub fn oldest_unconsumed(committed: i64, metadata: &str) -> i64 {
    let named = metadata.strip_prefix("klamm:oldest=");
    named
        .and_then(|offset| offset.parse().ok())
        .unwrap_or(committed)
}

/// A figure over all partitions of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Total {
    /// The figure, if it is known in every partition.
    pub exact: Option<i64>,
    /// The figure for the partitions in which it is known; `None` if there are none.
    pub at_least: Option<i64>,
}

impl Total {
    /// Nothing is known.
    pub const UNKNOWN: Self = Self {
        exact: None,
        at_least: None,
    };

    /// Combines the figures of partitions, of which `None` are unknown.
    pub fn of(parts: impl Iterator<Item = Option<i64>>, combine: fn(i64, i64) -> i64) -> Self {
        let mut is_complete = true;
        let parts = parts.inspect(|part| is_complete &= part.is_some());
        let at_least = parts.flatten().reduce(combine);
        let exact = at_least.filter(|_| is_complete);
        Self { exact, at_least }
    }
}

/// The records in a partition that a group has not read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Those that it can still read.
    pub lag: i64,
    /// Those that were deleted first.
    pub missed: i64,
}

impl Backlog {
    /// `log` has the offsets from the partition's start to its end.
    pub fn of(committed: i64, log: Range<i64>) -> Self {
        Self {
            lag: log.end.saturating_sub(committed.max(log.start)).max(0),
            missed: log.start.saturating_sub(committed).max(0),
        }
    }
}

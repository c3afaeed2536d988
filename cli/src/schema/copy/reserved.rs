//! Remembers in the target which of its ids belong to the source.
//!
//! An id that was reserved but not imported looks like that of a deleted schema. Only the first may be imported later.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// In each context, the configuration of this subject has a [`ReservedIds`]. The subject has no versions.
pub(super) const RESERVED_SUBJECT: &str = "klamm-copy-reserved";
pub(super) const RESERVED_MEMBER: &str = "klammReservedIds";

/// The ids of one context that copies have reserved.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ReservedIds {
    /// The URL of the source. The ids of another one mean other schemas.
    pub(super) source: String,
    pub(super) ranges: Vec<RangeInclusive<i32>>,
}

impl ReservedIds {
    pub(super) fn contains(&self, id: i32) -> bool {
        self.ranges.iter().any(|range| range.contains(&id))
    }

    /// Adds the ids above the target's highest one, up to `last`.
    pub(super) fn extend(&mut self, highest: i32, last: i32) {
        let continued = self.ranges.pop_if(|range| *range.end() == highest);
        let first = continued.map_or(highest.saturating_add(1), |range| *range.start());
        self.ranges.push(first..=last);
    }
}

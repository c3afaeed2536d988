//! Remembers where readers stopped. Most continue there, and then need no index lookup.

use std::ops::RangeInclusive;

use klamm_model::Offset;

/// The positions where recent readers stopped.
#[derive(Debug, Default)]
pub(super) struct Cursors {
    recent: [Option<Cursor>; CURSORS],
    next: usize,
}

const CURSORS: usize = 8;

#[derive(Clone, Copy, Debug)]
struct Cursor {
    offset: Offset,
    segment: Offset,
    position: u64,
}

impl Cursors {
    /// The position at which a reader of `segment` stopped before reading `offset`.
    pub(super) fn find(&self, segment: Offset, offset: Offset) -> Option<u64> {
        self.recent
            .iter()
            .flatten()
            .find(|cursor| cursor.segment == segment && cursor.offset == offset)
            .map(|cursor| cursor.position)
    }

    /// The position and offset of the last cursor within `positions` whose offset is at most `upper`.
    pub(super) fn last_within(
        &self,
        segment: Offset,
        positions: RangeInclusive<u64>,
        upper: Offset,
    ) -> Option<(u64, Offset)> {
        let known = self.recent.iter().flatten();
        known
            .filter(|cursor| cursor.segment == segment && cursor.offset <= upper)
            .filter(|cursor| positions.contains(&cursor.position))
            .map(|cursor| (cursor.position, cursor.offset))
            .max()
    }

    /// Remembers where a reader stopped. Replaces the oldest cursor.
    pub(super) fn keep(&mut self, segment: Offset, offset: Offset, position: u64) {
        let cursor = Cursor {
            offset,
            segment,
            position,
        };
        let known = self.recent.iter().flatten();
        if !known.clone().any(|known| known.offset == offset) {
            self.recent[self.next] = Some(cursor);
            self.next = (self.next + 1) % CURSORS;
        }
    }

    /// Forgets all positions, because the log was truncated.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}

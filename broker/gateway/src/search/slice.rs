//! Reads a range from its end, for searches that want the newest records first.
//!
//! Logs can only be read forwards. So the range is cut into slices, of which the last is read first.
//! The matches of a slice are kept until it is complete, and then sent in reverse.

use std::collections::VecDeque;

/// The number of offsets in the first slice, and the minimum for later slices.
const OFFSETS_MIN: i64 = 256;
/// Slices grow up to this size: large enough for the archive, and small enough for a cursor that
/// advances only with whole slices.
const BYTES_MAX: u64 = 8 << 20;

/// The last offsets of a range, which are being read.
#[derive(Debug)]
pub(super) struct Slice {
    start: i64,
    /// The newest matches so far with their offsets, oldest first.
    found: VecDeque<(i64, Vec<u8>)>,
    found_bytes: usize,
    /// Whether older matches had no room. They are found again in the next slice.
    has_dropped: bool,
    read_bytes: u64,
}

/// Bounds the matches that a slice keeps in memory.
pub(super) struct MatchLimits {
    pub(super) lines_max: u64,
    pub(super) bytes_max: usize,
}

/// The result of a complete slice.
pub(super) struct SliceResult {
    /// Newest first.
    pub(super) lines: Vec<u8>,
    pub(super) matched: u64,
    /// The new end of the range.
    pub(super) until: i64,
}

impl Slice {
    /// The first slice of a range.
    pub(super) fn first(begin: i64, until: i64) -> Self {
        Self::at((until - OFFSETS_MIN).max(begin))
    }

    fn at(start: i64) -> Self {
        Self {
            start,
            found: VecDeque::new(),
            found_bytes: 0,
            has_dropped: false,
            read_bytes: 0,
        }
    }

    pub(super) fn start(&self) -> i64 {
        self.start
    }

    /// Adds the matches from `read_bytes` of batches. `lines` has one line for each of `offsets`.
    pub(super) fn add(
        &mut self,
        offsets: &[i64],
        lines: &[u8],
        read_bytes: u64,
        limits: MatchLimits,
    ) {
        self.read_bytes += read_bytes;
        self.found_bytes += lines.len();
        let lines = lines
            .split_inclusive(|byte| *byte == b'\n')
            .map(<[u8]>::to_vec);
        self.found.extend(offsets.iter().copied().zip(lines));
        self.drop_oldest(limits);
    }

    /// Drops the oldest matches beyond the limits. Always keeps the newest match, so that the search advances.
    fn drop_oldest(&mut self, limits: MatchLimits) {
        while self.found.len() > 1
            && (self.found.len() as u64 > limits.lines_max || self.found_bytes > limits.bytes_max)
        {
            let (_, line) = self.found.pop_front().expect("there are several");
            self.found_bytes -= line.len();
            self.has_dropped = true;
        }
    }

    /// Returns at most `matches_max` matches of this slice, and replaces it with the next older slice of the range
    /// `begin..until`.
    pub(super) fn finish(&mut self, begin: i64, until: i64, matches_max: u64) -> SliceResult {
        self.drop_oldest(MatchLimits {
            lines_max: matches_max,
            bytes_max: usize::MAX,
        });
        // If matches were dropped, everything before the oldest kept match has to be read again.
        let rest_until = match self.found.front() {
            Some((oldest, _)) if self.has_dropped => *oldest,
            _ => self.start.max(begin),
        };
        let finished_offsets = until - rest_until;
        let next_length = if self.has_dropped || self.read_bytes > BYTES_MAX {
            finished_offsets / 2
        } else {
            finished_offsets.saturating_mul(2)
        };
        let next = Self::at(
            rest_until
                .saturating_sub(next_length.max(OFFSETS_MIN))
                .max(begin),
        );
        let found = std::mem::replace(self, next).found;
        SliceResult {
            matched: found.len() as u64,
            lines: found.into_iter().rev().flat_map(|(_, line)| line).collect(),
            until: rest_until,
        }
    }
}

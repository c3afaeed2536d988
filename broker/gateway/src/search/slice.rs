//! Reads a range from its end, for searches that want the newest records first.
//!
//! Logs can only be read forwards. So the range is cut into slices, of which the last is read first.
//! The matches of a slice are kept until it is complete, and then sent in reverse.

use std::collections::VecDeque;

/// The offsets in the first slice, and the least in any.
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

    /// Adds the matches among `read_bytes`, with one line for each offset. Keeps at most `room`
    /// lines and bytes, but always the newest line.
    pub(super) fn add(
        &mut self,
        offsets: &[i64],
        lines: &[u8],
        read_bytes: u64,
        room: (u64, usize),
    ) {
        self.read_bytes += read_bytes;
        self.found_bytes += lines.len();
        let lines = lines
            .split_inclusive(|byte| *byte == b'\n')
            .map(<[u8]>::to_vec);
        self.found.extend(offsets.iter().copied().zip(lines));
        self.keep(room);
    }

    fn keep(&mut self, (lines, bytes): (u64, usize)) {
        while self.found.len() > 1 && (self.found.len() as u64 > lines || self.found_bytes > bytes)
        {
            let (_, line) = self.found.pop_front().expect("there are several");
            self.found_bytes -= line.len();
            self.has_dropped = true;
        }
    }

    /// Ends this slice of the range from `begin` to `until`, with at most `matches_max` matches, and
    /// becomes the next one.
    pub(super) fn finish(&mut self, begin: i64, until: i64, matches_max: u64) -> SliceResult {
        self.keep((matches_max, usize::MAX));
        let rest_until = match self.found.front() {
            Some((oldest, _)) if self.has_dropped => *oldest,
            _ => self.start.max(begin),
        };
        let done = until - rest_until;
        let offsets = if self.has_dropped || self.read_bytes > BYTES_MAX {
            done / 2
        } else {
            done.saturating_mul(2)
        };
        let next = Self::at(
            rest_until
                .saturating_sub(offsets.max(OFFSETS_MIN))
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

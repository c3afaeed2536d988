//! Predicts what a sequential reader will need next.
//!
//! Pure. A [`ReadAhead`] follows one reader. [`Readers`] recognizes many readers by the offset at
//! which each is expected to continue, so that they do not need to identify themselves.

use std::ops::Range;

use klamm_model::Offset;
use klamm_storage::GroupId;

use crate::lru::Lru;

/// Limits for reading ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadAheadLimits {
    /// Number of bytes to read ahead at the second sequential read. It doubles with each further
    /// read.
    pub bytes_min: u64,
    /// Maximum number of bytes to read ahead; 0 disables it.
    pub bytes_max: u64,
}

impl Default for ReadAheadLimits {
    fn default() -> Self {
        Self {
            bytes_min: 8 << 20,
            bytes_max: 64 << 20,
        }
    }
}

/// The state of one reader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadAhead {
    window: u64,
    /// The end of the range already requested, in the current object.
    requested_end: u64,
}

impl ReadAhead {
    /// Records that the reader continued with the range `read` of an object of `size` bytes.
    /// Returns the range after it that should be requested now, if any.
    pub(crate) fn advance(
        &mut self,
        read: &Range<u64>,
        size: u64,
        limits: ReadAheadLimits,
    ) -> Option<Range<u64>> {
        if read.start == 0 {
            self.requested_end = 0;
        }
        // Nothing more is needed while more than half of the window is still ahead.
        if self.requested_end >= (read.end + self.window / 2 + 1).min(size) {
            return None;
        }
        let doubled = (self.window * 2).max(limits.bytes_min);
        self.window = doubled.min(limits.bytes_max);
        let wanted = self.requested_end.max(read.end)..(read.end + self.window).min(size);
        self.requested_end = self.requested_end.max(wanted.end);
        (!wanted.is_empty()).then_some(wanted)
    }
}

/// The readers of all partitions, by the offset at which each is expected to continue.
#[derive(Debug)]
pub(crate) struct Readers {
    limits: ReadAheadLimits,
    /// Each reader counts as one byte.
    expected: Lru<(GroupId, Offset), ReadAhead>,
}

/// Maximum number of readers to follow. A forgotten reader starts from scratch.
const READERS_MAX: u64 = 4096;

impl Readers {
    pub(crate) fn new(limits: ReadAheadLimits) -> Self {
        Self {
            limits,
            expected: Lru::new(READERS_MAX),
        }
    }

    /// Records a read of the offsets `from..next`, which are in the range `read` of an object of
    /// `size` bytes. Returns the range that should be requested now, if any.
    pub(crate) fn record_read(
        &mut self,
        group: GroupId,
        (from, next): (Offset, Offset),
        read: &Range<u64>,
        size: u64,
    ) -> Option<Range<u64>> {
        if self.limits.bytes_max == 0 {
            return None;
        }
        let expected = self.expected.remove(&(group, from));
        let is_seek = expected.is_none();
        let mut reader = expected.unwrap_or_default();
        let ahead = match is_seek {
            true => None,
            false => reader.advance(read, size, self.limits),
        };
        self.expected.insert((group, next), reader, 1);
        ahead
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::{PartitionIndex, TopicId};

    use super::*;

    const MIB: u64 = 1 << 20;
    const GROUP: GroupId = GroupId {
        topic_id: TopicId::from_bytes([1; 16]),
        partition: PartitionIndex(0),
    };

    #[test]
    fn the_window_doubles_up_to_the_limit_while_the_reader_continues() {
        let mut ahead = ReadAhead::default();
        let mut asked = Vec::new();
        for at in 1..100 {
            let read = at * MIB..(at + 1) * MIB;
            let wanted = ahead.advance(&read, 1 << 40, ReadAheadLimits::default());
            if let Some(wanted) = wanted {
                assert!(wanted.start >= read.end);
                asked.push((wanted.start / MIB, wanted.end / MIB));
            }
        }
        let starts_where_the_last_ended = asked.windows(2).all(|two| two[0].1 == two[1].0);
        assert!(starts_where_the_last_ended, "{asked:?}");
        assert_eq!(asked[0], (2, 10));
        let (_, last) = asked[asked.len() - 1];
        assert!((100..=100 + 64).contains(&last), "{asked:?}");
        assert_eq!(ahead.window, 64 * MIB);
    }

    #[test]
    fn reading_ahead_ends_with_the_object_and_continues_in_the_next() {
        let mut ahead = ReadAhead::default();
        let limits = ReadAheadLimits::default();
        assert_eq!(
            ahead.advance(&(0..MIB), 4 * MIB, limits),
            Some(MIB..4 * MIB)
        );
        assert_eq!(ahead.advance(&(MIB..2 * MIB), 4 * MIB, limits), None);
        assert_eq!(ahead.advance(&(3 * MIB..4 * MIB), 4 * MIB, limits), None);
        assert_eq!(
            ahead.advance(&(0..MIB), 40 * MIB, limits),
            Some(MIB..17 * MIB)
        );
    }

    #[test]
    fn a_reader_that_seeks_starts_from_scratch() {
        let mut readers = Readers::new(ReadAheadLimits::default());
        let mut read = |from: i64, next: i64| {
            let bytes = from as u64 * MIB..next as u64 * MIB;
            readers.record_read(
                GROUP,
                (Offset::new(from), Offset::new(next)),
                &bytes,
                1 << 40,
            )
        };
        assert_eq!(read(5, 6), None);
        assert_eq!(read(6, 7), Some(7 * MIB..15 * MIB));
        assert_eq!(read(50, 51), None);
        assert_eq!(read(51, 52), Some(52 * MIB..60 * MIB));
        assert_eq!(read(7, 8), None, "enough is on its way");
        assert_eq!(read(8, 12), Some(15 * MIB..28 * MIB));
    }

    #[test]
    fn reading_ahead_can_be_disabled() {
        let limits = ReadAheadLimits {
            bytes_max: 0,
            bytes_min: 0,
        };
        let mut readers = Readers::new(limits);
        for at in 0..10 {
            let offsets = (Offset::new(at), Offset::new(at + 1));
            assert_eq!(readers.record_read(GROUP, offsets, &(0..1), 100), None);
        }
    }
}

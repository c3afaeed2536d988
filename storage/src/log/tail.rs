//! The recently written end of a log, which is still in memory.
//!
//! "Recently" is measured in bytes that all logs of a directory have appended. Time counts as
//! bytes too, so that reads need no clock. Consumers that keep up read only there, and so need no
//! system call to check whether the bytes are in memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Bytes that the logs of a directory have appended since the process started.
#[derive(Clone, Debug, Default)]
pub(crate) struct AppendedBytes(Arc<AtomicU64>);

impl AppendedBytes {
    /// Call every second. On a quiet broker, the system may evict a tail long before other bytes follow.
    pub(crate) fn tick(&self) {
        const TICKS_PER_HALF: u64 = 4;
        self.0
            .fetch_add(HALF_BYTES / TICKS_PER_HALF, Ordering::Relaxed);
    }
}

/// Half of the distance within which bytes count as recently written. Small compared to a machine's
/// page cache, large compared to the lag of a consumer that keeps up.
const HALF_BYTES: u64 = 16 << 20;

/// Size of the recently written end of one log.
#[derive(Debug)]
pub(super) struct Tail {
    all: AppendedBytes,
    /// Total of appended bytes when the current half began.
    since: u64,
    /// Bytes that this log appended in the previous half.
    before: u64,
    /// Bytes that this log appended in the current half.
    current: u64,
}

impl Tail {
    pub(super) fn new(all: AppendedBytes) -> Self {
        Self {
            all,
            since: 0,
            before: 0,
            current: 0,
        }
    }

    pub(super) fn appended(&mut self, bytes: u64) {
        let now = self.all.0.fetch_add(bytes, Ordering::Relaxed);
        let passed = now.saturating_sub(self.since);
        if passed >= HALF_BYTES {
            self.before = match passed < 2 * HALF_BYTES {
                true => self.current,
                false => 0,
            };
            self.current = 0;
            self.since = now;
        }
        self.current += bytes;
    }

    /// Number of recently written bytes at the end of the log.
    pub(super) fn size_bytes(&self) -> u64 {
        let passed = self.now().saturating_sub(self.since);
        match passed {
            _ if passed < HALF_BYTES => self.before + self.current,
            _ if passed < 2 * HALF_BYTES => self.current,
            _ => 0,
        }
    }

    /// The present moment, for [`is_recent`](Self::is_recent).
    pub(super) fn now(&self) -> u64 {
        self.all.0.load(Ordering::Relaxed)
    }

    /// Whether bytes that were in memory at that moment can be assumed to be there still.
    pub(super) fn is_recent(&self, moment: u64) -> bool {
        self.now() - moment < HALF_BYTES
    }

    /// Called when the log was truncated: the new end has yet to be written.
    pub(super) fn truncate(&mut self) {
        self.before = 0;
        self.current = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_has_no_recent_tail_after_others_have_appended_much() {
        let all = AppendedBytes::default();
        let mut ours = Tail::new(all.clone());
        let mut others = Tail::new(all);
        assert_eq!(ours.size_bytes(), 0);
        ours.appended(100);
        ours.appended(50);
        assert_eq!(ours.size_bytes(), 150);
        others.appended(HALF_BYTES - 200);
        assert_eq!(ours.size_bytes(), 150);
        others.appended(100);
        ours.appended(7);
        assert_eq!(ours.size_bytes(), 157);
        others.appended(HALF_BYTES);
        assert_eq!(ours.size_bytes(), 7);
        others.appended(HALF_BYTES);
        assert_eq!(ours.size_bytes(), 0);
        ours.appended(9);
        assert_eq!(ours.size_bytes(), 9);
        ours.truncate();
        assert_eq!(ours.size_bytes(), 0);
    }

    #[test]
    fn the_tail_of_a_log_that_is_written_alone_is_between_one_and_two_halves() {
        let mut tail = Tail::new(AppendedBytes::default());
        for written in 1..100 {
            tail.appended(1 << 20);
            let least = HALF_BYTES.min(written << 20);
            assert!(tail.size_bytes() >= least, "{written}");
            assert!(tail.size_bytes() <= 2 * HALF_BYTES, "{written}");
        }
    }
}

//! Notices calls to a disk that do not return.
//!
//! A call costs two atomic operations and reads no clock. Running calls are counted in two generations,
//! and new calls join the newer one. Each [tick](DiskCalls::tick) starts a new generation if the older
//! one is empty. So a call that hangs keeps its generation alive, however many others return meanwhile.

use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

/// The running calls to the disk of one log directory, on all threads.
#[derive(Debug, Default)]
pub struct DiskCalls {
    short: Generations,
    long: Generations,
}

/// For how many ticks the oldest running calls have lasted, at least.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallAges {
    /// Of calls that a working disk finishes at once, or that clients wait for.
    pub short: u32,
    /// Of calls whose work can be large, such as syncing or deleting a whole segment.
    pub long: u32,
}

/// A running call. It ends when this is dropped.
#[derive(Debug)]
#[must_use = "the call ends when this is dropped"]
pub struct RunningCall<'a>(&'a AtomicU32);

impl DiskCalls {
    /// Begins a call of the [short](CallAges::short) kind.
    pub fn begin_short(&self) -> RunningCall<'_> {
        self.short.begin()
    }

    /// Begins a call of the [long](CallAges::long) kind.
    pub(crate) fn begin_long(&self) -> RunningCall<'_> {
        self.long.begin()
    }

    /// Lets time pass. Only one thread may call this, at a fixed interval. Counting ticks instead of
    /// reading a clock keeps a pause of the whole process from looking like a hanging disk.
    pub fn tick(&self) -> CallAges {
        CallAges {
            short: self.short.tick(),
            long: self.long.tick(),
        }
    }
}

impl Drop for RunningCall<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
struct Generations {
    running: [AtomicU32; 2],
    /// The generation that new calls join.
    newer: AtomicUsize,
    /// Ticks since the older generation was closed.
    age: AtomicU32,
}

impl Generations {
    fn begin(&self) -> RunningCall<'_> {
        let running = &self.running[self.newer.load(Ordering::Relaxed) % 2];
        running.fetch_add(1, Ordering::Relaxed);
        RunningCall(running)
    }

    fn tick(&self) -> u32 {
        let older = 1 - self.newer.load(Ordering::Relaxed);
        if self.running[older].load(Ordering::Relaxed) > 0 {
            return self.age.fetch_add(1, Ordering::Relaxed) + 1;
        }
        self.newer.store(older, Ordering::Relaxed);
        self.age.store(0, Ordering::Relaxed);
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_hanging_call_is_noticed_among_others_that_return() {
        let calls = DiskCalls::default();
        let hanging = calls.begin_short();
        for short in 0..5 {
            drop(calls.begin_short());
            assert_eq!(calls.tick(), CallAges { short, long: 0 });
        }
        drop(hanging);
        assert_eq!(calls.tick(), CallAges::default());
    }

    #[test]
    fn a_disk_that_is_always_busy_does_not_hang() {
        let calls = DiskCalls::default();
        let mut running = calls.begin_long();
        for _ in 0..5 {
            assert_eq!(calls.tick(), CallAges::default());
            running = calls.begin_long();
        }
        drop(running);
    }
}

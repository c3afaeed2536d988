//! The number of inputs to damage, and the memory that processing one allocates.

use parking_lot::{Mutex, MutexGuard};
use stats_alloc::Region;

use crate::ALLOCATOR;

/// Only one test at a time can count, because all tests share the allocator.
static COUNTING: Mutex<()> = Mutex::new(());

/// Prevents other tests from running while this one counts.
pub(crate) fn alone() -> MutexGuard<'static, ()> {
    COUNTING.lock()
}

/// Number of inputs to damage: `KLAMM_FUZZ_FRAMES`, or `default`.
#[expect(clippy::disallowed_methods, reason = "a switch of the test itself")]
pub(crate) fn rounds(default: u64) -> u64 {
    match std::env::var("KLAMM_FUZZ_FRAMES") {
        Ok(text) => text.parse().expect("KLAMM_FUZZ_FRAMES is a number"),
        Err(_) => default,
    }
}

/// Runs `work`. Returns its result, and the number of bytes it has allocated in total, including
/// freed ones.
pub(crate) fn allocated<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let region = Region::new(ALLOCATOR);
    let result = work();
    (result, region.change().bytes_allocated)
}

//! The binary's memory allocator.
#![expect(
    unsafe_code,
    reason = "the crate `mimalloc` has no safe form of these calls"
)]

use std::ffi::{c_int, c_long};

use klamm_settings::MemoryBudget;

/// Threads of lower priority must not hold locks that the data plane needs. With this allocator
/// they hardly ever do, because each thread has its own heap, and freed memory stays mapped
/// (docs/development/design/threads.md).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// SAFETY: These are the declarations in `mimalloc.h`, whose library the allocator links. Any thread may
// call `mi_collect` at any time.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
    fn mi_option_set(option: c_int, value: c_long);
}

/// `mi_option_purge_delay`: the milliseconds for which freed pages are kept for reuse.
const PURGE_DELAY: c_int = 15;
/// `mi_option_arena_purge_mult`: the factor by which that time is longer for whole pages.
const PURGE_DELAY_FACTOR: c_int = 24;
/// With less memory, the pages that background work frees within a second can exceed the budget.
const DELAYING_BYTES_MIN: usize = 512 << 20;

/// Makes the allocator return freed pages after a second, or at once if the budget is small. The latter costs system
/// calls and page faults for each large buffer. Call it before the first thread is started.
pub(crate) fn fit_to(memory: MemoryBudget) {
    // SAFETY: Options have no lock, but no other thread exists yet that could read them.
    unsafe {
        mi_option_set(PURGE_DELAY_FACTOR, 1);
        if memory.total_bytes() < DELAYING_BYTES_MIN {
            mi_option_set(PURGE_DELAY, 0);
        }
    }
}

/// Gives up the calling thread's empty pages, and returns to the system what has been free for a
/// second. The allocator does so by itself only while the thread allocates a lot.
pub(crate) fn release_unused_memory() {
    // Forcing it would also return the buffers that a busy broker is about to use again.
    mi_collect(false);
}

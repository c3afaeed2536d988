//! Counts allocations.

use parking_lot::Mutex;
use stats_alloc::Region;

use crate::ALLOCATOR;

/// Number of turns that are measured together, to include allocations that happen only
/// occasionally.
const WINDOW: usize = 64;
/// Number of measurements. The smallest one counts, because the test harness allocates at the same
/// time.
const WINDOWS: usize = 100;

/// Only one test at a time can count, because all tests share the allocator.
static COUNTING: Mutex<()> = Mutex::new(());

/// Allocations per turn, rounded up. The inputs are created before a measurement, and `after` runs
/// after it, so neither is counted.
pub(crate) fn per_turn<S, T>(
    state: &mut S,
    input: impl Fn() -> T,
    turn: impl Fn(&mut S, T),
    after: impl Fn(&mut S),
) -> usize {
    let _alone = COUNTING.lock();
    let windows = (0..WINDOWS).map(|_| {
        let inputs: Vec<T> = (0..WINDOW).map(|_| input()).collect();
        let region = Region::new(ALLOCATOR);
        for input in inputs {
            turn(state, input);
        }
        let change = region.change();
        after(state);
        change.allocations + change.reallocations
    });
    windows.min().expect("there are windows").div_ceil(WINDOW)
}

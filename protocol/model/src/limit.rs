//! Sizes of pages, pieces and steps, which a simulation can lower.
//!
//! A simulated cluster holds a few thousand records. With the usual sizes, no listing would ever have a second page, and no
//! copy a second piece.

use std::cell::Cell;

thread_local! {
    static ARE_TINY: Cell<bool> = const { Cell::new(false) };
}

/// How much work is done at once. Results must not depend on it, so it is no way to refuse input.
#[derive(Clone, Copy, Debug)]
pub struct Limit<T> {
    usual: T,
    tiny: T,
}

impl<T: Copy> Limit<T> {
    /// A limit that is `usual`, except during [`with_tiny_limits`].
    pub const fn new(usual: T, tiny: T) -> Self {
        Self { usual, tiny }
    }

    /// The value that applies now.
    pub fn get(self) -> T {
        match ARE_TINY.get() {
            true => self.tiny,
            false => self.usual,
        }
    }
}

/// Runs a simulation in which each [`Limit`] has its tiny value. Other threads are not affected.
pub fn with_tiny_limits<T>(simulation: impl FnOnce() -> T) -> T {
    struct Restore(bool);

    impl Drop for Restore {
        fn drop(&mut self) {
            ARE_TINY.set(self.0);
        }
    }

    let _restore = Restore(ARE_TINY.replace(true));
    simulation()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_tiny_only_during_a_simulation_on_its_thread() {
        const PAGE_KEYS: Limit<usize> = Limit::new(1_000, 3);
        with_tiny_limits(|| {
            assert_eq!(PAGE_KEYS.get(), 3);
            let elsewhere = std::thread::scope(|scope| scope.spawn(|| PAGE_KEYS.get()).join());
            assert_eq!(elsewhere.unwrap(), 1_000);
        });
        assert_eq!(PAGE_KEYS.get(), 1_000);
    }
}

//! How full the disks are, in the stages to which [`pressure`](crate::pressure) reacts.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use klamm_admin_api::archive::DiskPressure;
use klamm_settings::DiskLimits;
use klamm_storage::Space;

/// Longest pause for a producer after a request: the same as the default maximum for a client
/// quota.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How a nearly full disk affects the archived topics on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    /// No effect: the disk has enough free space, or the topic is not archived.
    #[default]
    None,
    /// Archived records are deleted from the disk.
    Tight,
    /// Producers wait this long after each request.
    Slow(Duration),
    /// Producers are refused.
    Full,
}

impl Pressure {
    pub(crate) fn of(space: Space, limits: &DiskLimits) -> Self {
        let used = space.used_percent();
        let [tight, slow, full] = [limits.tight, limits.slow, limits.full].map(f64::from);
        if used >= full {
            Self::Full
        } else if used >= slow {
            let share = (used - slow) / (full - slow);
            Self::Slow(PAUSE_MAX.mul_f64(share).max(Duration::from_millis(1)))
        } else if used >= tight {
            Self::Tight
        } else {
            Self::None
        }
    }

    /// The pressure without its pause, as the status shows it.
    pub(crate) fn level(self) -> DiskPressure {
        match self {
            Self::None => DiskPressure::None,
            Self::Tight => DiskPressure::Tight,
            Self::Slow(_) => DiskPressure::Slow,
            Self::Full => DiskPressure::Full,
        }
    }
}

/// Pressure on each log directory, as last measured.
#[derive(Debug, Default)]
pub(crate) struct Pressures {
    pub(crate) is_under_review: Cell<bool>,
    pub(crate) highest: Cell<Pressure>,
    pub(crate) by_directory: RefCell<Vec<Pressure>>,
}

impl Pressures {
    pub(crate) fn is_any(&self) -> bool {
        self.highest.get() != Pressure::None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fuller_a_disk_the_longer_producers_wait() {
        let limits = DiskLimits {
            tight: 80,
            slow: 90,
            full: 95,
        };
        let check = |available_bytes, expected| {
            // Half of the disk is reserved for the system.
            let space = Space {
                total_bytes: 2000,
                used_bytes: 1000 - available_bytes,
                available_bytes,
            };
            assert_eq!(Pressure::of(space, &limits), expected, "{available_bytes}");
        };
        check(201, Pressure::None);
        check(200, Pressure::Tight);
        check(75, Pressure::Slow(Duration::from_millis(500)));
        check(50, Pressure::Full);
        check(0, Pressure::Full);
    }
}

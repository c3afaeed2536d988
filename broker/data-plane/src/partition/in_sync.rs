//! Tracks which replicas of a partition are in sync, as seen by its leader. Clients see this set,
//! and `min.insync.replicas` is compared with it while an acknowledgement is waiting.
//!
//! A follower joins the set when its broker is reachable and it has written everything below the
//! high watermark. It leaves the set when its broker is unreachable, or when it has not caught up
//! with the leader for `replica.lag.time.max.ms`. A new leader starts with the reachable members of
//! the previous set, so each follower has that time to report its progress.
//!
//! Elections and watermarks do not depend on this set, only on a majority.

use std::time::Duration;

use klamm_model::{BrokerId, Instant, LogIndex};

/// Followers and their progress. Only valid while this replica is the leader. See the
/// [module](self).
#[derive(Debug, Default)]
pub(crate) struct InSyncTracker {
    followers: Vec<Progress>,
}

/// Progress of a follower.
#[derive(Debug)]
struct Progress {
    broker: BrokerId,
    is_in: bool,
    /// The last time at which the follower is known to have had everything.
    caught_up: Instant,
    /// The leader's log end at a later time. A follower that has written up to this end had
    /// everything at that time.
    mark: Mark,
}

#[derive(Clone, Copy, Debug)]
struct Mark {
    end: LogIndex,
    at: Instant,
}

/// State of the leader's own log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View {
    /// The last entry that the leader has written.
    pub(crate) end: LogIndex,
    /// The high watermark as a log index; `None` while it may be lower than under the previous
    /// leader.
    pub(crate) visible: Option<LogIndex>,
    /// `replica.lag.time.max.ms`.
    pub(crate) lag_max: Duration,
}

/// State of a follower, as far as the leader knows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Follower {
    pub(crate) broker: BrokerId,
    /// The last entry that the follower is known to have written.
    pub(crate) written: LogIndex,
    pub(crate) is_reached: bool,
}

/// Number of replicas that left and joined the set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) left: usize,
    pub(crate) came: usize,
}

impl InSyncTracker {
    /// Called when this replica becomes the leader. `followers` are in sync at first.
    pub(crate) fn begin(&mut self, now: Instant, followers: impl Iterator<Item = BrokerId>) {
        let begun = |broker| Progress {
            is_in: true,
            ..Progress::new(broker, now)
        };
        self.followers = followers.map(begun).collect();
    }

    /// The followers that are in sync.
    pub(crate) fn followers(&self) -> impl Iterator<Item = BrokerId> + '_ {
        let in_sync = self.followers.iter().filter(|follower| follower.is_in);
        in_sync.map(|follower| follower.broker)
    }

    /// Updates the set from the current state of all followers. Returns what has changed.
    pub(crate) fn review(&mut self, now: Instant, view: View, followers: &[Follower]) -> Change {
        let mut change = Change::default();
        self.followers.retain(|known| {
            let stays = followers
                .iter()
                .any(|follower| follower.broker == known.broker);
            change.left += usize::from(!stays && known.is_in);
            stays
        });
        for follower in followers {
            let progress = self.progress_of(follower.broker, now);
            let was_in = progress.is_in;
            progress.review(now, view, follower);
            change.left += usize::from(was_in && !progress.is_in);
            change.came += usize::from(!was_in && progress.is_in);
        }
        change
    }

    fn progress_of(&mut self, broker: BrokerId, now: Instant) -> &mut Progress {
        let mut known = self.followers.iter();
        let at = known.position(|known| known.broker == broker);
        let at = at.unwrap_or_else(|| {
            self.followers.push(Progress::new(broker, now));
            self.followers.len() - 1
        });
        &mut self.followers[at]
    }
}

impl Progress {
    fn new(broker: BrokerId, now: Instant) -> Self {
        Self {
            broker,
            is_in: false,
            caught_up: now,
            mark: Mark {
                // No log end is known yet.
                end: LogIndex(u64::MAX),
                at: now,
            },
        }
    }

    fn review(&mut self, now: Instant, view: View, follower: &Follower) {
        if follower.written >= view.end {
            self.caught_up = now;
        } else if follower.written >= self.mark.end {
            self.caught_up = self.mark.at;
        }
        let here = Mark {
            end: view.end,
            at: now,
        };
        if follower.written >= self.mark.end || self.mark.end > view.end {
            self.mark = here;
        }
        let has_all_visible = view
            .visible
            .is_some_and(|visible| follower.written >= visible);
        self.is_in = follower.is_reached
            && match self.is_in {
                true => now <= self.caught_up + view.lag_max,
                false => has_all_visible,
            };
        if self.is_in && has_all_visible && now > self.caught_up + view.lag_max {
            // The follower has just joined, so its time starts now.
            self.caught_up = now;
        }
    }
}

impl Change {
    /// Whether anything has changed.
    pub(crate) fn is_any(self) -> bool {
        self != Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAG_MAX: Duration = Duration::from_secs(30);

    /// A leader with one follower, on broker 2.
    #[derive(Default)]
    struct Pair {
        in_sync: InSyncTracker,
    }

    impl Pair {
        fn that_begins() -> Self {
            let mut pair = Self::default();
            pair.in_sync.begin(at(0), [BrokerId(2)].into_iter());
            pair
        }

        /// Whether the follower is in sync after it has written `written` of `end` entries, of
        /// which `visible` are below the high watermark.
        fn is_in(&mut self, seconds: u64, written: u64, visible: u64, end: u64) -> bool {
            let follower = Follower {
                broker: BrokerId(2),
                written: LogIndex(written),
                is_reached: true,
            };
            let view = View {
                end: LogIndex(end),
                visible: Some(LogIndex(visible)),
                lag_max: LAG_MAX,
            };
            self.in_sync.review(at(seconds), view, &[follower]);
            self.in_sync.followers().count() == 1
        }
    }

    fn at(seconds: u64) -> Instant {
        Instant::START + Duration::from_secs(seconds)
    }

    #[test]
    fn a_follower_stays_in_sync_if_it_had_everything_recently() {
        let mut pair = Pair::that_begins();
        assert!(pair.is_in(1, 10, 10, 10));
        // The follower is always behind, but never by more than ten seconds.
        for step in 1..20 {
            assert!(pair.is_in(1 + 10 * step, 10 * step, 100 * step, 10 + 10 * step));
        }
    }

    #[test]
    fn a_stalled_follower_leaves_and_rejoins_at_the_high_watermark() {
        let mut pair = Pair::that_begins();
        assert!(pair.is_in(1, 10, 10, 10));
        assert!(pair.is_in(31, 10, 20, 20));
        assert!(!pair.is_in(32, 10, 30, 30));
        assert!(!pair.is_in(33, 39, 40, 50));
        assert!(pair.is_in(34, 40, 40, 50));
        assert!(pair.is_in(61, 40, 50, 50), "it had everything at 31");
        assert!(!pair.is_in(62, 40, 50, 50));
    }

    #[test]
    fn a_follower_with_all_of_an_idle_log_stays_in_sync() {
        let mut pair = Pair::that_begins();
        for minute in 0..100 {
            assert!(pair.is_in(60 * minute, 10, 10, 10));
        }
        assert!(pair.is_in(60 * 99 + 1, 10, 10, 11), "one is on its way");
    }

    #[test]
    fn a_new_leader_gives_the_previous_set_time_to_report() {
        let mut pair = Pair::that_begins();
        assert!(pair.is_in(1, 0, 10, 10));
        assert!(pair.is_in(30, 0, 10, 10));
        assert!(!pair.is_in(31, 0, 10, 10));
    }

    #[test]
    fn an_unreachable_or_removed_follower_leaves_at_once() {
        let view = View {
            end: LogIndex(10),
            visible: Some(LogIndex(10)),
            lag_max: LAG_MAX,
        };
        let follower = |broker, is_reached| Follower {
            broker: BrokerId(broker),
            written: LogIndex(10),
            is_reached,
        };
        let mut in_sync = InSyncTracker::default();
        let both = [follower(2, true), follower(3, true)];
        let came = in_sync.review(at(1), view, &both);
        assert_eq!(came, Change { left: 0, came: 2 });
        assert!(!in_sync.review(at(1), view, &both).is_any());
        let left = in_sync.review(at(2), view, &[follower(2, false)]);
        assert_eq!(left, Change { left: 2, came: 0 });
        let unknown = View {
            visible: None,
            ..view
        };
        assert!(!in_sync.review(at(3), unknown, &both).is_any());
    }
}

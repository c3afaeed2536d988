//! Notices a broker that keeps producers of `spare` topics waiting.
//!
//! With three replicas and no relay, an acknowledgement waits for the faster of two followers. With `spare`, it waits
//! for one. So the followers swap their roles if that one is silent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_model::{BrokerId, Instant};

/// A broker is silent if this many checks in a row find no progress, which takes 20 to 30 ms. Checks are counted
/// instead of time, so that a pause of this process is not blamed on another.
const SILENT_CHECKS: u32 = 3;
/// The shortest time between two swaps. Each one sends a whole lane over the connection, so brokers that often
/// pause would otherwise undo the saving.
const SWAP_INTERVAL: Duration = Duration::from_secs(5);

/// The state of the direct followers at one check, over all partitions.
#[derive(Debug, Default)]
pub struct Observation {
    /// Brokers with a follower that an acknowledgement waits for.
    pub awaited: BTreeSet<BrokerId>,
    /// Brokers with such a follower that has written entries since the last check.
    pub progressed: BTreeSet<BrokerId>,
}

/// Counts for how many checks each awaited broker has made no progress.
#[derive(Debug, Default)]
pub struct SilenceWatch {
    silent_checks: BTreeMap<BrokerId, u32>,
    next_swap: Instant,
}

impl SilenceWatch {
    /// The pause between two checks.
    pub const INTERVAL: Duration = Duration::from_millis(10);

    /// Returns the brokers whose followers have to be replaced.
    pub fn check(&mut self, now: Instant, observation: &Observation) -> Vec<BrokerId> {
        let before = std::mem::take(&mut self.silent_checks);
        let mut silent = Vec::new();
        for broker in observation.awaited.difference(&observation.progressed) {
            let checks = before
                .get(broker)
                .map_or(1, |checks| checks.saturating_add(1));
            self.silent_checks.insert(*broker, checks);
            if checks >= SILENT_CHECKS && self.next_swap <= now {
                silent.push(*broker);
            }
        }
        if !silent.is_empty() {
            self.next_swap = now + SWAP_INTERVAL;
        }
        silent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The checks that ask for a swap. In the script, `w` is a check at which the broker is awaited, `p` one at which
    /// it is awaited and has made progress, and `.` one at which nothing waits.
    fn swaps(script: &str) -> Vec<u32> {
        let mut watch = SilenceWatch::default();
        let mut swaps = Vec::new();
        for (number, state) in (0..).zip(script.chars()) {
            let observation = Observation {
                awaited: BTreeSet::from_iter((state != '.').then_some(BrokerId(2))),
                progressed: BTreeSet::from_iter((state == 'p').then_some(BrokerId(2))),
            };
            let now = Instant::START + SilenceWatch::INTERVAL * number;
            swaps.extend(watch.check(now, &observation).iter().map(|_| number));
        }
        swaps
    }

    #[test]
    fn a_broker_is_silent_after_three_checks_in_a_row_without_progress() {
        assert_eq!(swaps("wwpww.wwpppp"), [0; 0]);
        assert_eq!(swaps("pwww"), [3]);
    }

    #[test]
    fn swaps_are_five_seconds_apart() {
        assert_eq!(swaps(&"w".repeat(600)), [2, 502]);
    }
}

//! The sleep of idle groups, which then cost nothing.
//!
//! A sleeping leader sends no heartbeats, and a sleeping follower waits for none. The connection
//! between their brokers replaces the heartbeats of all sleeping groups: when it is closed or
//! silent, both wake.

use std::time::Duration;

use crate::ReplicaId;
use crate::election::ELECTION_TICKS;

/// Whether a replica sleeps, and how close it is to sleeping.
#[derive(Debug)]
pub(crate) struct Sleep {
    seed: u64,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    /// Number of ticks during which a leader had nothing to send.
    Awake {
        quiet_ticks: usize,
    },
    /// A leader offers sleep with each heartbeat. These followers have accepted.
    Offering {
        asleep: Vec<ReplicaId>,
    },
    Asleep,
}

impl Sleep {
    /// Two election timeouts, so that a group with occasional use stays awake.
    const QUIET_TICKS: usize = 2 * ELECTION_TICKS;
    /// A leader wakes briefly after this time, or up to twice as long depending on its seed. Limits
    /// how long an unnoticed problem can last.
    const LEADER_NAP: Duration = Duration::from_secs(60);
    /// A follower looks for its leader if no new offer to sleep arrives within this time.
    const FOLLOWER_NAP: Duration = Duration::from_secs(180);

    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            phase: Phase::Awake { quiet_ticks: 0 },
        }
    }

    pub(crate) fn is_asleep(&self) -> bool {
        matches!(self.phase, Phase::Asleep)
    }

    /// Whether heartbeats offer sleep.
    pub(crate) fn is_offering(&self) -> bool {
        matches!(self.phase, Phase::Offering { .. })
    }

    /// Wakes the replica, or restarts the idle period. Returns whether it was asleep.
    pub(crate) fn disturb(&mut self) -> bool {
        let slept = self.is_asleep();
        self.phase = Phase::Awake { quiet_ticks: 0 };
        slept
    }

    /// Wakes a leader briefly. It offers sleep again with its next tick if nothing has happened.
    pub(crate) fn wake_briefly(&mut self) {
        self.phase = Phase::Awake {
            quiet_ticks: Self::QUIET_TICKS,
        };
    }

    /// Counts a tick in which a leader was idle and its followers had everything.
    pub(crate) fn count_idle_tick(&mut self) {
        if let Phase::Awake { quiet_ticks } = &mut self.phase {
            *quiet_ticks += 1;
            if *quiet_ticks > Self::QUIET_TICKS {
                let asleep = Vec::new();
                self.phase = Phase::Offering { asleep };
            }
        }
    }

    /// Records that a follower has accepted the offer.
    pub(crate) fn accepted_by(&mut self, follower: ReplicaId) {
        if let Phase::Offering { asleep } = &mut self.phase
            && !asleep.contains(&follower)
        {
            asleep.push(follower);
        }
    }

    /// Whether a follower has accepted the offer.
    pub(crate) fn is_accepted_by(&self, follower: ReplicaId) -> bool {
        match &self.phase {
            Phase::Offering { asleep } => asleep.contains(&follower),
            Phase::Awake { .. } | Phase::Asleep => false,
        }
    }

    pub(crate) fn fall_asleep(&mut self) {
        self.phase = Phase::Asleep;
    }

    /// The longest duration of a sleep.
    pub(crate) fn max_sleep(&self, leads: bool) -> Duration {
        match leads {
            true => Self::LEADER_NAP + Duration::from_secs(self.seed % Self::LEADER_NAP.as_secs()),
            false => Self::FOLLOWER_NAP,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sleep_is_offered_after_a_silence_and_immediately_after_a_short_wake_up() {
        let mut sleep = Sleep::new(7);
        let mut ticks_until_offer = || {
            let silence = (1..).take_while(|_| {
                sleep.count_idle_tick();
                !sleep.is_offering()
            });
            let ticks = silence.count();
            assert!(!sleep.disturb(), "the replica is awake");
            ticks
        };
        assert_eq!(ticks_until_offer(), 40);
        assert_eq!(ticks_until_offer(), 40);
        sleep.fall_asleep();
        sleep.wake_briefly();
        sleep.count_idle_tick();
        assert!(sleep.is_offering());
    }

    #[test]
    fn a_follower_sleeps_longer_than_its_leader() {
        for seed in 0..200 {
            let sleep = Sleep::new(seed);
            assert!(sleep.max_sleep(true) + Duration::from_secs(10) < sleep.max_sleep(false));
        }
    }
}

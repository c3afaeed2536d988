//! Determines the differences between the clocks of the parts.
//!
//! Each part is asked for its time. Its answer was given at some point between request and
//! response, so a shorter round trip gives a more precise reading, and the best of several counts.
//! If the answer is consistent with equal clocks, they are treated as equal: clocks synchronized
//! over a network agree more closely than a round trip can measure.

use crate::bench::outcome::{Clocks, PartClock};

/// A comparison of a clock with ours, from one round trip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClockSample {
    /// How far the clock is ahead of ours.
    ahead_us: i64,
    /// The largest possible error of `ahead_us`.
    uncertain_us: u64,
}

/// The clock of a part. Parts with the same `boot` text share one clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Clock {
    pub(super) boot: Option<String>,
    pub(super) reading: ClockSample,
}

impl ClockSample {
    /// The reading of a part that runs on the same kernel, and so has the same clock.
    pub(super) const SAME: Self = Self {
        ahead_us: 0,
        uncertain_us: 0,
    };

    /// The reading from one round trip. `sent_us` and `received_us` are by our clock, and `remote_us` is the answer
    /// of the other clock.
    pub(super) fn of(sent_us: u64, remote_us: u64, received_us: u64) -> Self {
        let took = received_us.saturating_sub(sent_us);
        let middle = sent_us + took / 2;
        Self {
            ahead_us: signed(remote_us) - signed(middle),
            // Add 2: dividing by two rounds down, and so does reading the clocks.
            uncertain_us: took / 2 + 2,
        }
    }

    /// The more precise of two readings.
    pub(super) fn or(self, other: Self) -> Self {
        match other.uncertain_us < self.uncertain_us {
            true => other,
            false => self,
        }
    }

    /// The correction to apply: only the part of the difference that exceeds the possible error.
    pub(super) fn correction_us(self) -> i64 {
        let certain = (self.ahead_us.unsigned_abs()).saturating_sub(self.uncertain_us);
        signed(certain) * self.ahead_us.signum()
    }

    /// The largest possible error of a corrected time.
    fn error_us(self) -> u64 {
        self.uncertain_us + self.correction_us().abs_diff(self.ahead_us)
    }
}

/// Gives parts that share a clock the most precise reading of it.
pub(super) fn share_readings(clocks: &mut [Clock]) {
    for index in 0..clocks.len() {
        let Some(boot) = clocks[index].boot.clone() else {
            continue;
        };
        let same = clocks
            .iter()
            .filter(|other| other.boot.as_ref() == Some(&boot));
        let best = same.fold(clocks[index].reading, |best, clock| best.or(clock.reading));
        clocks[index].reading = best;
    }
}

/// The clocks for the report, for parts with these names.
pub(super) fn report(names: &[String], clocks: &[Clock]) -> Clocks {
    let parts = names.iter().zip(clocks).map(|(name, clock)| PartClock {
        part: name.clone(),
        ahead_us: clock.reading.ahead_us,
        uncertain_us: clock.reading.uncertain_us,
    });
    Clocks {
        parts: parts.collect(),
        error_us: pair_error_us(clocks),
    }
}

/// The largest possible error of a latency between two parts with different clocks.
fn pair_error_us(clocks: &[Clock]) -> u64 {
    let pairs = clocks.iter().enumerate().flat_map(|(index, clock)| {
        let others = clocks[..index].iter();
        others
            .filter(|other| clock.boot.is_none() || other.boot != clock.boot)
            .map(|other| clock.reading.error_us() + other.reading.error_us())
    });
    pairs.max().unwrap_or(0)
}

fn signed(us: u64) -> i64 {
    i64::try_from(us).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock(boot: &str, ahead_us: i64, uncertain_us: u64) -> Clock {
        let reading = ClockSample {
            ahead_us,
            uncertain_us,
        };
        let boot = Some(boot.to_owned());
        Clock { boot, reading }
    }

    #[test]
    fn the_difference_of_clocks_is_measured_from_the_middle_of_the_exchange() {
        let check = |remote_us, ahead_us, correction_us| {
            let reading = ClockSample::of(1_000_000, remote_us, 1_000_400);
            assert_eq!(reading.ahead_us, ahead_us);
            assert_eq!(reading.uncertain_us, 202);
            assert_eq!(reading.correction_us(), correction_us);
        };
        check(1_000_200, 0, 0);
        // Equal clocks could produce this answer.
        check(1_000_390, 190, 0);
        check(1_005_200, 5_000, 4_798);
        check(995_200, -5_000, -4_798);
    }

    #[test]
    fn the_fastest_exchange_counts() {
        let slow = ClockSample::of(0, 9_000, 10_000);
        let quick = ClockSample::of(0, 4_100, 100);
        assert_eq!(slow.or(quick), quick);
        assert_eq!(quick.or(slow), quick);
    }

    #[test]
    fn clocks_of_one_machine_share_the_best_reading() {
        let mut clocks = [
            clock("a", 900, 300),
            clock("b", 0, 50),
            clock("a", 700, 100),
        ];
        share_readings(&mut clocks);
        assert_eq!(clocks[0].reading, clocks[2].reading);
        // The first clock contributes 200: 100 of possible error and 100 that was not corrected.
        // The other contributes 50.
        assert_eq!(pair_error_us(&clocks), 250);
        assert_eq!(pair_error_us(&clocks[..1]), 0);
        let one = [clock("a", 900, 300), clock("a", 900, 300)];
        assert_eq!(pair_error_us(&one), 0);
    }
}

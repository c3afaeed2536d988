//! The average traffic of one partition, for balancing.
//!
//! The hot path only adds to two counters. The averages are brought up to date when they are read.

use std::cell::Cell;
use std::time::Duration;

use klamm_model::Instant;

/// The age at which traffic has lost about two thirds of its weight.
const WINDOW: Duration = Duration::from_secs(600);

/// The moving averages of one partition's traffic.
#[derive(Debug)]
pub struct Load {
    /// Bytes in and out, weighted by their age at the last reading.
    bytes: [Cell<f64>; 2],
    /// Bytes since then.
    recent: [Cell<u64>; 2],
    /// The time that `bytes` cover, weighted in the same way.
    seconds: Cell<f64>,
    read_at: Cell<Instant>,
}

impl Load {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            bytes: Default::default(),
            recent: Default::default(),
            seconds: Cell::default(),
            read_at: Cell::new(now),
        }
    }

    pub(crate) fn add_in(&self, bytes: u64) {
        self.recent[0].update(|sum| sum + bytes);
    }

    /// Counts bytes that were sent to a consumer.
    pub fn add_out(&self, bytes: u64) {
        self.recent[1].update(|sum| sum + bytes);
    }

    /// The bytes per second from producers and to consumers, over about ten minutes.
    pub fn rates(&self, now: Instant) -> (u64, u64) {
        let elapsed = now.since(self.read_at.replace(now));
        let weight = (-elapsed.div_duration_f64(WINDOW)).exp();
        let seconds = weight * self.seconds.get() + elapsed.as_secs_f64();
        self.seconds.set(seconds);
        let rate = |direction: usize| {
            let bytes = &self.bytes[direction];
            bytes.set(weight * bytes.get() + self.recent[direction].take() as f64);
            (bytes.get() / seconds.max(1.0)).round() as u64
        };
        (rate(0), rate(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_rate_is_right_at_once_and_fades_when_it_ends() {
        let at = |seconds| Instant::START + Duration::from_secs(seconds);
        let load = Load::new(at(100));
        for second in [105, 110, 115] {
            load.add_in(5_000);
            load.add_out(15_000);
            assert_eq!(load.rates(at(second)), (1_000, 3_000));
        }
        assert_eq!(load.rates(at(115)), (1_000, 3_000));
        assert_eq!(load.rates(at(3_715)), (0, 0));
    }
}

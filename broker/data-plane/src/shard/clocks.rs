//! Compares this broker's wall clock with those of the others, so that one wrong clock deletes nothing,
//! and its broker [withdraws](super::withdrawal).
//!
//! Readings are kept as differences to the monotonic clock. So they stay valid if this broker's wall
//! clock jumps, and while the other broker is away.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_model::{BrokerId, Instant, Timestamp};
use tokio::task::JoinSet;

use super::Shard;
use crate::peer::{Answer, Request};

/// How often to compare the clocks.
const INTERVAL: Duration = Duration::from_secs(10);
/// How often to compare them while the clock of another broker is unknown.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
/// How often to ask that soon. The other broker may be down for long.
const FIRST_ATTEMPTS: u32 = 30;
/// A slower answer would distort the reading.
const TIMEOUT: Duration = Duration::from_millis(500);
/// Clocks that differ by less count as equal.
const TOLERANCE_MS: i64 = 60_000;

/// The other brokers' clocks. Each is the time that it showed at the start of this process.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    others: RefCell<BTreeMap<BrokerId, Timestamp>>,
    /// The median of all clocks, or the earlier of two medians; `None` without other clocks.
    median: Cell<Option<Timestamp>>,
}

impl Clocks {
    fn update_median(&self, own: Timestamp) {
        let mut all: Vec<_> = self.others.borrow().values().copied().collect();
        all.push(own);
        all.sort_unstable();
        let median = (all.len() > 1).then(|| all[(all.len() - 1) / 2]);
        self.median.set(median);
    }

    /// Whether more than half of all clocks agree with the median. One of two clocks that differ is
    /// no majority, so neither can be called wrong.
    fn have_majority(&self) -> bool {
        let others = self.others.borrow();
        let agrees = |clock: &&Timestamp| {
            let median = self.median.get();
            median.is_some_and(|median| {
                clock.millis().abs_diff(median.millis()) <= TOLERANCE_MS as u64
            })
        };
        2 * others.values().filter(agrees).count() > others.len() + 1
    }

    /// How many milliseconds a reading of this broker's clock is ahead of the median.
    fn lead_ms(&self, wall: Timestamp, now: Instant) -> Option<i64> {
        let own = at_start(wall, now);
        let median = self.median.get()?;
        let lead = own.millis().saturating_sub(median.millis());
        (lead.saturating_abs() > TOLERANCE_MS).then_some(lead)
    }
}

fn at_start(wall: Timestamp, now: Instant) -> Timestamp {
    wall.plus_millis(-i64::try_from(now.since_start().as_millis()).unwrap_or(0))
}

impl Shard {
    /// The time by which records and offsets expire: that of the wall clock, unless it is ahead of
    /// the clocks of most brokers.
    pub fn checked_wall(&self) -> Timestamp {
        let wall = self.clock.wall();
        let lead = self.clocks.lead_ms(wall, self.clock.now());
        wall.plus_millis(-lead.unwrap_or(0).max(0))
    }

    /// How many milliseconds this broker's clock is ahead of those of most brokers; negative if it
    /// is behind. `None` if they agree, or none is known.
    pub fn clock_lead_ms(&self) -> Option<i64> {
        self.clocks.lead_ms(self.clock.wall(), self.clock.now())
    }

    /// Returns `true` if a majority of the brokers agrees on another time than this one.
    pub(super) fn is_clock_outvoted(&self) -> bool {
        self.clock_lead_ms().is_some() && self.clocks.have_majority()
    }
}

/// Compares the clocks until the runtime ends.
pub fn watch(shard: Rc<Shard>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let mut first_attempts = 0..FIRST_ATTEMPTS;
        loop {
            // A broker that has just started may have reached only some of the others.
            let known_count = shard.clocks.others.borrow().len();
            let is_incomplete = known_count + 1 < shard.image().broker_count();
            let pause = match is_incomplete && first_attempts.next().is_some() {
                true => FIRST_INTERVAL,
                false => INTERVAL,
            };
            tokio::time::sleep(pause).await;
            compare(shard.clone()).await;
        }
    })
}

/// Reads the clocks of all reachable brokers.
pub fn compare(shard: Rc<Shard>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let mut asking = JoinSet::new();
        for broker in shard.peers.alive() {
            let shard = shard.clone();
            asking.spawn_local(async move {
                let asked = shard.peers.ask(broker, &Request::ReadClock, TIMEOUT);
                if let Ok(Answer::Document(bytes)) = asked.await
                    && let Ok(millis) = bytes[..].try_into()
                {
                    let reading =
                        at_start(Timestamp(i64::from_be_bytes(millis)), shard.clock.now());
                    shard.clocks.others.borrow_mut().insert(broker, reading);
                }
            });
        }
        asking.join_all().await;
        let clocks = &shard.clocks;
        let image = shard.image();
        let is_registered = |broker: &BrokerId, _: &mut _| !image.is_removed(*broker);
        clocks.others.borrow_mut().retain(is_registered);
        clocks.update_median(at_start(shard.clock.wall(), shard.clock.now()));
    })
}

/// The answer to [`Request::ReadClock`].
pub fn answer(shard: &Shard) -> Answer {
    let millis = shard.clock.wall().millis();
    Answer::Document(Bytes::copy_from_slice(&millis.to_be_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;

    /// Compares the clocks, and reads this broker's an hour later, after it has jumped.
    #[track_caller]
    fn check(own: i64, others: &[i64], jump: i64, expected: Option<i64>) {
        let clocks = Clocks::default();
        let others = (1..)
            .map(BrokerId)
            .zip(others.iter().copied().map(Timestamp));
        clocks.others.replace(others.collect());
        clocks.update_median(Timestamp(own));
        let later = Instant::START + Duration::from_secs(3_600);
        let wall = Timestamp(own + 3_600_000 + jump);
        assert_eq!(clocks.lead_ms(wall, later), expected);
    }

    #[test]
    fn a_clock_is_outvoted_only_by_a_majority_that_agrees() {
        let is_outvoted = |others: &[i64]| {
            let clocks = Clocks::default();
            let others = (1..)
                .map(BrokerId)
                .zip(others.iter().copied().map(Timestamp));
            clocks.others.replace(others.collect());
            clocks.update_median(Timestamp(9 * DAY));
            clocks.have_majority()
        };
        assert!(is_outvoted(&[DAY, DAY + 900]));
        assert!(is_outvoted(&[DAY, DAY, DAY, 5 * DAY]));
        assert!(!is_outvoted(&[DAY]));
        assert!(!is_outvoted(&[DAY, 2 * DAY]));
        assert!(!is_outvoted(&[DAY, DAY, 9 * DAY]));
    }

    #[test]
    fn a_clock_is_wrong_if_it_differs_from_the_median() {
        check(9 * DAY, &[], DAY, None);
        check(DAY + 900, &[DAY, DAY], 0, None);
        check(9 * DAY, &[DAY, DAY], 0, Some(8 * DAY));
        check(DAY, &[9 * DAY, DAY], 0, None);
        check(DAY, &[0, DAY], 0, None);
        check(0, &[DAY, DAY], 0, Some(-DAY));
        check(DAY, &[DAY, DAY], 8 * DAY, Some(8 * DAY));
        // Of two clocks, the earlier one counts.
        check(9 * DAY, &[DAY], 0, Some(8 * DAY));
        check(DAY, &[9 * DAY], 0, None);
    }
}

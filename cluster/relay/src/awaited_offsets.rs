//! Tells an offset that is still in the relay from one that does not exist.
//!
//! A consumer learns offsets from the leader or from its group, and may ask a follower for them at once. In Kafka, an
//! in-sync follower has every acknowledged record. So several clients take its `OFFSET_OUT_OF_RANGE` as final, reset their
//! position, and skip or repeat records. A relayed follower therefore gives that answer only after it has waited.

use std::collections::VecDeque;
use std::time::Duration;

use klamm_model::{Instant, Offset};

/// How much longer than the relay's timeout an offset is awaited. The leader needs some of it to send directly.
const MARGIN: Duration = Duration::from_secs(2);
/// An offset that nobody has asked for in this time is forgotten, because it may exist by the next time.
const FORGET_AFTER: Duration = Duration::from_secs(30);
/// Clients choose the offsets. One that is forgotten too early is only awaited again.
const OFFSETS_MAX: usize = 64;

/// The offsets beyond a follower's log for which consumers have asked.
#[derive(Debug, Default)]
pub struct AwaitedOffsets(VecDeque<AwaitedOffset>);

#[derive(Debug)]
struct AwaitedOffset {
    offset: Offset,
    first_asked: Instant,
    last_asked: Instant,
}

impl AwaitedOffsets {
    /// Called when a consumer asks for an offset beyond the log. Returns whether the offset may be in transit.
    pub fn may_arrive(&mut self, now: Instant, offset: Offset, timeout: Duration) -> bool {
        self.0
            .retain(|awaited| now < awaited.last_asked + FORGET_AFTER);
        let position = self.0.iter().position(|awaited| awaited.offset == offset);
        let known = position.and_then(|position| self.0.remove(position));
        let first_asked = known.map_or(now, |known| known.first_asked);
        self.0.push_front(AwaitedOffset {
            offset,
            first_asked,
            last_asked: now,
        });
        self.0.truncate(OFFSETS_MAX);
        now < first_asked + timeout + MARGIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_offset_is_awaited_from_the_first_request_for_it() {
        let mut awaited = AwaitedOffsets::default();
        let mut check = |seconds, offset| {
            let now = Instant::after_start(Duration::from_secs(seconds));
            awaited.may_arrive(now, Offset::new(offset), Duration::from_secs(1))
        };
        assert!(check(0, 100) && check(2, 100) && check(2, 200));
        assert!(!check(3, 100) && check(3, 200));
        assert!(check(60, 200), "nobody has waited since");
    }
}

//! Limits the appends on their way to one broker, and shares that limit fairly among partitions.
//!
//! After every few kilobytes, the sender asks for its credit back. The receiver returns it once it has handled
//! everything before the question, and its disks have kept up. A partition without credit queues nothing but its id:
//! its entries stay in the log. All other messages need no credit, so they wait only for the bytes in transit.
//!
//! The limit follows the time until credit returns, so those bytes last for about a quarter of a second on any link.
//! This module only counts; `shard::flow` acts on it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use klamm_model::Instant;

use super::wire::Group;

/// How long credit should take to return. A quarter of the shortest election timeout, and many round trips between zones.
const DELAY: Duration = Duration::from_millis(250);
/// The limit of a new or idle connection.
const USUAL_LIMIT_BYTES: u64 = 1 << 20;
/// The lowest limit: a quarter of a second at 1 Mbit/s.
const LIMIT_BYTES_MIN: u64 = 32 << 10;
/// Credit is asked back after this many bytes. Below the lowest limit, so a sender without credit always expects some.
const QUESTION_BYTES: u64 = 8 << 10;
/// A partition's turn is for this part of the limit, so that several partitions are in transit.
const TURNS_PER_LIMIT: u64 = 4;
/// A link is saturated if partitions have waited for half of the time in this many reviews in a row.
const SATURATED_REVIEWS_MIN: u32 = 5;

/// The credit of one connection. Bytes are counted from its beginning.
#[derive(Debug)]
pub(crate) struct Credit {
    sent_bytes: u64,
    asked_bytes: u64,
    returned_bytes: u64,
    questions: VecDeque<Question>,
    limit_bytes: u64,
    queue: FairQueue,
    /// The partition that may send although others wait.
    turn: Option<Group>,
    /// Since when the credit has been used up, or since the last review.
    short_since: Option<Instant>,
    period: Period,
    saturated_reviews: u32,
    bytes_per_second: u64,
}

/// A question for credit that is not answered yet.
#[derive(Debug)]
struct Question {
    sent_bytes: u64,
    at: Instant,
    in_transit_bytes: u64,
}

/// What has happened since the last review.
#[derive(Debug, Default)]
struct Period {
    begun: Instant,
    short_for: Duration,
    returned_bytes: u64,
    in_transit_bytes_max: u64,
}

impl Credit {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            sent_bytes: 0,
            asked_bytes: 0,
            returned_bytes: 0,
            questions: VecDeque::new(),
            limit_bytes: USUAL_LIMIT_BYTES,
            queue: FairQueue::default(),
            turn: None,
            short_since: None,
            period: Period {
                begun: now,
                ..Period::default()
            },
            saturated_reviews: 0,
            bytes_per_second: 0,
        }
    }

    fn in_transit_bytes(&self) -> u64 {
        self.sent_bytes - self.returned_bytes
    }

    /// The bytes that a partition may send now. Its last entry may exceed them, because a batch cannot be divided.
    pub(crate) fn allowance(&mut self, group: Group) -> u64 {
        let free_bytes = self.limit_bytes.saturating_sub(self.in_transit_bytes());
        if self.turn.take_if(|turn| *turn == group).is_some() {
            return free_bytes.min(self.limit_bytes / TURNS_PER_LIMIT);
        }
        if self.queue.is_empty() { free_bytes } else { 0 }
    }

    /// Whether a partition waits for its turn.
    pub(crate) fn is_waiting(&self, group: Group) -> bool {
        self.queue.contains(group)
    }

    /// Counts sent bytes. Returns the number for a question that has to follow them, if one is due.
    pub(crate) fn note_sent(
        &mut self,
        group: Group,
        bytes: u64,
        now: impl FnOnce() -> Instant,
    ) -> Option<u64> {
        self.sent_bytes += bytes;
        if self.short_since.is_some() {
            self.queue.charge(group, bytes);
        }
        if self.sent_bytes - self.asked_bytes < QUESTION_BYTES {
            return None;
        }
        self.asked_bytes = self.sent_bytes;
        let in_transit_bytes = self.in_transit_bytes();
        self.period.in_transit_bytes_max = self.period.in_transit_bytes_max.max(in_transit_bytes);
        self.questions.push_back(Question {
            sent_bytes: self.sent_bytes,
            at: now(),
            in_transit_bytes,
        });
        Some(self.sent_bytes)
    }

    /// Lets a partition wait for its [turn](Self::next_turn).
    pub(crate) fn wait(&mut self, group: Group, now: Instant) {
        self.short_since.get_or_insert(now);
        self.queue.push(group);
    }

    /// Takes the answer to all questions up to this number. The receiver allows no higher limit than `limit_bytes_max`.
    pub(crate) fn returned(&mut self, sent_bytes: u64, limit_bytes_max: u64, now: Instant) {
        let answered = std::iter::from_fn(|| {
            self.questions
                .pop_front_if(|question| question.sent_bytes <= sent_bytes)
        });
        let Some(question) = answered.last() else {
            return;
        };
        let bytes =
            question.sent_bytes - std::mem::replace(&mut self.returned_bytes, question.sent_bytes);
        self.period.returned_bytes += bytes;
        let delay = now.since(question.at);
        if delay > DELAY {
            let fitting_bytes = question.in_transit_bytes as f64 * DELAY.div_duration_f64(delay);
            self.limit_bytes = self.limit_bytes.min(fitting_bytes as u64);
        } else if self.short_since.is_some() {
            // This doubles the limit with each round trip.
            self.limit_bytes += bytes;
        }
        self.limit_bytes = self.limit_bytes.min(limit_bytes_max).max(LIMIT_BYTES_MIN);
    }

    /// The partition that may send next. Call it after credit has returned, until the result is `None`.
    pub(crate) fn next_turn(&mut self, now: Instant) -> Option<Group> {
        self.turn = None;
        if self.in_transit_bytes() >= self.limit_bytes {
            return None;
        }
        self.turn = self.queue.pop();
        if self.turn.is_none()
            && let Some(since) = self.short_since.take()
        {
            self.period.short_for += now.since(since);
            self.queue = FairQueue::default();
        }
        self.turn
    }

    /// Call about once a second.
    pub(crate) fn review(&mut self, now: Instant) {
        let next = Period {
            begun: now,
            ..Period::default()
        };
        let mut period = std::mem::replace(&mut self.period, next);
        if let Some(since) = &mut self.short_since {
            period.short_for += now.since(std::mem::replace(since, now));
        }
        let time = now.since(period.begun);
        self.saturated_reviews = match 2 * period.short_for > time {
            true => self.saturated_reviews.saturating_add(1),
            false => 0,
        };
        // A large batch may take several periods, so this is an average.
        let rate = (period.returned_bytes as f64 / time.as_secs_f64().max(0.001)) as u64;
        self.bytes_per_second = self.bytes_per_second.midpoint(rate);
        // Credit that is not used would flood the link if it became slow.
        let needed_bytes = (2 * period.in_transit_bytes_max).max(USUAL_LIMIT_BYTES);
        if period.short_for.is_zero() {
            self.limit_bytes = self.limit_bytes.min(needed_bytes);
        }
    }

    /// The bytes per second that the link carries, if it has been too little for several seconds.
    pub(crate) fn saturation(&self) -> Option<u64> {
        (self.saturated_reviews >= SATURATED_REVIEWS_MIN).then_some(self.bytes_per_second)
    }
}

/// Start-time fair queueing. Each partition has a position, which its bytes advance, and the lowest one is next. So busy
/// partitions get equal bytes whatever their batches, and a quiet one goes before all of them.
#[derive(Debug, Default)]
struct FairQueue {
    /// The position of the partition that had the last turn. Nobody is behind it, so a pause earns nothing.
    current: u64,
    positions: BTreeMap<Group, u64>,
    /// By position, and then by arrival.
    order: BTreeMap<(u64, u64), Group>,
    waiting: BTreeSet<Group>,
    arrivals: u64,
}

impl FairQueue {
    fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    fn contains(&self, group: Group) -> bool {
        self.waiting.contains(&group)
    }

    fn position_of(&self, group: Group) -> u64 {
        self.positions
            .get(&group)
            .copied()
            .unwrap_or(0)
            .max(self.current)
    }

    fn charge(&mut self, group: Group, bytes: u64) {
        self.positions
            .insert(group, self.position_of(group) + bytes);
    }

    fn push(&mut self, group: Group) {
        if self.waiting.insert(group) {
            self.arrivals += 1;
            self.order
                .insert((self.position_of(group), self.arrivals), group);
        }
    }

    fn pop(&mut self) -> Option<Group> {
        let ((position, _), group) = self.order.pop_first()?;
        self.current = position;
        self.waiting.remove(&group);
        Some(group)
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::{PartitionIndex, TopicId};

    use super::*;

    const STEP: Duration = Duration::from_millis(1);

    /// A link of a fixed speed, and partitions that always have another batch of their size.
    struct BusyLink {
        credit: Credit,
        now: Instant,
        bytes_per_step: u64,
        arrived_bytes: u64,
        batch_bytes: Vec<u64>,
        sent_by_partition: Vec<u64>,
    }

    fn group(partition: usize) -> Group {
        Group {
            topic_id: TopicId::ZERO,
            partition: PartitionIndex(partition as i32),
        }
    }

    impl BusyLink {
        fn new(bytes_per_second: u64, batch_bytes: &[u64]) -> Self {
            let mut link = Self {
                credit: Credit::new(Instant::START),
                now: Instant::START,
                bytes_per_step: bytes_per_second / 1_000,
                arrived_bytes: 0,
                batch_bytes: batch_bytes.to_vec(),
                sent_by_partition: vec![0; batch_bytes.len()],
            };
            (0..batch_bytes.len())
                .for_each(|partition| link.credit.wait(group(partition), link.now));
            link
        }

        /// Returns whether a partition without batches had its turn.
        fn step(&mut self) -> bool {
            self.now = self.now + STEP;
            self.arrived_bytes =
                (self.arrived_bytes + self.bytes_per_step).min(self.credit.sent_bytes);
            self.credit.returned(self.arrived_bytes, 32 << 20, self.now);
            if self.now.since_start().subsec_millis() == 0 {
                self.credit.review(self.now);
            }
            let mut has_served_other = false;
            while let Some(next) = self.credit.next_turn(self.now) {
                let partition = next.partition.0 as usize;
                let Some(batch_bytes) = self.batch_bytes.get(partition) else {
                    has_served_other = true;
                    continue;
                };
                let bytes = self.credit.allowance(next).next_multiple_of(*batch_bytes);
                self.credit.note_sent(next, bytes, || self.now);
                self.sent_by_partition[partition] += bytes;
                self.credit.wait(next, self.now);
            }
            has_served_other
        }

        fn run(&mut self, seconds: u64) {
            for _ in 0..1_000 * seconds {
                self.step();
            }
        }
    }

    #[test]
    fn a_link_of_any_speed_is_filled_and_has_a_short_queue() {
        for bytes_per_second in [125_000, 2_500_000, 1_000_000_000] {
            let mut link = BusyLink::new(bytes_per_second, &[10_000]);
            link.run(30);
            assert!(
                link.arrived_bytes > 29 * bytes_per_second,
                "{bytes_per_second}"
            );
            assert!(
                link.credit.in_transit_bytes() < bytes_per_second * 6 / 10,
                "{bytes_per_second}"
            );
            let reported = link.credit.saturation().expect("it is saturated");
            assert!(reported.abs_diff(bytes_per_second) < bytes_per_second / 4);
        }
    }

    #[test]
    fn busy_partitions_get_equal_bytes_whatever_their_batches() {
        let mut link = BusyLink::new(2_500_000, &[100, 20_000, 1_000_000]);
        link.run(60);
        assert!(
            link.sent_by_partition
                .iter()
                .all(|bytes| bytes.abs_diff(50_000_000) < 3_000_000)
        );
    }

    #[test]
    fn a_quiet_partition_does_not_wait_for_a_round_of_the_busy_ones() {
        let mut link = BusyLink::new(
            2_500_000,
            &Vec::from_iter((0..50).map(|nth| 100_000 + nth * 3_000)),
        );
        link.run(20);
        link.credit.wait(group(99), link.now);
        assert!((0..300).any(|_| link.step()));
    }

    #[test]
    fn a_link_that_keeps_up_is_not_saturated() {
        let mut link = BusyLink::new(2_500_000, &[10_000]);
        link.run(10);
        link.batch_bytes.clear();
        link.run(2);
        assert_eq!(link.credit.saturation(), None);
        assert!(link.credit.allowance(group(0)) > 0);
    }
}

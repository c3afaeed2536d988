//! Requests that wait until a partition's records are written or replicated.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use klamm_model::{LogIndex, Offset};
use klamm_protocol::ErrorCode;

/// Receives the result of an append.
pub trait AckTarget {
    /// Called once for each append. `part` is the number that the target gave to the append.
    fn acknowledged(self: Rc<Self>, part: usize, result: Result<(), ErrorCode>);
}

/// All waiting appends of a partition.
#[derive(Default)]
pub(crate) struct Acks {
    until_written: RefCell<AckQueue<Offset>>,
    until_visible: RefCell<AckQueue<Offset>>,
    until_held: RefCell<AckQueue<LogIndex>>,
    until_synced: RefCell<AckQueue<Offset>>,
}

/// The progress that a partition has to make before an append is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AckPoint {
    /// The leader has written everything below this offset.
    Written(Offset),
    /// Everything below this offset is below the high watermark.
    Visible(Offset),
    /// This entry is below the high watermark, and more than a majority of the replicas have
    /// written it, as the topic requires (`min.insync.replicas`).
    Held(LogIndex),
    /// A majority has synced everything below this offset.
    Synced(Offset),
}

impl Acks {
    pub(crate) fn push(&self, point: AckPoint, target: Rc<dyn AckTarget>, part: usize) {
        match point {
            AckPoint::Written(end) => self.until_written.borrow_mut().push(end, target, part),
            AckPoint::Visible(end) => self.until_visible.borrow_mut().push(end, target, part),
            AckPoint::Held(entry) => self.until_held.borrow_mut().push(entry, target, part),
            AckPoint::Synced(end) => self.until_synced.borrow_mut().push(end, target, part),
        }
    }

    /// Acknowledges the appends that were waiting for this point.
    pub(crate) fn complete(&self, point: AckPoint) {
        match point {
            AckPoint::Written(end) => self.until_written.answer(end, Ok(())),
            AckPoint::Visible(end) => self.until_visible.answer(end, Ok(())),
            AckPoint::Held(entry) => self.until_held.answer(entry, Ok(())),
            AckPoint::Synced(end) => self.until_synced.answer(end, Ok(())),
        }
    }

    /// The first entry that still has to be written by enough replicas.
    pub(crate) fn first_to_be_held(&self) -> Option<LogIndex> {
        let queue = self.until_held.borrow();
        queue.entries.front().map(|entry| entry.point)
    }

    /// Whether an append waits for an fsync of no more than everything below this offset.
    pub(crate) fn awaits_sync_below(&self, end: Offset) -> bool {
        let queue = self.until_synced.borrow();
        queue
            .entries
            .front()
            .is_some_and(|entry| entry.point <= end)
    }

    /// Fails the appends up to this entry that wait for more replicas, because too few replicas are
    /// in sync.
    pub(crate) fn give_up_holding(&self, visible: LogIndex) {
        let error = ErrorCode::NotEnoughReplicasAfterAppend;
        self.until_held.answer(visible, Err(error));
    }

    /// Fails all waiting appends.
    pub(crate) fn fail_all(&self, error: ErrorCode) {
        self.until_written.fail_all(error);
        self.until_visible.fail_all(error);
        self.until_held.fail_all(error);
        self.until_synced.fail_all(error);
    }
}

struct Entry<P> {
    point: P,
    target: Rc<dyn AckTarget>,
    part: usize,
}

/// Appends that wait for a watermark, in order. There is one queue for each watermark.
struct AckQueue<P> {
    entries: VecDeque<Entry<P>>,
}

impl<P> Default for AckQueue<P> {
    fn default() -> Self {
        Self {
            entries: VecDeque::new(),
        }
    }
}

impl<P: Copy + Ord> AckQueue<P> {
    /// Adds an append that waits for `point`. It is almost always the last in the queue; the
    /// exception is a repeated batch whose original is still waiting.
    fn push(&mut self, point: P, target: Rc<dyn AckTarget>, part: usize) {
        let at = self.entries.partition_point(|entry| entry.point <= point);
        self.entries.insert(
            at,
            Entry {
                point,
                target,
                part,
            },
        );
    }

    fn pop_reached(&mut self, watermark: P) -> Option<Entry<P>> {
        self.entries.pop_front_if(|entry| entry.point <= watermark)
    }
}

/// Answers waiting appends. The queue is not borrowed meanwhile, so that a target may append again.
trait AckDelivery<P> {
    /// Answers all appends that wait for `watermark` or less.
    fn answer(&self, watermark: P, result: Result<(), ErrorCode>);
    /// Fails all appends.
    fn fail_all(&self, error: ErrorCode);
}

impl<P: Copy + Ord> AckDelivery<P> for RefCell<AckQueue<P>> {
    fn answer(&self, watermark: P, result: Result<(), ErrorCode>) {
        loop {
            let Some(entry) = self.borrow_mut().pop_reached(watermark) else {
                return;
            };
            entry.target.acknowledged(entry.part, result);
        }
    }

    fn fail_all(&self, error: ErrorCode) {
        let entries = std::mem::take(&mut self.borrow_mut().entries);
        for entry in entries {
            entry.target.acknowledged(entry.part, Err(error));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct RecordingTarget(RefCell<Vec<(usize, bool)>>);

    impl AckTarget for RecordingTarget {
        fn acknowledged(self: Rc<Self>, part: usize, result: Result<(), ErrorCode>) {
            self.0.borrow_mut().push((part, result.is_ok()));
        }
    }

    #[test]
    fn appends_are_acknowledged_up_to_the_watermark_and_the_rest_can_fail() {
        let told = Rc::new(RecordingTarget(RefCell::default()));
        let acks = Acks::default();
        let visible = |offset| AckPoint::Visible(Offset::new(offset));
        for (part, next_offset) in [(0, 10), (1, 20), (2, 10), (3, 30)] {
            acks.push(visible(next_offset), told.clone(), part);
        }
        acks.complete(visible(9));
        assert!(told.0.borrow().is_empty());
        acks.complete(visible(20));
        assert_eq!(told.0.take(), [(0, true), (2, true), (1, true)]);
        acks.fail_all(ErrorCode::KafkaStorageError);
        assert_eq!(told.0.take(), [(3, false)]);
    }

    #[test]
    fn appends_that_need_more_than_a_majority_have_their_own_queue() {
        let told = Rc::new(RecordingTarget(RefCell::default()));
        let acks = Acks::default();
        for part in 0..4 {
            let entry = LogIndex(10 + part as u64);
            acks.push(AckPoint::Held(entry), told.clone(), part);
        }
        acks.complete(AckPoint::Visible(Offset::new(1_000)));
        assert!(told.0.borrow().is_empty());
        assert_eq!(acks.first_to_be_held(), Some(LogIndex(10)));
        acks.complete(AckPoint::Held(LogIndex(10)));
        assert_eq!(told.0.take(), [(0, true)]);
        acks.give_up_holding(LogIndex(12));
        assert_eq!(told.0.take(), [(1, false), (2, false)]);
        acks.fail_all(ErrorCode::NotLeaderOrFollower);
        assert_eq!(told.0.take(), [(3, false)]);
        assert_eq!(acks.first_to_be_held(), None);
    }
}

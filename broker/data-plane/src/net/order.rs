//! The order in which the requests of a connection take effect.
//!
//! Kafka handles the requests of a connection one after the other, and clients that send several at a
//! time rely on that. So a request begins when the earlier ones have been answered, with the two
//! exceptions in [`Order`]. The requests behind one that waits wait with it. This delays no response,
//! because responses leave in the order of the requests.

use std::cell::Cell;

/// The place of a request among the others of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// The request begins after all earlier ones, and later ones begin after its response.
    Alone,
    /// The request may be in progress together with others of the same pipeline. Its handler fixes its
    /// place in a log before it returns, or else [holds](super::connection::Connection::hold) the
    /// connection.
    Pipelined(Pipeline),
    /// The request begins after all earlier ones, but later ones do not wait for it. Nothing that
    /// they depend on changes after its handler has returned.
    Passable,
}

/// Requests that append to logs, and then only wait for replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pipeline {
    /// Produce.
    Records,
    /// OffsetCommit.
    Offsets,
}

/// The requests of a connection that later ones may have to wait for.
#[derive(Debug, Default)]
pub(super) struct UnfinishedRequests {
    count: Cell<usize>,
    /// The pipeline of these requests; `None` for one that is alone.
    pipeline: Cell<Option<Pipeline>>,
    holds: Cell<usize>,
    /// The request that waits for them.
    waiting: Cell<Option<Order>>,
}

impl UnfinishedRequests {
    fn admits(&self, order: Order) -> bool {
        let joins = self.pipeline.get().map(Order::Pipelined) == Some(order);
        self.holds.get() == 0 && (self.count.get() == 0 || joins)
    }

    /// Begins the next request; `false` if it has to wait. Unless it is [`Order::Passable`], a request
    /// that has begun must [end](Self::end).
    pub(super) fn begin(&self, order: Order) -> bool {
        if !self.admits(order) {
            self.waiting.set(Some(order));
            return false;
        }
        self.waiting.set(None);
        match order {
            Order::Alone => self.pipeline.set(None),
            Order::Pipelined(pipeline) => self.pipeline.set(Some(pipeline)),
            Order::Passable => return true,
        }
        self.count.set(self.count.get() + 1);
        true
    }

    /// Ends a request that has begun.
    pub(super) fn end(&self) {
        self.count.set(self.count.get() - 1);
    }

    /// Lets no request begin until [`release`](Self::release) is called.
    pub(super) fn hold(&self) {
        self.holds.set(self.holds.get() + 1);
    }

    pub(super) fn release(&self) {
        self.holds.set(self.holds.get() - 1);
    }

    /// Whether the waiting request can begin; `None` if none waits.
    pub(super) fn admits_waiting(&self) -> Option<bool> {
        self.waiting.get().map(|order| self.admits(order))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRODUCE: Order = Order::Pipelined(Pipeline::Records);
    const COMMIT: Order = Order::Pipelined(Pipeline::Offsets);
    const ALL: [Order; 4] = [Order::Alone, PRODUCE, COMMIT, Order::Passable];

    #[test]
    fn only_requests_of_one_pipeline_overlap_and_only_passable_ones_are_overtaken() {
        for earlier in ALL {
            for later in ALL {
                let unfinished = UnfinishedRequests::default();
                assert!(unfinished.begin(earlier));
                let expected =
                    earlier == Order::Passable || (earlier == later && earlier != Order::Alone);
                assert_eq!(unfinished.begin(later), expected, "{earlier:?} {later:?}");
            }
        }
    }

    #[test]
    fn a_request_waits_for_all_earlier_ones_of_a_pipeline() {
        let unfinished = UnfinishedRequests::default();
        assert!(unfinished.begin(PRODUCE) && unfinished.begin(PRODUCE));
        assert_eq!(unfinished.admits_waiting(), None);
        assert!(!unfinished.begin(Order::Alone));
        unfinished.end();
        assert_eq!(unfinished.admits_waiting(), Some(false));
        unfinished.end();
        assert_eq!(unfinished.admits_waiting(), Some(true));
        assert!(unfinished.begin(Order::Alone));
        assert_eq!(unfinished.admits_waiting(), None);
    }

    #[test]
    fn a_hold_stops_the_pipeline() {
        let unfinished = UnfinishedRequests::default();
        assert!(unfinished.begin(PRODUCE));
        unfinished.hold();
        assert!(!unfinished.begin(PRODUCE));
        unfinished.release();
        assert!(unfinished.begin(PRODUCE));
    }
}

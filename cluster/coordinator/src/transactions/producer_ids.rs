//! Producer ids that are not in use yet.

use std::collections::VecDeque;

use klamm_model::ProducerId;

/// More producer ids are ordered when fewer than this are left.
const RESERVE_MIN: usize = 4;
/// How many producer ids to order, in addition to those that requests wait for.
const ORDER_SIZE: usize = 16;

/// The reserve. The first order is made when the first producer id is needed, so that partitions
/// without producers do not use up any.
#[derive(Debug, Default)]
pub(super) struct ProducerIds {
    reserve: VecDeque<ProducerId>,
    is_short: bool,
    is_ordered: bool,
}

impl ProducerIds {
    /// Takes a producer id; `None` if there is none left.
    pub(super) fn take(&mut self) -> Option<ProducerId> {
        let id = self.reserve.pop_front();
        self.is_short |= self.reserve.len() < RESERVE_MIN;
        id
    }

    /// Adds the producer ids of an order.
    pub(super) fn add(&mut self, ids: Vec<ProducerId>) {
        self.reserve.extend(ids);
        self.is_short = self.reserve.len() < RESERVE_MIN;
        self.is_ordered = false;
    }

    /// Whether it is time for another order. If so, it counts as made.
    pub(super) fn order(&mut self) -> bool {
        let is_due = self.is_short && !self.is_ordered;
        self.is_ordered |= is_due;
        is_due
    }

    /// The size of an order if this many requests wait for a producer id.
    pub(super) fn order_size(waiting: usize) -> usize {
        waiting + ORDER_SIZE
    }
}

//! Measures the duration of turns and requests in the data plane.
//!
//! Reading the clock is expensive, so it is read once per turn: the first request after a turn sets
//! the arrival time for all requests before the next turn, and the end of a turn is the end of all
//! requests that were answered in it. A measured latency is at most one turn too long. It is too
//! short only by the time that the request waited in the kernel.
//!
//! If the requests of a connection need no turn, they end when the connection has handled them. Any
//! other response outside a turn causes one.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use klamm_model::Instant;

use super::{Counters, RequestKind, Stage};
use crate::clock::Clock;
use crate::wakeup::Wakeup;

/// The stopwatch of turns and requests.
#[derive(Debug)]
pub struct Meter {
    clock: Clock,
    counters: Arc<Counters>,
    /// When the first request after the last turn was read.
    begun: Cell<Option<Instant>>,
    /// Requests answered since the last turn. Bounded by the limits for requests in flight.
    answered: RefCell<Vec<AnsweredRequest>>,
    batches: Cell<u64>,
    records: Cell<u64>,
    is_wanted: Cell<bool>,
    turn_wanted: Wakeup,
}

#[derive(Clone, Copy, Debug)]
struct AnsweredRequest {
    kind: RequestKind,
    arrived: Instant,
}

/// When the stages of a turn ended.
#[derive(Clone, Copy, Debug)]
pub struct Marks {
    /// End of staging, and start of the turn itself.
    pub(crate) staged: Instant,
    /// Everything was written, or handed to the writer's thread.
    pub(crate) written: Instant,
}

impl Meter {
    /// Creates a meter that reads `clock` and adds to `counters`.
    pub fn new(clock: Clock, counters: Arc<Counters>) -> Self {
        Self {
            clock,
            counters,
            begun: Cell::new(None),
            answered: RefCell::default(),
            batches: Cell::new(0),
            records: Cell::new(0),
            is_wanted: Cell::new(false),
            turn_wanted: Wakeup::default(),
        }
    }

    pub(crate) fn clock(&self) -> Clock {
        self.clock
    }

    pub(crate) fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }

    // ---- Requesting a turn ----

    /// Requests a turn, which starts after everything that is ready now has been handled.
    pub(crate) fn want_turn(&self) {
        if !self.is_wanted.replace(true) {
            self.turn_wanted.set();
        }
    }

    /// Waits until a turn is requested.
    pub(crate) async fn turn_wanted(&self) {
        self.turn_wanted.wait().await;
    }

    // ---- Between two turns ----

    /// Called when a request has been read. Returns its arrival time. The caller calls
    /// [`handled`](Self::handled) before it waits for anything.
    pub(crate) fn arrived(&self) -> Instant {
        self.begun.get().unwrap_or_else(|| {
            let now = self.clock.now();
            self.begun.set(Some(now));
            now
        })
    }

    /// Called when a connection has handled the requests that it has read.
    pub(crate) fn handled(&self) {
        if !self.is_wanted.get() {
            self.end_idle();
        }
    }

    /// Called when a batch has been staged.
    pub(crate) fn staged(&self, records: u64) {
        self.batches.set(self.batches.get() + 1);
        self.records.set(self.records.get() + records);
    }

    /// Called when a request has been answered.
    pub(crate) fn answered(&self, kind: RequestKind, arrived: Instant) {
        self.answered
            .borrow_mut()
            .push(AnsweredRequest { kind, arrived });
        if self.begun.get().is_none() {
            self.want_turn();
        }
    }

    // ---- The end of a turn ----

    /// Ends a turn that had nothing to append.
    pub(crate) fn end_idle(&self) {
        if !self.answered.borrow().is_empty() {
            self.count_answered(self.clock.now());
        }
        self.begun.set(None);
        self.is_wanted.set(false);
    }

    /// Ends a turn after waiting requests have been answered.
    pub fn end(&self, marks: Marks, now: Instant) {
        let batches = self.batches.take();
        if batches > 0 {
            self.counters.turn_batches.observe(batches);
            self.counters.turn_records.observe(self.records.take());
            if let Some(begun) = self.begun.get() {
                let took = marks.staged.since(begun);
                self.counters.turn_time(Stage::Staged).observe_time(took);
            }
            let took = marks.written.since(marks.staged);
            self.counters.turn_time(Stage::Written).observe_time(took);
            let took = now.since(self.begun.get().unwrap_or(marks.staged));
            self.counters.appending_turn_times.observe_time(took);
        }
        let took = now.since(marks.written);
        self.counters.turn_time(Stage::Answered).observe_time(took);
        self.count_answered(now);
        self.begun.set(None);
        self.is_wanted.set(false);
    }

    fn count_answered(&self, now: Instant) {
        for AnsweredRequest { kind, arrived } in self.answered.borrow_mut().drain(..) {
            self.counters
                .request_time(kind)
                .observe_time(now.since(arrived));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn meter() -> Meter {
        Meter::new(Clock::start(), Arc::default())
    }

    fn at(micros: u64) -> Instant {
        Instant::START + Duration::from_micros(micros)
    }

    fn count_and_micros(histogram: &super::super::count::Histogram) -> (u64, u64) {
        (histogram.read().1, histogram.sum() / 1_000)
    }

    #[test]
    fn a_turn_is_split_into_stages_and_ends_the_requests_answered_in_it() {
        let meter = meter();
        meter.begun.set(Some(at(100)));
        assert_eq!(meter.arrived(), at(100), "one clock for all of a turn");
        meter.staged(3);
        meter.staged(4);
        meter.answered(RequestKind::Produce, at(100));
        meter.answered(RequestKind::DelayedFetch, at(10));
        let marks = Marks {
            staged: at(120),
            written: at(150),
        };
        meter.end(marks, at(190));
        let counters = meter.counters();
        let stages = Stage::ALL.map(|stage| count_and_micros(counters.turn_time(stage)));
        assert_eq!(stages, [(1, 20), (1, 30), (1, 40)]);
        let requests = RequestKind::ALL.map(|kind| count_and_micros(counters.request_time(kind)));
        assert_eq!(
            requests,
            [(1, 90), (0, 0), (1, 180), (0, 0), (0, 0), (0, 0)]
        );
        assert_eq!(counters.turn_batches.sum(), 2);
        assert_eq!(counters.turn_records.sum(), 7);
    }

    #[test]
    fn a_turn_that_only_completes_an_offloaded_write_counts_no_batches() {
        let meter = meter();
        let marks = Marks {
            staged: at(5),
            written: at(5),
        };
        meter.end(marks, at(9));
        let counters = meter.counters();
        let stages = Stage::ALL.map(|stage| count_and_micros(counters.turn_time(stage)));
        assert_eq!(stages, [(0, 0), (0, 0), (1, 4)]);
        assert_eq!(counters.turn_batches.read().1, 0);
    }

    #[test]
    fn a_response_outside_a_connection_or_a_turn_causes_a_turn() {
        let meter = meter();
        meter.answered(RequestKind::DelayedFetch, at(0));
        assert!(meter.is_wanted.get());
        let arrived = meter.arrived();
        meter.handled();
        assert_eq!(meter.begun.get(), Some(arrived), "the turn ends both");
    }

    #[test]
    fn requests_that_need_no_turn_end_when_they_are_handled() {
        let meter = meter();
        let first = meter.arrived();
        assert_eq!(meter.arrived(), first);
        meter.answered(RequestKind::Fetch, first);
        assert!(!meter.is_wanted.get());
        meter.handled();
        assert_eq!(meter.begun.get(), None);
        assert!(!meter.is_wanted.get());
        assert_eq!(
            meter.counters().request_time(RequestKind::Fetch).read().1,
            1
        );
    }
}

//! Collects the outcomes of the records of one request or message.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use klamm_client::{Position, ProduceError, Recipient};
use klamm_data_plane::counters::ingest::Protocol;
use klamm_model::Instant;

use super::Intake;
use crate::buffer::Lease;
use crate::refusal::Refusal;

/// Where a record is, or why it is not acknowledged.
pub(crate) type Outcome = Result<Position, Refusal>;

/// The outcomes of some records. One task may wait for them.
pub(crate) struct Receipt {
    intake: Rc<Intake>,
    protocol: Protocol,
    begun: Instant,
    outcomes: RefCell<Vec<Option<Outcome>>>,
    missing: Cell<usize>,
    /// Held until the records have left the producer, even if their sender has left before.
    lease: Cell<Option<Lease>>,
    waker: Cell<Option<Waker>>,
}

impl Receipt {
    pub(crate) fn new(
        intake: &Rc<Intake>,
        protocol: Protocol,
        records: usize,
        lease: Lease,
    ) -> Rc<Self> {
        Rc::new(Self {
            intake: intake.clone(),
            protocol,
            begun: intake.config.clock.now(),
            outcomes: RefCell::new(vec![None; records]),
            missing: Cell::new(records),
            lease: Cell::new(Some(lease).filter(|_| records > 0)),
            waker: Cell::default(),
        })
    }

    /// The receipt of a record that was not passed to the producer.
    pub(crate) fn refused(intake: &Rc<Intake>, protocol: Protocol, refusal: Refusal) -> Rc<Self> {
        let receipt = Self::new(intake, protocol, 1, intake.buffer.lease());
        receipt.finish(0, Err(refusal));
        receipt
    }

    pub(super) fn finish(&self, number: usize, outcome: Outcome) {
        let counters = self.intake.counters().of(self.protocol);
        match &outcome {
            Ok(_) => counters.records.add(1),
            Err(refusal) => self.intake.count(self.protocol, refusal),
        }
        let is_written = outcome.is_ok();
        let earlier = self.outcomes.borrow_mut()[number].replace(outcome);
        assert!(earlier.is_none(), "a record has one outcome");
        self.missing.set(self.missing.get() - 1);
        if self.is_complete() {
            if is_written {
                counters
                    .times
                    .observe_time(self.intake.config.clock.now().since(self.begun));
            }
            self.lease.take();
            if let Some(waker) = self.waker.take() {
                waker.wake();
            }
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing.get() == 0
    }

    /// Waits until each record has its outcome.
    pub(crate) fn completed(&self) -> impl Future<Output = ()> {
        poll_fn(|context| {
            if self.is_complete() {
                return Poll::Ready(());
            }
            self.waker.set(Some(context.waker().clone()));
            Poll::Pending
        })
    }

    /// Waits for the outcomes, and takes them. They are in the order of the records.
    pub(crate) async fn outcomes(&self) -> Vec<Outcome> {
        self.completed().await;
        self.outcomes.take().into_iter().flatten().collect()
    }

    /// The first refusal so far.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        let outcomes = self.outcomes.borrow();
        outcomes
            .iter()
            .flatten()
            .find_map(|one| one.as_ref().err().cloned())
    }
}

impl Recipient for Receipt {
    fn finished(&self, number: usize, outcome: Result<Position, ProduceError>) {
        let outcome = outcome.map_err(Refusal::from);
        if let Err(Refusal::Unavailable(reason)) = &outcome
            && let Some(times) = self.intake.may_warn("write")
        {
            tracing::warn!(times, "records of devices cannot be written: {reason}");
        }
        self.finish(number, outcome);
    }
}

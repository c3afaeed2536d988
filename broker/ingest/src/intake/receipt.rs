//! Collects the outcomes of the records of one request or message.

use std::cell::{Cell, OnceCell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use bytes::Bytes;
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
    /// With the message as it has arrived. Like the lease, it is not kept beyond the outcomes.
    fallback: Cell<Option<(Rc<dyn Fallback>, Bytes)>>,
    /// The receipt that the fallback has returned.
    copy: OnceCell<Rc<Self>>,
}

/// Another place for a message that is refused.
pub(crate) trait Fallback {
    /// Begins to write a copy of the message; `None` if this refusal needs none.
    fn write_copy(
        self: Rc<Self>,
        message: Bytes,
        refusal: Refusal,
        lease: Lease,
    ) -> Option<Rc<Receipt>>;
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
            fallback: Cell::default(),
            copy: OnceCell::new(),
        })
    }

    /// The receipt of a record that was not passed to the producer.
    pub(crate) fn refused(intake: &Rc<Intake>, protocol: Protocol, refusal: Refusal) -> Rc<Self> {
        let receipt = Self::new(intake, protocol, 1, intake.buffer.lease());
        receipt.set_outcome(0, Err(refusal));
        receipt
    }

    pub(crate) fn set_fallback(&self, fallback: Rc<dyn Fallback>, message: Bytes) {
        assert!(self.missing.get() > 0, "it would never be used");
        self.fallback.set(Some((fallback, message)));
    }

    /// The receipt of the copy that was made after a refusal.
    pub(crate) fn fallback_receipt(&self) -> Option<&Self> {
        self.copy.get().map(Rc::as_ref)
    }

    /// Adds a record, and returns its number.
    pub(crate) fn add_record(&self) -> usize {
        assert!(self.missing.get() > 0, "a complete receipt stays so");
        self.missing.update(|missing| missing + 1);
        let mut outcomes = self.outcomes.borrow_mut();
        outcomes.push(None);
        outcomes.len() - 1
    }

    pub(crate) fn set_outcome(&self, number: usize, outcome: Outcome) {
        let counters = self.intake.counters().of(self.protocol);
        match &outcome {
            Ok(_) => counters.records.add(1),
            Err(refusal) => self.intake.count_refusal(self.protocol, refusal),
        }
        self.set_outcome_uncounted(number, outcome);
    }

    /// Like [`set_outcome`](Self::set_outcome), for a message whose refusal the metrics have already.
    pub(crate) fn set_outcome_uncounted(&self, number: usize, outcome: Outcome) {
        let counters = self.intake.counters().of(self.protocol);
        let is_written = outcome.is_ok();
        let earlier = self.outcomes.borrow_mut()[number].replace(outcome);
        assert!(earlier.is_none(), "a record has one outcome");
        self.missing.set(self.missing.get() - 1);
        if self.missing.get() == 0 {
            if is_written {
                counters
                    .times
                    .observe_time(self.intake.config.clock.now().since(self.begun));
            }
            let lease = self.lease.take().expect("it had records");
            if let Some((fallback, message)) = self.fallback.take()
                && let Some(refusal) = self.refusal()
                && let Some(copy) = fallback.write_copy(message, refusal, lease)
            {
                self.copy.get_or_init(|| copy);
            }
            if let Some(waker) = self.waker.take() {
                waker.wake();
            }
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing.get() == 0 && self.fallback_receipt().is_none_or(Self::is_complete)
    }

    /// Waits until each record has its outcome.
    pub(crate) fn completed(&self) -> impl Future<Output = ()> {
        poll_fn(|context| {
            if self.is_complete() {
                return Poll::Ready(());
            }
            self.fallback_receipt()
                .unwrap_or(self)
                .waker
                .set(Some(context.waker().clone()));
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
            && let Some(times) = self.intake.warning_due("write")
        {
            tracing::warn!(times, "records of devices cannot be written: {reason}");
        }
        self.set_outcome(number, outcome);
    }
}

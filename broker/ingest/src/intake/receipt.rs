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

/// A record's position in its log, or the reason why the record is not acknowledged.
pub(crate) type Outcome = Result<Position, Refusal>;

/// The outcomes of the records of one request or message, numbered from 0. Only one task may wait for them.
pub(crate) struct Receipt {
    intake: Rc<Intake>,
    protocol: Protocol,
    created_at: Instant,
    outcomes: RefCell<Vec<Option<Outcome>>>,
    pending_count: Cell<usize>,
    /// Held until the records have left the producer, even if their sender has left before.
    lease: Cell<Option<Lease>>,
    waker: Cell<Option<Waker>>,
    /// Dropped with the lease, which accounts for the message's memory.
    fallback: Cell<Option<PendingFallback>>,
    /// Set once the fallback has started to write a copy of the refused message.
    fallback_receipt: OnceCell<Rc<Self>>,
}

struct PendingFallback {
    fallback: Rc<dyn Fallback>,
    /// The message as it was received.
    message: Bytes,
}

/// Stores refused messages somewhere else, so that they are not lost.
pub(crate) trait Fallback {
    /// Starts to write a copy of the message. Returns `None` if no copy is made for this refusal.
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
        record_count: usize,
        lease: Lease,
    ) -> Rc<Self> {
        Rc::new(Self {
            intake: intake.clone(),
            protocol,
            created_at: intake.config.clock.now(),
            outcomes: RefCell::new(vec![None; record_count]),
            pending_count: Cell::new(record_count),
            lease: Cell::new((record_count > 0).then_some(lease)),
            waker: Cell::default(),
            fallback: Cell::default(),
            fallback_receipt: OnceCell::new(),
        })
    }

    /// A complete receipt for one record that was refused before it reached the producer.
    pub(crate) fn refused(intake: &Rc<Intake>, protocol: Protocol, refusal: Refusal) -> Rc<Self> {
        let receipt = Self::new(intake, protocol, 1, intake.buffer.lease());
        receipt.set_outcome(0, Err(refusal));
        receipt
    }

    /// Passes `message` to `fallback` if any record of this receipt is refused.
    pub(crate) fn set_fallback(&self, fallback: Rc<dyn Fallback>, message: Bytes) {
        assert!(
            self.pending_count.get() > 0,
            "a complete receipt would never use its fallback"
        );
        self.fallback
            .set(Some(PendingFallback { fallback, message }));
    }

    /// The receipt of the copy that was made after a refusal.
    pub(crate) fn fallback_receipt(&self) -> Option<&Self> {
        self.fallback_receipt.get().map(Rc::as_ref)
    }

    /// Adds a record, and returns its number.
    pub(crate) fn add_record(&self) -> usize {
        assert!(
            self.pending_count.get() > 0,
            "a complete receipt takes no further records"
        );
        self.pending_count.update(|pending_count| pending_count + 1);
        let mut outcomes = self.outcomes.borrow_mut();
        outcomes.push(None);
        outcomes.len() - 1
    }

    /// Sets the outcome of a record, and counts it in the metrics.
    pub(crate) fn set_outcome(&self, number: usize, outcome: Outcome) {
        let counters = self.intake.counters().of(self.protocol);
        match &outcome {
            Ok(_) => counters.records.add(1),
            Err(refusal) => self.intake.count_refusal(self.protocol, refusal),
        }
        self.set_outcome_uncounted(number, outcome);
    }

    /// Like [`set_outcome`](Self::set_outcome), for a message whose refusal is already counted.
    pub(crate) fn set_outcome_uncounted(&self, number: usize, outcome: Outcome) {
        let counters = self.intake.counters().of(self.protocol);
        let is_written = outcome.is_ok();
        let earlier = self.outcomes.borrow_mut()[number].replace(outcome);
        assert!(earlier.is_none(), "a record has one outcome");
        self.pending_count.set(self.pending_count.get() - 1);
        if self.pending_count.get() == 0 {
            if is_written {
                counters
                    .times
                    .observe_time(self.intake.config.clock.now().since(self.created_at));
            }
            self.on_last_outcome();
        }
    }

    /// Releases the lease or passes it to the fallback, and wakes the waiting task.
    fn on_last_outcome(&self) {
        let lease = self
            .lease
            .take()
            .expect("a receipt with records has a lease");
        if let Some(PendingFallback { fallback, message }) = self.fallback.take()
            && let Some(refusal) = self.refusal()
            && let Some(receipt) = fallback.write_copy(message, refusal, lease)
        {
            self.fallback_receipt.get_or_init(|| receipt);
        }
        // If the fallback has started, the task finds this receipt incomplete, and waits on the fallback's receipt.
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Whether all records have an outcome, including the fallback's copy.
    pub(crate) fn is_complete(&self) -> bool {
        self.pending_count.get() == 0 && self.fallback_receipt().is_none_or(Self::is_complete)
    }

    /// Waits until the receipt [is complete](Self::is_complete).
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
            .find_map(|outcome| outcome.as_ref().err().cloned())
    }
}

impl Recipient for Receipt {
    fn finished(&self, number: usize, outcome: Result<Position, ProduceError>) {
        let outcome = outcome.map_err(|error| self.intake.after_write(error.into()));
        if let Err(Refusal::Unavailable(reason)) = &outcome
            && let Some(times) = self.intake.warning_due("write")
        {
            tracing::warn!(times, "records of devices cannot be written: {reason}");
        }
        self.set_outcome(number, outcome);
    }
}

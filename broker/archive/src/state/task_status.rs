//! Status of one recurring archive task: since when it has had work, and why it last failed.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use klamm_model::{Backoff, Instant, TopicPartition};

/// Pause before the first retry; doubles after each failure.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Longest pause between two attempts.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);

/// The progress and the last failure of one recurring task.
#[derive(Debug, Default)]
pub struct TaskStatus {
    /// Whether the task is running.
    pub(crate) is_running: Cell<bool>,
    /// When the oldest record that is not written yet began to wait.
    waiting_since: Cell<Option<Instant>>,
    /// When the current plan was made. Records that arrived later are not in it.
    planned_at: Cell<Option<Instant>>,
    failure: RefCell<Option<LastFailure>>,
}

/// The last failure.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LastFailure {
    reason: String,
    /// Failures in a row.
    times: u32,
    retry_at: Instant,
}

impl TaskStatus {
    /// Notes whether records are waiting, and since when.
    pub(crate) fn note_waiting(&self, now: Instant, is_waiting: bool) {
        let since = self.waiting_since.get().unwrap_or(now);
        self.waiting_since.set(is_waiting.then_some(since));
    }

    /// How long records have been waiting to be written.
    pub fn waits_for(&self, now: Instant) -> Duration {
        let since = self.waiting_since.get();
        since.map_or(Duration::ZERO, |since| now.since(since))
    }

    pub(crate) fn note_planned(&self, now: Instant) {
        self.planned_at.set(Some(now));
    }

    /// Notes that the current plan is written.
    pub(crate) fn note_written(&self) {
        self.waiting_since.set(self.planned_at.take());
    }

    /// Whether the task failed recently and its retry is not due yet.
    pub(crate) fn is_backing_off(&self, now: Instant) -> bool {
        let failure = self.failure.borrow();
        failure
            .as_ref()
            .is_some_and(|failure| now < failure.retry_at)
    }

    /// Forgets the last failure, because the task is no longer this broker's.
    pub(crate) fn forget_failure(&self) {
        self.failure.take();
    }

    /// Ends the pause after a failure.
    pub(crate) fn retry_now(&self) {
        if let Some(failure) = &mut *self.failure.borrow_mut() {
            failure.retry_at = Instant::START;
        }
    }

    /// Reason for the last failure, unless an attempt has succeeded since.
    pub(crate) fn failure(&self) -> Option<String> {
        let failure = self.failure.borrow();
        failure.as_ref().map(|failure| failure.reason.clone())
    }

    /// Whether the last attempt failed.
    pub fn is_failing(&self) -> bool {
        self.failure.borrow().is_some()
    }

    pub(crate) fn note_failure(&self, partition: &TopicPartition, now: Instant, reason: String) {
        let mut failure = self.failure.borrow_mut();
        let before = failure.as_ref();
        let times = before.map_or(0, |before| before.times);
        if before.is_none_or(|before| before.reason != reason) {
            tracing::error!(%partition, "cannot be archived at the moment: {reason}");
        }
        let wait = Backoff::new(RETRY_AFTER, RETRY_AFTER_MAX).pause_after(times);
        *failure = Some(LastFailure {
            reason,
            times: times + 1,
            retry_at: now + wait,
        });
    }

    /// Notes that an attempt, or a step of it, has succeeded.
    pub(crate) fn note_success(&self, partition: &TopicPartition) {
        if self.failure.take().is_some() {
            tracing::info!(%partition, "archived again");
        }
    }
}

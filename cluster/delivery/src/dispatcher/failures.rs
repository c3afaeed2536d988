//! What the result of a call means for its records, and for the endpoint.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_model::Instant;

use super::lanes::LaneId;
use super::{CallId, CallOutcome, Consequences, DeadLetter, Dispatcher, RunningCall};
use crate::pacer::{Track, backoff, with_jitter};

/// The longest `Retry-After` that is obeyed.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10 * 60);
/// How often a batch is throttled before it is halved. Halving makes more calls, so it is the last resort.
const THROTTLED_MAX: u32 = 3;

/// The circumstances of a call that has ended.
#[derive(Clone, Copy)]
struct EndedCall<'a> {
    id: CallId,
    outcome: &'a CallOutcome,
    now: Instant,
    records: usize,
    has_one_lane: bool,
    /// The success of this or a later call proves that the endpoint works.
    proof_from: CallId,
    /// The newest success that is known to have preceded the call's answer.
    preceding_success: Option<CallId>,
    success_elsewhere: Instant,
    /// Whether the endpoint has not taken the last call with ordinary records either.
    are_others_failing: bool,
}

impl EndedCall<'_> {
    fn is_throttled(&self) -> bool {
        matches!(
            self.outcome,
            CallOutcome::Unavailable {
                is_throttled: true,
                ..
            }
        )
    }

    /// The end of `Retry-After`.
    fn retry_at(&self) -> Instant {
        match *self.outcome {
            CallOutcome::Unavailable {
                retry_after: Some(pause),
                ..
            } => self.now + pause.min(RETRY_AFTER_MAX),
            _ => self.now,
        }
    }
}

impl<T: Clone> Dispatcher<T> {
    /// Takes the result of a call.
    pub fn call_ended(
        &mut self,
        now: Instant,
        id: CallId,
        outcome: &CallOutcome,
    ) -> Consequences<T> {
        let running = self.calls.remove(&id).expect("each call has one result");
        let indexes = running.indexes_by_lane();
        let is_taken = |index: usize| match outcome {
            CallOutcome::Delivered => true,
            CallOutcome::Partial(failed) => !failed.contains(&index),
            CallOutcome::Rejected | CallOutcome::Unanswered | CallOutcome::Unavailable { .. } => {
                false
            }
        };
        let has_success = (0..running.lanes.len()).any(is_taken);
        let call = EndedCall {
            id,
            outcome,
            now,
            records: running.lanes.len(),
            has_one_lane: indexes.len() == 1,
            // A call with a success is itself the proof that the endpoint works.
            proof_from: if has_success { id } else { self.next_id },
            preceding_success: if has_success {
                Some(id)
            } else {
                running.preceding_success
            },
            success_elsewhere: running.success_elsewhere,
            are_others_failing: self
                .pacer
                .breaker(Track::Ordinary)
                .was_last_call_unavailable(),
        };
        self.pacer.call_ended(running.track);
        if has_success {
            self.is_awaiting_proof = false;
            self.pacer.succeeded(id);
        } else if running.track == Track::Retry
            && indexes
                .keys()
                .all(|lane| self.is_record_at_fault(*lane, call))
        {
            self.pacer.breaker(Track::Retry).ignore_failure(id);
        } else {
            self.slow_down(running.track, call);
        }
        let mut finished = Vec::new();
        let mut dead_letters = Vec::new();
        for (lane, indexes) in indexes {
            let taken = indexes.iter().take_while(|index| is_taken(**index)).count();
            finished.extend((0..taken).map(|_| self.lanes.finish(lane)));
            match outcome {
                _ if taken == indexes.len() => self.lanes.release(lane, None),
                CallOutcome::Unavailable { .. } => self.postpone(lane, indexes.len(), call),
                CallOutcome::Rejected | CallOutcome::Unanswered if call.records > 1 => {
                    self.postpone(lane, indexes.len(), call)
                }
                _ => dead_letters.extend(self.count_attempt(lane, call)),
            }
        }
        (finished, dead_letters)
    }

    /// Whether the endpoint is known to work, so that the first record of a lane has caused the failure.
    fn is_record_at_fault(&mut self, lane: LaneId, call: EndedCall<'_>) -> bool {
        let history = self.lanes.first_history(lane);
        let has_answer = matches!(
            call.outcome,
            CallOutcome::Rejected | CallOutcome::Partial(_)
        );
        // Without an answer, an earlier success proves nothing: an outage may have begun since.
        let is_proven_here =
            history.is_proven(call.preceding_success) && (has_answer || !call.are_others_failing);
        is_proven_here
            || history
                .first_own_failure_at
                .is_some_and(|at| call.success_elsewhere > at)
    }

    /// Reacts to a failure that may be the endpoint's.
    fn slow_down(&mut self, track: Track, call: EndedCall<'_>) {
        let breaker = self.pacer.breaker(track);
        match call.outcome {
            CallOutcome::Unanswered | CallOutcome::Unavailable { .. } => {
                breaker.unavailable(call.now, call.id)
            }
            CallOutcome::Delivered | CallOutcome::Partial(_) | CallOutcome::Rejected => {
                breaker.rejected(call.now, call.id)
            }
        }
        self.pacer.pause(call.retry_at());
        if call.is_throttled() && track == Track::Ordinary {
            self.pacer.throttled(call.id, self.next_id);
        }
    }

    /// Keeps the first records of a lane without counting an attempt, and halves their batch.
    fn postpone(&mut self, lane: LaneId, own_records: usize, call: EndedCall<'_>) {
        let is_record_at_fault = self.is_record_at_fault(lane, call);
        for history in self.lanes.histories(lane, own_records) {
            history.note(call.proof_from);
            history.postponements = history.postponements.saturating_add(1);
            let is_halved = call.records > 1
                && (!call.is_throttled() || history.postponements >= THROTTLED_MAX);
            if is_halved || call.records == 1 && is_record_at_fault {
                history.batch_max = (call.records / 2).max(1);
            }
            if call.has_one_lane {
                history.track = Track::Retry;
            }
        }
        let pause = match call.records {
            1 if is_record_at_fault => {
                backoff(self.lanes.first_history(lane).postponements, call.id)
            }
            // Longer pauses are those of the breaker, which end with the first success.
            1 => backoff(1, call.id),
            // The other keys of the batch are waiting.
            _ => Duration::ZERO,
        };
        self.lanes
            .release(lane, Some(call.retry_at().max(call.now + pause)));
    }

    /// Counts an attempt of the first record of a lane. Returns it if it is given up.
    fn count_attempt(&mut self, lane: LaneId, call: EndedCall<'_>) -> Option<DeadLetter<T>> {
        self.lanes.first_history(lane).note(call.proof_from);
        let is_record_at_fault = self.is_record_at_fault(lane, call) || lane.0.is_redrive;
        let history = self.lanes.first_history(lane);
        history.batch_max = 1;
        history.track = Track::Retry;
        history.own_failures = history.own_failures.saturating_add(1);
        history.attempts = history
            .attempts
            .saturating_add(is_record_at_fault.into())
            .max(1);
        let first_own_failure_at = *history.first_own_failure_at.get_or_insert(call.now);
        let failures = if is_record_at_fault {
            history.attempts
        } else {
            history.own_failures
        };
        let waited = call
            .now
            .since(self.patience_ended_at.max(first_own_failure_at));
        let is_hopeless =
            is_record_at_fault || waited >= Duration::from_millis(self.options.patience_ms);
        let is_due = self.options.dead_letters.is_some() && failures >= self.options.attempts;
        self.is_awaiting_proof = !is_hopeless && (is_due || self.is_awaiting_proof);
        if !is_due || !is_hopeless {
            let pause = match call.outcome {
                CallOutcome::Unanswered if !is_record_at_fault => backoff(1, call.id),
                _ => with_jitter(self.options.retry_pause(failures), call.id),
            };
            self.lanes.release(lane, Some(call.now + pause));
            return None;
        }
        let attempts = history.own_failures;
        if !is_record_at_fault {
            self.patience_ended_at = call.now;
        }
        let id = self.new_id();
        self.dead_letters.insert(id, lane);
        Some(DeadLetter {
            id,
            record: self.lanes.first(lane).clone(),
            attempts,
        })
    }
}

impl RunningCall {
    fn indexes_by_lane(&self) -> BTreeMap<LaneId, Vec<usize>> {
        let mut indexes: BTreeMap<LaneId, Vec<usize>> = BTreeMap::new();
        for (index, lane) in self.lanes.iter().enumerate() {
            if let Some(lane) = lane {
                indexes.entry(*lane).or_default().push(index);
            }
        }
        indexes
    }
}

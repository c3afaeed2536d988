//! Handles the outcome of a call: finishes records, schedules their retries, or makes them dead letters.
//!
//! A failure is caused either by the endpoint or by a record, and the response often does not say which.
//! Counting every failure as an attempt would turn the whole topic into dead letters during an outage. So a
//! record is *at fault* only after this sequence: the record fails, another record succeeds, and the record
//! fails again. A call in which only some records fail is such a proof by itself. Redriven records need no proof.
//! Neither does the first record that is rejected after a success, if no other lane has a record to try.
//!
//! | outcome | several records in the call | one record |
//! |---|---|---|
//! | `Unavailable` | postponed, in halves | postponed |
//! | `Rejected`, `Unanswered` | postponed, in halves, to isolate the bad record | an own failure |
//! | `Partial` | an own failure of the first failed record in each lane | an own failure |
//!
//! An *own failure* counts as an attempt only if it is the record's first, or if the record is at fault. A
//! throttled batch (status 429) is halved only from its third postponement on.
//!
//! Three things delay a retry: the pause of its lane, the circuit breaker of its [`Track`], and `Retry-After`.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_model::Instant;

use super::lanes::LaneId;
use super::{
    CallEffects, CallId, CallOutcome, DeadLetter, Dispatcher, FailuresSinceSuccess, RunningCall,
};
use crate::pacer::{Track, backoff, with_jitter};

/// The longest `Retry-After` that is obeyed.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10 * 60);
/// A throttled batch is halved once it has been postponed this often, for any reason. Halving makes more calls, so
/// it is the last resort.
const POSTPONEMENTS_BEFORE_HALVING: u32 = 3;

/// A call that has ended, with the state of the endpoint as it was known before this outcome.
#[derive(Clone, Copy)]
struct EndedCall<'a> {
    id: CallId,
    outcome: &'a CallOutcome,
    now: Instant,
    /// Whether the call has waited in vain for at least half of its timeout. A proxy may have a shorter one.
    has_timed_out: bool,
    records: usize,
    has_one_lane: bool,
    /// The first call whose success would prove that the endpoint has worked since this failure.
    proof_from: CallId,
    /// This call, if any of its records succeeded. Otherwise the newest call that had succeeded when this one
    /// began.
    preceding_success: Option<CallId>,
    /// The dispatcher's `success_elsewhere` when this call began.
    success_elsewhere: Instant,
    /// Whether the last call on the ordinary track was unanswered or found the endpoint unavailable.
    are_others_failing: bool,
}

impl EndedCall<'_> {
    /// Whether the endpoint has looked at the records, and refused some.
    fn has_answer(&self) -> bool {
        matches!(
            self.outcome,
            CallOutcome::Rejected | CallOutcome::Partial(_)
        )
    }

    fn is_throttled(&self) -> bool {
        matches!(
            self.outcome,
            CallOutcome::Unavailable {
                is_throttled: true,
                ..
            }
        )
    }

    /// The end of `Retry-After`; the current time if the response has no such header.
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
    /// Applies the outcome of a call. The caller reports each call exactly once.
    pub fn call_ended(
        &mut self,
        now: Instant,
        id: CallId,
        outcome: &CallOutcome,
    ) -> CallEffects<T> {
        let running = self.calls.remove(&id).expect("each call has one result");
        let indexes = running.indexes_by_lane();
        let is_accepted = |index: usize| match outcome {
            CallOutcome::Delivered => true,
            CallOutcome::Partial(failed) => !failed.contains(&index),
            CallOutcome::Rejected | CallOutcome::Unanswered | CallOutcome::Unavailable { .. } => {
                false
            }
        };

        // 1. Collect the evidence first, because step 2 changes the breakers. A call's own failure must not
        //    count as a sign that other calls are failing.
        let has_success = (0..running.lanes.len()).any(is_accepted);
        let call = EndedCall {
            id,
            outcome,
            now,
            has_timed_out: *outcome == CallOutcome::Unanswered
                && now.since(running.began_at) >= self.options.timeout() / 2,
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

        // 2. Decide what the outcome means for the endpoint.
        self.pacer.call_ended(running.track);
        self.since_success = match indexes.keys().next() {
            _ if has_success => FailuresSinceSuccess::None,
            Some(lane) if call.has_one_lane && call.has_answer() => {
                self.since_success.after_rejection_of(*lane)
            }
            _ => FailuresSinceSuccess::Other,
        };
        if has_success {
            self.is_awaiting_proof = false;
            self.pacer.succeeded(id);
            // A slow success shows that the service's queue is nearly too long. More calls would time out, and the service
            // would work them off nevertheless.
            if now.since(running.began_at) < self.options.timeout() * 3 / 4 {
                self.pacer.speed_up();
            }
        } else if running.track == Track::Retry
            && indexes
                .keys()
                .all(|lane| self.is_record_at_fault(*lane, call))
        {
            // The records are known to be bad. They wait in their lanes, and must not slow down other calls.
            self.pacer.breaker(Track::Retry).ignore_failure(id);
        } else {
            self.slow_down(running.track, call);
        }

        // 3. Decide what the outcome means for each lane.
        let mut delivered = Vec::new();
        let mut dead_letters = Vec::new();
        for (lane, indexes) in indexes {
            // Only the records before the lane's first failure are finished. Later ones are sent again even if
            // the endpoint has accepted them, so that a key's newest record also arrives last.
            let accepted = indexes
                .iter()
                .take_while(|index| is_accepted(**index))
                .count();
            delivered.extend((0..accepted).map(|_| self.lanes.finish(lane)));
            // The lane is released only after that, because its new first record decides its place and track.
            match outcome {
                _ if accepted == indexes.len() => self.lanes.release(lane, None),
                CallOutcome::Unavailable { .. } => self.postpone(lane, indexes.len(), call),
                CallOutcome::Rejected | CallOutcome::Unanswered if call.records > 1 => {
                    self.postpone(lane, indexes.len(), call)
                }
                _ => dead_letters.extend(self.handle_own_failure(lane, call)),
            }
        }
        CallEffects {
            delivered,
            dead_letters,
        }
    }

    /// Whether the endpoint is known to work, so that the first record of a lane has caused the failure.
    fn is_record_at_fault(&mut self, lane: LaneId, call: EndedCall<'_>) -> bool {
        let history = self.lanes.first_history(lane);
        // If this call was `Unanswered` or `Unavailable`, an outage may have begun since the earlier success. That
        // success then counts as proof only if the last ordinary call had neither of these outcomes.
        let is_proven_here = history.has_failed_before(call.preceding_success)
            && (call.has_answer() || !call.are_others_failing);
        // On a quiet partition, this member may have no other record that could succeed.
        let is_proven_elsewhere = history
            .first_own_failure_at
            .is_some_and(|failed_at| call.success_elsewhere > failed_at);
        is_proven_here || is_proven_elsewhere
    }

    /// Reacts to a failure that may be the endpoint's.
    fn slow_down(&mut self, track: Track, call: EndedCall<'_>) {
        let breaker = self.pacer.breaker(track);
        let was_probing = breaker.is_probing();
        match call.outcome {
            CallOutcome::Unanswered | CallOutcome::Unavailable { .. } => {
                breaker.unavailable(call.now, call.id)
            }
            CallOutcome::Delivered | CallOutcome::Partial(_) | CallOutcome::Rejected => {
                breaker.rejected(call.now, call.id)
            }
        }
        // An overload makes calls time out in a row. Single timeouts, or the probes of a long outage, must not keep a
        // healthy service at a low rate.
        let has_opened_breaker = breaker.is_probing() && !was_probing;
        let is_overloaded = call.is_throttled() || call.has_timed_out && has_opened_breaker;
        self.pacer.pause(call.retry_at());
        // The failure of a retry may be caused by its record, so it does not lower the limits for other keys.
        if is_overloaded && track == Track::Ordinary {
            self.pacer.throttled(call.id, self.next_id);
        }
    }

    /// Schedules a retry of a lane's records, without counting an attempt. The call had `record_count` of them.
    fn postpone(&mut self, lane: LaneId, record_count: usize, call: EndedCall<'_>) {
        let is_record_at_fault = self.is_record_at_fault(lane, call);
        for history in self.lanes.histories(lane, record_count) {
            history.note_failure(call.proof_from);
            history.postponements = history.postponements.saturating_add(1);
            // Halving isolates a bad record in few calls, and lets the other records of its batch through.
            let is_halved = call.records > 1
                && (!call.is_throttled() || history.postponements >= POSTPONEMENTS_BEFORE_HALVING);
            if is_halved || call.records == 1 && is_record_at_fault {
                history.batch_max = (call.records / 2).max(1);
            }
            // With several lanes, most are probably healthy, and should not wait behind other retries.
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

    /// Handles a failure of the lane's first record by itself: schedules its retry, or returns its dead letter.
    fn handle_own_failure(&mut self, lane: LaneId, call: EndedCall<'_>) -> Option<DeadLetter<T>> {
        // 1. Note the failure before asking who is at fault, so that a partial success counts as proof at once.
        self.lanes.first_history(lane).note_failure(call.proof_from);
        let is_record_at_fault = self.is_record_at_fault(lane, call) || lane.source.is_redrive;

        // 2. Isolate the record, so that its retries neither fail other records nor open their breaker.
        let history = self.lanes.first_history(lane);
        history.batch_max = 1;
        history.track = Track::Retry;

        // 3. Count the failure. Without proof, `attempts` does not rise above 1, so the record still has its other
        //    attempts after an outage. While the proof is missing, `own_failures` is used instead, both to choose
        //    the pause and to compare with the limit of attempts.
        history.own_failures = history.own_failures.saturating_add(1);
        history.attempts = history
            .attempts
            .saturating_add(is_record_at_fault.into())
            .max(1);
        let first_failure_at = *history.first_own_failure_at.get_or_insert(call.now);
        let failures = if is_record_at_fault {
            history.attempts
        } else {
            history.own_failures
        };

        // 4. Retry, unless the record is out of attempts and may be given up. The proof never comes if all
        //    other records wait behind this one. So one record is given up if the endpoint has worked until it, and
        //    `patience_ms` limits the wait for the others. Without a dead-letter topic, the record is retried forever.
        let waited = call.now.since(self.patience_ended_at.max(first_failure_at));
        let has_worked_until_now = self.since_success == FailuresSinceSuccess::OneLane(lane);
        let may_give_up = is_record_at_fault
            || has_worked_until_now
            || waited >= Duration::from_millis(self.options.patience_ms);
        let is_out_of_attempts =
            self.options.dead_letters.is_some() && failures >= self.options.attempts;
        self.is_awaiting_proof = !may_give_up && (is_out_of_attempts || self.is_awaiting_proof);
        if !is_out_of_attempts || !may_give_up {
            let pause = match call.outcome {
                // This may be an outage. The breaker adds longer pauses, which end with the first success.
                CallOutcome::Unanswered if !is_record_at_fault => backoff(1, call.id),
                _ => with_jitter(self.options.retry_pause(failures), call.id),
            };
            self.lanes.release(lane, Some(call.now + pause));
            return None;
        }

        // 5. Give the record up. It stays in its busy lane until its dead letter is written. If it were
        //    finished here, a commit followed by a crash would lose it.
        //
        // The dead letter reports all own failures, even unproven ones, so their number can exceed the limit.
        let attempts = history.own_failures;
        if !is_record_at_fault {
            // The patience starts again for all records, so a broken endpoint costs one record in each period.
            self.patience_ended_at = call.now;
            self.since_success = FailuresSinceSuccess::Other;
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

impl FailuresSinceSuccess {
    fn after_rejection_of(self, lane: LaneId) -> Self {
        match self {
            Self::None => Self::OneLane(lane),
            Self::OneLane(same) if same == lane => self,
            Self::OneLane(_) | Self::Other => Self::Other,
        }
    }
}

impl RunningCall {
    /// The indexes of each lane's records in the call. Lanes of lost partitions are left out.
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

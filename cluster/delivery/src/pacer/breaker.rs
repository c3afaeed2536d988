//! A circuit breaker: while calls keep failing, one at a time probes the endpoint, after growing pauses.

use std::time::Duration;

use klamm_model::Instant;

use super::{BACKOFF_MAX, backoff};
use crate::CallId;

/// An endpoint that has rejected this many calls in a row, for this long, counts as failing.
const STREAK_CALLS: u32 = 100;
const STREAK_TIME: Duration = Duration::from_secs(10);
/// Its probes are not rarer than this, because a long row of bad records looks the same.
const STREAK_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The failures since the last success.
#[derive(Default)]
pub(crate) struct Breaker {
    /// Whether the last call was not taken. One such call may be the fault of its record, and slows no other.
    was_last_call_unavailable: bool,
    outage: Option<Outage>,
    rejections: Option<Streak>,
}

struct Outage {
    probes: u32,
    probe_at: Instant,
    running: Option<CallId>,
}

struct Streak {
    calls: u32,
    since: Instant,
}

impl Breaker {
    pub(crate) fn was_last_call_unavailable(&self) -> bool {
        self.was_last_call_unavailable
    }

    pub(super) fn is_probing(&self) -> bool {
        self.outage.is_some()
    }

    /// Whether the next call should take the newest records. Every other probe does, because the
    /// oldest record may be the one that makes the endpoint fail.
    pub(crate) fn prefers_newest(&self) -> bool {
        self.outage
            .as_ref()
            .is_some_and(|outage| outage.probes % 2 == 1)
    }

    /// When a call may begin; `None` if the probe has to end first.
    pub(super) fn next_call(&self) -> Option<Instant> {
        match &self.outage {
            Some(outage) => outage.running.is_none().then_some(outage.probe_at),
            None => Some(Instant::START),
        }
    }

    /// Ends the probing if no record was waiting when the probe was due. On a quiet topic, a few bad records
    /// would otherwise add up to a long pause for the next good one.
    pub(crate) fn note_oldest_record(&mut self, arrived: Instant) {
        self.outage
            .take_if(|outage| outage.running.is_none() && outage.probe_at < arrived);
    }

    pub(super) fn call_began(&mut self, call: CallId) {
        if let Some(outage) = &mut self.outage {
            outage.running = Some(call);
        }
    }

    /// The call has failed because of its record, which says nothing about the endpoint.
    pub(crate) fn ignore_failure(&mut self, call: CallId) {
        if let Some(outage) = &mut self.outage {
            outage.running.take_if(|probe| *probe == call);
        }
    }

    /// The endpoint has answered, and refused the records.
    pub(crate) fn rejected(&mut self, now: Instant, call: CallId) {
        self.was_last_call_unavailable = false;
        let streak = self.rejections.get_or_insert(Streak {
            calls: 0,
            since: now,
        });
        streak.calls = streak.calls.saturating_add(1);
        if streak.calls >= STREAK_CALLS && now.since(streak.since) >= STREAK_TIME {
            self.fail(now, call, STREAK_BACKOFF_MAX);
        } else {
            self.outage = None;
        }
    }

    /// The endpoint has not taken the call.
    pub(crate) fn unavailable(&mut self, now: Instant, call: CallId) {
        if self.was_last_call_unavailable || self.is_probing() {
            self.fail(now, call, BACKOFF_MAX);
        }
        self.was_last_call_unavailable = true;
    }

    fn fail(&mut self, now: Instant, call: CallId, pause_max: Duration) {
        let probes = match &self.outage {
            None => 0,
            Some(outage) if outage.running == Some(call) => outage.probes + 1,
            // It began before the outage was known.
            Some(_) => return,
        };
        let probe_at = now + backoff(probes + 1, call).min(pause_max);
        self.outage = Some(Outage {
            probes,
            probe_at,
            running: None,
        });
    }
}

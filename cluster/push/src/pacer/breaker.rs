//! A circuit breaker. While it is open, one call at a time probes the endpoint, after growing pauses.
//!
//! The breaker opens after two calls in a row were unanswered or found the endpoint unavailable, or after a
//! long streak of rejections. The pacer resets it after any success.

use std::time::Duration;

use klamm_model::Instant;

use super::{BACKOFF_MAX, backoff};
use crate::CallId;

/// An endpoint that has rejected this many calls in a row, for this long, counts as failing.
const STREAK_CALLS: u32 = 100;
const STREAK_TIME: Duration = Duration::from_secs(10);
/// The longest pause between probes after rejections. It is short, because many bad records in a row look the
/// same as a failing endpoint.
const STREAK_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The failures since the last success.
#[derive(Default)]
pub(crate) struct Breaker {
    /// Whether the last call was unanswered or found the endpoint unavailable. One record can cause that, so only
    /// the second such call in a row opens the breaker.
    was_last_call_unavailable: bool,
    /// `Some` while the breaker is open.
    outage: Option<Outage>,
    rejections: Option<Streak>,
}

struct Outage {
    probes: u32,
    probe_at: Instant,
    running_probe: Option<CallId>,
}

struct Streak {
    calls: u32,
    since: Instant,
}

impl Breaker {
    pub(crate) fn was_last_call_unavailable(&self) -> bool {
        self.was_last_call_unavailable
    }

    pub(crate) fn is_probing(&self) -> bool {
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
            Some(outage) => outage.running_probe.is_none().then_some(outage.probe_at),
            None => Some(Instant::START),
        }
    }

    /// Ends the probing if no record was waiting when the probe was due. On a quiet topic, a few bad records
    /// would otherwise add up to a long pause for the next good one.
    pub(crate) fn note_oldest_record(&mut self, arrived: Instant) {
        self.outage
            .take_if(|outage| outage.running_probe.is_none() && outage.probe_at < arrived);
    }

    pub(super) fn call_began(&mut self, call: CallId) {
        if let Some(outage) = &mut self.outage {
            outage.running_probe = Some(call);
        }
    }

    /// Notes a call that has failed because of its record. If it was the probe, the next one may begin at once.
    pub(crate) fn ignore_failure(&mut self, call: CallId) {
        if let Some(outage) = &mut self.outage {
            outage.running_probe.take_if(|probe| *probe == call);
        }
    }

    /// Notes a call that the endpoint has rejected. This closes the breaker: the endpoint answers, and the cause
    /// may be a bad record, which must not delay other keys. Only a long streak of rejections opens the breaker.
    pub(crate) fn rejected(&mut self, now: Instant, call: CallId) {
        self.was_last_call_unavailable = false;
        let streak = self.rejections.get_or_insert(Streak {
            calls: 0,
            since: now,
        });
        streak.calls = streak.calls.saturating_add(1);
        if streak.calls >= STREAK_CALLS && now.since(streak.since) >= STREAK_TIME {
            self.schedule_probe(now, call, STREAK_BACKOFF_MAX);
        } else {
            self.outage = None;
        }
    }

    /// Notes a call that was unanswered, or has found the endpoint unavailable.
    pub(crate) fn unavailable(&mut self, now: Instant, call: CallId) {
        if self.was_last_call_unavailable || self.is_probing() {
            self.schedule_probe(now, call, BACKOFF_MAX);
        }
        self.was_last_call_unavailable = true;
    }

    fn schedule_probe(&mut self, now: Instant, call: CallId, pause_max: Duration) {
        let probes = match &self.outage {
            None => 0,
            Some(outage) if outage.running_probe == Some(call) => outage.probes + 1,
            // The call began before the breaker opened, so its failure does not lengthen the pause.
            Some(_) => return,
        };
        let probe_at = now + backoff(probes + 1, call).min(pause_max);
        self.outage = Some(Outage {
            probes,
            probe_at,
            running_probe: None,
        });
    }
}

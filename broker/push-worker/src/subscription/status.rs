//! Collects what a subscription reports to its broker.

use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::push::{Delays, PushProgress};
use klamm_push::{CallOutcome, Dispatcher};
use tokio::time::Instant;

use super::Context;
use crate::endpoint::CallResult;
use crate::host::Host;
use crate::record::Record;
use crate::worker::Reports;

/// The time that recent delays cover at most. A problem is shown for twice as long, because by default a bad
/// record is tried only that often.
const RECENT_WINDOW: Duration = Duration::from_secs(60);
/// How long an error of the Kafka client counts as a failure.
const CLIENT_PROBLEM_TIME: Duration = Duration::from_secs(15);
const AWAITING_PROOF_HINT: &str =
    "; the record becomes a dead letter once the endpoint has taken another, or after --patience";

pub(super) struct Status {
    name: String,
    host: Rc<dyn Host>,
    reports: Rc<Reports>,
    progress: PushProgress,
    problem_at: Instant,
    is_awaiting_proof: bool,
    client_problem_until: Instant,
    /// The delays in the two halves of [`RECENT_WINDOW`].
    previous_delays: Delays,
    current_delays: Delays,
    current_since: Instant,
}

impl Status {
    pub(super) fn new(context: &Context) -> Self {
        let now = Instant::now();
        Self {
            name: context.name.clone(),
            host: context.host.clone(),
            reports: context.reports.clone(),
            progress: PushProgress::default(),
            problem_at: now,
            is_awaiting_proof: false,
            client_problem_until: now,
            previous_delays: Delays::default(),
            current_delays: Delays::default(),
            current_since: now,
        }
    }

    pub(super) fn is_gone(&self) -> bool {
        self.progress.is_gone
    }

    pub(super) fn note_call(&mut self, result: &CallResult, finished: &[Rc<Record>]) {
        let progress = &mut self.progress;
        let counter = match result.outcome {
            CallOutcome::Delivered => &mut progress.calls_succeeded,
            CallOutcome::Partial(_) | CallOutcome::Rejected => &mut progress.calls_rejected,
            CallOutcome::Unanswered | CallOutcome::Unavailable { .. } => {
                &mut progress.calls_unavailable
            }
        };
        *counter += 1;
        progress.delivered += finished.len() as u64;
        progress.is_gone |= result.is_gone;
        let now = self.host.wall().millis();
        for delay in finished.iter().filter_map(|record| age_ms(record, now)) {
            progress.delays.observe(delay);
            self.current_delays.observe(delay);
        }
        if result.outcome != CallOutcome::Delivered {
            self.note_endpoint_problem(result.text.clone());
        }
    }

    pub(super) fn note_dead_letter(&mut self, result: Result<(), String>) {
        match result {
            Ok(()) => self.progress.dead += 1,
            Err(error) => self.note_client_problem(format!(
                "a dead letter cannot be written, and its key waits: {error}"
            )),
        }
    }

    fn note_endpoint_problem(&mut self, problem: String) {
        if self.client_problem_until <= Instant::now() {
            self.progress.problem = Some(problem);
            self.problem_at = Instant::now();
        }
    }

    /// Notes a problem with Kafka or with the setup. For a while, it hides the endpoint's problems.
    pub(super) fn note_client_problem(&mut self, problem: String) {
        self.progress.problem = Some(problem);
        self.problem_at = Instant::now();
        self.client_problem_until = self.problem_at + CLIENT_PROBLEM_TIME;
    }

    /// Reports that nothing is delivered.
    pub(super) fn fail(&mut self, problem: String) {
        self.note_client_problem(problem);
        self.progress.is_failing = true;
        self.send();
    }

    pub(super) fn publish(&mut self, dispatcher: &Dispatcher<Rc<Record>>) {
        let now = Instant::now();
        let wall = self.host.wall().millis();
        if now - self.current_since >= RECENT_WINDOW / 2 {
            self.previous_delays = std::mem::take(&mut self.current_delays);
            self.current_since = now;
        }
        self.is_awaiting_proof = dispatcher.is_awaiting_proof();
        let progress = &mut self.progress;
        progress.partitions = dispatcher
            .sources()
            .filter(|partition| !partition.source.is_redrive)
            .count() as u64;
        progress.in_flight = dispatcher.in_flight() as u64;
        progress.oldest_ms = dispatcher
            .first_records()
            .filter_map(|record| age_ms(record, wall))
            .max()
            .unwrap_or(0);
        progress.is_failing = dispatcher.is_failing() || now < self.client_problem_until;
        if !progress.is_failing && now - self.problem_at > 2 * RECENT_WINDOW {
            progress.problem = None;
        }
        progress.recent_delays = self.previous_delays.clone();
        progress.recent_delays.add(&self.current_delays);
        self.send();
    }

    fn send(&self) {
        let mut progress = self.progress.clone();
        if let Some(problem) = progress.problem.as_mut().filter(|_| self.is_awaiting_proof) {
            problem.push_str(AWAITING_PROOF_HINT);
        }
        let earlier = self
            .reports
            .by_name
            .borrow_mut()
            .insert(self.name.clone(), progress);
        let state =
            |progress: &PushProgress| (progress.partitions, progress.is_failing, progress.is_gone);
        if earlier.as_ref().map(state) != Some(state(&self.progress)) {
            self.reports.urgent.notify_one();
        }
    }
}

impl Drop for Status {
    fn drop(&mut self) {
        self.reports.by_name.borrow_mut().remove(&self.name);
        self.reports.urgent.notify_one();
    }
}

/// The age of a record; `None` for a redriven one, whose age would hide the delays of the others.
fn age_ms(record: &Record, now: i64) -> Option<u64> {
    let timestamp = record.timestamp.filter(|_| !record.is_redriven)?;
    Some(now.saturating_sub(timestamp).try_into().unwrap_or(0))
}

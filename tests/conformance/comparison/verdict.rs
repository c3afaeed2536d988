//! Compares two transcripts of the same sequence and seed.

use std::collections::BTreeSet;
use std::fmt::Write;

use klamm_protocol::ErrorCode;

use super::intended::{self, Case};
use super::request::TRANSIENT;
use super::session::SHORT_WAIT_MS;
use super::transcript::{Step, Transcript, brief};
use crate::permissions::comparison::{Difference, differ};

/// Number of different steps that are shown. Later ones mostly follow from the first.
const DIFFERENT_STEPS_MAX: usize = 3;

/// The result of a comparison.
#[derive(Default)]
pub(super) struct Verdict {
    pub(super) failure: Option<Failure>,
    /// Whether a slow machine can have caused the failure.
    pub(super) may_be_load: bool,
    /// The first different step, if one cluster has waited in it, or was only slow, and the other has
    /// not.
    pub(super) doubtful_wait: Option<usize>,
    /// The titles of the intended differences that have occurred.
    pub(super) intended: BTreeSet<&'static str>,
    /// Number of steps that were compared.
    pub(super) compared: usize,
}

/// The description of differences that are not intended.
pub(super) struct Failure {
    /// The steps up to the first difference, with Kafka's responses.
    pub(super) steps: String,
    pub(super) differences: String,
}

impl Verdict {
    pub(super) fn of(kafka: &Transcript, tested: &Transcript) -> Self {
        let mut verdict = Self::default();
        let (different, has_diverged) = verdict.compare(&kafka.steps, &tested.steps);
        let shown = different.iter().take(DIFFERENT_STEPS_MAX);
        let mut differences: String = shown
            .map(|(at, found)| describe(*at, &kafka.steps[*at], &tested.steps[*at], found))
            .collect();
        for (name, transcript) in [("Kafka", kafka), ("the tested cluster", tested)] {
            if let Some(error) = &transcript.error {
                let _ = writeln!(differences, "the sequence failed with {name}: {error}");
            }
        }
        let steps = kafka.steps.len().max(tested.steps.len());
        if differences.is_empty() && !has_diverged && verdict.compared < steps {
            differences = format!("the requests differ from step {}\n", verdict.compared);
        }
        if differences.is_empty() {
            return verdict;
        }
        let first = different.first();
        let doubtful = first.filter(|(at, found)| {
            let is_short = kafka.steps[*at].request["maxWaitMs"] == SHORT_WAIT_MS;
            // A cluster that is slow enough answers without the records, too.
            is_short && found.iter().any(|difference| difference.path == "waited")
        });
        verdict.doubtful_wait = doubtful.map(|(at, _)| *at);
        verdict.may_be_load = kafka.is_disturbed
            || tested.is_disturbed
            || doubtful.is_some()
            || first.is_some_and(|(_, found)| found.iter().any(is_transient));
        let end = first.map_or(verdict.compared, |(at, _)| *at);
        verdict.failure = Some(Failure {
            steps: list(&kafka.steps[..end]),
            differences,
        });
        verdict
    }

    /// Compares the steps as long as both clusters got the same requests. Returns the steps with
    /// differences that are not intended, and whether an intended one has ended the comparison.
    fn compare(
        &mut self,
        kafka: &[Step],
        tested: &[Step],
    ) -> (Vec<(usize, Vec<Difference>)>, bool) {
        let mut different = Vec::new();
        for (at, (theirs, ours)) in kafka.iter().zip(tested).enumerate() {
            if (theirs.name, theirs.version, &theirs.request)
                != (ours.name, ours.version, &ours.request)
            {
                break;
            }
            self.compared += 1;
            let mut found = Vec::new();
            if theirs.response != ours.response {
                differ("", &theirs.response, &ours.response, &mut found);
            }
            let mut has_diverged = false;
            found.retain(|difference| {
                let case = Case {
                    kafka,
                    at,
                    klamm: ours,
                    difference,
                };
                let intended = intended::find(&case);
                self.intended
                    .extend(intended.map(|difference| difference.title));
                has_diverged |= intended.is_some_and(|difference| difference.diverges);
                intended.is_none()
            });
            if has_diverged {
                return (different, true);
            }
            if !found.is_empty() {
                different.push((at, found));
            }
        }
        (different, false)
    }
}

/// Whether two error codes may differ because of other work on the machine or in the broker.
fn is_transient(difference: &Difference) -> bool {
    let has =
        |error: &ErrorCode| [&difference.kafka, &difference.klamm].contains(&&error.name().into());
    // Kafka verifies the partitions of several producers at once, and chooses between these two by the
    // request version of the first one.
    let not_added = [ErrorCode::InvalidTxnState, ErrorCode::TransactionAbortable];
    TRANSIENT.iter().any(has) || not_added.iter().all(has)
}

/// A step with its number. `+` marks a request in the same write as its predecessor.
fn numbered(at: usize, step: &Step) -> String {
    let mark = if step.write == at { ' ' } else { '+' };
    format!("{at:>3}{mark} {step}")
}

fn list(steps: &[Step]) -> String {
    let line = |(at, step): (usize, &Step)| {
        format!("{}\n       {}\n", numbered(at, step), brief(&step.response))
    };
    steps.iter().enumerate().map(line).collect()
}

fn describe(at: usize, kafka: &Step, tested: &Step, found: &[Difference]) -> String {
    let theirs = brief(&kafka.response);
    let ours = brief(&tested.response);
    let mut text = format!(
        "{}\n       kafka:  {theirs}\n       tested: {ours}\n",
        numbered(at, kafka)
    );
    for Difference { path, kafka, klamm } in found {
        let _ = writeln!(
            text,
            "       DIFFERENT {path}: kafka={} tested={}",
            brief(kafka),
            brief(klamm)
        );
    }
    text
}

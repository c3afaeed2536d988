//! Keeps the records of a Firehose batch that their topic has refused for good, and reports them as written.
//!
//! Firehose has no permanent error for a single record. So agents such as Fluent Bit repeat the whole batch while any
//! record fails, and each attempt would store the other records again.

use klamm_model::TopicName;

use super::request::PutRequest;
use crate::http::call::Call;
use crate::intake::{Device, NewRecord, Outcome};

const TOPIC: &str = "firehose.refused";

/// Replaces each permanent refusal in `outcomes` with the outcome of the record's copy.
pub(super) async fn keep_refused(
    call: &mut Call,
    device: &Device,
    request: &PutRequest,
    outcomes: &mut [Outcome],
) {
    // A batch without a good record fails as a whole. That repeats nothing, and shows a wrong limit at once.
    if !outcomes.iter().any(Result::is_ok) || !outcomes.iter().any(is_permanent_refusal) {
        return;
    }
    let mut copies = Vec::new();
    // Firehose has no aggregates, so each entry is one record.
    for (new_record, outcome) in request.records(1).zip(&*outcomes) {
        let Some(refusal) = outcome
            .as_ref()
            .err()
            .filter(|_| is_permanent_refusal(outcome))
        else {
            continue;
        };
        let mut record = new_record.record;
        let headers = [
            ("firehose.stream", request.stream.clone()),
            ("firehose.user", device.client.principal.to_string()),
            ("klamm.error", refusal.to_string()),
        ];
        record
            .headers
            .extend(headers.map(|(name, value)| (name.into(), Some(value.into()))));
        copies.push(NewRecord::from(record));
    }
    let name = TopicName::new(TOPIC).expect("the name is valid");
    let mut results = Vec::new();
    match call.intake.topic_for_refused(&name).await {
        Ok(topic) => {
            call.write_in_parts(device, &topic, copies.into_iter(), |result| {
                results.push(result)
            })
            .await
        }
        Err(refusal) => results.resize(copies.len(), Err(refusal)),
    }
    let refused = outcomes
        .iter_mut()
        .filter(|outcome| is_permanent_refusal(outcome));
    for (outcome, result) in refused.zip(results) {
        // If the copy can never be written, the sender has to learn the original reason.
        if !is_permanent_refusal(&result) {
            *outcome = result;
        }
    }
}

fn is_permanent_refusal(outcome: &Outcome) -> bool {
    outcome
        .as_ref()
        .is_err_and(|refusal| !refusal.is_temporary())
}

//! Builds the response of Klamm's own route from the outcomes of its records.

use std::collections::BTreeMap;

use hyper::StatusCode;
use klamm_http::response::{self, JSON, Response};
use serde::Serialize;

use crate::http::body::RECORDS_MAX;
use crate::http::{refuse, status_of};
use crate::intake::Outcome;
use crate::refusal::Refusal;

/// Sums up outcomes, in the order of their records.
#[derive(Default)]
pub(super) struct Report {
    record_count: usize,
    partitions: BTreeMap<i32, PartitionReport>,
    errors: Vec<RecordError>,
    /// The first temporary refusal, or else the first of all.
    refusal: Option<Refusal>,
}

#[derive(Serialize)]
struct ResponseBody<'a> {
    topic: &'a str,
    count: usize,
    partitions: Vec<PartitionReport>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    errors: Vec<RecordError>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

#[derive(Serialize)]
struct PartitionReport {
    partition: i32,
    offset: i64,
    count: usize,
}

#[derive(Serialize)]
struct RecordError {
    index: usize,
    status: u16,
    error: String,
}

impl Report {
    pub(super) fn add(&mut self, outcome: Outcome) {
        match outcome {
            Ok(position) => {
                let first = PartitionReport {
                    partition: position.partition.0,
                    offset: position.offset.get(),
                    count: 0,
                };
                self.partitions
                    .entry(position.partition.0)
                    .or_insert(first)
                    .count += 1;
            }
            Err(refusal) => {
                if self.errors.len() < RECORDS_MAX {
                    self.errors.push(RecordError {
                        index: self.record_count,
                        status: status_of(&refusal).as_u16(),
                        error: refusal.to_string(),
                    });
                }
                if self
                    .refusal
                    .as_ref()
                    .is_none_or(|first| refusal.is_temporary() && !first.is_temporary())
                {
                    self.refusal = Some(refusal);
                }
            }
        }
        self.record_count += 1;
    }

    /// `partial_status` is the status to use if some records are permanently refused.
    pub(super) fn into_response(self, topic: &str, partial_status: StatusCode) -> Response {
        let count = self
            .partitions
            .values()
            .map(|partition| partition.count)
            .sum();
        let has_one_cause = self
            .errors
            .iter()
            .all(|error| error.status == self.errors[0].status);
        let status = match &self.refusal {
            None => StatusCode::OK,
            Some(refusal) if count == 0 && has_one_cause => return refuse(refusal),
            // Most agents take any 2xx for success, and would never send these records again.
            Some(refusal) if refusal.is_temporary() => StatusCode::SERVICE_UNAVAILABLE,
            Some(_) => partial_status,
        };
        let body = ResponseBody {
            topic,
            count,
            partitions: self.partitions.into_values().collect(),
            errors: self.errors,
            error: self
                .refusal
                .filter(Refusal::is_temporary)
                .map(|refusal| refusal.to_string()),
        };
        let mut json = serde_json::to_vec(&body).expect("a report always serializes");
        json.push(b'\n');
        let mut response = response::whole(status, JSON, json);
        if body.error.is_some() {
            response::ask_to_retry(&mut response);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use klamm_client::Position;
    use klamm_model::{Offset, PartitionIndex, Timestamp};

    use super::*;

    #[test]
    fn a_record_that_may_succeed_later_never_gets_a_status_of_success() {
        let written = || {
            Ok(Position {
                partition: PartitionIndex(0),
                offset: Offset::ZERO,
                timestamp: Timestamp(1),
            })
        };
        let invalid = || Err(Refusal::malformed("no key"));
        let unavailable = || Err(Refusal::not_serving());
        for (outcomes, expected) in [
            (vec![written()], 200),
            (vec![invalid()], 400),
            (vec![written(), invalid()], 207),
            (vec![written(), invalid(), unavailable()], 503),
            (vec![invalid(), unavailable()], 503),
        ] {
            let mut report = Report::default();
            outcomes.into_iter().for_each(|outcome| report.add(outcome));
            assert_eq!(
                report.into_response("t", StatusCode::MULTI_STATUS).status(),
                expected
            );
        }
    }
}

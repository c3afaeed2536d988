//! Classifies the response to a call.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use hyper::Response;
use hyper::header::RETRY_AFTER;
use klamm_push::CallOutcome;
use serde::Deserialize;
use serde_json::Value;

use crate::host::RequestError;
use crate::record::Record;

/// The part of a response that a dead letter and the status quote.
const TEXT_BYTES_MAX: usize = 1_024;
const FAILURES: &str = "batchItemFailures";

/// The result of a call.
#[derive(Debug)]
pub(crate) struct CallResult {
    pub(crate) outcome: CallOutcome,
    /// The status and the beginning of the body, or why there is no response.
    pub(crate) text: String,
    /// Whether the endpoint wants no more calls.
    pub(crate) is_gone: bool,
}

/// A response that names the records that have failed, as for Lambda's trigger.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    batch_item_failures: Option<Vec<ItemFailure>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ItemFailure {
    item_identifier: Identifier,
}

#[derive(Deserialize)]
struct Identifier {
    /// `TOPIC-PARTITION`, or the number alone.
    partition: Value,
    offset: i64,
}

/// The two kinds of endpoint, whose statuses have different meanings.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EndpointKind {
    WebService,
    Lambda,
}

impl From<RequestError> for CallResult {
    fn from(error: RequestError) -> Self {
        let outcome = match error {
            RequestError::NotSent(_) => CallOutcome::Unavailable {
                retry_after: None,
                is_throttled: false,
            },
            RequestError::Unanswered(_) => CallOutcome::Unanswered,
        };
        Self {
            outcome,
            text: error.into_text(),
            is_gone: false,
        }
    }
}

impl CallResult {
    /// `masked_body` returns the response's body without secrets.
    pub(super) fn from_response(
        response: &Response<Vec<u8>>,
        records: &[Rc<Record>],
        kind: EndpointKind,
        masked_body: impl FnOnce() -> String,
    ) -> Self {
        let status = response.status().as_u16();
        let is_function_error =
            kind == EndpointKind::Lambda && response.headers().contains_key("x-amz-function-error");
        let outcome = if is_function_error {
            CallOutcome::Rejected
        } else {
            outcome_of_status(response, records, kind)
        };
        let text = match status {
            _ if outcome == CallOutcome::Delivered => String::new(),
            300..400 => format!("{status}: redirects are not followed; use the final URL"),
            _ if is_function_error => quote("function error", masked_body()),
            _ => quote(&response.status().to_string(), masked_body()),
        };
        Self {
            outcome,
            text,
            is_gone: status == 410 && kind == EndpointKind::WebService,
        }
    }
}

fn quote(label: &str, mut body: String) -> String {
    body.truncate(body.floor_char_boundary(TEXT_BYTES_MAX));
    format!("{label}: {}", body.trim())
        .trim_end_matches([':', ' '])
        .to_owned()
}

fn outcome_of_status(
    response: &Response<Vec<u8>>,
    records: &[Rc<Record>],
    kind: EndpointKind,
) -> CallOutcome {
    let retry_after = response
        .headers()
        .get(RETRY_AFTER)
        .and_then(|header| header.to_str().ok()?.parse().ok())
        .map(Duration::from_secs);
    let status = response.status().as_u16();
    let unavailable = CallOutcome::Unavailable {
        retry_after,
        is_throttled: status == 429,
    };
    match status {
        200..300 => outcome_of_success(response.body(), records),
        429 => unavailable,
        413 => CallOutcome::Rejected,
        // All other errors come from Lambda itself, and not from the function.
        _ if kind == EndpointKind::Lambda => unavailable,
        // A proxy also answers like this if a record makes the service behind it crash or hang.
        408 | 502 | 504 if retry_after.is_none() => CallOutcome::Unanswered,
        // These statuses, such as 503, describe the endpoint and not a record, so they cost no attempt.
        300..400 | 408 | 410 | 502..=504 => unavailable,
        // A bad record can cause any other status, including 500. If an outage is the cause, the dispatcher
        // notices that no other record succeeds.
        _ => CallOutcome::Rejected,
    }
}

/// Reads `batchItemFailures` from a 2xx response. An invalid list fails the whole call, as with Lambda's trigger.
fn outcome_of_success(body: &[u8], records: &[Rc<Record>]) -> CallOutcome {
    let has_list = body.trim_ascii_start().starts_with(b"{")
        && body
            .windows(FAILURES.len())
            .any(|window| window == FAILURES.as_bytes());
    if !has_list {
        return CallOutcome::Delivered;
    }
    let Ok(report) = serde_json::from_slice::<Report>(body) else {
        return CallOutcome::Rejected;
    };
    let mut indexes: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, record) in records.iter().enumerate() {
        indexes
            .entry((record.partition, record.offset))
            .or_default()
            .push(index);
    }
    let mut failed = BTreeSet::new();
    for ItemFailure {
        item_identifier: item,
    } in report.batch_item_failures.unwrap_or_default()
    {
        let partition = match &item.partition {
            Value::String(name) => name
                .rsplit('-')
                .next()
                .and_then(|number| number.parse().ok()),
            number => number.as_i64().and_then(|number| number.try_into().ok()),
        };
        match partition.and_then(|partition| indexes.get(&(partition, item.offset))) {
            Some(found) => failed.extend(found),
            None => return CallOutcome::Rejected,
        }
    }
    if failed.is_empty() {
        CallOutcome::Delivered
    } else {
        CallOutcome::Partial(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(status: u16, header: (&str, &str), body: &str, is_lambda: bool) -> CallOutcome {
        let response = Response::builder()
            .status(status)
            .header(header.0, header.1)
            .body(body.as_bytes().to_vec());
        let records = [7, 8].map(|offset| Rc::new(Record::sample(offset, b"", &[])));
        let kind = if is_lambda {
            EndpointKind::Lambda
        } else {
            EndpointKind::WebService
        };
        CallResult::from_response(&response.unwrap(), &records, kind, String::new).outcome
    }

    const NONE: (&str, &str) = ("a", "b");

    #[test]
    fn the_status_says_whether_the_endpoint_or_a_record_is_to_blame() {
        let down = CallOutcome::Unavailable {
            retry_after: None,
            is_throttled: false,
        };
        for (status, of_service, of_lambda) in [
            (204, CallOutcome::Delivered, CallOutcome::Delivered),
            (302, down.clone(), down.clone()),
            (400, CallOutcome::Rejected, down.clone()),
            (413, CallOutcome::Rejected, CallOutcome::Rejected),
            (500, CallOutcome::Rejected, down.clone()),
            (503, down.clone(), down.clone()),
            (504, CallOutcome::Unanswered, down.clone()),
        ] {
            assert_eq!(
                [false, true].map(|is_lambda| outcome(status, NONE, "", is_lambda)),
                [of_service, of_lambda]
            );
        }
        let throttled = CallOutcome::Unavailable {
            retry_after: Some(Duration::from_secs(3)),
            is_throttled: true,
        };
        assert_eq!(outcome(429, ("retry-after", "3"), "", false), throttled);
        assert_eq!(
            outcome(200, ("x-amz-function-error", "Unhandled"), "{}", true),
            CallOutcome::Rejected
        );
    }

    #[test]
    fn a_list_of_failures_counts_only_if_each_names_a_record_of_the_call() {
        let check = |list: &str, expected| {
            assert_eq!(
                outcome(
                    200,
                    NONE,
                    &format!(r#"{{"batchItemFailures":{list}}}"#),
                    true
                ),
                expected,
                "{list}"
            );
        };
        let second = CallOutcome::Partial(BTreeSet::from([1]));
        check("[]", CallOutcome::Delivered);
        check("null", CallOutcome::Delivered);
        check(
            r#"[{"itemIdentifier":{"partition":"orders.eu-2","offset":8}}]"#,
            second.clone(),
        );
        check(r#"[{"itemIdentifier":{"partition":2,"offset":8}}]"#, second);
        check(
            r#"[{"itemIdentifier":{"partition":2,"offset":9}}]"#,
            CallOutcome::Rejected,
        );
        check(r#"[{"itemIdentifier":"8"}]"#, CallOutcome::Rejected);
        check("[", CallOutcome::Rejected);
    }
}

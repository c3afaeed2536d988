//! Version 2: `POST /topics/TOPIC`, and `POST /topics/TOPIC/partitions/PARTITION`.

use hyper::StatusCode;
use klamm_client::Record;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_http::response::{self, Response};
use klamm_model::{PartitionIndex, Timestamp};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::{Format, NO_SCHEMAS, refuse, refuse_as};
use crate::http::body::{self, BoundedList, RECORDS_MAX};
use crate::http::call::{Call, parse};
use crate::intake::{NewRecord, Outcome};
use crate::refusal::Refusal;

const CONTENT_TYPE: &str = "application/vnd.kafka.v2+json";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request<'a> {
    #[serde(borrow)]
    records: BoundedList<RequestRecord<'a>, RECORDS_MAX>,
    key_schema: Option<IgnoredAny>,
    key_schema_id: Option<IgnoredAny>,
    value_schema: Option<IgnoredAny>,
    value_schema_id: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RequestRecord<'a> {
    partition: Option<i32>,
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
}

pub(in crate::http) async fn respond(call: &mut Call) -> Response {
    match produce(call).await {
        Ok(outcomes) => {
            let offsets: Value = outcomes.iter().map(offset).collect();
            let body =
                json!({ "offsets": offsets, "key_schema_id": null, "value_schema_id": null });
            // Agents look only at the status, and would not retry after a 200.
            let is_unavailable = outcomes
                .iter()
                .all(|outcome| outcome.as_ref().is_err_and(Refusal::is_temporary));
            let status = if is_unavailable {
                StatusCode::SERVICE_UNAVAILABLE
            } else {
                StatusCode::OK
            };
            response::whole(status, CONTENT_TYPE, body.to_string())
        }
        Err(refusal @ Refusal::Malformed(_)) => {
            refuse_as(call, &refusal, StatusCode::UNPROCESSABLE_ENTITY, 422)
        }
        Err(refusal) => refuse(call, &refusal),
    }
}

async fn produce(call: &mut Call) -> Result<Vec<Outcome>, Refusal> {
    let device = call.identify(Protocol::RestProxy).await?;
    let format = match call.media_type().as_str() {
        "application/vnd.kafka.binary.v2+json" | CONTENT_TYPE => Format::Binary,
        "application/vnd.kafka.json.v2+json" => Format::Json,
        _ => {
            return Err(Refusal::Unsupported(format!(
                "Content-Type must be application/vnd.kafka.json.v2+json or \
                 application/vnd.kafka.binary.v2+json; {NO_SCHEMAS}"
            )));
        }
    };
    let topic = call
        .intake
        .writable_topic(&device, call.topic_name())
        .await?;
    let partition = call.path_parameter("partition").map(|text| {
        let exists = |index: &i32| topic.partition(PartitionIndex(*index)).is_some();
        let missing =
            || Refusal::NoPartition(format!("topic {} has no such partition", topic.name));
        text.parse().ok().filter(exists).ok_or_else(missing)
    });
    let partition = partition.transpose()?;
    call.check_quota(&device)?;
    let body = call.read_body().await?;
    let now = call.now();
    let records = parse(body, move |body| {
        parse_records(&body, format, partition, now)
    })
    .await?;
    call.write(&device, &topic, records).await
}

fn parse_records(
    body: &[u8],
    format: Format,
    partition: Option<i32>,
    timestamp: Timestamp,
) -> Result<Vec<NewRecord>, Refusal> {
    let request: Request<'_> = body::json(body)?;
    let schemas = [
        request.key_schema,
        request.key_schema_id,
        request.value_schema,
        request.value_schema_id,
    ];
    if schemas.iter().any(Option::is_some) {
        return Err(Refusal::malformed(NO_SCHEMAS));
    }
    let record = |entry: RequestRecord<'_>| {
        let record = Record {
            timestamp,
            key: entry.key.map(|key| format.key_bytes(key)).transpose()?,
            value: entry
                .value
                .map(|value| format.value_bytes(value))
                .transpose()?,
            headers: Vec::new(),
        };
        Ok(NewRecord {
            partition: partition.or(entry.partition),
            record,
        })
    };
    request
        .records
        .non_empty_within_limit("records")?
        .into_iter()
        .map(record)
        .collect()
}

fn offset(outcome: &Outcome) -> Value {
    match outcome {
        Ok(position) => {
            json!({ "partition": position.partition.0, "offset": position.offset.get(), "error_code": null, "error": null })
        }
        Err(refusal) => {
            // The proxy's codes for errors of its producer: retriable, and others.
            let code = if refusal.is_temporary() { 50003 } else { 50002 };
            json!({ "partition": null, "offset": null, "error_code": code, "error": refusal.to_string() })
        }
    }
}

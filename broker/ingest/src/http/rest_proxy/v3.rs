//! Version 3: its records and their reports, `records:batch`, and the id of the cluster.

use std::collections::BTreeSet;

use bytes::Bytes;
use hyper::StatusCode;
use klamm_client::Record;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_http::response::{self, Response};
use klamm_model::Timestamp;
use klamm_view::time;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::{Format, NO_SCHEMAS, error_code, refuse};
use crate::http::body::{self, Blob, BoundedList, RECORDS_MAX};
use crate::http::call::{Call, parse};
use crate::intake::{Device, NewRecord, Outcome};
use crate::refusal::Refusal;

const HEADERS_MAX: usize = 1_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch<'a> {
    #[serde(borrow)]
    entries: BoundedList<Entry<'a>, RECORDS_MAX>,
}

/// One record of a request.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry<'a> {
    /// Only in a batch.
    id: Option<String>,
    partition_id: Option<i32>,
    headers: Option<BoundedList<Header, HEADERS_MAX>>,
    #[serde(borrow)]
    key: Option<Data<'a>>,
    #[serde(borrow)]
    value: Option<Data<'a>>,
    timestamp: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    name: String,
    value: Option<Blob>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Data<'a> {
    #[serde(rename = "type")]
    format: Option<String>,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
    #[serde(alias = "schema_id", alias = "schema_version")]
    schema: Option<IgnoredAny>,
    #[serde(alias = "subject_name_strategy")]
    subject: Option<IgnoredAny>,
}

/// The type and size of the key and the value, which the report repeats.
#[derive(Clone, Copy, Default)]
pub(super) struct RecordSummary {
    key: Option<DataSummary>,
    value: Option<DataSummary>,
}

#[derive(Clone, Copy)]
struct DataSummary {
    type_name: &'static str,
    size_bytes: usize,
}

/// A key or value as it is stored. The default stands for one that the entry leaves out.
#[derive(Default)]
struct EncodedData {
    bytes: Option<Bytes>,
    summary: Option<DataSummary>,
}

/// The cluster and the topic of a request.
pub(super) struct Target {
    cluster: String,
    pub(super) topic: String,
}

impl Target {
    /// Identifies the sender, and checks the id of the cluster.
    pub(super) async fn identify(call: &Call) -> Result<(Device, Self), Refusal> {
        let device = call.identify(Protocol::RestProxy).await?;
        let cluster = cluster_id(call).await?;
        if call.path_parameter("cluster") != Some(&cluster) {
            return Err(Refusal::NoTopic(format!(
                "there is no such cluster: this one is {cluster}"
            )));
        }
        Ok((
            device,
            Self {
                cluster,
                topic: call.topic_name().to_owned(),
            },
        ))
    }

    /// The report of one record.
    pub(super) fn report(&self, outcome: &Outcome, summary: RecordSummary) -> Value {
        let position = match outcome {
            Ok(position) => position,
            Err(refusal) => {
                return json!({ "error_code": error_code(refusal), "message": refusal.to_string() });
            }
        };
        let mut report = json!({
            "error_code": 200,
            "cluster_id": self.cluster,
            "topic_name": self.topic,
            "partition_id": position.partition.0,
            "offset": position.offset.get(),
            "timestamp": time::format(position.timestamp.millis()),
        });
        for (name, data) in [("key", summary.key), ("value", summary.value)] {
            if let Some(data) = data {
                report[name] = json!({ "type": data.type_name, "size": data.size_bytes });
            }
        }
        report
    }
}

impl Entry<'_> {
    pub(super) fn into_record(self, now: Timestamp) -> Result<(NewRecord, RecordSummary), Refusal> {
        let key = self
            .key
            .map(|key| key.encode(Format::key_bytes))
            .transpose()?
            .unwrap_or_default();
        let value = self
            .value
            .map(|value| value.encode(Format::value_bytes))
            .transpose()?
            .unwrap_or_default();
        let timestamp = self.timestamp.map(|text| time::parse(&text)).transpose();
        let timestamp =
            timestamp.map_err(|problem| Refusal::malformed(format!("timestamp: {problem}")))?;
        let headers = self
            .headers
            .map(|list| list.within_limit("headers"))
            .transpose()?;
        let headers = headers.into_iter().flatten();
        let record = Record {
            timestamp: timestamp.map_or(now, Timestamp),
            key: key.bytes,
            value: value.bytes,
            headers: headers
                .map(|header| (header.name.into(), header.value.map(|blob| blob.0)))
                .collect(),
        };
        Ok((
            NewRecord {
                partition: self.partition_id,
                record,
            },
            RecordSummary {
                key: key.summary,
                value: value.summary,
            },
        ))
    }
}

impl Data<'_> {
    fn encode(
        self,
        encode: fn(Format, &RawValue) -> Result<Bytes, Refusal>,
    ) -> Result<EncodedData, Refusal> {
        let (format, type_name) = match self.format.as_deref() {
            _ if self.schema.is_some() || self.subject.is_some() => {
                return Err(Refusal::malformed(NO_SCHEMAS));
            }
            Some("BINARY") => (Format::Binary, "BINARY"),
            Some("JSON") => (Format::Json, "JSON"),
            Some("STRING") => (Format::Text, "STRING"),
            None if self.data.is_none() => return Ok(EncodedData::default()),
            _ => {
                return Err(Refusal::malformed(format!(
                    "type must be BINARY, JSON or STRING; {NO_SCHEMAS}"
                )));
            }
        };
        let bytes = self.data.map(|data| encode(format, data)).transpose()?;
        let size_bytes = bytes.as_ref().map_or(0, Bytes::len);
        Ok(EncodedData {
            bytes,
            summary: Some(DataSummary {
                type_name,
                size_bytes,
            }),
        })
    }
}

async fn cluster_id(call: &Call) -> Result<String, Refusal> {
    let view = call.intake.view().await?;
    Ok(view
        .cluster
        .image
        .cluster_id()
        .unwrap_or_default()
        .to_owned())
}

/// `GET /v3/clusters`, from which clients learn the id for the other paths.
pub(in crate::http) async fn clusters(call: &Call) -> Response {
    let id = async {
        call.identify(Protocol::RestProxy).await?;
        cluster_id(call).await
    };
    id.await.map_or_else(
        |refusal| refuse(call, &refusal),
        |id| {
            let data = json!([{ "kind": "KafkaCluster", "cluster_id": id }]);
            response::json(
                StatusCode::OK,
                &json!({ "kind": "KafkaClusterList", "data": data }),
            )
        },
    )
}

/// `POST …/records:batch`.
pub(in crate::http) async fn batch(call: &mut Call) -> Response {
    write_batch(call)
        .await
        .unwrap_or_else(|refusal| refuse(call, &refusal))
}

async fn write_batch(call: &mut Call) -> Result<Response, Refusal> {
    let (device, target) = Target::identify(call).await?;
    let topic = call.intake.writable_topic(&device, &target.topic).await?;
    call.check_quota(&device)?;
    let body = call.read_body().await?;
    let now = call.now();
    let ParsedBatch { entries, records } = parse(body, move |body| parse_batch(&body, now)).await?;
    let mut outcomes = call.write(&device, &topic, records).await?.into_iter();
    let mut successes = Vec::new();
    let mut failures = Vec::new();
    for ParsedEntry { id, summary } in entries {
        let (outcome, summary) = match summary {
            Ok(summary) => (
                outcomes.next().expect("each record has an outcome"),
                summary,
            ),
            Err(refusal) => {
                call.intake.count_refusal(Protocol::RestProxy, &refusal);
                (Err(refusal), RecordSummary::default())
            }
        };
        let mut report = target.report(&outcome, summary);
        report["id"] = id.into();
        if let (Ok(_), Some(fields)) = (outcome, report.as_object_mut()) {
            fields.remove("error_code");
            successes.push(report);
        } else {
            failures.push(report);
        }
    }
    Ok(response::json(
        StatusCode::MULTI_STATUS,
        &json!({ "successes": successes, "failures": failures }),
    ))
}

#[derive(Default)]
struct ParsedBatch {
    entries: Vec<ParsedEntry>,
    /// The records of the valid entries, in the same order.
    records: Vec<NewRecord>,
}

struct ParsedEntry {
    id: String,
    /// An error if the entry is invalid. The other entries are still written.
    summary: Result<RecordSummary, Refusal>,
}

fn parse_batch(body: &[u8], now: Timestamp) -> Result<ParsedBatch, Refusal> {
    let batch: Batch<'_> = body::json(body)?;
    let mut ids = BTreeSet::new();
    let mut parsed = ParsedBatch::default();
    for mut entry in batch.entries.non_empty_within_limit("entries")? {
        let id = entry
            .id
            .take()
            .filter(|id| !id.is_empty() && ids.insert(id.clone()));
        let id = id.ok_or_else(|| Refusal::malformed("each entry needs an id of its own"))?;
        let summary = entry.into_record(now).map(|(record, summary)| {
            parsed.records.push(record);
            summary
        });
        parsed.entries.push(ParsedEntry { id, summary });
    }
    Ok(parsed)
}

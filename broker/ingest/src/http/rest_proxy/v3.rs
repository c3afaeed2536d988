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
pub(super) struct Sizes([Option<(&'static str, usize)>; 2]);

/// The cluster and the topic of a request.
pub(super) struct Target {
    cluster: String,
    pub(super) topic: String,
}

impl Target {
    /// Identifies the sender, and checks the id of the cluster.
    pub(super) async fn of(call: &Call) -> Result<(Device, Self), Refusal> {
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
    pub(super) fn report(&self, outcome: &Outcome, Sizes(sizes): Sizes) -> Value {
        let at = match outcome {
            Ok(at) => at,
            Err(refusal) => {
                return json!({ "error_code": error_code(refusal), "message": refusal.to_string() });
            }
        };
        let mut report = json!({
            "error_code": 200,
            "cluster_id": self.cluster,
            "topic_name": self.topic,
            "partition_id": at.partition.0,
            "offset": at.offset.get(),
            "timestamp": time::format(at.timestamp.millis()),
        });
        for (name, size) in ["key", "value"].into_iter().zip(sizes) {
            if let Some((format, size)) = size {
                report[name] = json!({ "type": format, "size": size });
            }
        }
        report
    }
}

impl Entry<'_> {
    pub(super) fn into_record(self, now: Timestamp) -> Result<(NewRecord, Sizes), Refusal> {
        let (key, key_size) = self
            .key
            .map(|key| key.into_bytes(Format::key_bytes))
            .transpose()?
            .unwrap_or_default();
        let (value, value_size) = self
            .value
            .map(|value| value.into_bytes(Format::value_bytes))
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
            key,
            value,
            headers: headers
                .map(|one| (one.name.into(), one.value.map(|blob| blob.0)))
                .collect(),
        };
        Ok((
            NewRecord {
                partition: self.partition_id,
                record,
            },
            Sizes([key_size, value_size]),
        ))
    }
}

type SizedBytes = (Option<Bytes>, Option<(&'static str, usize)>);

impl Data<'_> {
    fn into_bytes(
        self,
        encode: fn(Format, &RawValue) -> Result<Bytes, Refusal>,
    ) -> Result<SizedBytes, Refusal> {
        let (format, name) = match self.format.as_deref() {
            _ if self.schema.is_some() || self.subject.is_some() => {
                return Err(Refusal::malformed(NO_SCHEMAS));
            }
            Some("BINARY") => (Format::Binary, "BINARY"),
            Some("JSON") => (Format::Json, "JSON"),
            Some("STRING") => (Format::Text, "STRING"),
            None if self.data.is_none() => return Ok((None, None)),
            _ => {
                return Err(Refusal::malformed(format!(
                    "type must be BINARY, JSON or STRING; {NO_SCHEMAS}"
                )));
            }
        };
        let bytes = self.data.map(|data| encode(format, data)).transpose()?;
        let size = bytes.as_ref().map_or(0, Bytes::len);
        Ok((bytes, Some((name, size))))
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
    let (device, target) = Target::of(call).await?;
    let topic = call.intake.writable_topic(&device, &target.topic).await?;
    call.check_quota(&device)?;
    let (body, now) = (call.read_body().await?, call.now());
    let (mut records, mut entries) = (Vec::new(), Vec::new());
    for (id, parsed) in parse(body, move |body| entries_of(&body, now)).await? {
        entries.push((
            id,
            parsed.map(|(record, sizes)| {
                records.push(record);
                sizes
            }),
        ));
    }
    let mut outcomes = call.write(&device, &topic, records).await?.into_iter();
    let (mut successes, mut failures) = (Vec::new(), Vec::new());
    for (id, parsed) in entries {
        let (outcome, sizes) = match parsed {
            Ok(sizes) => (outcomes.next().expect("each record has one"), sizes),
            Err(refusal) => {
                call.intake.count_refusal(Protocol::RestProxy, &refusal);
                (Err(refusal), Sizes::default())
            }
        };
        let mut report = target.report(&outcome, sizes);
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

type ParsedEntry = (String, Result<(NewRecord, Sizes), Refusal>);

fn entries_of(body: &[u8], now: Timestamp) -> Result<Vec<ParsedEntry>, Refusal> {
    let batch: Batch<'_> = body::json(body)?;
    let mut ids = BTreeSet::new();
    let entries = batch
        .entries
        .non_empty_within_limit("entries")?
        .into_iter()
        .map(|mut entry| {
            let id = entry
                .id
                .take()
                .filter(|id| !id.is_empty() && ids.insert(id.clone()));
            let id = id.ok_or_else(|| Refusal::malformed("each entry needs an id of its own"))?;
            Ok((id, entry.into_record(now)))
        });
    entries.collect()
}

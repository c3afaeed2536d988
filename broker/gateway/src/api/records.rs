//! Produces a single record, or downloads the exact bytes of a record's key or value.

use hyper::StatusCode;
use hyper::body::{Body, Incoming};
use klamm_client::{Isolation, OPERATION_TIMEOUT_MS, Partition, Topic, topic_name};
use klamm_data_plane::entropy;
use klamm_http::response::{self, Response};
use klamm_model::Timestamp;
use klamm_model::record_batch::{BatchBuilder, RecordBatch};
use klamm_protocol::client::produce_request::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use klamm_view::partitioner;
use klamm_view::record::Input;
use klamm_view::timestamp_unit;
use serde_json::{Value, json};

use super::route::{RecordField, Target};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::gateway::in_background;
use crate::input::{BODY_BYTES_MAX, malformed, read_body};

/// The largest record in its JSON form.
const RECORD_BYTES_MAX: usize = 32 << 20;

/// Writes one record. The request is not repeated after a failure, since that could write the
/// record twice.
pub(super) async fn produce(
    caller: &Caller,
    name: &str,
    body: Incoming,
) -> Result<Value, ApiError> {
    const ALL_REPLICAS: i16 = -1;
    let topic = caller.kafka.topic(name).await?;
    // Take the lock before reading the body, so that only one large record is in memory. A body of unknown size
    // counts as large.
    let _large_record_guard = match body.size_hint().upper() {
        Some(bytes) if bytes <= BODY_BYTES_MAX as u64 => None,
        _ => Some(caller.gateway().large_record.lock().await),
    };
    let body = read_body(body, RECORD_BYTES_MAX).await?;
    let input = in_background(move || parse(&body)).await;
    let input = input.map_err(malformed)?;
    let partition = partition_for(&input, &topic)?;
    let now = caller.gateway().clock.wall();
    let batch = in_background(move || batch_of(&input, now).to_bytes()).await;
    let data = PartitionProduceData::default()
        .with_index(partition.number())
        .with_records(Some(batch));
    let data = TopicProduceData::default()
        .with_name(topic_name(name))
        .with_partition_data(vec![data]);
    let request = ProduceRequest::default()
        .with_acks(ALL_REPLICAS)
        .with_timeout_ms(OPERATION_TIMEOUT_MS)
        .with_topic_data(vec![data]);
    let response = caller.kafka.call(partition.leader()?, &request).await;
    let response = response.map_err(|error| {
        ApiError::Unavailable(format!("{error}; the record may have been written"))
    })?;
    let topics = response.responses.into_iter();
    let result = topics.flat_map(|topic| topic.partition_responses).next();
    let result = result.unwrap_or_default();
    ApiError::check(
        &partition.name(),
        result.error_code,
        result.error_message.as_ref(),
    )?;
    Ok(json!({ "topic": name, "partition": partition.number(), "offset": result.base_offset }))
}

/// The record in a request's body.
fn parse(body: &[u8]) -> Result<Input, String> {
    let fields = klamm_view::json::fields(body)?;
    let (input, unknown) = Input::of_fields(&fields)?;
    if let Some(name) = unknown {
        return Err(format!(
            "unknown field {name:?}: nothing was written; put such data into value or headers"
        ));
    }
    timestamp_unit::check(&fields, input.timestamp)?;
    Ok(input)
}

/// The partition that Java's client would choose.
fn partition_for<'a>(input: &Input, topic: &'a Topic) -> Result<&'a Partition, ApiError> {
    let count = topic.partition_count();
    match (input.partition, &input.key) {
        (Some(number), _) => Ok(topic.partition(number)?),
        (None, Some(key)) => Ok(topic.partition(partitioner::murmur2(key, count))?),
        (None, None) => {
            let first = entropy::seed() as usize % topic.partitions.len();
            let (before, from) = topic.partitions.split_at(first);
            let with_leader = from
                .iter()
                .chain(before)
                .find(|partition| partition.leader.is_some());
            Ok(with_leader.unwrap_or(&from[0]))
        }
    }
}

fn batch_of(input: &Input, now: Timestamp) -> RecordBatch {
    let headers = input.headers.iter();
    let headers = headers.map(|(name, value)| (name.as_str(), value.as_deref()));
    let mut builder = BatchBuilder::new();
    builder.append(
        input.timestamp.map_or(now, Timestamp),
        input.key.as_deref(),
        input.value.as_deref(),
        &headers.collect::<Vec<_>>(),
    );
    builder.build()
}

pub(super) async fn download(
    caller: &Caller,
    target: &Target,
    field: RecordField,
) -> Result<Response, ApiError> {
    let topic = caller.kafka.topic(&target.name).await?;
    let partition = topic.partition(target.partition)?;
    let offset = target.offset;
    let name = partition.name();
    let record = caller
        .kafka
        .first_record(partition, offset, Isolation::Uncommitted)
        .await?;
    let record = record.filter(|record| record.offset.get() == offset);
    let absent = |part| ApiError::NotFound(format!("{name} has no {part} at offset {offset}"));
    let record = record.ok_or_else(|| absent("record"))?;
    let (kind, bytes) = match field {
        RecordField::Key => ("key", record.key),
        RecordField::Value => ("value", record.value),
    };
    let bytes = bytes.ok_or_else(|| absent(kind))?;
    let mut response = response::whole(StatusCode::OK, "application/octet-stream", bytes);
    response::offer_as_file(&mut response, &format!("{name}-{offset}-{kind}.bin"));
    Ok(response)
}

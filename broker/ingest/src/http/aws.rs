//! The write APIs of Amazon Data Firehose and Kinesis Data Streams, at `POST /`. A stream is a topic.
//!
//! Limits, fields and errors are those of AWS's API references.

pub(super) mod credentials;
mod describing;
mod refused;
mod request;

mod aggregate;
mod exception;
mod shards;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::HeaderValue;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_data_plane::entropy;
use klamm_http::response::{self, Response};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::credentials::Signer;
use self::describing::{Question, Subject};
use self::exception::{Exception, ExceptionKind};
use self::request::PutRequest;
use super::body;
use super::call::{Call, parse};
use crate::intake::{Device, Outcome};
use crate::refusal::Refusal;

/// The largest body: 10 MiB of records, in base64.
const BODY_BYTES_MAX: usize = 15 << 20;
const JSON: &str = "application/x-amz-json-1.1";
/// The default of the SDK for Java with Kinesis.
const CBOR: &str = "application/x-amz-cbor-1.1";

/// The operation that the header `X-Amz-Target` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Operation {
    /// Firehose or Kinesis.
    service: Protocol,
    action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    PutOne,
    PutBatch,
    Describe(Subject),
}

/// The format of a request and its response.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Json,
    Cbor,
}

pub(super) async fn respond(call: &mut Call) -> Response {
    let encoding = if call.media_type() == CBOR {
        Encoding::Cbor
    } else {
        Encoding::Json
    };
    let target = call.head.headers.get("x-amz-target");
    let operation = target.and_then(|target| Operation::parse(target.as_bytes()));
    let result = match operation {
        Some(operation) => perform(call, operation, encoding).await,
        None => Err(Exception::new(
            ExceptionKind::UnknownOperation,
            Refusal::malformed(
                "only the operations that put records, describe a stream or list its shards are served here; \
                 other clients use POST /v1/topics/TOPIC/records",
            ),
        )),
    };
    let (status, body) = match &result {
        Ok(body) => (StatusCode::OK, body.clone()),
        Err(exception) => (
            exception.status(),
            json!({ "__type": exception.name(), "message": exception.refusal.to_string() }),
        ),
    };
    let mut response = encoding.response(status, &body);
    let id = HeaderValue::try_from(format!("{:016x}", entropy::seed()))
        .expect("hex digits are a valid header");
    response.headers_mut().insert("x-amzn-requestid", id);
    response
}

async fn perform(
    call: &mut Call,
    operation: Operation,
    encoding: Encoding,
) -> Result<Value, Exception> {
    let intake = call.intake.clone();
    let count = |exception: &Exception| intake.count_refusal(operation.service, &exception.refusal);
    let (device, body) = read_signed(call, operation).await.inspect_err(count)?;
    if let Action::Describe(subject) = operation.action {
        let question: Question = parse(body, move |body| encoding.decode(&body)).await?;
        let topic = intake.writable_topic(&device, question.stream()?).await;
        let topic = topic
            .map_err(|refusal| operation.exception(refusal))
            .inspect_err(count)?;
        return Ok(question.answer(subject, &topic, credentials::region(call)));
    }
    let now = call.now();
    let request = parse(body, move |body| {
        PutRequest::parse(&body, operation, encoding, now)
    })
    .await
    .inspect_err(count)?;
    let outcomes = put(call, operation, &device, &request)
        .await
        .inspect_err(count)?;
    operation.report(&outcomes)
}

/// Reads the body, and verifies the request's signature. Returns the sender and the decompressed body.
async fn read_signed(call: &mut Call, operation: Operation) -> Result<(Device, Bytes), Exception> {
    let fail = |refusal| operation.exception(refusal);
    // 1. The signature covers the body, so it cannot be checked yet. A known access key has to be enough to upload
    //    the body.
    let signer = Signer::look_up(call, operation).await?;
    call.mark_identified();
    // 2. Verify the body as it was sent, because the SDK has signed the compressed bytes.
    let body = call.read_encoded_body(BODY_BYTES_MAX).await.map_err(fail)?;
    let device = signer.verify(call, &body).await?;
    // 3. Decompress the verified body.
    let body = body::decode(body, &call.head.headers, BODY_BYTES_MAX, &mut call.lease).await;
    Ok((device, body.map_err(fail)?))
}

/// Returns one outcome for each entry of the request.
async fn put(
    call: &mut Call,
    operation: Operation,
    device: &Device,
    request: &PutRequest,
) -> Result<Vec<Outcome>, Exception> {
    let fail = |refusal| operation.exception(refusal);
    let topic = call
        .intake
        .writable_topic(device, &request.stream)
        .await
        .map_err(fail)?;
    if request.is_dry_run {
        return Err(Exception::new(
            ExceptionKind::DryRunOperation,
            Refusal::malformed("the request would have succeeded"),
        ));
    }
    call.check_quota(device).map_err(fail)?;
    let mut outcomes = request.outcomes();
    call.write_in_parts(
        device,
        &topic,
        request.records(topic.partitions.len()),
        |outcome| outcomes.add(outcome),
    )
    .await;
    let mut outcomes = outcomes.finish();
    if !operation.is_kinesis() {
        refused::keep_refused(call, device, request, &mut outcomes).await;
    }
    Ok(outcomes)
}

fn invalid(problem: impl ToString) -> Exception {
    Exception::new(ExceptionKind::Validation, Refusal::malformed(problem))
}

fn stream_in_arn(arn: &str) -> Option<&str> {
    arn.split_once(":stream/").map(|(_, name)| name)
}

impl Encoding {
    fn response(self, status: StatusCode, body: &Value) -> Response {
        match self {
            Self::Json => response::whole(status, JSON, body.to_string()),
            Self::Cbor => {
                let mut bytes = Vec::new();
                ciborium::into_writer(body, &mut bytes).expect("a vector takes any bytes");
                response::whole(status, CBOR, bytes)
            }
        }
    }

    /// Unknown fields are ignored, as by AWS, because newer SDKs add some.
    fn decode<T: DeserializeOwned>(self, body: &[u8]) -> Result<T, Exception> {
        let decoded = match self {
            Self::Json => body::json(body),
            Self::Cbor => ciborium::from_reader(body)
                .map_err(|error| Refusal::malformed(format!("invalid CBOR: {error}"))),
        };
        decoded.map_err(|refusal| Exception::new(ExceptionKind::Serialization, refusal))
    }
}

impl Operation {
    fn parse(target: &[u8]) -> Option<Self> {
        use Protocol::{Firehose, Kinesis};
        let (service, action) = match target {
            b"Firehose_20150804.PutRecord" => (Firehose, Action::PutOne),
            b"Firehose_20150804.PutRecordBatch" => (Firehose, Action::PutBatch),
            b"Firehose_20150804.DescribeDeliveryStream" => {
                (Firehose, Action::Describe(Subject::DeliveryStream))
            }
            b"Kinesis_20131202.PutRecord" => (Kinesis, Action::PutOne),
            b"Kinesis_20131202.PutRecords" => (Kinesis, Action::PutBatch),
            b"Kinesis_20131202.DescribeStream" => (Kinesis, Action::Describe(Subject::Stream)),
            b"Kinesis_20131202.DescribeStreamSummary" => {
                (Kinesis, Action::Describe(Subject::StreamSummary))
            }
            b"Kinesis_20131202.ListShards" => (Kinesis, Action::Describe(Subject::Shards)),
            _ => return None,
        };
        Some(Self { service, action })
    }

    fn is_batch(self) -> bool {
        self.action == Action::PutBatch
    }

    fn is_kinesis(self) -> bool {
        self.service == Protocol::Kinesis
    }

    fn exception(self, refusal: Refusal) -> Exception {
        let kind = match refusal {
            Refusal::NeedsLogin(_) => ExceptionKind::MissingAuthenticationToken,
            Refusal::Denied(_) => ExceptionKind::AccessDenied,
            Refusal::NoTopic(_) => ExceptionKind::ResourceNotFound,
            Refusal::Throttled(_) if self.is_kinesis() => {
                ExceptionKind::ProvisionedThroughputExceeded
            }
            Refusal::Unavailable(_) if self.is_kinesis() => ExceptionKind::InternalFailure,
            Refusal::Throttled(_) | Refusal::Unavailable(_) => ExceptionKind::ServiceUnavailable,
            Refusal::Malformed(_)
            | Refusal::TooLarge(_)
            | Refusal::Unsupported(_)
            | Refusal::NoPartition(_)
            | Refusal::OutOfSequence { .. } => ExceptionKind::InvalidArgument,
        };
        Exception::new(kind, refusal)
    }

    /// Builds the response from the outcomes of the entries. If all have failed, the request fails as a whole, so
    /// that the SDK retries it or raises an error.
    fn report(self, outcomes: &[Outcome]) -> Result<Value, Exception> {
        let failed = outcomes.iter().filter(|outcome| outcome.is_err()).count();
        let refusals = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
        if let Some(refusal) = refusals.max_by_key(|refusal| refusal.is_temporary())
            && failed == outcomes.len()
        {
            return Err(self.exception(refusal.clone()));
        }
        let mut entries = outcomes.iter().map(|outcome| self.entry(outcome));
        let mut report = if !self.is_batch() {
            entries.next().unwrap_or_default()
        } else if self.is_kinesis() {
            json!({ "FailedRecordCount": failed, "Records": entries.collect::<Value>() })
        } else {
            json!({ "FailedPutCount": failed, "RequestResponses": entries.collect::<Value>() })
        };
        if self.is_kinesis() {
            report["EncryptionType"] = "NONE".into();
        } else {
            report["Encrypted"] = false.into();
        }
        Ok(report)
    }

    fn entry(self, outcome: &Outcome) -> Value {
        match outcome {
            Ok(position) if self.is_kinesis() => json!({
                "ShardId": shards::shard_id(position.partition.0),
                "SequenceNumber": position.offset.get().to_string(),
            }),
            Ok(position) => {
                json!({ "RecordId": format!("{}-{}", position.partition.0, position.offset.get()) })
            }
            Err(refusal) => {
                let code = match refusal.is_temporary() {
                    true if self.is_kinesis() => "InternalFailure",
                    true => "ServiceUnavailableException",
                    // AWS has no code for a record that can never be written, and agents retry all of AWS's own codes.
                    false => "InvalidArgumentException",
                };
                json!({ "ErrorCode": code, "ErrorMessage": refusal.to_string() })
            }
        }
    }
}

//! Klamm's own route, `POST /v1/topics/TOPIC/records`.

mod layout;
mod report;

mod cloud_events;
mod json_record;
mod plain_record;

use bytes::Bytes;
use hyper::StatusCode;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_http::Parameters;
use klamm_http::response::Response;
use klamm_metadata::topic_config::inherited_name;
use klamm_metadata::{ResourceKind, TopicImage};

use self::json_record::RecordFormat;
use self::layout::{Layout, text_lines};
use self::report::Report;
use super::call::{Call, parse};
use crate::intake::{Device, NewRecord, Outcome, Receipt};
use crate::refusal::Refusal;
use crate::sequence::{self, Sequence};

/// The options in a request's query and headers.
struct Options {
    /// The default for records without a key.
    key: Option<Bytes>,
    /// The default for records without a partition.
    partition: Option<i32>,
    has_format: bool,
    layout: Layout,
    /// Set if the headers describe a CloudEvent in binary mode.
    event: Option<cloud_events::Attributes>,
    sequence: Option<Sequence>,
}

pub(super) async fn produce(call: &mut Call) -> Result<Response, Refusal> {
    let device = call.identify(Protocol::Http).await?;
    let mut options = Options::parse(call)?;
    let topic = call
        .intake
        .writable_topic(&device, call.topic_name())
        .await?;
    call.check_quota(&device)?;
    let body = call.read_body().await?;
    let mut report = Report::default();
    if options.layout == Layout::Text && options.sequence.is_none() {
        // Lines have no limit on their number: agents limit their batches only by size, and drop a batch that is
        // refused.
        let records = text_lines(&body, call.now())?.map(|record| options.with_defaults(record));
        call.write_in_parts(&device, &topic, records, |outcome| report.add(outcome))
            .await;
    } else {
        let records = options.parse_records(call, body).await?;
        let outcomes = match options.sequence {
            Some(sequence) => write_sequenced(call, &device, sequence, &topic, records).await?,
            None => call.write(&device, &topic, records).await?,
        };
        outcomes.into_iter().for_each(|outcome| report.add(outcome));
    }
    let partial_status = match options.layout {
        // Fluent Bit accepts only 200 to 205 as success, and would resend the valid lines forever after a 207.
        Layout::Text => StatusCode::ACCEPTED,
        _ => StatusCode::MULTI_STATUS,
    };
    Ok(report.into_response(topic.name.as_str(), partial_status))
}

impl Options {
    fn parse(call: &Call) -> Result<Self, Refusal> {
        let mut parameters =
            Parameters::decoded(call.head.uri.query().unwrap_or_default()).unique()?;
        let headers = &call.head.headers;
        let format = parameters.text("format");
        let event = cloud_events::parse_headers(headers)?;
        let options = Self {
            key: parameters.text("key").map(Bytes::from),
            partition: parameters.number("partition")?,
            has_format: format.is_some(),
            layout: Layout::for_request(&call.media_type(), format.as_deref(), event.is_some())?,
            event,
            sequence: Sequence::parse(
                sequence::FIELDS.map(|name| Some(headers.get(name)?.as_bytes())),
            )?,
        };
        parameters.end()?;
        Ok(options)
    }

    async fn parse_records(
        &mut self,
        call: &mut Call,
        body: Bytes,
    ) -> Result<Vec<NewRecord>, Refusal> {
        let record_format = if self.has_format {
            RecordFormat::Declared
        } else {
            undeclared_format(call).await?
        };
        let layout = self.layout;
        let now = call.now();
        let mut records = parse(body, move |body| layout.records(body, record_format, now)).await?;
        if let Some(event) = self.event.take() {
            event.apply_to(&mut records[0].record);
        }
        // The key in the query is written with every record, and the lease for the body does not cover those copies.
        call.lease
            .grow(self.key.as_ref().map_or(0, Bytes::len) * records.len())?;
        Ok(records
            .into_iter()
            .map(|record| self.with_defaults(record))
            .collect())
    }

    fn with_defaults(&self, mut new_record: NewRecord) -> NewRecord {
        new_record.partition = new_record.partition.or(self.partition);
        new_record.record.key = new_record.record.key.or_else(|| self.key.clone());
        new_record
    }
}

async fn undeclared_format(call: &Call) -> Result<RecordFormat, Refusal> {
    let view = call.intake.view().await?;
    let settings = view
        .cluster
        .image
        .configs(ResourceKind::Topic, call.topic_name());
    let inherited = || settings.get(&inherited_name("retention.ms"));
    let retention = settings.get("retention.ms").or_else(inherited);
    Ok(RecordFormat::Undeclared {
        keeps_old_records: retention.is_some_and(|time| time == "-1"),
    })
}

/// Writes the records of an exactly-once request, and waits for their outcomes.
async fn write_sequenced(
    call: &mut Call,
    device: &Device,
    sequence: Sequence,
    topic: &TopicImage,
    records: Vec<NewRecord>,
) -> Result<Vec<Outcome>, Refusal> {
    let conflicts_with_producer = |new_record: &NewRecord| {
        new_record.partition.is_some()
            || new_record
                .record
                .key
                .as_ref()
                .is_some_and(|key| *key != sequence.name)
    };
    if records.iter().any(conflicts_with_producer) {
        return Err(Refusal::malformed(
            "Klamm-Producer is the key of its records: leave out other keys, and partitions",
        ));
    }
    let lease = call.charge_records(device, records.iter())?;
    let receipt = Receipt::new(&call.intake, Protocol::Http, records.len(), lease);
    let records = records
        .into_iter()
        .map(|new_record| new_record.record)
        .collect();
    call.intake
        .write_sequenced(device, sequence, &receipt, topic, records, |_, _| ());
    Ok(receipt.outcomes().await)
}

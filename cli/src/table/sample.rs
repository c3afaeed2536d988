//! Reads recent records of a topic, from which a broker proposes the settings of its table.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use klamm_admin_api::table::{Sample, SampledRecord, TableProposal};
use klamm_model::SeekPosition;
use rdkafka::error::KafkaError;
use rdkafka::message::{BorrowedMessage, Headers as _, Message as _};
use serde_json::json;

use crate::admin::{Admin, BrokerResponse};
use crate::clock::Deadline;
use crate::cluster::Cluster;
use crate::consume::{self, is_permanent};
use crate::error::CliError;

/// Room in a request for the JSON around the sampled records, and a schema.
const ENVELOPE_BYTES: usize = 100_000;

/// Reads the newest records of each partition, as many as fit into one request.
pub(super) fn read(cluster: &Cluster, topic: &str) -> Result<Sample, CliError> {
    let mut unread: BTreeSet<_> = Cluster::partitions(cluster.topic(topic)?)
        .into_iter()
        .collect();
    let per_partition = Sample::RECORDS_MAX.div_ceil(unread.len().max(1));
    let partitions: Vec<_> = unread.iter().copied().collect();
    let consumer = consume::reader(
        cluster,
        topic,
        &partitions,
        &SeekPosition::BeforeEnd(per_partition as i64),
    )?;
    let mut sample = Sample::default();
    let mut bytes = 0;
    let deadline = Deadline::after(cluster.timeout());
    while !unread.is_empty() && sample.records.len() < Sample::RECORDS_MAX {
        match consumer.poll(cluster.timeout()) {
            Some(Ok(message)) => {
                let record = to_sampled_record(&message);
                let size = json!(record).to_string().len() + 1;
                if bytes + size < Sample::BYTES_MAX - ENVELOPE_BYTES {
                    bytes += size;
                    sample.records.push(record);
                } else if !sample.records.is_empty() {
                    break;
                }
            }
            Some(Err(KafkaError::PartitionEOF(partition))) => {
                unread.remove(&partition);
            }
            Some(Err(error)) if is_permanent(&error) => {
                return Err(cluster.failed(format!("topic {topic}"), &error));
            }
            // librdkafka also reports errors that do not stop it, such as a missing permission for its group.
            Some(Err(_)) if !deadline.has_passed() => {}
            Some(Err(_)) | None if !sample.records.is_empty() => break,
            Some(Err(_)) | None => {
                let what = format!("records of {topic}");
                let seconds = cluster.timeout().as_secs();
                return Err(CliError::TimedOut { what, seconds });
            }
        }
    }
    Ok(sample)
}

fn to_sampled_record(message: &BorrowedMessage<'_>) -> SampledRecord {
    let encode = |bytes: Option<&[u8]>| bytes.map(|bytes| BASE64_STANDARD.encode(bytes));
    let header = |name: &str| {
        let headers = message
            .headers()
            .into_iter()
            .flat_map(|headers| headers.iter());
        encode(headers.filter(|header| header.key == name).last()?.value)
    };
    SampledRecord {
        key: encode(message.key()),
        value: encode(message.payload()),
        schema_id: header(SampledRecord::SCHEMA_HEADER),
        key_schema_id: header(SampledRecord::KEY_SCHEMA_HEADER),
    }
}

/// Has a broker propose settings for a sample.
pub(super) fn propose(
    admin: &Admin,
    topic: &str,
    mut sample: Sample,
) -> Result<TableProposal, CliError> {
    // Only a current table decodes keys, and older brokers would refuse the field.
    if !sample.current {
        sample
            .records
            .iter_mut()
            .for_each(|record| record.key_schema_id = None);
    }
    let answer = admin.post_to_any(
        &format!("/table-proposals/{topic}"),
        &json!(sample).to_string(),
    )?;
    Ok(BrokerResponse::<TableProposal>::parse(&answer)?.into_fields())
}

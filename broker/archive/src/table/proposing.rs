//! Proposes the settings of a table for records that a client has read.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_admin_api::table::{ProposedColumn, Sample, SampledRecord, TableProposal};
use klamm_lake::Side;
use klamm_model::record_batch::{Header, Record};
use klamm_model::{Offset, Timestamp, TopicName};
use klamm_table::{Evolution, Proposal, Purpose};

use super::error::TableError;
use super::iceberg::{ServedTable, served_tables};
use super::schemas;
use crate::state::Archiver;

/// The settings of a new table besides its formats. With a minute, its requests to S3 cost a few dollars a month.
const SETTINGS: [(&str, &str); 4] = [
    ("remote.storage.enable", "true"),
    ("klamm.table.enable", "true"),
    ("klamm.table.format", "iceberg"),
    ("klamm.table.flush.ms", "60000"),
];

/// The flush interval of a topic with a current table, which should follow its source within seconds.
const CURRENT_FLUSH: (&str, &str) = ("klamm.table.flush.ms", "5000");

/// The records of a sample; `None` if a field is not in Base64.
pub fn records_of(sample: &Sample) -> Option<Vec<Record>> {
    let bytes = |text: &Option<String>| {
        let decoded = text
            .as_ref()
            .map(|text| BASE64_STANDARD.decode(text).map(Bytes::from));
        decoded.transpose().ok()
    };
    let header = |name: &str, value: Option<Bytes>| {
        value.map(|value| Header {
            key: name.into(),
            value: Some(value),
        })
    };
    let record = |sampled: &SampledRecord| {
        let of_value = header(SampledRecord::SCHEMA_HEADER, bytes(&sampled.schema_id)?);
        let of_key = header(
            SampledRecord::KEY_SCHEMA_HEADER,
            bytes(&sampled.key_schema_id)?,
        );
        Some(Record {
            offset: Offset::ZERO,
            timestamp: Timestamp::NONE,
            key: bytes(&sampled.key)?,
            value: bytes(&sampled.value)?,
            headers: of_value.into_iter().chain(of_key).collect(),
        })
    };
    sample
        .records
        .iter()
        .take(Sample::RECORDS_MAX)
        .map(record)
        .collect()
}

/// Proposes the settings and columns of a topic's table, from a sample of its records.
///
/// # Errors
/// The schema registry does not answer, or another topic has a table of the same name.
pub fn propose<'a>(
    archiver: &'a Archiver,
    topic: &'a str,
    records: Vec<Record>,
    purpose: Purpose,
) -> LocalBoxFuture<'a, Result<TableProposal, TableError>> {
    Box::pin(async move {
        let sides = match purpose {
            Purpose::History => &Side::OF_RECORDS[..],
            Purpose::Current => &Side::ALL,
        };
        let names = TopicName::new(topic)
            .map(|topic| Vec::from_iter(sides.iter().map(|side| side.table_name(&topic))));
        let mut others = served_tables(archiver)
            .into_iter()
            .filter(|table| table.topic.as_str() != topic);
        let is_taken = |table: &ServedTable| {
            names
                .iter()
                .flatten()
                .any(|name| *name == table.side.table_name(&table.topic))
        };
        if let Some(other) = others.find(is_taken) {
            return Err(TableError::NameTaken(other.topic));
        }
        let has_registry = archiver.registry.is_configured() || archiver.registry.has_glue();
        let count = records.len() as u64;
        let proposed = schemas::convert(archiver, topic, move |lookup| {
            Proposal::of(&records, purpose, has_registry.then_some(lookup))
        });
        let Ok(proposal) = proposed.await?;
        let own = SETTINGS
            .into_iter()
            .chain((purpose == Purpose::Current).then_some(CURRENT_FLUSH))
            .map(|(name, value)| (name, value.to_owned()));
        let settings: BTreeMap<_, _> = own
            .chain(proposal.settings)
            .map(|(name, value)| (name.to_owned(), value))
            .collect();
        Ok(TableProposal {
            settings,
            columns: proposal
                .columns
                .into_iter()
                .map(|(name, kind)| ProposedColumn { name, kind })
                .collect(),
            records: count,
            errors: proposal.errors,
            note: proposal.note.map(str::to_owned),
            changes: Vec::new(),
        })
    })
}

/// Proposes a JSON Schema that extends the given one, so that the records fit it.
///
/// # Errors
/// The schema cannot be extended.
pub fn evolve(
    archiver: &Archiver,
    schema: String,
    records: Vec<Record>,
) -> LocalBoxFuture<'_, Result<TableProposal, TableError>> {
    Box::pin(async move {
        let count = records.len() as u64;
        let threads = archiver.blocking_threads();
        let evolving = threads.run(move || Evolution::of(&schema, &records));
        let Evolution { schema, changes } = evolving.await.map_err(TableError::NoEvolution)?;
        Ok(TableProposal {
            settings: [("klamm.table.value.schema".to_owned(), schema)].into(),
            records: count,
            changes,
            ..TableProposal::default()
        })
    })
}

//! `klamm table create`: reads recent records, has a broker propose a table for them, and switches it on.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use klamm_admin_api::table::{ProposedColumn, Sample, SampledRecord, TableProposal};
use rdkafka::error::KafkaError;
use rdkafka::message::{BorrowedMessage, Headers as _, Message as _};
use serde_json::json;

use crate::admin::{Admin, BrokerResponse};
use crate::clock::Deadline;
use crate::cluster::Cluster;
use crate::config::{self, Resource};
use crate::connection::{duration, pair};
use crate::consume::{self, is_lasting};
use crate::error::CliError;
use crate::native::settings::{Change, alter, validate};
use crate::output::{Printer, TypedColumn, cell, note};
use crate::position::Position;

/// `klamm table create`.
#[derive(Debug, Args)]
pub(super) struct Create {
    /// The topic; it is archived from now on
    topic: String,
    /// Register the table in glue:DATABASE, for Athena, or in rest:NAMESPACE
    #[arg(long, value_name = "CATALOGUE")]
    catalog: Option<String>,
    /// The longest time until a record is a row, such as 5s [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    flush: Option<Duration>,
    /// A setting of the topic in the place of the proposed one; repeatable
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = pair)]
    config: Vec<(String, String)>,
    /// Only show the columns, and check the settings
    #[arg(long)]
    dry_run: bool,
}

const ENABLE: &str = "klamm.table.enable";

const COLUMNS: &[TypedColumn<ProposedColumn>] = &[
    ("COLUMN", |column| cell(&column.name)),
    ("TYPE", |column| cell(&column.kind)),
];

impl Create {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        if self.config.iter().any(|(name, _)| name == ENABLE) {
            return Err(CliError::Usage(format!("-c cannot change {ENABLE}")));
        }
        let cluster = Cluster::connect(&admin.options.connection())?;
        let (topic, resource) = (&self.topic, Resource::Topic(self.topic.clone()));
        let sample = json!(sample(&cluster, topic)?).to_string();
        let is_enabled = |setting: &rdkafka::admin::ConfigEntry| {
            setting.name == ENABLE && setting.value.as_deref() == Some("true")
        };
        if config::entries(&cluster, &resource)?.iter().any(is_enabled) {
            return Err(CliError::Refused {
                what: format!("topic {topic} has a table"),
                why: "`klamm table ddl` says how to query it, and `klamm config set` changes it"
                    .to_owned(),
            });
        }
        let answer = admin.post_to_any(&format!("/table-proposals/{topic}"), &sample)?;
        let mut proposal = BrokerResponse::<TableProposal>::parse(&answer)?.into_fields();
        let flush = self.flush.map(|time| {
            (
                "klamm.table.flush.ms".to_owned(),
                time.as_millis().to_string(),
            )
        });
        let catalog = self
            .catalog
            .clone()
            .map(|name| ("klamm.table.catalog".to_owned(), name));
        proposal
            .settings
            .extend(flush.into_iter().chain(catalog).chain(self.config.clone()));
        let set = |(key, value): (&String, &String)| Change::Set {
            key: key.clone(),
            value: value.clone(),
        };
        let changes: Vec<_> = proposal.settings.iter().map(set).collect();
        match self.dry_run {
            true => validate(&cluster, &resource, &changes)?,
            false => alter(&cluster, &resource, &changes)?,
        }
        self.show(admin, &proposal)
    }

    fn show(&self, admin: &Admin, proposal: &TableProposal) -> Result<(), CliError> {
        let (topic, mut printer) = (&self.topic, Printer::new(admin.options.output));
        if printer.is_json() {
            return printer.say(&json!(proposal), "");
        }
        proposal.note.iter().for_each(|text| note(text));
        if proposal.errors > 0 {
            note(&format!(
                "{} of the {} records do not fit, and go to the table of errors",
                proposal.errors, proposal.records
            ));
        }
        let mut text = String::new();
        if self
            .config
            .iter()
            .all(|(name, _)| !name.starts_with("klamm.table.value."))
        {
            printer.title(&format!(
                "Columns for the last {} records, besides dt and those that begin with kafka_:",
                proposal.records
            ))?;
            printer.table(COLUMNS, &proposal.columns)?;
            text += "\n";
        }
        for (name, value) in proposal
            .settings
            .iter()
            .filter(|(_, value)| !value.is_empty())
        {
            text += &format!("{name}={}\n", crate::output::printable(value));
        }
        let engine = match &self.catalog {
            Some(catalog) if catalog.starts_with("glue:") => "athena",
            _ => "duckdb",
        };
        let condition = match self.catalog {
            Some(_) => " if the catalogue accepts it",
            None => "",
        };
        text += &match self.dry_run {
            true => "\nNothing has changed.\n".to_owned(),
            false => format!(
                "\n{topic} has a table, and its first rows are there in a few seconds{condition}.\n  \
                 klamm table ddl {topic} --engine {engine}    says how to query it; also for trino and spark\n  \
                 klamm tier status {topic}    shows its rows, and what is in their way\n"
            ),
        };
        printer.raw(text.as_bytes())?;
        printer.flush()
    }
}

/// The last records of each partition, as many as one request takes.
fn sample(cluster: &Cluster, topic: &str) -> Result<Sample, CliError> {
    let mut unread: BTreeSet<_> = Cluster::partitions(cluster.topic(topic)?)
        .into_iter()
        .collect();
    let each = Sample::RECORDS_MAX.div_ceil(unread.len().max(1));
    let partitions: Vec<_> = unread.iter().copied().collect();
    let consumer = consume::reader(
        cluster,
        topic,
        &partitions,
        &Position::BeforeEnd(each as i64),
    )?;
    let (mut sample, mut bytes) = (Sample::default(), 0);
    let deadline = Deadline::after(cluster.timeout());
    while !unread.is_empty() && sample.records.len() < Sample::RECORDS_MAX {
        match consumer.poll(cluster.timeout()) {
            Some(Ok(message)) => {
                let record = sampled(&message);
                let size = json!(record).to_string().len() + 1;
                if bytes + size < Sample::BYTES_MAX - 100 {
                    bytes += size;
                    sample.records.push(record);
                } else if !sample.records.is_empty() {
                    break;
                }
            }
            Some(Err(KafkaError::PartitionEOF(partition))) => {
                unread.remove(&partition);
            }
            Some(Err(error)) if is_lasting(&error) => {
                return Err(cluster.failed(format!("topic {topic}"), &error));
            }
            // librdkafka also reports what it overcomes, such as a group that it may not use.
            Some(Err(_)) if !deadline.has_passed() => {}
            Some(Err(_)) | None if !sample.records.is_empty() => break,
            Some(Err(_)) | None => {
                let (what, seconds) = (format!("records of {topic}"), cluster.timeout().as_secs());
                return Err(CliError::TimedOut { what, seconds });
            }
        }
    }
    Ok(sample)
}

fn sampled(message: &BorrowedMessage<'_>) -> SampledRecord {
    let encode = |bytes: Option<&[u8]>| bytes.map(|bytes| BASE64_STANDARD.encode(bytes));
    let headers = message
        .headers()
        .into_iter()
        .flat_map(|headers| headers.iter());
    let schema_id = headers
        .filter(|header| header.key == SampledRecord::SCHEMA_HEADER)
        .last();
    SampledRecord {
        key: encode(message.key()),
        value: encode(message.payload()),
        schema_id: encode(schema_id.and_then(|header| header.value)),
    }
}

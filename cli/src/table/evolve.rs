//! `klamm table evolve`: extends the JSON Schema of a table, so that recent records fit its columns again.

use clap::Args;
use klamm_admin_api::table::{Sample, TableProposal};
use klamm_model::wording::counted;
use serde_json::json;

use super::sample;
use crate::admin::Admin;
use crate::cluster::Cluster;
use crate::config::{self, Resource};
use crate::error::CliError;
use crate::native::settings::{Change, alter};
use crate::output::{Printer, printable};

/// `klamm table evolve`.
#[derive(Debug, Args)]
pub(super) struct Evolve {
    /// The topic
    topic: String,
    /// Set the proposed schema, instead of only showing the changes
    #[arg(long)]
    apply: bool,
}

const SCHEMA: &str = "klamm.table.value.schema";

impl Evolve {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        let cluster = Cluster::connect(&admin.options.connection())?;
        let topic = &self.topic;
        let resource = Resource::Topic(topic.clone());
        let settings = config::entries(&cluster, &resource)?;
        let value_of = |name: &str| {
            settings
                .iter()
                .find(|setting| setting.name == name)?
                .value
                .as_deref()
        };
        let uses_schema = value_of("klamm.table.value.format") == Some("json-schema");
        let Some(schema) = value_of(SCHEMA).filter(|schema| uses_schema && !schema.is_empty())
        else {
            return Err(CliError::Refused {
                what: format!("topic {topic} has no table with a {SCHEMA}"),
                why: "only such a schema needs this command; the columns of other formats follow the records' own schemas".to_owned(),
            });
        };
        let sample = Sample {
            schema: Some(schema.to_owned()),
            ..sample::read(&cluster, topic)?
        };
        let proposal = sample::propose(admin, topic, sample)?;
        if let Some(schema) = proposal
            .settings
            .get(SCHEMA)
            .filter(|_| self.apply && !proposal.changes.is_empty())
        {
            alter(
                &cluster,
                &resource,
                &[Change::Set {
                    key: SCHEMA.to_owned(),
                    value: schema.clone(),
                }],
            )?;
        }
        let is_iceberg = value_of("klamm.table.format") == Some("iceberg");
        let mut printer = Printer::new(admin.options.output);
        if printer.is_json() {
            return printer.say(&json!(proposal), "");
        }
        printer.raw(self.describe(&proposal, is_iceberg).as_bytes())?;
        printer.flush()
    }

    fn describe(&self, proposal: &TableProposal, is_iceberg: bool) -> String {
        let topic = &self.topic;
        let records = counted(proposal.records, "record");
        if proposal.changes.is_empty() {
            return format!("The last {records} of {topic} need no other schema.\n");
        }
        let mut text = format!("Changes of the schema, for the last {records} of {topic}:\n");
        for change in &proposal.changes {
            text += &format!("  {}\n", printable(change));
        }
        text + &match (self.apply, is_iceberg) {
            (false, _) => format!(
                "\nNothing has changed. `klamm table evolve {topic} --apply` sets this schema.\n"
            ),
            (true, false) => {
                "\nNew rows have this schema. A field with another type gets a second column.\n"
                    .to_owned()
            }
            (true, true) => format!(
                "\nNew rows have this schema. A field with another type gets a second column.\n  \
                 klamm table rebuild {topic}    converts the earlier rows, and gives that column the field's name\n"
            ),
        }
    }
}

//! `klamm table create`: reads recent records, has a broker propose a table for them, and switches it on.

use std::time::Duration;

use clap::Args;
use klamm_admin_api::table::{ProposedColumn, Sample, TableProposal};
use klamm_model::wording::counted;
use serde_json::json;

use super::sample;
use crate::admin::Admin;
use crate::cluster::Cluster;
use crate::config::{self, Resource};
use crate::connection::{duration, pair};
use crate::error::CliError;
use crate::native::settings::{Change, alter, validate};
use crate::output::{Printer, TypedColumn, agreeing, cell, note};

/// `klamm table create`.
#[derive(Debug, Args)]
pub(super) struct Create {
    /// The topic. Creating a table also enables its archive
    topic: String,
    /// Register the table in glue:DATABASE, for Athena, or in rest:NAMESPACE
    #[arg(long, value_name = "CATALOGUE")]
    catalog: Option<String>,
    /// Also keep a table with the latest row of each key, such as the rows of a database table that Debezium streams
    #[arg(long)]
    current: bool,
    /// The longest time until a record appears in the table, such as 5s [default: 1m, or 5s with --current]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    flush: Option<Duration>,
    /// Override a proposed topic setting; repeatable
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
        let topic = &self.topic;
        let resource = Resource::Topic(self.topic.clone());
        let sample = Sample {
            current: self.current,
            ..sample::read(&cluster, topic)?
        };
        if has_table(&cluster, &resource)? {
            return Err(CliError::Refused {
                what: format!("topic {topic} has a table"),
                why: match self.current {
                    true => format!(
                        "`klamm config set topic {topic} klamm.table.current.enable=true` adds a current table"
                    ),
                    false => {
                        "`klamm table ddl` says how to query it, and `klamm config set` changes it"
                            .to_owned()
                    }
                },
            });
        }
        let mut proposal = sample::propose(admin, topic, sample)?;
        self.override_settings(&mut proposal);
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

    /// Applies the options to the proposed settings. `--config` comes last, so it wins.
    fn override_settings(&self, proposal: &mut TableProposal) {
        let settings = &mut proposal.settings;
        if let Some(flush) = self.flush {
            settings.insert(
                "klamm.table.flush.ms".to_owned(),
                flush.as_millis().to_string(),
            );
        }
        if let Some(catalog) = &self.catalog {
            settings.insert("klamm.table.catalog".to_owned(), catalog.clone());
        }
        settings.extend(self.config.clone());
    }

    fn show(&self, admin: &Admin, proposal: &TableProposal) -> Result<(), CliError> {
        let mut printer = Printer::new(admin.options.output);
        if printer.is_json() {
            return printer.say(&json!(proposal), "");
        }
        proposal.note.iter().for_each(|text| note(text));
        if proposal.errors > 0 {
            note(&format!(
                "{} of the {} {} to the table of errors",
                proposal.errors,
                counted(proposal.records, "record"),
                agreeing(
                    proposal.errors,
                    "does not fit, and goes",
                    "do not fit, and go"
                )
            ));
        }
        let mut text = String::new();
        // The proposed columns may not apply if the user has changed how values are read.
        if self
            .config
            .iter()
            .all(|(name, _)| !name.starts_with("klamm.table.value."))
        {
            printer.title(&format!(
                "Columns for the last {}, besides dt and those that begin with kafka_:",
                counted(proposal.records, "record")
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
        text += &self.next_steps();
        printer.raw(text.as_bytes())?;
        printer.flush()
    }

    fn next_steps(&self) -> String {
        let topic = &self.topic;
        let engine = match &self.catalog {
            Some(catalog) if catalog.starts_with("glue:") => "athena",
            _ => "duckdb",
        };
        let condition = match self.catalog {
            Some(_) => " if the catalogue accepts it",
            None => "",
        };
        let table = if self.current { " --current" } else { "" };
        match self.dry_run {
            true => "\nNothing has changed.\n".to_owned(),
            false => format!(
                "\n{topic} has a table, and its first rows are there in a few seconds{condition}.\n  \
                 klamm table ddl {topic}{table} --engine {engine}    says how to query it; also for trino and spark\n  \
                 klamm archive status {topic}    shows its rows, and what is in their way\n"
            ),
        }
    }
}

fn has_table(cluster: &Cluster, topic: &Resource) -> Result<bool, CliError> {
    let settings = config::entries(cluster, topic)?;
    Ok(settings
        .iter()
        .any(|setting| setting.name == ENABLE && setting.value.as_deref() == Some("true")))
}

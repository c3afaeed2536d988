//! `klamm table`: creates the tables of topics, and defines them in query engines.

mod create;
mod evolve;
mod rebuild;
mod sample;

use std::io::IsTerminal as _;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use klamm_admin_api::job::{PartitionResult, Redrive};
use serde_json::json;

use crate::admin::{Admin, percent_encoded};
use crate::error::CliError;
use crate::files;
use crate::output::{Printer, TypedColumn, cell, note};

/// See [`BinaryHooks`](crate::BinaryHooks).
type FirehoseImport = fn(&str, Option<&str>) -> Result<String, String>;

/// `klamm table`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Table {
    #[command(flatten)]
    admin: Admin,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm table create orders\n  \
    klamm table create orders --catalog glue:telemetry\n  \
    klamm table create shop.public.orders --current\n  \
    klamm table ddl orders --engine athena\n  \
    klamm table ddl orders --engine duckdb --errors\n  \
    klamm table evolve orders\n  \
    klamm table rebuild orders --from 2026-12-01 --dry-run\n  \
    klamm table redrive orders\n  \
    aws firehose describe-delivery-stream --delivery-stream-name orders > stream.json\n  \
    klamm table from-firehose stream.json > orders.properties\n  \
    klamm topic create orders --config-file orders.properties\n\n\
    `redrive` needs -b or all ports in --admin, because each broker handles the partitions it leads.";

#[derive(Debug, Subcommand)]
enum Action {
    /// Gives a topic an Iceberg table, with columns for the fields of its recent records.
    Create(create::Create),
    /// Prints the definition of a topic's table for a query engine.
    Ddl {
        /// The topic
        topic: String,
        /// The query engine; the output is an SQL statement, a view, or a template resource
        #[arg(short, long, value_enum)]
        engine: Engine,
        /// Define the table of records that could not be converted to rows
        #[arg(long)]
        errors: bool,
        /// Define the current table, which has the latest row of each key
        #[arg(long, conflicts_with_all = ["errors", "latest"])]
        current: bool,
        /// Also define a view with the latest row of each key, without deleted keys
        #[arg(long, conflicts_with = "errors")]
        latest: bool,
    },
    /// Proposes new fields and wider types for a table of JSON values, from the topic's recent records.
    Evolve(evolve::Evolve),
    /// Registers a topic's Iceberg tables in the catalogue that klamm.table.catalog names. Use it after they were
    /// dropped there, or to move them from another catalogue.
    Register {
        /// The topic
        topic: String,
    },
    /// Rebuilds the rows of an Iceberg table from the archive, with the current settings. Queries keep working.
    Rebuild(rebuild::Rebuild),
    /// Prints the IAM policy with which brokers register tables in Glue. Needs no broker.
    Policy {
        /// The database in Glue
        database: String,
    },
    /// Retries records that could not be converted to rows, after the cause was fixed.
    Redrive {
        /// The topic
        topic: String,
    },
    /// Prints topic settings that replace a Firehose stream. Needs no broker.
    FromFirehose {
        /// The output of `aws firehose describe-delivery-stream`, or - for standard input
        file: PathBuf,
        /// The output of `aws glue get-table` for the table that defines the stream's columns
        #[arg(long, value_name = "FILE")]
        glue_table: Option<PathBuf>,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Engine {
    Athena,
    Cloudformation,
    Duckdb,
    Glue,
    Spark,
    Trino,
}

const COLUMNS: &[TypedColumn<PartitionResult<Redrive>>] = &[
    ("PARTITION", |row| cell(row.partition)),
    ("ARE ROWS NOW", |row| cell(row.result.redriven)),
    ("STILL ERRORS", |row| cell(row.result.left)),
];

/// Retries the records on each broker, which handles the partitions that it leads.
fn redrive(admin: &Admin, topic: &str) -> Result<(), CliError> {
    admin.run_on_leaders::<Redrive>("/tables/redriving", topic, |rows| {
        let none = "these brokers lead no partition that has a table";
        Printer::new(admin.options.output).rows(COLUMNS, &rows, none)
    })
}

/// The permissions for one database. Brokers never delete a table.
fn glue_policy(database: &str) -> String {
    let resources = [
        "catalog".to_owned(),
        format!("database/{database}"),
        format!("table/{database}/*"),
    ];
    let statement = json!({
        "Effect": "Allow",
        "Action": ["glue:GetTable", "glue:CreateTable", "glue:UpdateTable"],
        "Resource": resources.map(|resource| format!("arn:aws:glue:*:*:{resource}")),
    });
    format!(
        "{:#}\n",
        json!({"Version": "2012-10-17", "Statement": [statement]})
    )
}

/// Repeats the warnings on standard error if standard output is redirected. They are comments among the settings,
/// and would go unnoticed in a file.
fn repeat_warnings(settings: &str) {
    if !std::io::stdout().is_terminal() {
        let warnings = settings.lines().filter_map(|line| line.strip_prefix("# "));
        warnings.for_each(note);
    }
}

impl Engine {
    fn name(self) -> &'static str {
        match self {
            Self::Athena => "athena",
            Self::Cloudformation => "cloudformation",
            Self::Duckdb => "duckdb",
            Self::Glue => "glue",
            Self::Spark => "spark",
            Self::Trino => "trino",
        }
    }
}

impl Table {
    pub(crate) fn run(self, import_firehose: FirehoseImport) -> Result<(), CliError> {
        let text = match self.action {
            Action::Create(create) => return create.run(&self.admin),
            Action::Evolve(evolve) => return evolve.run(&self.admin),
            Action::Rebuild(rebuild) => return rebuild.run(&self.admin),
            Action::Register { topic } => self.admin.post_to_any(
                &format!("/iceberg/registration?topic={}", percent_encoded(&topic)),
                "",
            )?,
            Action::Policy { database } => glue_policy(&database),
            Action::Redrive { topic } => return redrive(&self.admin, &topic),
            Action::Ddl {
                topic,
                engine,
                errors,
                current,
                latest,
            } => {
                let engine = engine.name();
                let path = format!(
                    "/tables/{topic}?engine={engine}&errors={errors}&latest={latest}&current={current}"
                );
                self.admin.get(&path)?
            }
            Action::FromFirehose { file, glue_table } => {
                let table = glue_table.as_deref().map(files::read_text).transpose()?;
                let settings = import_firehose(&files::read_text(&file)?, table.as_deref());
                let settings = settings.map_err(|why| CliError::Refused {
                    what: file.display().to_string(),
                    why,
                })?;
                repeat_warnings(&settings);
                settings
            }
        };
        let mut printer = Printer::new(self.admin.options.output);
        printer.raw(text.as_bytes())?;
        printer.flush()
    }
}

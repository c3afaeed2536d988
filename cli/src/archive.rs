//! `klamm archive`: checks archives for damage.

use clap::{Args, Subcommand};
use klamm_admin_api::job::{PartitionResult, Verification};

use crate::admin::{Admin, BrokerResponse};
use crate::error::CliError;
use crate::output::{Printer, TypedColumn, cell, note};

/// `klamm archive`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Archive {
    #[command(flatten)]
    admin: Admin,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm archive verify orders\n  \
    klamm archive verify orders -b broker1:9092\n\n\
    Each broker checks the partitions that it leads: use -b, or name all ports in --admin. This\n\
    reads the whole archive of the topic from the object store.";

#[derive(Debug, Subcommand)]
enum Action {
    /// Reads the whole archive of a topic and its table, and reports damaged or missing objects.
    Verify {
        /// The topic
        topic: String,
    },
}

type Row = PartitionResult<Verification>;

const COLUMNS: &[TypedColumn<Row>] = &[
    ("PARTITION", |it| cell(it.partition)),
    ("FROM", |it| cell(it.result.start)),
    ("TO", |it| cell(it.result.end)),
    ("BYTES", |it| cell(it.result.bytes)),
    ("TABLE", |it| cell(&it.result.table)),
    ("DAMAGES", |it| cell(it.result.damages.len())),
];

impl Archive {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let Action::Verify { topic } = &self.action;
        let report = |rows| self.report(topic, rows);
        self.admin
            .run_on_leaders("/archive/verification", topic, report)
    }

    fn report(&self, topic: &str, mut rows: Vec<BrokerResponse<Row>>) -> Result<(), CliError> {
        let total: usize = rows.iter().map(|row| row.result.damages.len()).sum();
        for row in &mut rows {
            row.json["count"] = row.result.damages.len().into();
            for damage in &row.result.damages {
                note(&format!("{topic}-{}: {damage}", row.partition));
            }
        }
        let mut printer = Printer::new(self.admin.options.output);
        printer.rows(
            COLUMNS,
            &rows,
            "these brokers lead no partition of the topic",
        )?;
        match total {
            0 => Ok(()),
            total => Err(CliError::Refused {
                what: format!("the archive of {topic} is damaged"),
                why: format!("{total} problems found"),
            }),
        }
    }
}

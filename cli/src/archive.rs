//! `klamm archive`: checks archives for damage.

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::admin::Admin;
use crate::error::CliError;
use crate::output::{Column, Printer, note};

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

const COLUMNS: &[Column] = &[
    ("PARTITION", "partition"),
    ("FROM", "start"),
    ("TO", "end"),
    ("BYTES", "bytes"),
    ("TABLE", "table"),
    ("DAMAGES", "count"),
];

impl Archive {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let Action::Verify { topic } = &self.action;
        let report = |rows| self.report(topic, rows);
        self.admin
            .run_on_leaders("/archive/verification", topic, report)
    }

    fn report(&self, topic: &str, mut rows: Vec<Value>) -> Result<(), CliError> {
        let damages = |row: &Value| row["damages"].as_array().map_or(0, Vec::len);
        let total: usize = rows.iter().map(damages).sum();
        for row in &mut rows {
            row["count"] = json!(damages(row));
            for damage in row["damages"].as_array().into_iter().flatten() {
                note(&format!(
                    "{topic}-{}: {}",
                    row["partition"],
                    damage.as_str().unwrap_or_default()
                ));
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

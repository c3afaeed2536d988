//! `klamm table rebuild`: previews a rebuild, asks for confirmation, and has a broker carry it out.

use std::io::{IsTerminal as _, stdin};

use clap::Args;
use klamm_admin_api::job::{PartitionResult, RebuildReport, RebuildRequest, RebuiltRows, RowRange};
use klamm_model::wording::counted;
use serde_json::json;

use crate::admin::{Admin, BrokerResponse};
use crate::error::CliError;
use crate::output::{Printer, TypedColumn, cell, confirm, note};

const PATH: &str = "/iceberg/rebuild";

/// `klamm table rebuild`.
#[derive(Debug, Args)]
pub(super) struct Rebuild {
    /// The topic
    topic: String,
    /// The first day, such as 2026-12-01 [default: the first of the table]
    #[arg(long, value_name = "DAY")]
    from: Option<String>,
    /// The last day [default: the last of the table]
    #[arg(long, value_name = "DAY")]
    to: Option<String>,
    /// Give up rows that cannot be read, or that a rollback has removed. Only rows whose records are in the archive
    /// are restored
    #[arg(long)]
    accept_loss: bool,
    /// Only show what would change
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

const COLUMNS: &[TypedColumn<PartitionResult<RebuiltRows>>] = &[
    ("PARTITION", |row| cell(row.partition)),
    ("REBUILT", |row| cell(row.result.rebuilt)),
    ("DELETED OR MISSING, RETURN", |row| {
        cell(describe_rows(&row.result.returning))
    }),
    ("NOT IN THE ARCHIVE, STAY", |row| {
        cell(describe_rows(&row.result.not_in_archive))
    }),
    ("BECOME ERRORS", |row| {
        cell(describe_rows(&row.result.becoming_errors))
    }),
];

fn describe_rows(rows: &RowRange) -> String {
    match rows.first_offset.zip(rows.last_offset) {
        Some((first, last)) => format!("{} (offsets {first} to {last})", rows.count),
        None => rows.count.to_string(),
    }
}

impl Rebuild {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        let mut printer = Printer::new(admin.options.output);
        // A script expects one line for each partition, so it gets the result instead of the preview.
        let prints_result = printer.is_json() && self.yes;
        let dry_run = RebuildRequest {
            dry_run: true,
            ..self.request()
        };
        let preview = run_job(admin, &dry_run)?;
        if !prints_result {
            printer.rows(COLUMNS, &preview.partitions, "")?;
            printer.flush()?;
        }
        preview
            .notes
            .iter()
            .chain(&preview.losses)
            .for_each(|text| note(text));
        if self.dry_run {
            return Ok(());
        }
        if !preview.losses.is_empty() && !self.accept_loss {
            return Err(nothing_rebuilt("restore these rows, or add --accept-loss"));
        }
        if !self.yes {
            self.confirm()?;
        }

        let report = run_job(admin, &self.request())?;
        if prints_result {
            printer.rows(COLUMNS, &report.partitions, "")?;
        }
        let count: u64 = report.partitions.iter().map(|row| row.result.rebuilt).sum();
        note(&format!(
            "rebuilt {} of {}",
            counted(count, "record"),
            self.topic
        ));
        printer.flush()
    }

    fn request(&self) -> RebuildRequest {
        RebuildRequest {
            topic: self.topic.clone(),
            from: self.from.clone(),
            to: self.to.clone(),
            dry_run: self.dry_run,
            accept_loss: self.accept_loss,
        }
    }

    fn confirm(&self) -> Result<(), CliError> {
        if !stdin().is_terminal() {
            return Err(nothing_rebuilt(
                "add --yes, because there is no terminal to ask",
            ));
        }
        let question = "Type the name of the topic to rebuild its table";
        match confirm(question, &self.topic)? {
            true => Ok(()),
            false => Err(nothing_rebuilt("that is another name")),
        }
    }
}

fn run_job(admin: &Admin, request: &RebuildRequest) -> Result<RebuildReport, CliError> {
    let report = admin.run_job_on_any(PATH, &json!(request).to_string())?;
    BrokerResponse::from_json(report).map(BrokerResponse::into_fields)
}

fn nothing_rebuilt(reason: &str) -> CliError {
    CliError::Usage(format!("nothing was rebuilt: {reason}"))
}

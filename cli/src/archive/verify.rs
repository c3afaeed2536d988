//! `klamm archive verify`: checks archives for damage.

use klamm_admin_api::job::{PartitionResult, Verification};
use klamm_model::wording::counted;

use crate::admin::{Admin, BrokerResponse};
use crate::error::CliError;
use crate::output::{Printer, TypedColumn, cell, note};

type Row = PartitionResult<Verification>;

const COLUMNS: &[TypedColumn<Row>] = &[
    ("PARTITION", |row| cell(row.partition)),
    ("FROM", |row| cell(row.result.start)),
    ("TO", |row| cell(row.result.end)),
    ("BYTES", |row| cell(row.result.bytes)),
    ("TABLE", |row| cell(&row.result.table)),
    ("DAMAGES", |row| cell(row.result.damages.len())),
];

pub(super) fn run(admin: &Admin, topic: &str) -> Result<(), CliError> {
    admin.run_on_leaders("/archive/verification", topic, |rows| {
        report(admin, topic, rows)
    })
}

fn report(admin: &Admin, topic: &str, mut rows: Vec<BrokerResponse<Row>>) -> Result<(), CliError> {
    let total: usize = rows.iter().map(|row| row.result.damages.len()).sum();
    for row in &mut rows {
        row.json["count"] = row.result.damages.len().into();
        for damage in &row.result.damages {
            note(&format!("{topic}-{}: {damage}", row.partition));
        }
    }
    let mut printer = Printer::new(admin.options.output);
    printer.rows(
        COLUMNS,
        &rows,
        "these brokers lead no partition of the topic",
    )?;
    match total {
        0 => Ok(()),
        total => Err(CliError::Refused {
            what: format!("the archive of {topic} is damaged"),
            why: format!("{} found", counted(total, "problem")),
        }),
    }
}

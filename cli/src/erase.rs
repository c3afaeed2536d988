//! `klamm erase`: erases records from the disks, the archive and the tables of a topic.

mod offsets;

use std::collections::BTreeSet;
use std::io::{IsTerminal as _, stdin};
use std::path::PathBuf;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::{ArgGroup, Args};
use klamm_admin_api::job::{Erasure, ErasureRequest, ErasureStep, FoundRecords, PartitionResult};
use serde_json::json;

use crate::admin::{Admin, BrokerResponse};
use crate::error::{CliError, PARTLY};
use crate::files;
use crate::output::{Output, Printer, TypedColumn, ask, cell, note};

const PATH: &str = "/archive/erasure";

/// `klamm erase`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group(ArgGroup::new("records").required(true).multiple(true)))]
pub struct Erase {
    /// The topic, which has to be archived
    topic: String,
    /// Erase all records with this key; repeatable
    #[arg(long, group = "records", value_name = "TEXT")]
    key: Vec<String>,
    /// The same for a key that is not text
    #[arg(long, group = "records", value_name = "BASE64", value_parser = base64)]
    key_base64: Vec<String>,
    /// Erase the records in a CSV file of partitions and offsets, or - for standard input
    #[arg(long, group = "records", value_name = "FILE")]
    offsets: Option<PathBuf>,
    /// Erase from the tables of a deleted topic with this id; only needed if its name was used again
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    deleted_id: Option<String>,
    /// Only show what would be erased
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    admin: Admin,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm erase orders --key customer-3179 -b broker1:9092\n  \
    klamm erase orders --offsets found.csv --yes -b broker1:9092\n\n\
    All brokers take part: use -b, or name all ports in --admin. A search by key reads the whole archive of the\n\
    topic three times. The exit code is 0 only if none of the records is left. If it fails, run it again.";

type Row = PartitionResult<FoundRecords>;

const COLUMNS: &[TypedColumn<Row>] = &[
    ("PARTITION", |row| cell(row.partition)),
    ("RECORDS", |row| cell(row.result.records)),
    ("IN OBJECTS", |row| cell(row.result.objects)),
    ("ROWS", |row| cell(row.result.rows)),
    ("IN FILES", |row| cell(row.result.files)),
    ("FIRST OFFSET", |row| cell(row.result.first_offset)),
    ("LAST OFFSET", |row| cell(row.result.last_offset)),
];

fn base64(text: &str) -> Result<String, String> {
    BASE64_STANDARD
        .decode(text)
        .map(|_| text.to_owned())
        .map_err(|_| "this is not Base64".to_owned())
}

impl Erase {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let mut request = self.request()?;
        let mut printer = Printer::new(self.admin.options.output);
        if !self.admin.covers_cluster() {
            self.admin.get("/cluster/brokers")?;
            let reason = "nothing was erased: all brokers have to run and take part, because each may have a copy";
            return Err(CliError::rejected(PARTLY, reason.to_owned()));
        }
        let found = self.step(&mut request, ErasureStep::Find)?;
        if self.dry_run || found.partitions.is_empty() {
            printer.rows(
                COLUMNS,
                &found.partitions,
                &format!("{} has no such records", self.topic),
            )?;
            if !self.dry_run {
                printer.flush()?;
                // An earlier run may have ended before the step that empties the caches.
                return conclude(self.step(&mut request, ErasureStep::Check)?);
            }
            found
                .remains
                .iter()
                .collect::<BTreeSet<_>>()
                .into_iter()
                .for_each(|text| note(text));
            return Ok(());
        }
        if !self.yes {
            printer.rows(COLUMNS, &found.partitions, "")?;
            printer.flush()?;
            self.confirm()?;
        }
        request.found = last_offsets(&found);
        self.step(&mut request, ErasureStep::Roll)?;
        let erased = self.step(&mut request, ErasureStep::Erase)?;
        if self.admin.options.output != Output::Json {
            printer.title("Erased:")?;
        }
        printer.rows(COLUMNS, &erased.partitions, "nothing")?;
        printer.flush()?;
        request.found = last_offsets(&erased);
        let mut left = self.step(&mut request, ErasureStep::Check)?;
        left.remains.extend(erased.remains);
        conclude(left)?;
        note(
            "checked: the disks, the archive and the tables no longer have them; brokers remove deleted segments after file.delete.delay.ms",
        );
        note(
            "not checked: other topics (replays, dead letters), exports, consumers, and copies of the bucket or the disks",
        );
        Ok(())
    }

    fn request(&self) -> Result<ErasureRequest, CliError> {
        let read = |file: &PathBuf| {
            offsets::parse(&files::read_text(file)?).map_err(|why| CliError::Refused {
                what: file.display().to_string(),
                why,
            })
        };
        let keys = self.key.iter().map(|key| BASE64_STANDARD.encode(key));
        Ok(ErasureRequest {
            topic: self.topic.clone(),
            deleted_id: self.deleted_id.clone(),
            keys: keys.chain(self.key_base64.clone()).collect(),
            offsets: self
                .offsets
                .as_ref()
                .map(read)
                .transpose()?
                .unwrap_or_default(),
            ..ErasureRequest::default()
        })
    }

    /// Takes a step on all brokers. The result has only the partitions with records.
    fn step(&self, request: &mut ErasureRequest, step: ErasureStep) -> Result<Erasure, CliError> {
        request.step = step.clone();
        let (body, mut all) = (json!(request).to_string(), Erasure::default());
        for port in self.admin.ports()? {
            let one = BrokerResponse::<Erasure>::from_json(
                self.admin.run_job(&port, PATH, PATH, &body)?,
            )?
            .into_fields();
            all.partitions.extend(one.partitions);
            all.remains.extend(one.remains);
            all.notes.extend(one.notes);
        }
        let searched: BTreeSet<_> = all.partitions.iter().map(|row| row.partition).collect();
        let count = all.partitions.first().and_then(|row| row.partitions);
        if step != ErasureStep::Roll && count != Some(searched.len()) {
            let line = format!(
                "some partitions of {} have no leader, or have changed it: run the command again",
                self.topic
            );
            return Err(CliError::rejected(PARTLY, line));
        }
        if let Some((partition, _)) = request
            .offsets
            .iter()
            .find(|partition| step == ErasureStep::Find && !searched.contains(&partition.0))
        {
            return Err(CliError::Usage(format!(
                "{} has no partition {partition}: are the columns swapped?",
                self.topic
            )));
        }
        all.partitions
            .retain(|row| row.result.records + row.result.rows > 0);
        all.partitions.sort_by_key(|row| row.partition);
        Ok(all)
    }

    fn confirm(&self) -> Result<(), CliError> {
        if !stdin().is_terminal() {
            return Err(CliError::Usage(
                "nothing was erased: add --yes, because there is no terminal to ask".to_owned(),
            ));
        }
        ask("This cannot be undone. Type the name of the topic to erase these records")?;
        let mut answer = String::new();
        stdin().read_line(&mut answer)?;
        match answer.trim() == self.topic {
            true => Ok(()),
            false => Err(CliError::Usage("nothing was erased".to_owned())),
        }
    }
}

fn last_offsets(report: &Erasure) -> Vec<(i32, i64)> {
    report
        .partitions
        .iter()
        .filter_map(|row| Some((row.partition, row.result.last_offset?)))
        .collect()
}

/// Fails if a search has found records, or cannot rule them out.
fn conclude(left: Erasure) -> Result<(), CliError> {
    left.notes
        .iter()
        .collect::<BTreeSet<_>>()
        .into_iter()
        .for_each(|text| note(text));
    let found = left.partitions.iter().map(|Row { partition, result, .. }| {
        format!("partition {partition} still has {} records and {} rows; producers may have written new ones", result.records, result.rows)
    });
    let lines: BTreeSet<_> = found
        .chain(left.remains)
        .map(|text| format!("remains: {text}"))
        .collect();
    match lines.is_empty() {
        true => Ok(()),
        false => Err(CliError::rejected(PARTLY, Vec::from_iter(lines).join("\n"))),
    }
}

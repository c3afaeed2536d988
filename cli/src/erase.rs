//! `klamm erase`: erases records from the disks, the archive and the tables of a topic.
//!
//! The command coordinates the erasure: all brokers finish one step before the next begins. Brokers do not store
//! the request, because a stored key would be another record of the person. Each step can be repeated, so the
//! remedy for a failure is to run the command again.

mod offsets;

use std::collections::BTreeSet;
use std::io::{IsTerminal as _, stdin};
use std::path::PathBuf;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::{ArgGroup, Args};
use klamm_admin_api::cluster::{Broker, Brokers};
use klamm_admin_api::job::{
    Erasure, ErasureRequest, ErasureStep, FoundRecords, PartitionResult, SearchedFiles,
};
use klamm_model::wording::counted;
use serde_json::json;

use crate::admin::{Admin, BrokerResponse};
use crate::error::{CliError, PARTLY};
use crate::files;
use crate::output::{Printer, TypedColumn, cell, confirm, note};

/// How all releases refuse a request with a field that they do not know.
const MALFORMED: &str = "the body must be a JSON object";
const PATH: &str = "/archive/erasure";

/// `klamm erase`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group(ArgGroup::new("records").required(true).multiple(true)))]
pub struct Erase {
    /// The topic, which has to be archived
    topic: String,
    /// Erase all records with this key, also if it is an integer or has a schema; repeatable
    #[arg(long, group = "records", value_name = "TEXT")]
    key: Vec<String>,
    /// Erase all records with exactly this binary key; repeatable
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
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    admin: Admin,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm erase orders --key customer-3179 -b broker1:9092\n  \
    klamm erase orders --offsets found.csv --yes -b broker1:9092\n\n\
    All brokers take part: use -b, or name all ports in --admin. A search by key reads the archived records of the\n\
    topic three times, and its table. The exit code is 0 only if none of the records is left. If it fails, run it again.";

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
        self.check_all_brokers_take_part()?;

        // 1. Find. Nothing changes yet, so the user can still cancel.
        let found = self.run_step(&mut request, ErasureStep::Find)?;
        if self.dry_run || found.partitions.is_empty() || !self.yes {
            let if_empty = format!("{} has no such records", self.topic);
            printer.rows(COLUMNS, &found.partitions, &if_empty)?;
        }
        if self.dry_run {
            note_distinct(&found.notes);
            note_distinct(&found.remains);
            return Ok(());
        }
        if found.partitions.is_empty() {
            // An earlier run may have erased the records, but ended before step 4. So that step runs anyway,
            // without a confirmation, although it can delete leftover files and expire snapshots.
            return check_nothing_remains(self.run_step(&mut request, ErasureStep::Check)?);
        }
        if !self.yes {
            self.confirm()?;
        }

        // 2. Roll. Records leave a local log only in whole segments, so all replicas have to close their active
        //    segments before a leader moves the log start offset past them. The request names the affected
        //    partitions, each with its last matching offset.
        request.found = last_offsets(&found);
        self.run_step(&mut request, ErasureStep::Roll)?;

        // 3. Erase. Each leader deletes the local log up to the end of the closed segment, and then removes the
        //    records from the archive and the tables. Records flow in this direction, so they cannot return to a
        //    place that is already erased.
        let erased = self.run_step(&mut request, ErasureStep::Erase)?;
        if !printer.is_json() {
            printer.title("Erased:")?;
        }
        printer.rows(COLUMNS, &erased.partitions, "nothing")?;

        // 4. Check, which also cleans up. All brokers search again, and empty their caches of archived objects.
        //    Until step 3 has finished everywhere, a reader could fill a cache again. One broker also purges the
        //    table's leftover files, which can expire snapshots.
        request.found = last_offsets(&erased);
        let mut checked = self.run_step(&mut request, ErasureStep::Check)?;
        checked.remains.extend(erased.remains);
        check_nothing_remains(checked)?;
        // Deleted segments are not part of the log, but their files stay on disk for `file.delete.delay.ms`.
        note(
            "checked: the disks, the archive and the tables no longer have them; brokers remove deleted segments after file.delete.delay.ms",
        );
        note(
            "not checked: other topics (replays, dead letters), exports, consumers, and copies of the bucket or the disks",
        );
        Ok(())
    }

    fn check_all_brokers_take_part(&self) -> Result<(), CliError> {
        if self.admin.covers_cluster() {
            return self.check_each_broker_has_a_port();
        }
        // `covers_cluster` hides errors such as a wrong password. Repeat its request to report them.
        self.admin.get("/cluster/brokers")?;
        let reason = "nothing was erased: all brokers have to run and take part, because each may have a copy";
        Err(CliError::rejected(PARTLY, reason.to_owned()))
    }

    /// A broker that is named twice, perhaps by two addresses, would be counted in place of a missing one.
    fn check_each_broker_has_a_port(&self) -> Result<(), CliError> {
        let mut reached = BTreeSet::new();
        for port in self.admin.ports()? {
            let body = self.admin.get_from(&port, "/cluster/brokers/self")?;
            reached.insert(BrokerResponse::<Broker>::parse(&body)?.broker);
        }
        let cluster = self.admin.query::<Brokers>("/cluster/brokers")?;
        let mut ids = cluster.brokers.iter().map(|broker| broker.broker);
        let Some(missing) = ids.find(|id| !reached.contains(id)) else {
            return Ok(());
        };
        let reason =
            format!("nothing was erased: none of the admin ports belongs to broker {missing}");
        Err(CliError::rejected(PARTLY, reason))
    }

    fn request(&self) -> Result<ErasureRequest, CliError> {
        let read = |file: &PathBuf| {
            offsets::parse(&files::read_text(file)?).map_err(|why| CliError::Refused {
                what: file.display().to_string(),
                why,
            })
        };
        Ok(ErasureRequest {
            topic: self.topic.clone(),
            deleted_id: self.deleted_id.clone(),
            keys: self.key_base64.clone(),
            key_texts: self.key.clone(),
            offsets: self
                .offsets
                .as_ref()
                .map(read)
                .transpose()?
                .unwrap_or_default(),
            ..ErasureRequest::default()
        })
    }

    /// Runs a step on each broker in turn, and merges their reports. Partitions without matches are left out.
    fn run_step(
        &self,
        request: &mut ErasureRequest,
        step: ErasureStep,
    ) -> Result<Erasure, CliError> {
        request.step = step;
        let mut merged = Erasure::default();
        for port in self.admin.ports()? {
            let run = |request: &ErasureRequest| {
                self.admin
                    .run_job(&port, PATH, PATH, &json!(request).to_string())
            };
            let report = match run(request) {
                Err(CliError::Refused { why, .. }) if why.contains(MALFORMED) => {
                    if !request.key_texts.is_empty() {
                        merged.notes.push(format!(
                            "{port} has an older version, which finds a key only as text: integers and keys with a \
                             schema need --key-base64"
                        ));
                    }
                    run(&for_older_release(request))?
                }
                report => report?,
            };
            let report = BrokerResponse::<Erasure>::from_json(report)?.into_fields();
            merged.partitions.extend(report.partitions);
            merged.remains.extend(report.remains);
            merged.notes.extend(report.notes);
            request.searched_files.add(report.searched_files.0);
        }
        // A roll searches nothing, so its reports list no partitions.
        if request.step != ErasureStep::Roll {
            check_all_partitions_searched(request, &merged.partitions)?;
        }
        merged
            .partitions
            .retain(|row| row.result.records + row.result.rows > 0);
        merged.partitions.sort_by_key(|row| row.partition);
        Ok(merged)
    }

    fn confirm(&self) -> Result<(), CliError> {
        if !stdin().is_terminal() {
            return Err(CliError::Usage(
                "nothing was erased: add --yes, because there is no terminal to ask".to_owned(),
            ));
        }
        let question = "This cannot be undone. Type the name of the topic to erase these records";
        match confirm(question, &self.topic)? {
            true => Ok(()),
            false => Err(CliError::Usage("nothing was erased".to_owned())),
        }
    }
}

/// The request for a release that knows neither `key_texts` nor `searched_files`.
fn for_older_release(request: &ErasureRequest) -> ErasureRequest {
    let mut plain = request.clone();
    plain.searched_files = SearchedFiles::default();
    let texts = plain.key_texts.drain(..);
    plain
        .keys
        .extend(texts.map(|text| BASE64_STANDARD.encode(text)));
    plain
}

/// A broker searches only the partitions that it leads. If a leader changes during a step, all brokers may skip
/// that partition, and its records would go unnoticed.
fn check_all_partitions_searched(request: &ErasureRequest, rows: &[Row]) -> Result<(), CliError> {
    let topic = &request.topic;
    let searched: BTreeSet<_> = rows.iter().map(|row| row.partition).collect();
    let partition_count = rows.first().and_then(|row| row.partitions);
    if partition_count != Some(searched.len()) {
        let reason = format!(
            "some partitions of {topic} have no leader, or have changed it: run the command again"
        );
        return Err(CliError::rejected(PARTLY, reason));
    }
    let mut requested = request.offsets.iter().map(|(partition, _)| partition);
    if request.step == ErasureStep::Find
        && let Some(unknown) = requested.find(|partition| !searched.contains(*partition))
    {
        return Err(CliError::Usage(format!(
            "{topic} has no partition {unknown}: are the columns swapped?"
        )));
    }
    Ok(())
}

/// Each partition with matches, and the offset of its last match.
fn last_offsets(report: &Erasure) -> Vec<(i32, i64)> {
    report
        .partitions
        .iter()
        .filter_map(|row| Some((row.partition, row.result.last_offset?)))
        .collect()
}

/// Fails if a search has found records, or cannot rule them out.
fn check_nothing_remains(report: Erasure) -> Result<(), CliError> {
    note_distinct(&report.notes);
    let matches = report.partitions.iter().map(|row| {
        format!(
            "partition {} still has {} and {}; producers may have written new ones",
            row.partition,
            counted(row.result.records, "record"),
            counted(row.result.rows, "row")
        )
    });
    let lines: BTreeSet<_> = matches
        .chain(report.remains)
        .map(|text| format!("remains: {text}"))
        .collect();
    match lines.is_empty() {
        true => Ok(()),
        false => Err(CliError::rejected(PARTLY, Vec::from_iter(lines).join("\n"))),
    }
}

/// Prints each text once, although several brokers may have reported it.
fn note_distinct(texts: &[String]) {
    for text in BTreeSet::from_iter(texts) {
        note(text);
    }
}

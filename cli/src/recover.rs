//! `klamm recover` restores a cluster that has lost all its disks, and `klamm undelete` a deleted
//! topic, both from the archive.

use std::time::Duration;

use clap::Args;
use klamm_admin_api::recovery::{
    ArchiveLocation, DeletedTopic, DeletedTopics, GroupPosition, RecoveryReport, RestoredPartition,
    RestoredTopic, UsersState,
};
use klamm_model::wording::counted;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::admin::{Admin, BrokerResponse};
use crate::cluster::{Cluster, Partition};
use crate::connection::Connection;
use crate::error::CliError;
use crate::group;
use crate::output::{Column, Printer, TypedColumn, agreeing, cell, note, printable};

/// `klamm undelete`.
#[derive(Debug, Args)]
#[command(after_help = UNDELETE_EXAMPLES)]
pub struct Undelete {
    /// The topic to restore; with --list, list only deleted topics of this name
    #[arg(required_unless_present = "list")]
    topic: Option<String>,
    /// List the deleted topics that can be restored
    #[arg(long)]
    list: bool,
    /// Restore the topic with this id, if several topics of this name were deleted
    #[arg(long, value_name = "ID", conflicts_with_all = ["at", "list"])]
    id: Option<String>,
    /// Restore the topic that existed at this time, such as 2026-12-18T18:00:00Z
    #[arg(long, value_name = "TIME", value_parser = crate::position::time, allow_hyphen_values = true, conflicts_with = "list")]
    at: Option<i64>,
    #[command(flatten)]
    admin: Admin,
}

const UNDELETE_EXAMPLES: &str = "Examples:\n  \
    klamm undelete orders\n  \
    klamm undelete --list\n  \
    klamm undelete orders --at 2026-12-18T18:00:00Z\n  \
    klamm undelete orders -b broker1:9092\n\n\
    Archived records are restored with the topic's id, settings and offsets, as long as the archive\n\
    keeps them (klamm.archive.deleted.retention.ms). If several topics of this name were deleted, the\n\
    last one that has records is restored.";

/// `klamm recover`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Recover {
    /// The admin port (klamm.admin.listener) of a broker as HOST:PORT, or https://HOST:PORT if it has
    /// TLS; or several separated by commas [default: discovered through --bootstrap, or 127.0.0.1:9644]
    #[arg(
        short,
        long,
        value_name = "HOST:PORT",
        env = "KLAMM_ADMIN",
        value_delimiter = ','
    )]
    admin: Vec<String>,
    /// Only show what would be restored, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Start with an empty cluster instead, and leave the archive untouched
    #[arg(long, conflicts_with = "dry_run")]
    start_fresh: bool,
    /// If the disks and the archive differ, trust the disks, and upload the records that the archive lacks
    #[arg(long, conflicts_with_all = ["dry_run", "start_fresh"])]
    keep_disks: bool,
    /// With --keep-disks: also give up records that only the archive has, or should have
    #[arg(long, requires = "keep_disks")]
    accept_loss: bool,
    /// Take the archive although the cluster that owns it may still be running
    #[arg(long, conflicts_with_all = ["dry_run", "start_fresh"])]
    force: bool,
    // Must come last: its help heading applies to all arguments after it.
    #[command(flatten)]
    connection: Connection,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm serve --set log.dirs=/new/disk --set klamm.archive.url=s3://my-bucket/klamm &\n  \
    klamm recover --dry-run\n  \
    klamm recover\n\n\
    If a new cluster finds the archive of another cluster, clients wait until this command decides\n\
    what to do. Topics are restored with their ids, settings and offsets, and consumer groups with\n\
    the last offsets that skip no work. Records that were not archived are lost: the report shows up to what time each\n\
    partition is complete. The command refuses while the old cluster may still be running.\n\n\
    A broker that was restored from a backup waits for this command, too, if its archive is newer.";

const COLUMNS: &[Column] = &[
    ("TOPIC", "topic"),
    ("PARTITION", "partition"),
    ("FROM", "start"),
    ("TO", "end"),
    ("NEWEST RECORD", "newest"),
    ("MAY BE MISSING", "missing"),
    ("TROUBLE", "trouble"),
];

const DELETED_COLUMNS: &[TypedColumn<DeletedTopic>] = &[
    ("TOPIC", |topic| cell(&topic.topic)),
    ("ID", |topic| cell(&topic.id)),
    ("DELETED", |topic| cell(format_time(topic.deleted))),
    ("PARTITIONS", |topic| cell(topic.partitions)),
    ("RECORDS", |topic| cell(topic.records)),
    ("NEWEST RECORD", |topic| cell(format_time(topic.newest))),
    ("KEPT UNTIL", |topic| cell(format_time(topic.kept_until))),
];

impl Recover {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let admin = Admin::at(self.admin.clone(), &self.connection)?;
        if self.keep_disks {
            self.keep_disks(&admin)
        } else if self.start_fresh {
            start_fresh(&admin)
        } else {
            self.restore(&admin)
        }
    }

    /// Brokers of earlier releases do not know the parameter, so it is left out unless it is needed.
    fn force_parameter(&self) -> &'static str {
        if self.force { "&force=true" } else { "" }
    }

    fn keep_disks(&self, admin: &Admin) -> Result<(), CliError> {
        let force = self.force_parameter();
        let query = format!("keep_disks=true&accept_loss={}{force}", self.accept_loss);
        let report: ArchiveLocation = run_recovery_job(admin, &query)?;
        let archive = report.archive.as_deref().unwrap_or("the archive");
        note(&format!(
            "{archive} now follows the disks; `klamm archive status` shows the progress"
        ));
        if !self.accept_loss {
            note(
                "partitions that would lose records by that stay as they are, and `klamm cluster status` names them",
            );
        }
        Ok(())
    }

    fn restore(&self, admin: &Admin) -> Result<(), CliError> {
        let query = format!("trial={}{}", self.dry_run, self.force_parameter());
        let report = &run_recovery_job::<RecoveryReport>(admin, &query)?;
        let mut printer = Printer::new(self.connection.output);
        printer.rows(
            COLUMNS,
            &partition_rows(report),
            "the archive has nothing to restore",
        )?;
        note_consequences(report);
        if self.dry_run {
            note("nothing was changed; run the command without --dry-run to restore");
            return Ok(());
        }
        let groups = report.restored_groups.len() + self.commit_remaining_groups(report)?;
        note(&format!(
            "{} {} committed offsets again",
            counted(groups, "consumer group"),
            agreeing(groups, "has its", "have their")
        ));
        Ok(())
    }

    /// Commits the offsets of groups that the broker has not restored itself. Offsets beyond the
    /// end of a partition are lowered to its end.
    fn commit_remaining_groups(&self, report: &RecoveryReport) -> Result<usize, CliError> {
        let groups = report.groups.iter();
        let groups =
            Vec::from_iter(groups.filter(|(name, _)| !report.restored_groups.contains(name)));
        if groups.is_empty() {
            return Ok(0);
        }
        let cluster = Cluster::connect(&self.connection)?;
        for (name, offsets) in &groups {
            let offsets = offsets.as_array().into_iter().flatten();
            let offsets: Vec<_> = offsets
                .filter_map(|offset| clamp_offset(report, offset))
                .collect();
            let consumer = group::consumer_of(&cluster, name)?;
            group::commit(&cluster, &consumer, name, &offsets)?;
        }
        Ok(groups.len())
    }
}

impl Undelete {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let mut printer = Printer::new(self.admin.options.output);
        let topic = self.topic.map(|topic| format!("&topic={topic}"));
        let topic = topic.unwrap_or_default();
        if self.list {
            let query = format!("deleted=true{topic}");
            let report: DeletedTopics<_> = run_recovery_job(&self.admin, &query)?;
            let deleted: Vec<_> = report
                .deleted
                .into_iter()
                .map(with_readable_times)
                .collect();
            return printer.rows(
                DELETED_COLUMNS,
                &deleted,
                "no deleted topic can be restored",
            );
        }
        let id = self.id.map(|id| format!("&id={id}"));
        let at = self.at.map(|at| format!("&at={at}"));
        let query = [topic, id.unwrap_or_default(), at.unwrap_or_default()].concat();
        let report: RecoveryReport = run_recovery_job(&self.admin, query.trim_start_matches('&'))?;
        printer.rows(
            COLUMNS,
            &partition_rows(&report),
            "the topic has no partitions",
        )?;
        note_moved_files(&report);
        note_warnings(&report);
        for ms in report.topics.iter().filter_map(|topic| topic.retention_ms) {
            note(&format!(
                "retention.ms is now {ms}: it was raised by the time since the deletion, so that no record expires early"
            ));
        }
        Ok(())
    }
}

fn start_fresh(admin: &Admin) -> Result<(), CliError> {
    let report: ArchiveLocation = run_recovery_job(admin, "fresh=true")?;
    if let Some(archive) = report.archive {
        note(&format!(
            "the cluster starts empty, and {archive} stays as it is; to archive topics, set klamm.archive.url to \
             another location"
        ));
    }
    Ok(())
}

/// Tells the operator what a recovery loses, and what to check or repeat afterwards.
fn note_consequences(report: &RecoveryReport) {
    if let Some(loss) = describe_loss(report) {
        note(&loss);
    }
    if let Some(time) = format_time(report.written) {
        note(&format!(
            "the archive has topics, settings, users and ACLs as of {time}: repeat later changes, such as revocations"
        ));
    }
    note_moved_files(report);
    note_warnings(report);
    if let Some(positions) = &report.positions {
        note_group_positions(positions);
    }
    if report.users == Some(UsersState::OtherSecret) {
        note(
            "users cannot be restored: the archive has them encrypted with another klamm.cluster.secret",
        );
    }
}

/// Says which work the consumer groups repeat or may skip, and how to move them.
fn note_group_positions(positions: &[GroupPosition]) {
    for position in positions {
        let name = printable(&position.group);
        let repeated = position.repeated;
        let place = match format_time(position.as_of) {
            Some(time) => format!("its offsets of {time}"),
            None => "the beginning of its partitions".to_owned(),
        };
        if position.may_skip {
            note(&format!(
                "group {name} continues at {place}, and may skip work whose results are lost: an earlier version saved no older offsets"
            ));
        } else if repeated > 0 {
            note(&format!(
                "group {name} continues at {place}, so that it skips no work whose results are lost; records that it reads again: at least {repeated}"
            ));
        }
    }
    note(
        "consumers repeat what they did after their offsets were saved, also exactly-once applications; to move a \
         group, stop it and run `klamm group reset GROUP --topic TOPIC --to TIME --execute`",
    );
}

fn note_warnings(report: &RecoveryReport) {
    for warning in &report.warnings {
        note(&printable(warning));
    }
}

/// Lists the files that are moved out of tables.
fn note_moved_files(report: &RecoveryReport) {
    for file in report.topics.iter().flat_map(|topic| &topic.moved_files) {
        note(&format!(
            "writing a table was interrupted: rows of records that were not archived are now only in the archive's \
             file {file}"
        ));
    }
}

/// Starts a recovery job on the controller, and waits for its report.
fn run_recovery_job<T: DeserializeOwned>(admin: &Admin, query: &str) -> Result<T, CliError> {
    let (port, answer) = admin.post_to_controller(&format!("/recovery?{query}"), "")?;
    BrokerResponse::from_json(admin.await_job(&port, "/recovery", &answer)?)
        .map(BrokerResponse::into_fields)
}

fn with_readable_times(mut topic: BrokerResponse<DeletedTopic>) -> BrokerResponse<DeletedTopic> {
    topic.json["deleted"] = format_time(topic.deleted).into();
    topic.json["newest"] = format_time(topic.newest).into();
    topic.json["kept_until"] = format_time(topic.kept_until).into();
    topic
}

/// Converts `[topic, partition, offset]`, with the offset limited to the end of the partition.
/// `None` if there is no such partition.
fn clamp_offset(report: &RecoveryReport, entry: &Value) -> Option<(Partition, i64)> {
    let (topic, partition, offset) = <(String, i32, i64)>::deserialize(entry).ok()?;
    let restored_topic = report
        .topics
        .iter()
        .find(|restored| restored.topic == topic)?;
    let restored = restored_topic
        .partitions
        .get(usize::try_from(partition).ok()?)?;
    let end = restored.next.unwrap_or(restored.end);
    Some(((topic, partition), offset.min(end)))
}

fn partition_rows(report: &RecoveryReport) -> Vec<Value> {
    let rows = report.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter().enumerate();
        partitions.map(|(number, partition)| {
            json!({
                "topic": topic.topic,
                "partition": number,
                "start": partition.start,
                "end": partition.end,
                "newest": format_time(partition.newest),
                "complete_until": format_time(partition.complete_until),
                "missing": describe_missing(topic, partition),
                "trouble": topic.trouble,
            })
        })
    });
    rows.collect()
}

/// Describes which records of a partition may be lost.
fn describe_missing(topic: &RestoredTopic, partition: &RestoredPartition) -> String {
    if !topic.archived && partition.start == partition.end {
        return "all: it was not archived".to_owned();
    }
    match (format_time(partition.complete_until), partition.newest) {
        (Some(complete), _) => format!("written after {complete}"),
        (None, Some(0..)) => "written after the newest".to_owned(),
        (None, _) => "all".to_owned(),
    }
}

/// Describes which records of archived topics may be lost.
fn describe_loss(report: &RecoveryReport) -> Option<String> {
    let archived = report.topics.iter().filter(|topic| topic.archived);
    let partitions = archived.flat_map(|topic| &topic.partitions);
    // `None` sorts first, so one partition with an unknown time makes the result unknown.
    Some(
        match partitions.map(|partition| partition.complete_until).min()? {
            complete @ Some(_) => format!(
                "archived topics are complete up to {}; later records are missing if they had not \
            been archived",
                format_time(complete)?
            ),
            None => "records written after the newest archived record of a partition are missing"
                .to_owned(),
        },
    )
}

/// A time in ms since 1970, in a readable format.
fn format_time(ms: Option<i64>) -> Option<String> {
    let time = std::time::UNIX_EPOCH + Duration::from_millis(ms?.try_into().ok()?);
    Some(humantime::format_rfc3339_millis(time).to_string())
}

//! `klamm group`: lists and describes consumer groups, and resets their offsets.

mod age;
mod reset;

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, Subcommand};
use klamm_model::wording::counted;
use klamm_view::assignment;
use klamm_view::group::{Description, Member};
use klamm_view::lag::{Backlog, Total};
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::groups::GroupInfo;
use serde::Serialize;
use serde_json::{Value, json};

use self::reset::Reset;
pub(crate) use self::reset::commit;
use crate::cluster::{self, Bounds, Cluster, ErrorRecorder, Partition};
use crate::connection::Connection;
use crate::error::CliError;
use crate::isolation;
use crate::native::offsets;
use crate::native::topics::Refusal;
use crate::output::{Column, Printer, TypedColumn, agreeing, cell, note, printable};
use crate::topic::print_answers;

/// `klamm group`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Group {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm group list\n  \
    klamm group describe billing\n  \
    klamm group describe billing --output json | jq '.lag'\n  \
    klamm group reset billing --topic orders --to beginning\n  \
    klamm group reset billing --topic orders --to 2026-11-25T10:00:00Z --execute\n  \
    klamm group delete billing";

#[derive(Debug, Subcommand)]
enum Action {
    /// Lists all groups with their lag.
    List,
    /// Shows the state, the members, and the lag of each partition.
    Describe {
        /// The groups to describe
        #[arg(required = true)]
        groups: Vec<String>,
    },
    /// Changes the committed offsets of a group without members.
    Reset(Reset),
    /// Deletes groups without members, together with their committed offsets.
    Delete {
        /// The groups to delete
        #[arg(required = true)]
        groups: Vec<String>,
    },
}

/// The topic that stores groups. The leader of a partition coordinates the groups stored in it.
const OFFSETS: &str = "__consumer_offsets";

/// Names the broker that did not answer, when any coordinator may be the one.
const ANY_COORDINATOR: &str = "a coordinator of consumer groups";

const LIST: &[Column] = &[
    ("GROUP", "group"),
    ("STATE", "state"),
    ("KIND", "kind"),
    ("ASSIGNOR", "assignor"),
    ("MEMBERS", "members"),
    ("LAG", "lag"),
    ("TYPE", "type"),
];
const LAGS: &[TypedColumn<PartitionLag>] = &[
    ("TOPIC", |row| cell(&row.topic)),
    ("PARTITION", |row| cell(row.partition)),
    ("COMMITTED", |row| cell(row.committed)),
    ("END", |row| cell(row.end)),
    ("LAG", |row| cell(row.lag)),
    ("SECONDS", |row| cell(row.lag_seconds)),
    ("MEMBER", |row| cell(&row.member)),
];
const MEMBERS: &[Column] = &[
    ("MEMBER", "member"),
    ("CLIENT", "client_id"),
    ("HOST", "host"),
    ("PARTITIONS", "partitions"),
];

impl Group {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let cluster = match self.action {
            Action::List | Action::Describe { .. } => {
                Cluster::connect_to_describe(&self.connection)?
            }
            _ => Cluster::connect(&self.connection)?,
        };
        let mut printer = Printer::new(self.connection.output);
        match self.action {
            Action::List => list(&cluster, &mut printer),
            Action::Describe { groups } => {
                let described = groups
                    .iter()
                    .map(|group| describe(&self.connection, &cluster, group, &mut printer));
                described.collect()
            }
            Action::Reset(reset) => reset.run(&cluster, &mut printer),
            Action::Delete { groups } => delete(&cluster, &groups, &mut printer),
        }
    }
}

fn list(cluster: &Cluster, printer: &mut Printer) -> Result<(), CliError> {
    let mut groups = fetch(cluster, None)
        .map_err(|error| name_unresponsive_broker(ANY_COORDINATOR.to_owned(), error))?;
    groups.sort_by(|group, other| group.name.cmp(&other.name));
    let lags = groups.iter().zip(totals(cluster, &groups));
    let rows = lags.map(|(group, lag)| {
        let mut row = group.summary();
        row["lag"] = match printer.is_json() || lag.exact.is_some() {
            true => json!(lag.exact),
            false => json!(describe_lag(lag)),
        };
        row["lag_at_least"] = json!(lag.at_least);
        row
    });
    let rows: Vec<_> = rows.collect();
    match leaderless_offsets_partitions(cluster) {
        0 => printer.rows(LIST, &rows, "there are no groups that this client may see"),
        missing => {
            printer.rows(LIST, &rows, "no groups are known")?;
            Err(CliError::Silent {
                who: ANY_COORDINATOR.to_owned(),
                why: format!(
                    "{} of {OFFSETS} {} no leader",
                    counted(missing, "partition"),
                    agreeing(missing, "has", "have")
                ),
            })
        }
    }
}

/// The lag of each group in records. After a timeout, the remaining ones stay unknown, since each
/// could take as long.
fn totals(cluster: &Cluster, groups: &[Description]) -> Vec<Total> {
    let committed = groups.iter().map_while(|group| {
        let offsets = offsets::committed(cluster, &group.name);
        match offsets.inspect_err(|error| note(&format!("a lag is missing: {error}"))) {
            Ok(offsets) => Some((partitions(cluster, &offsets, &group.owners()), offsets)),
            Err(CliError::TimedOut { .. }) => None,
            Err(_) => Some(Default::default()),
        }
    });
    let committed: Vec<_> = committed.collect();
    let all: BTreeSet<_> = committed
        .iter()
        .flat_map(|(partitions, _)| partitions)
        .collect();
    let bounds = cluster.known_bounds(&all.into_iter().cloned().collect::<Vec<_>>());
    let totals = committed
        .iter()
        .map(|(partitions, offsets)| total(partitions, offsets, &bounds));
    let mut totals: Vec<_> = totals.collect();
    totals.resize(groups.len(), Total::UNKNOWN);
    totals
}

/// `5` or `at least 5`; `None` if nothing is known, or only that it is not negative.
fn describe_lag(total: Total) -> Option<String> {
    match total.exact {
        Some(exact) => Some(exact.to_string()),
        None => total
            .at_least
            .filter(|known| *known > 0)
            .map(|known| format!("at least {known}")),
    }
}

/// Number of partitions of `__consumer_offsets` without a leader. Their groups have no coordinator.
fn leaderless_offsets_partitions(cluster: &Cluster) -> usize {
    let mut topics = cluster.topics();
    let offsets = topics.find(|topic| topic.name() == OFFSETS);
    let partitions = offsets.map_or(&[][..], |topic| topic.partitions());
    partitions
        .iter()
        .filter(|partition| partition.leader() < 0)
        .count()
}

/// Fetches the groups from all brokers: each lists those that it coordinates.
fn fetch(cluster: &Cluster, group: Option<&str>) -> Result<Vec<Description>, CliError> {
    let list = cluster
        .consumer()
        .fetch_group_list(group, cluster.timeout());
    let list = list.map_err(|error| cluster.failed("consumer groups", &error))?;
    Ok(list.groups().iter().map(description).collect())
}

/// Points out a group that does not exist. It may be prepared for its first member, or misspelt.
pub(crate) fn note_unless_exists(cluster: &Cluster, name: &str) {
    let listed = fetch(cluster, Some(name));
    if listed.is_ok_and(|groups| groups.iter().all(|group| group.name != name)) {
        let name = printable(name);
        note(&format!(
            "there is no group {name} yet: see `klamm group list`"
        ));
    }
}

fn description(group: &GroupInfo) -> Description {
    let members = group.members().iter().map(|member| Member {
        id: member.id().to_owned(),
        client_id: member.client_id().to_owned(),
        host: member.client_host().to_owned(),
        partitions: assignment::parse(member.assignment().unwrap_or_default()),
    });
    Description {
        name: group.name().to_owned(),
        state: group.state().to_owned(),
        protocol_type: group.protocol_type().to_owned(),
        assignor: group.protocol().to_owned(),
        members: members.collect(),
    }
}

/// Checks that the coordinator of a group answers. If no broker listed the group, it exists only if
/// its coordinator is unreachable.
///
/// # Errors
/// The coordinator does not respond.
fn check_coordinator_responds(cluster: &Cluster, group: &str) -> Result<(), CliError> {
    offsets::committed(cluster, group)
        .map(|_| ())
        .map_err(|error| {
            name_unresponsive_broker(format!("the coordinator of group {group}"), error)
        })
}

/// Turns a timeout into an error that names the broker that did not answer.
fn name_unresponsive_broker(who: String, error: CliError) -> CliError {
    let why = match error {
        CliError::Silent { why, .. } => why,
        CliError::TimedOut { seconds, .. } => format!("no answer within {seconds} s"),
        error => return error,
    };
    CliError::Silent { who, why }
}

/// The group, if it exists.
fn find(cluster: &Cluster, list: Vec<Description>, name: &str) -> Result<Description, CliError> {
    if let Some(group) = list
        .into_iter()
        .find(|group| group.name == name && group.exists())
    {
        return Ok(group);
    }
    check_coordinator_responds(cluster, name)?;
    Err(CliError::Refused {
        what: format!("group {name}"),
        why: "there is no such group; `klamm group list` names those that exist".to_owned(),
    })
}

fn describe(
    connection: &Connection,
    cluster: &Cluster,
    name: &str,
    printer: &mut Printer,
) -> Result<(), CliError> {
    let list = fetch(cluster, Some(name)).or_else(|error| {
        // All brokers were asked, and the one that failed may not be this group's coordinator.
        check_coordinator_responds(cluster, name)?;
        Err(error)
    })?;
    let group = find(cluster, list, name)?;
    let owners = group.owners();
    let Lags {
        rows: lags,
        total,
        seconds,
        seconds_of_committed,
    } = lags(cluster, name, &owners)?;
    let behind = lags
        .iter()
        .filter(|row| row.lag != Some(0) && row.end.is_some())
        .map(|row| (row.topic.clone(), row.partition));
    let effect = "consumers with read_committed cannot read them yet";
    isolation::note_open_transactions(connection, &behind.collect::<Vec<_>>(), effect);
    let members = group.member_rows();
    let mut object = group.summary();
    object["lag"] = json!(total.exact);
    object["lag_at_least"] = json!(total.at_least);
    object["lag_seconds"] = json!(seconds_of_committed);
    object["lag_seconds_at_least"] = json!(seconds.at_least);
    if printer.is_json() {
        object["members"] = Value::Array(members);
        object["partitions"] = json!(lags);
        return printer.say(&object, "");
    }
    let state = &group.state;
    let behind = match (describe_lag(total), describe_lag(seconds)) {
        (Some(total), Some(seconds)) if seconds != "0" => {
            format!(
                "{} behind, the oldest is {seconds} s old",
                counted(total, "record")
            )
        }
        (Some(total), _) => format!("{} behind", counted(total, "record")),
        (None, _) => "lag unknown".to_owned(),
    };
    printer.title(&format!("Group {name}: {state}, {behind}"))?;
    printer.rows(LAGS, &lags, "It has committed no offsets.")?;
    let missed: i64 = lags.iter().filter_map(|row| row.missed).sum();
    if missed > 0 {
        note(&format!(
            "the group has missed {}, which were deleted first",
            counted(missed, "record")
        ));
    }
    printer.rows(MEMBERS, &members, "It has no members.")?;
    printer.raw(b"\n")?;
    printer.flush()
}

/// How far a group is behind.
struct Lags {
    /// One for each partition of the topics that the group reads or has committed offsets for.
    rows: Vec<PartitionLag>,
    /// Number of records in all partitions.
    total: Total,
    /// The largest lag in seconds among the partitions.
    seconds: Total,
    /// The same among the partitions with a committed offset, if it is known in all of them.
    seconds_of_committed: Option<i64>,
}

#[derive(Serialize)]
struct PartitionLag {
    topic: String,
    partition: i32,
    committed: Option<i64>,
    begin: Option<i64>,
    end: Option<i64>,
    lag: Option<i64>,
    /// The records that were deleted before the group has read them.
    missed: Option<i64>,
    lag_seconds: Option<i64>,
    member: Option<String>,
}

fn lags(
    cluster: &Cluster,
    group: &str,
    owners: &BTreeMap<Partition, String>,
) -> Result<Lags, CliError> {
    let offsets::GroupOffsets { committed, oldest } = offsets::read(cluster, group)?;
    let shown = partitions(cluster, &committed, owners);
    let bounds = cluster.known_bounds(&shown);
    let ages = age::lag_seconds(cluster, group, &oldest, &bounds);
    let rows = shown.iter().map(|partition| {
        let committed = committed.get(partition).copied();
        let (begin, end) = bounds.get(partition).copied().unzip();
        let backlog = backlog(committed, bounds.get(partition).copied());
        PartitionLag {
            topic: partition.0.clone(),
            partition: partition.1,
            committed,
            begin,
            end,
            lag: backlog.map(|backlog| backlog.lag),
            missed: backlog.map(|backlog| backlog.missed),
            lag_seconds: ages.get(partition).copied(),
            member: owners.get(partition).cloned(),
        }
    });
    let seconds = shown.iter().map(|partition| {
        let is_empty = bounds
            .get(partition)
            .is_some_and(|(begin, end)| begin == end);
        ages.get(partition).copied().or(is_empty.then_some(0))
    });
    Ok(Lags {
        rows: rows.collect(),
        seconds_of_committed: ages
            .values()
            .max()
            .copied()
            .filter(|_| ages.len() == committed.len()),
        total: total(&shown, &committed, &bounds),
        seconds: match committed.is_empty() {
            true => Total::UNKNOWN,
            false => Total::of(seconds, i64::max),
        },
    })
}

/// All partitions of the topics that a group reads or has committed offsets for.
fn partitions(
    cluster: &Cluster,
    committed: &BTreeMap<Partition, i64>,
    owners: &BTreeMap<Partition, String>,
) -> Vec<Partition> {
    let named: BTreeSet<_> = committed.keys().chain(owners.keys()).cloned().collect();
    let topics: BTreeSet<_> = named.iter().map(|(topic, _)| topic.as_str()).collect();
    let topics = cluster
        .metadata
        .topics()
        .iter()
        .filter(|topic| topics.contains(topic.name()));
    let all = topics.flat_map(|topic| {
        let ids = Cluster::partitions(topic).into_iter();
        ids.map(|id| (topic.name().to_owned(), id))
    });
    let mut all: BTreeSet<_> = all.collect();
    // Members may read topics that the user cannot see. The lag in those is unknown.
    all.extend(named);
    all.into_iter().collect()
}

/// The lag of a group in records.
fn total(
    partitions: &[Partition],
    committed: &BTreeMap<Partition, i64>,
    bounds: &BTreeMap<Partition, Bounds>,
) -> Total {
    let unread = partitions.iter().map(|partition| {
        unread(
            committed.get(partition).copied(),
            bounds.get(partition).copied(),
        )
    });
    match committed.is_empty() {
        true => Total::UNKNOWN,
        false => Total::of(unread, i64::saturating_add),
    }
}

fn backlog(committed: Option<i64>, bounds: Option<Bounds>) -> Option<Backlog> {
    let (begin, end) = bounds?;
    Some(Backlog::of(committed?, begin..end))
}

/// Number of records in a partition that the group has not read. Without a committed offset, this
/// is known only for an empty partition, since clients commit nothing until they have read
/// something.
fn unread(committed: Option<i64>, bounds: Option<Bounds>) -> Option<i64> {
    let (begin, end) = bounds?;
    let lag = backlog(committed, bounds).map(|backlog| backlog.lag);
    lag.or((begin == end).then_some(0))
}

/// A consumer with the group's id that does not join the group.
pub(crate) fn consumer_of(
    cluster: &Cluster,
    group: &str,
) -> Result<BaseConsumer<ErrorRecorder>, CliError> {
    let mut config = cluster.config();
    config.set("group.id", group);
    config.set("enable.auto.commit", "false");
    cluster::client(&config)
}

fn delete(cluster: &Cluster, groups: &[String], printer: &mut Printer) -> Result<(), CliError> {
    let names: Vec<_> = groups.iter().map(String::as_str).collect();
    let admin = cluster.admin()?;
    let answers = pollster::block_on(admin.delete_groups(&names, &cluster.admin_options()))
        .map_err(|error| cluster.failed("the groups are not deleted", &error))?;
    let answers = answers
        .into_iter()
        .map(|answer| answer.map_err(Refusal::of_code));
    print_answers(printer, "group", answers.collect(), "deleted", None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_committed_offset_only_an_empty_partition_has_a_known_lag() {
        let check = |committed, bounds, expected| {
            assert_eq!(
                unread(committed, bounds),
                expected,
                "{committed:?} {bounds:?}"
            );
        };
        check(Some(3), Some((0, 5)), Some(2));
        check(Some(7), Some((0, 5)), Some(0));
        check(Some(1), Some((4, 5)), Some(1));
        check(None, Some((0, 5)), None);
        check(None, Some((5, 5)), Some(0));
        check(Some(3), None, None);
    }
}

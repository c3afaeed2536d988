//! `klamm archive status`: shows how far topics are archived.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use klamm_admin_api::archive::{
    ArchiveStatus, Bill, DiskPressure, PartitionStatus, RestField, RowCounts, TaskProgress,
};
use klamm_model::wording::counted;
use serde_json::{Value, json};

use crate::admin::{Admin, BrokerResponse, parse, report_unreachable};
use crate::error::CliError;
use crate::output::{Column, Printer, TypedColumn, cell, printable};

const COLUMNS: &[TypedColumn<PartitionStatus>] = &[
    ("TOPIC", |status| cell(&status.topic)),
    ("PARTITION", |status| cell(status.partition)),
    ("FROM", |status| cell(status.start)),
    ("ON DISK FROM", |status| cell(status.local_start)),
    ("ARCHIVED TO", |status| cell(status.log.end)),
    ("ROWS TO", |status| {
        cell(status.table.as_ref().map(|table| table.task.end))
    }),
    ("END", |status| cell(status.log_end)),
    ("WAITS", |status| cell(delay(status))),
    ("TROUBLE", |status| cell(first_error(status))),
];

const TABLES: &[Column] = &[
    ("TABLE", "topic"),
    ("ROWS", "rows"),
    ("ERRORS", "errors"),
    ("LAST ERROR", "last_error"),
];

const COSTS: &[Column] = &[
    ("TOPIC", "topic"),
    ("BROKER", "broker"),
    ("REQUESTS AN HOUR", "requests"),
    ("DOLLARS A MONTH", "dollars"),
];

pub(super) fn run(admin: &Admin, topics: &[String]) -> Result<(), CliError> {
    let mut printer = Printer::new(admin.options.output);
    let mut partitions = Vec::new();
    let mut costs = Vec::new();
    let mut silent = Vec::new();
    let ports = admin.ports()?;
    for port in &ports {
        let answer = match admin.get_from(port, "/archive") {
            Err(error @ CliError::Unreachable { .. }) => {
                silent.push(error);
                continue;
            }
            answer => answer?,
        };
        let mut status = parse(&answer)?;
        if !topics.is_empty() {
            retain_topics(&mut status, topics);
        }
        if printer.is_json() {
            printer.say(&status, "")?;
            continue;
        }
        let status = BrokerResponse::<ArchiveStatus>::from_json(status)?.into_fields();
        printer.title(&headline(&status))?;
        costs.extend(status.topics.iter().map(|bill| cost(status.broker, bill)));
        partitions.extend(status.partitions);
    }
    let total = ports.len();
    let is_whole = silent.len() < total && admin.covers_cluster() && silent.is_empty();
    if silent.len() < total && !printer.is_json() {
        let none = match (is_whole, topics.is_empty()) {
            (true, true) => "no partition that has a leader is archived",
            (true, false) => "no partition of these topics is archived and has a leader",
            (false, _) => "the brokers that have answered lead no such partition",
        };
        printer.rows(COLUMNS, &partitions, none)?;
        let tables = tables(&partitions, silent.is_empty());
        if !tables.is_empty() {
            printer.title("tables, in these partitions:")?;
            printer.rows(TABLES, &tables, "")?;
        }
        for line in current_tables(&partitions)
            .into_iter()
            .chain(rest_fields(&partitions))
        {
            printer.title(&line)?;
        }
        if !costs.is_empty() {
            printer.rows(COSTS, &costs, "")?;
        }
    }
    report_unreachable(silent, total)
}

/// Removes the partitions and costs of all other topics. Fields about the whole broker stay.
fn retain_topics(status: &mut Value, topics: &[String]) {
    let is_wanted = |entry: &Value| topics.iter().any(|topic| entry["topic"] == topic.as_str());
    for list in ["partitions", "topics"] {
        if let Some(list) = status[list].as_array_mut() {
            list.retain(is_wanted);
        }
    }
}

/// Summarizes a broker in one line: the archive's location and errors, the state of the disk, and
/// the cost of requests.
fn headline(status: &ArchiveStatus) -> String {
    let place = status.archive.as_deref().unwrap_or("no archive");
    let trouble = status.trouble.as_ref();
    let trouble = trouble.map_or_else(String::new, |why| format!(", not available: {why}"));
    let disk = match status.disk {
        DiskPressure::Tight => ", its disk is filling up",
        DiskPressure::Slow => ", its disk is filling up: producers are slowed down",
        DiskPressure::Full => ", its disk is nearly full: producers are rejected",
        DiskPressure::None | DiskPressure::Other(_) => "",
    };
    let bill = &status.requests;
    let requests = counted(format!("{:.0}", bill.requests_per_hour), "request");
    let dollars = bill.dollars_per_month;
    let costs = match bill.measured_hours as u64 {
        0 => format!("{requests} so far in its first hour"),
        hours => format!(
            "{requests} an hour over the last {hours} h, about {dollars:.2} dollars a month"
        ),
    };
    format!("broker {}: {place}{trouble}{disk}; {costs}", status.broker)
}

/// A row of [`COSTS`]. There are no rates during the broker's first hour.
fn cost(broker: i32, bill: &Bill) -> Value {
    let is_measured = bill.measured_hours >= 1.0;
    json!({
        "topic": bill.topic,
        "broker": broker,
        "requests": is_measured.then(|| bill.requests_per_hour.round()),
        "dollars": is_measured.then(|| format!("{:.2}", bill.dollars_per_month)),
    })
}

/// The progress of the log, and of the table if there is one.
fn tasks(partition: &PartitionStatus) -> impl Iterator<Item = &TaskProgress> {
    let table = partition.table.iter().map(|table| &table.task);
    std::iter::once(&partition.log).chain(table)
}

/// The longer delay of log and table.
fn delay(partition: &PartitionStatus) -> String {
    let millis = tasks(partition).map(|task| task.waits_ms).max();
    humantime::format_duration(Duration::from_secs(millis.unwrap_or(0) / 1000)).to_string()
}

/// The first error of the log, the table, or reads.
fn first_error(partition: &PartitionStatus) -> Option<&String> {
    let read_error = partition.reading.as_ref().map(|record| &record.trouble);
    tasks(partition)
        .find_map(|task| task.trouble.as_ref())
        .or(read_error)
}

/// The rows of [`TABLES`]. `has_all` is whether all brokers have answered.
fn tables(partitions: &[PartitionStatus], has_all: bool) -> Vec<Value> {
    let unknown = RowCounts::default();
    let mut topics: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for partition in partitions {
        if let Some(table) = &partition.table {
            let counts = table.counts.as_ref().unwrap_or(&unknown);
            let parts = topics.entry(&partition.topic).or_default();
            parts.push((partition.partition, counts));
        }
    }
    let row = |(topic, parts): (&String, Vec<(i32, &RowCounts)>)| {
        let is_complete = has_all && parts.iter().all(|(_, counts)| counts.is_complete);
        let qualifier = if is_complete { "" } else { "at least " };
        let sum = |count_of: fn(&RowCounts) -> u64| {
            let sum: u64 = parts.iter().map(|(_, counts)| count_of(counts)).sum();
            format!("{qualifier}{sum}")
        };
        let errors = parts.iter();
        let errors = errors.filter_map(|(at, counts)| Some((at, counts.last_error.as_ref()?)));
        let last = errors.max_by_key(|(_, error)| error.timestamp);
        let last = last.map(|(at, error)| {
            format!("partition {at}, offset {}: {}", error.offset, error.message)
        });
        json!({"topic": topic, "rows": sum(|counts| counts.rows), "errors": sum(|counts| counts.errors), "last_error": last})
    };
    topics.into_iter().map(row).collect()
}

/// A line for each current table, and for each of its warnings.
fn current_tables(partitions: &[PartitionStatus]) -> Vec<String> {
    let mut lines = Vec::new();
    for partition in partitions {
        let topic = &partition.topic;
        let Some(current) = partition
            .table
            .as_ref()
            .and_then(|table| table.current.as_ref())
        else {
            continue;
        };
        let age = humantime::format_duration(Duration::from_secs(current.age_ms / 1000));
        lines.push(match current.rows.map(|rows| counted(rows, "row")) {
            None => format!("current table of {topic}: not read yet"),
            Some(rows) if current.is_caught_up => {
                format!("current table of {topic}: {rows}, up to date {age} ago")
            }
            Some(rows) => format!("current table of {topic}: {rows}, catching up for {age}"),
        });
        lines.extend(
            current
                .warnings
                .iter()
                .map(|warning| format!("  {warning}")),
        );
    }
    lines
}

/// A line for each table with JSON fields that have no column.
fn rest_fields(partitions: &[PartitionStatus]) -> Vec<String> {
    let mut topics: BTreeMap<_, BTreeMap<_, u64>> = BTreeMap::new();
    for partition in partitions {
        for rest in partition.table.iter().flat_map(|table| &table.rest_fields) {
            *topics
                .entry(&partition.topic)
                .or_default()
                .entry(&rest.field)
                .or_default() += rest.values;
        }
    }
    let line = |(topic, fields): (&String, BTreeMap<&String, u64>)| {
        let mut fields = Vec::from_iter(fields);
        fields.sort_by_key(|(_, values)| Reverse(*values));
        let fields = fields.iter().take(RestField::COUNT_MAX);
        let named = Vec::from_iter(
            fields.map(|(field, values)| format!("{} ({values})", printable(field))),
        )
        .join(", ");
        format!(
            "fields of {topic} that do not fit its columns, and went to _rest: {named}; see `klamm table evolve {topic}`"
        )
    };
    topics.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read<T: serde::de::DeserializeOwned>(json: Value) -> T {
        BrokerResponse::<T>::from_json(json).unwrap().into_fields()
    }

    #[test]
    fn costs_are_based_on_whole_hours() {
        let line = |hours: u64| {
            let requests = json!({
                "measured_hours": hours, "requests_per_hour": 250.4, "dollars_per_month": 0.91,
            });
            headline(&read(
                json!({"broker": 1, "archive": "dir:/a", "requests": requests}),
            ))
        };
        let first = "broker 1: dir:/a; 250 requests so far in its first hour";
        assert_eq!(line(0), first);
        let later =
            "broker 1: dir:/a; 250 requests an hour over the last 3 h, about 0.91 dollars a month";
        assert_eq!(line(3), later);
    }

    #[test]
    fn unreadable_records_are_reported() {
        let partition =
            json!({"log": {"trouble": null}, "reading": {"offset": 5, "trouble": "damaged"}});
        assert_eq!(first_error(&read(partition)).unwrap(), "damaged");
    }

    #[test]
    fn counts_of_a_table_are_lower_bounds_unless_all_are_known() {
        let of = |partition: i64| {
            let last_error = json!({"offset": 7, "timestamp": 100 - partition, "message": "why"});
            let counts =
                json!({"rows": 5, "errors": 1, "is_complete": true, "last_error": last_error});
            read(json!({"topic": "t", "partition": partition, "table": {"counts": counts}}))
        };
        let expected = json!({"topic": "t", "rows": "10", "errors": "2", "last_error": "partition 0, offset 7: why"});
        assert_eq!(tables(&[of(0), of(1)], true), [expected]);
        assert_eq!(tables(&[of(0)], false)[0]["errors"], "at least 1");
        let unknown = json!({"topic": "t", "partition": 1, "table": {"counts": null}});
        assert_eq!(
            tables(&[of(0), read(unknown)], true)[0]["rows"],
            "at least 5"
        );
    }

    #[test]
    fn the_fields_without_a_column_are_added_up_for_each_table() {
        let of = |field: &str, values: u64| {
            read(
                json!({"topic": "t", "table": {"rest_fields": [{"field": field, "values": values}]}}),
            )
        };
        let lines = rest_fields(&[of("a", 2), of("b", 2), of("b", 1)]);
        assert_eq!(
            lines,
            [
                "fields of t that do not fit its columns, and went to _rest: b (3), a (2); see `klamm table evolve t`"
            ]
        );
    }

    #[test]
    fn other_topics_are_not_shown() {
        let of = |topic: &str| json!({"topic": topic, "partition": 0});
        let all = [of("orders"), of("again")];
        let mut status = json!({"broker": 1, "partitions": all, "topics": all});
        retain_topics(&mut status, &["again".to_owned()]);
        let left = [of("again")];
        assert_eq!(
            status,
            json!({"broker": 1, "partitions": left, "topics": left})
        );
    }
}

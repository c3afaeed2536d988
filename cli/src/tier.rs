//! `klamm tier`: shows how far topics are archived.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::admin::{Admin, parse, verdict};
use crate::error::CliError;
use crate::output::{Column, Printer};

/// `klamm tier`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Tier {
    #[command(flatten)]
    admin: Admin,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm tier status\n  \
    klamm tier status orders -b broker1:9092\n\n\
    Each broker reports the partitions that it leads: use -b, or name all ports in --admin.";

#[derive(Debug, Subcommand)]
enum Action {
    /// Shows how far each partition is archived and written to its table, and what delays it. Counts
    /// the rows and errors of tables.
    Status {
        /// Show only these topics
        topics: Vec<String>,
    },
}

const COLUMNS: &[Column] = &[
    ("TOPIC", "topic"),
    ("PARTITION", "partition"),
    ("FROM", "start"),
    ("ON DISK FROM", "local_start"),
    ("ARCHIVED TO", "archived"),
    ("ROWS TO", "rows"),
    ("END", "log_end"),
    ("WAITS", "waits"),
    ("TROUBLE", "trouble"),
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

impl Tier {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let Action::Status { topics } = &self.action;
        let mut printer = Printer::new(self.admin.options.output);
        let (mut partitions, mut costs, mut silent) = (Vec::new(), Vec::new(), Vec::new());
        let ports = self.admin.ports()?;
        for port in &ports {
            let answer = match self.admin.get_from(port, "/archive") {
                Err(error @ CliError::Unreachable { .. }) => {
                    silent.push(error);
                    continue;
                }
                answer => answer?,
            };
            let mut status = parse(&answer)?;
            if !topics.is_empty() {
                leave_out_others(&mut status, topics);
            }
            if printer.is_json() {
                printer.say(&status, "")?;
                continue;
            }
            printer.title(&headline(&status))?;
            partitions.extend(
                status["partitions"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .cloned(),
            );
            let billed = status["topics"].as_array().into_iter().flatten();
            costs.extend(billed.map(|topic| cost(&status, topic)));
        }
        let total = ports.len();
        let is_whole = silent.len() < total && self.admin.covers_cluster() && silent.is_empty();
        if silent.len() < total && !printer.is_json() {
            let rows: Vec<_> = partitions.iter().map(row).collect();
            let none = match (is_whole, topics.is_empty()) {
                (true, true) => "no partition that has a leader is archived",
                (true, false) => "no partition of these topics is archived and has a leader",
                (false, _) => "the brokers that have answered lead no such partition",
            };
            printer.rows(COLUMNS, &rows, none)?;
            let tables = tables(&partitions, silent.is_empty());
            if !tables.is_empty() {
                printer.title("tables, in these partitions:")?;
                printer.rows(TABLES, &tables, "")?;
            }
            if !costs.is_empty() {
                printer.rows(COSTS, &costs, "")?;
            }
        }
        verdict(silent, total)
    }
}

/// Removes the partitions and costs of all other topics. Fields about the whole broker stay.
fn leave_out_others(status: &mut Value, topics: &[String]) {
    let is_wanted = |of: &Value| topics.iter().any(|topic| of["topic"] == topic.as_str());
    for list in ["partitions", "topics"] {
        if let Some(list) = status[list].as_array_mut() {
            list.retain(is_wanted);
        }
    }
}

/// Summarizes a broker in one line: the archive's location and errors, the state of the disk, and
/// the cost of requests.
fn headline(status: &Value) -> String {
    let text = |field: &str| status[field].as_str().map(str::to_owned);
    let place = text("archive").unwrap_or_else(|| "no archive".to_owned());
    let trouble = text("trouble").map_or_else(String::new, |why| format!(", not available: {why}"));
    let disk = match status["disk"].as_str() {
        Some("tight") => ", its disk is filling up",
        Some("slow") => ", its disk is filling up: producers are slowed down",
        Some("full") => ", its disk is nearly full: producers are rejected",
        _ => "",
    };
    let requests = &status["requests"];
    let costs = match Rate::of(requests) {
        Some(Rate {
            hours,
            requests,
            dollars,
        }) => format!(
            "{requests:.0} requests an hour over the last {hours} h, about {dollars:.2} dollars a month"
        ),
        None => format!(
            "{:.0} requests so far in its first hour",
            requests["requests_per_hour"].as_f64().unwrap_or_default()
        ),
    };
    format!(
        "broker {}: {place}{trouble}{disk}; {costs}",
        status["broker"]
    )
}

/// Average request rate to the object store over the last complete hours.
struct Rate {
    hours: u64,
    /// Requests per hour.
    requests: f64,
    /// Cost per month, for requests alone.
    dollars: f64,
}

impl Rate {
    /// Reads the rate of a broker or topic. `None` during the broker's first hour.
    fn of(bill: &Value) -> Option<Self> {
        let number = |field: &str| bill[field].as_f64();
        let hours = number("measured_hours")? as u64;
        (hours > 0).then_some(Self {
            hours,
            requests: number("requests_per_hour")?,
            dollars: number("dollars_per_month")?,
        })
    }
}

/// A row of [`COSTS`] for one topic on the broker of `status`.
fn cost(status: &Value, topic: &Value) -> Value {
    let rate = Rate::of(topic);
    json!({
        "topic": topic["topic"],
        "broker": status["broker"],
        "requests": rate.as_ref().map(|rate| rate.requests.round()),
        "dollars": rate.map(|rate| format!("{:.2}", rate.dollars)),
    })
}

/// A row of [`COLUMNS`]: the longer delay of log and table, and the first error of either or of
/// reads.
fn row(partition: &Value) -> Value {
    let (log, table) = (&partition["log"], &partition["table"]);
    let waits = [log, table].map(|task| task["waits_ms"].as_u64().unwrap_or(0));
    let waits = waits.into_iter().max().unwrap_or(0);
    let trouble = [log, table, &partition["reading"]]
        .into_iter()
        .find_map(|task| task["trouble"].as_str());
    let seconds = humantime::format_duration(std::time::Duration::from_secs(waits / 1000));
    json!({
        "topic": partition["topic"],
        "partition": partition["partition"],
        "start": partition["start"],
        "local_start": partition["local_start"],
        "archived": log["end"],
        "rows": table["end"],
        "log_end": partition["log_end"],
        "waits": seconds.to_string(),
        "trouble": trouble,
    })
}

/// The rows of [`TABLES`]. `has_all` is whether all brokers have answered.
fn tables(partitions: &[Value], has_all: bool) -> Vec<Value> {
    let mut topics: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for partition in partitions.iter().filter(|it| it["table"].is_object()) {
        let counts = (&partition["partition"], &partition["table"]["counts"]);
        topics
            .entry(partition["topic"].as_str())
            .or_default()
            .push(counts);
    }
    let row = |(topic, parts): (Option<&str>, Vec<(&Value, &Value)>)| {
        let is_complete = has_all
            && parts
                .iter()
                .all(|(_, counts)| counts["is_complete"] == true);
        let sum = |field: &str| {
            let sum: u64 = parts
                .iter()
                .filter_map(|(_, counts)| counts[field].as_u64())
                .sum();
            if is_complete {
                sum.to_string()
            } else {
                format!("at least {sum}")
            }
        };
        let errors = parts
            .iter()
            .map(|(partition, counts)| (partition, &counts["last_error"]));
        let last = errors.max_by_key(|(_, error)| error["timestamp"].as_i64());
        let last_error = last.and_then(|(partition, error)| {
            let (offset, message) = (&error["offset"], error["message"].as_str()?);
            Some(format!("partition {partition}, offset {offset}: {message}"))
        });
        json!({"topic": topic, "rows": sum("rows"), "errors": sum("errors"), "last_error": last_error})
    };
    topics.into_iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn costs_are_based_on_whole_hours() {
        let line = |hours: u64| {
            let requests = json!({
                "measured_hours": hours, "requests_per_hour": 250.4, "dollars_per_month": 0.91,
            });
            headline(&json!({"broker": 1, "archive": "dir:/a", "requests": requests}))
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
        assert_eq!(row(&partition)["trouble"], "damaged");
    }

    #[test]
    fn counts_of_a_table_are_lower_bounds_unless_all_are_known() {
        let of = |partition: i64| {
            let last_error = json!({"offset": 7, "timestamp": 100 - partition, "message": "why"});
            let counts =
                json!({"rows": 5, "errors": 1, "is_complete": true, "last_error": last_error});
            json!({"topic": "t", "partition": partition, "table": {"counts": counts}})
        };
        let expected = json!({"topic": "t", "rows": "10", "errors": "2", "last_error": "partition 0, offset 7: why"});
        assert_eq!(tables(&[of(0), of(1)], true), [expected]);
        assert_eq!(tables(&[of(0)], false)[0]["errors"], "at least 1");
        let unknown = json!({"topic": "t", "partition": 1, "table": {"counts": null}});
        assert_eq!(tables(&[of(0), unknown], true)[0]["rows"], "at least 5");
    }

    #[test]
    fn other_topics_are_not_shown() {
        let of = |topic: &str| json!({"topic": topic, "partition": 0});
        let all = [of("orders"), of("again")];
        let mut status = json!({"broker": 1, "partitions": all, "topics": all});
        leave_out_others(&mut status, &["again".to_owned()]);
        let left = [of("again")];
        assert_eq!(
            status,
            json!({"broker": 1, "partitions": left, "topics": left})
        );
    }
}

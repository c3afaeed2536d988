//! Prints the state of a cluster for people. Programs get the brokers' JSON unchanged.

use std::time::Duration;

use indicatif::{DecimalBytes, HumanDuration};
use serde_json::{Value, json};

use super::items;
use crate::error::CliError;
use crate::output::{Column, Printer, printable};

const BROKERS: &[Column] = &[
    ("BROKER", "broker"),
    ("DUTY", "duty"),
    ("STATE", "state"),
    ("ADDRESS", "address"),
    ("RACK", "rack"),
    ("VERSION", "version"),
    ("LEADS", "leads"),
    ("REPLICAS", "replicas"),
    ("FREE", "free"),
    ("10-MIN IN", "in"),
    ("10-MIN OUT", "out"),
    ("NOTE", "note"),
];

/// A string without its quotes, or any other value as in JSON.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), printable)
}

fn line(printer: &mut Printer, line: &str) -> Result<(), CliError> {
    printer.say(&Value::Null, line)
}

pub(crate) fn size(bytes: &Value) -> Option<String> {
    Some(DecimalBytes(bytes.as_u64()?).to_string())
}

/// `41 partitions, 18 GB, 5 minutes of copying at the limit`; `None` if nothing is left. The time is
/// no estimate for the whole: each move takes some more, however small it is.
fn left(moves: &Value) -> Option<String> {
    let partitions = moves["replicas_left"].as_u64().filter(|left| *left > 0)?;
    let noun = if partitions == 1 {
        "partition"
    } else {
        "partitions"
    };
    let seconds = moves["seconds_left"]
        .as_u64()
        .filter(|seconds| *seconds > 1);
    let time = seconds.map(|seconds| HumanDuration(Duration::from_secs(seconds)));
    let time = time.map_or_else(String::new, |time| {
        format!(", {time} of copying at the limit")
    });
    Some(format!(
        "{partitions} {noun}, {}{time}",
        size(&moves["bytes_left"])?
    ))
}

pub(super) fn status(printer: &mut Printer, status: &Value) -> Result<(), CliError> {
    if printer.is_json() {
        return printer.say(status, "");
    }
    let all = items(&status["brokers"]);
    let is_reached = |broker: &&Value| broker["state"] != "away" && broker["state"] != "lost";
    let controller = match &status["controller"] {
        Value::Null => "no controller".to_owned(),
        id => format!("controller {id}"),
    };
    printer.title(&format!(
        "cluster {} · {} of {} brokers reached · {controller} · metadata: {} of {} votes · klamm.version {}",
        text(&status["cluster"]),
        all.iter().filter(is_reached).count(),
        all.len(),
        items(&status["votes"]["reached"]).len(),
        items(&status["votes"]["voters"]).len(),
        status["levels"]["finalized"],
    ))?;
    for (mark, field) in [("!", "reasons"), ("note:", "notes")] {
        for reason in items(&status[field]) {
            line(printer, &format!("{mark} {}", text(&reason["text"])))?;
        }
    }
    printer.table(BROKERS, &all.iter().map(row).collect::<Vec<_>>())?;
    if let Some(left) = left(&status["moves"]) {
        line(printer, &format!("left to move: {left}"))?;
    }
    printer.flush()
}

pub(super) fn brokers(printer: &mut Printer, brokers: &[Value]) -> Result<(), CliError> {
    if printer.is_json() {
        return printer.rows(BROKERS, brokers, "");
    }
    printer.rows(BROKERS, &brokers.iter().map(row).collect::<Vec<_>>(), "")?;
    for waiting in brokers.iter().flat_map(|broker| items(&broker["waiting"])) {
        let (partition, reason) = (text(&waiting["partition"]), text(&waiting["reason"]));
        line(printer, &format!("{partition} waits: {reason}"))?;
    }
    Ok(())
}

fn row(broker: &Value) -> Value {
    let mut row = broker.clone();
    let space = size(&broker["free_bytes"]).zip(size(&broker["total_bytes"]));
    row["free"] = json!(space.map(|(free, total)| format!("{free} of {total}")));
    for (column, field) in [
        ("in", "in_bytes_per_second"),
        ("out", "out_bytes_per_second"),
    ] {
        row[column] = json!(size(&broker[field]).map(|rate| rate + "/s"));
    }
    let reason = broker["duty_reason"]
        .as_str()
        .filter(|text| !text.is_empty());
    let left = left(broker).map(|left| format!("left: {left}"));
    let notes: Vec<_> = reason.map(str::to_owned).into_iter().chain(left).collect();
    row["note"] = json!(notes.join("; "));
    row
}

pub(super) fn plan(printer: &mut Printer, plan: &Value) -> Result<(), CliError> {
    const COLUMNS: &[Column] = &[
        ("PARTITION", "partition"),
        ("FROM", "from"),
        ("TO", "to"),
        ("COPIES", "size"),
        ("REASON", "goal"),
    ];
    if printer.is_json() {
        return printer.say(plan, "");
    }
    let mut moves = items(&plan["moves"]).to_vec();
    for step in &mut moves {
        step["size"] = json!(size(&step["bytes"]));
    }
    printer.rows(COLUMNS, &moves, "no move would improve the balance")?;
    if let Some(left) = left(plan) {
        line(printer, &format!("in all: {left}"))?;
    }
    let mut hints = items(&plan["hints"]).iter();
    hints.try_for_each(|hint| line(printer, &format!("note: {}", text(hint))))
}

pub(super) fn version(printer: &mut Printer, version: &Value) -> Result<(), CliError> {
    const COLUMNS: &[Column] = &[
        ("BROKER", "broker"),
        ("VERSION", "version"),
        ("SUPPORTS", "level"),
    ];
    if printer.is_json() {
        return printer.say(version, "");
    }
    let (finalized, supported) = (&version["finalized"], &version["supported"]);
    let outlook = match finalized.as_u64() < supported.as_u64() {
        true => format!(
            ", and all brokers support {supported}: `klamm cluster version --finalize` raises it, and rules out a downgrade"
        ),
        false => String::new(),
    };
    line(printer, &format!("klamm.version is {finalized}{outlook}"))?;
    printer.rows(COLUMNS, items(&version["brokers"]), "")
}

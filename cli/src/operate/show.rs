//! Prints the state of a cluster for people. Programs get the brokers' JSON unchanged.

use std::collections::BTreeMap;
use std::time::Duration;

use indicatif::{DecimalBytes, HumanDuration};
use klamm_admin_api::cluster::{
    BalancePlan, Broker, BrokerState, BrokerVersion, MovesLeft, PlannedMove, Status, Version,
};
use klamm_model::wording::counted;
use serde_json::Value;

use crate::admin::BrokerResponse;
use crate::error::CliError;
use crate::output::{Printer, TypedColumn, cell, printable};

const BROKERS: &[TypedColumn<Broker>] = &[
    ("BROKER", |broker| cell(broker.broker)),
    ("DUTY", |broker| cell(&broker.duty)),
    ("STATE", |broker| cell(&broker.state)),
    ("ADDRESS", |broker| cell(&broker.address)),
    ("RACK", |broker| cell(&broker.rack)),
    ("VERSION", |broker| cell(&broker.version)),
    ("LEADS", |broker| cell(broker.leads)),
    ("REPLICAS", |broker| cell(broker.replicas)),
    ("FREE", |broker| cell(space(broker))),
    ("10-MIN IN", |broker| {
        cell(broker.in_bytes_per_second.map(rate))
    }),
    ("10-MIN OUT", |broker| {
        cell(broker.out_bytes_per_second.map(rate))
    }),
    ("NOTE", |broker| cell(notes(broker))),
];

fn line(printer: &mut Printer, line: &str) -> Result<(), CliError> {
    printer.say(&Value::Null, line)
}

pub(crate) fn size(bytes: u64) -> String {
    DecimalBytes(bytes).to_string()
}

pub(super) fn rate(bytes_per_second: u64) -> String {
    size(bytes_per_second) + "/s"
}

fn space(broker: &Broker) -> Option<String> {
    let free = size(broker.free_bytes?);
    let total = size(broker.total_bytes?);
    Some(format!("{free} of {total}"))
}

fn notes(broker: &Broker) -> String {
    let reason = broker.duty_reason.clone().filter(|text| !text.is_empty());
    let left = describe_remaining(&broker.left).map(|left| format!("left: {left}"));
    Vec::from_iter(reason.into_iter().chain(left)).join("; ")
}

/// `41 partitions, 18 GB, 5 minutes of copying at the limit`; `None` if nothing is left. The time is
/// no estimate for the whole: each move takes some more, however small it is.
fn describe_remaining(moves: &MovesLeft) -> Option<String> {
    let partitions = moves.replicas_left.filter(|left| *left > 0)?;
    let mut text = format!(
        "{}, {}",
        counted(partitions, "partition"),
        size(moves.bytes_left)
    );
    if let Some(seconds @ 2..) = moves.seconds_left {
        let time = HumanDuration(Duration::from_secs(seconds));
        text += &format!(", {time} of copying at the limit");
    }
    Some(text)
}

/// `machines: a has 1 (votes), 2; b has 3 (votes)`; `None` unless some brokers share one and others do not.
fn machines(brokers: &[Broker]) -> Option<String> {
    let mut machines: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for broker in brokers {
        let vote = broker.votes.unwrap_or(false).then_some(" (votes)");
        let named = format!("{}{}", broker.broker, vote.unwrap_or_default());
        let machine = broker.machine.as_deref()?;
        machines.entry(machine).or_default().push(named);
    }
    let described = machines.iter();
    let described = described.map(|(name, brokers)| format!("{name} has {}", brokers.join(", ")));
    let text = format!("machines: {}", Vec::from_iter(described).join("; "));
    (2..brokers.len()).contains(&machines.len()).then_some(text)
}

pub(super) fn status(
    printer: &mut Printer,
    status: &BrokerResponse<Status>,
) -> Result<(), CliError> {
    if printer.is_json() {
        return printer.say(&status.json, "");
    }
    let is_reached =
        |broker: &&Broker| !matches!(broker.state, BrokerState::Away | BrokerState::Lost);
    let controller = match status.controller {
        Some(id) => format!("controller {id}"),
        None => "no controller".to_owned(),
    };
    printer.title(&format!(
        "cluster {} · {} of {} brokers reached · {controller} · metadata: {} of {} votes · klamm.version {}",
        printable(status.cluster.as_deref().unwrap_or("null")),
        status.brokers.iter().filter(is_reached).count(),
        status.brokers.len(),
        status.votes.reached.len(),
        status.votes.voters.len(),
        status.levels.finalized,
    ))?;
    for (mark, reasons) in [("!", &status.reasons), ("note:", &status.notes)] {
        for reason in reasons {
            line(printer, &format!("{mark} {}", printable(&reason.text)))?;
        }
    }
    printer.table(BROKERS, &status.brokers)?;
    if let Some(machines) = machines(&status.brokers) {
        line(printer, &printable(&machines))?;
    }
    if let Some(left) = describe_remaining(&status.moves) {
        line(printer, &format!("left to move: {left}"))?;
    }
    printer.flush()
}

pub(super) fn brokers(
    printer: &mut Printer,
    brokers: &[BrokerResponse<Broker>],
) -> Result<(), CliError> {
    printer.rows(BROKERS, brokers, "")?;
    if printer.is_json() {
        return Ok(());
    }
    for waiting in brokers.iter().flat_map(|broker| &broker.left.waiting) {
        let text = format!("{} waits: {}", waiting.partition, waiting.reason);
        line(printer, &printable(&text))?;
    }
    Ok(())
}

pub(super) fn plan(
    printer: &mut Printer,
    plan: &BrokerResponse<BalancePlan>,
) -> Result<(), CliError> {
    const COLUMNS: &[TypedColumn<PlannedMove>] = &[
        ("PARTITION", |planned| cell(&planned.partition)),
        ("FROM", |planned| cell(&planned.from)),
        ("TO", |planned| cell(&planned.to)),
        ("COPIES", |planned| cell(size(planned.bytes))),
        ("REASON", |planned| cell(&planned.goal)),
    ];
    if printer.is_json() {
        return printer.say(&plan.json, "");
    }
    printer.rows(COLUMNS, &plan.moves, "no move would improve the balance")?;
    if let Some(left) = describe_remaining(&plan.left) {
        line(printer, &format!("in all: {left}"))?;
    }
    let mut hints = plan.hints.iter();
    hints.try_for_each(|hint| line(printer, &format!("note: {}", printable(hint))))
}

pub(super) fn version(
    printer: &mut Printer,
    version: &BrokerResponse<Version>,
) -> Result<(), CliError> {
    const COLUMNS: &[TypedColumn<BrokerVersion>] = &[
        ("BROKER", |broker| cell(broker.broker)),
        ("VERSION", |broker| cell(&broker.version)),
        ("SUPPORTS", |broker| cell(broker.level)),
    ];
    if printer.is_json() {
        return printer.say(&version.json, "");
    }
    let finalized = version.levels.finalized;
    let supported = version.levels.supported;
    let mut text = format!("klamm.version is {finalized}");
    if finalized < supported {
        text += &format!(
            ", and all brokers support {supported}: `klamm cluster version --finalize` raises it, and rules out a downgrade"
        );
    }
    line(printer, &text)?;
    printer.rows(COLUMNS, &version.brokers, "")
}

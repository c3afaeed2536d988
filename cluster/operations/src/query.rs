//! Questions about the cluster, and their answers as JSON. `broker/src/admin/openapi.json`
//! describes the fields.

use std::collections::BTreeSet;

use klamm_metadata::DUTIES_LEVEL;
use klamm_model::BrokerId;
use serde_json::{Value, json};

use crate::cluster::{Broker, Cluster, Partition};
use crate::command::{check_reports, find_broker};
use crate::health;
use crate::plan::{MARGIN_PERCENT, Scope, plan};
use crate::progress::Progress;
use crate::reason::{Reason, Rejection, Response};
use crate::report::{Condition, ReplicaReport, Report};
use crate::snapshot::Snapshot;

/// A question that any broker can answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Query {
    /// Everything at a glance.
    Status,
    /// All brokers.
    Brokers,
    /// One broker, which may have been removed.
    Broker(BrokerId),
    /// Whether the cluster is healthy.
    Health,
    /// Whether a broker may stop now.
    BeforeStop {
        /// The broker.
        broker: BrokerId,
        /// Whether partitions with too few replicas may stop with it.
        accepts_pause: bool,
    },
    /// The moves that would balance the cluster.
    Balance,
    /// The levels of `klamm.version`.
    Version,
    /// The reassignments in progress.
    Reassignments,
}

impl Query {
    /// Answers the question.
    pub fn answer(self, snapshot: &Snapshot) -> Response {
        let cluster = &Cluster::of(snapshot);
        let progress = || Progress::of(cluster);
        let answer = match self {
            Self::Status => Ok(status(cluster, &progress())),
            Self::Brokers => Ok(json!({"brokers": brokers(cluster, &progress())})),
            Self::Broker(id) => one_broker(cluster, id),
            Self::Health => return Response::of_health(health::problems(cluster, &progress())),
            Self::BeforeStop {
                broker,
                accepts_pause,
            } => match find_broker(cluster, broker) {
                Ok(_) => {
                    return Response::of_health(health::obstacles_to_stop(
                        cluster,
                        broker,
                        accepts_pause,
                    ));
                }
                Err(rejection) => Err(rejection),
            },
            Self::Balance => balance(cluster),
            Self::Version => Ok(version(cluster)),
            Self::Reassignments => Ok(reassignments(cluster, &progress())),
        };
        answer.into()
    }
}

fn numbers(brokers: impl IntoIterator<Item = BrokerId>) -> Vec<i32> {
    brokers.into_iter().map(|id| id.0).collect()
}

/// An object with the fields of two objects.
fn joined(mut first: Value, second: Value) -> Value {
    if let (Value::Object(first), Value::Object(second)) = (&mut first, second) {
        first.extend(second);
    }
    first
}

fn status(cluster: &Cluster<'_>, progress: &Progress<'_>) -> Value {
    let snapshot = cluster.snapshot;
    let problems = health::problems(cluster, progress);
    let json = |reasons: &[Reason]| reasons.iter().map(Reason::json).collect::<Vec<_>>();
    let voters = snapshot.voters.iter().copied();
    json!({
        "cluster": snapshot.image.cluster_id(),
        "well": problems.is_empty(),
        "reasons": json(&problems),
        "notes": json(&health::notes(cluster)),
        "controller": snapshot.controller.map(|id| id.0),
        "votes": {
            "voters": numbers(voters.clone()),
            "reached": numbers(voters.filter(|id| cluster.is_reached(*id))),
        },
        "levels": levels(snapshot),
        "balance": snapshot.rules.mode.name(),
        "balancing": snapshot.image.is_balancing(),
        "brokers": brokers(cluster, progress),
        "moves": progress.of_all(),
    })
}

fn levels(snapshot: &Snapshot) -> Value {
    json!({
        "finalized": snapshot.image.level(),
        "supported": snapshot.image.common_level(),
        "pending_seconds": snapshot.upgraded_for.map(|time| time.as_secs()),
    })
}

fn brokers(cluster: &Cluster<'_>, progress: &Progress<'_>) -> Vec<Value> {
    let all = cluster.brokers.values();
    all.map(|one| broker(cluster, progress, one)).collect()
}

fn one_broker(cluster: &Cluster<'_>, id: BrokerId) -> Result<Value, Rejection> {
    let found = find_broker(cluster, id)?;
    let progress = Progress::of(cluster);
    Ok(match found {
        Some(found) => broker(cluster, &progress, found),
        None => joined(removed_broker(id), progress.of_broker(id)),
    })
}

/// The description of a broker that has been removed, and that no partition lists.
pub fn removed_broker(id: BrokerId) -> Value {
    json!({
        "broker": id.0,
        "state": "removed",
        "replicas_left": 0,
        "bytes_left": 0,
        "seconds_left": 0,
        "waiting": [],
    })
}

fn broker(cluster: &Cluster<'_>, progress: &Progress<'_>, broker: &Broker<'_>) -> Value {
    let (id, snapshot) = (broker.id, cluster.snapshot);
    let order = snapshot.image.duty_order(id);
    let listener = broker.image.listeners.first();
    let disks = broker.report().filter(|report| report.total_bytes > 0);
    let sum = |of: fn(&ReplicaReport) -> u64| {
        let inventory = broker.inventory();
        inventory.map(|report| report.replicas.iter().map(of).sum::<u64>())
    };
    let led = || cluster.held_by(id).filter(|one| one.leader == Some(id));
    let is_heir = |other: &BrokerId| snapshot.image.duty(*other).leads();
    let has_heir = |one: &&Partition<'_>| !broker.duty.leads() && one.in_sync.iter().any(is_heir);
    let fields = json!({
        "broker": id.0,
        "state": state(broker),
        "duty": broker.duty.name(),
        "duty_reason": order.map(|order| &order.reason),
        "duty_since": order.map(|order| order.since.millis()),
        "address": listener.map(|one| format!("{}:{}", one.host, one.port)),
        "rack": broker.rack(),
        "version": broker.report().map(|report| &report.version),
        "level": broker.image.version,
        "votes": snapshot.voters.contains(&id),
        "leads": led().count(),
        "leaders_left": led().filter(has_heir).count(),
        "replicas": cluster.held_by(id).count(),
        "bytes": sum(|replica| replica.size_bytes),
        "total_bytes": disks.map(|report| report.total_bytes),
        "free_bytes": disks.map(|report| report.free_bytes),
        "in_bytes_per_second": sum(|replica| replica.in_rate),
        "out_bytes_per_second": sum(|replica| replica.out_rate),
    });
    joined(fields, progress.of_broker(id))
}

fn state(broker: &Broker<'_>) -> &'static str {
    match broker.report().map(|report| report.condition) {
        Some(Condition::Ready) => "ready",
        Some(Condition::Starting) => "starting",
        Some(Condition::CatchingUp) => "catching_up",
        Some(Condition::Stopping) => "stopping",
        Some(Condition::DiskFull) => "disk_full",
        Some(Condition::DiskFailed) => "disk_failed",
        None if broker.is_lost => "lost",
        None if !broker.is_reached() => "away",
        None if broker.image.version < DUTIES_LEVEL => "outdated",
        None => "silent",
    }
}

fn version(cluster: &Cluster<'_>) -> Value {
    let brokers = cluster.brokers.values().map(|broker| {
        let version = broker.report().map(|report| &report.version);
        json!({"broker": broker.id.0, "version": version, "level": broker.image.version})
    });
    let brokers = json!({"brokers": brokers.collect::<Vec<_>>()});
    joined(levels(cluster.snapshot), brokers)
}

fn balance(cluster: &Cluster<'_>) -> Result<Value, Rejection> {
    check_reports(cluster)?;
    let plan = plan(cluster, Scope::All, &BTreeSet::new());
    let moves = plan.moves.iter().map(|step| {
        let partition = &cluster.partitions[step.partition];
        json!({
            "partition": partition.name().to_string(),
            "from": numbers(partition.target()),
            "to": numbers(step.to.iter().copied()),
            "bytes": partition.size_bytes * step.receivers(partition).len() as u64,
            "goal": step.goal.name(),
        })
    });
    let fields = json!({
        "balancing": cluster.snapshot.image.is_balancing(),
        "moves": moves.collect::<Vec<_>>(),
        "hints": hints(cluster),
    });
    Ok(joined(fields, Progress::with(cluster, plan).of_all()))
}

/// A partition with less traffic is not worth a hint, however uneven the load.
const HOT_BYTES_PER_SECOND: u64 = 4 << 20;

/// Imbalances that no move can remove.
fn hints(cluster: &Cluster<'_>) -> Vec<String> {
    let sharing = cluster.ids(Broker::has_share);
    let mut hints = Vec::new();
    let away = cluster.absent();
    if !away.is_empty() {
        let brokers = crate::words::brokers(&away);
        hints.push(format!("balancing waits for {brokers} to be ready"));
    }
    let percent = cluster.rules().disk_percent - MARGIN_PERCENT;
    let full = cluster.ids(|broker| {
        let is_full =
            |report: &Report| 100 * report.used_bytes() > report.total_bytes * u64::from(percent);
        broker.has_share() && broker.report().is_some_and(is_full)
    });
    if !full.is_empty() {
        let brokers = crate::words::brokers(&full);
        hints.push(format!(
            "balancing moves nothing to {brokers}, whose disks are more than {percent} % full"
        ));
    }
    let racks = cluster.racks_of(sharing.iter().copied());
    let size = |rack: &Option<&str>| {
        sharing
            .iter()
            .filter(|id| cluster.rack(**id) == *rack)
            .count()
    };
    if racks.iter().map(size).min() < racks.iter().map(size).max() {
        let text = "racks have different numbers of brokers, and a broker relieves only its own rack: add the same number to each";
        hints.push(text.to_owned());
    }
    let loads = cluster.partitions.iter();
    let loads = loads.map(|partition| (partition.in_rate + partition.out_rate, partition));
    let total: u64 = loads.clone().map(|(load, _)| load).sum();
    let limit = (total / sharing.len().max(1) as u64).max(HOT_BYTES_PER_SECOND);
    hints.extend(loads.filter(|(load, _)| *load > limit).map(|(load, hot)| {
        format!(
            "{} has {} % of the cluster's traffic, more than a broker's share: give {} more partitions",
            hot.name(),
            100 * load / total,
            hot.topic.name,
        )
    }));
    hints
}

fn reassignments(cluster: &Cluster<'_>, progress: &Progress<'_>) -> Value {
    let partitions = cluster.partitions.iter().enumerate();
    let running = partitions.filter(|(_, partition)| partition.image.is_reassigning());
    let running = running.map(|(at, partition)| {
        let missing = partition.receivers();
        json!({
            "topic": partition.topic.name.as_str(),
            "partition": partition.index.0,
            "from": numbers(partition.original()),
            "to": numbers(partition.target()),
            "bytes_left": missing.map(|to| partition.bytes_missing_on(to)).sum::<u64>(),
            "waits_because": progress.waiting.get(&at),
        })
    });
    let running = json!({"reassignments": running.collect::<Vec<_>>()});
    joined(running, progress.of_running())
}

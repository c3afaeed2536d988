//! Questions about the cluster, and their answers as JSON.

use std::collections::BTreeSet;

use klamm_admin_api::cluster::{self as api, BrokerState, MovesLeft};
use klamm_admin_api::to_json;
use klamm_metadata::{DUTIES_LEVEL, Duty};
use klamm_model::BrokerId;
use serde_json::Value;

use crate::cluster::{Broker, Cluster, Partition};
use crate::command::{check_reports, find_broker};
use crate::health;
use crate::plan::{MARGIN_PERCENT, Scope, plan};
use crate::progress::Progress;
use crate::reason::{Rejection, Response, to_api_reasons};
use crate::report::{Alarm, Condition, ReplicaReport, Report};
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
            Self::Status => Ok(to_json(&status(cluster, &progress()))),
            Self::Brokers => Ok(to_json(&api::Brokers {
                brokers: brokers(cluster, &progress()),
            })),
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
            Self::Balance => balance(cluster).map(|plan| to_json(&plan)),
            Self::Version => Ok(to_json(&version(cluster))),
            Self::Reassignments => Ok(to_json(&reassignments(cluster, &progress()))),
        };
        answer.into()
    }
}

fn numbers(brokers: impl IntoIterator<Item = BrokerId>) -> Vec<i32> {
    brokers.into_iter().map(|id| id.0).collect()
}

fn status(cluster: &Cluster<'_>, progress: &Progress<'_>) -> api::Status {
    let snapshot = cluster.snapshot;
    let problems = health::problems(cluster, progress);
    let voters = snapshot.voters.iter().copied();
    api::Status {
        cluster: snapshot.image.cluster_id().map(str::to_owned),
        well: problems.is_empty(),
        reasons: to_api_reasons(problems),
        notes: to_api_reasons(health::notes(cluster)),
        controller: snapshot.controller.map(|id| id.0),
        votes: api::Votes {
            voters: numbers(voters.clone()),
            reached: numbers(voters.filter(|id| cluster.is_reachable(*id))),
        },
        levels: levels(snapshot),
        balance: snapshot.rules.mode.name().to_owned(),
        balancing: snapshot.image.is_balancing(),
        brokers: brokers(cluster, progress),
        moves: progress.of_all(),
    }
}

fn levels(snapshot: &Snapshot) -> api::Levels {
    api::Levels {
        finalized: snapshot.image.level(),
        supported: snapshot.image.common_level(),
        pending_seconds: snapshot.upgraded_for.map(|time| time.as_secs()),
    }
}

fn brokers(cluster: &Cluster<'_>, progress: &Progress<'_>) -> Vec<api::Broker> {
    let all = cluster.brokers.values();
    all.map(|broker| describe_broker(cluster, progress, broker))
        .collect()
}

fn one_broker(cluster: &Cluster<'_>, id: BrokerId) -> Result<Value, Rejection> {
    let found = find_broker(cluster, id)?;
    let progress = Progress::of(cluster);
    Ok(match found {
        Some(found) => to_json(&describe_broker(cluster, &progress, found)),
        None => removed(id, progress.of_broker(id)),
    })
}

/// The description of a broker that has been removed, and that no partition lists.
pub fn removed_broker(id: BrokerId) -> Value {
    let nothing = MovesLeft {
        replicas_left: Some(0),
        seconds_left: Some(0),
        ..MovesLeft::default()
    };
    removed(id, nothing)
}

fn removed(id: BrokerId, left: MovesLeft) -> Value {
    to_json(&api::RemovedBroker {
        broker: id.0,
        state: BrokerState::Removed,
        left,
    })
}

fn describe_broker(
    cluster: &Cluster<'_>,
    progress: &Progress<'_>,
    broker: &Broker<'_>,
) -> api::Broker {
    let id = broker.id;
    let snapshot = cluster.snapshot;
    let order = snapshot.image.duty_order(id);
    let listener = broker.image.listeners.first();
    let disks = broker.report().filter(|report| report.total_bytes > 0);
    let sum = |measure: fn(&ReplicaReport) -> u64| {
        let inventory = broker.inventory();
        inventory.map(|report| report.replicas.iter().map(measure).sum::<u64>())
    };
    let led = || {
        cluster
            .held_by(id)
            .filter(|partition| partition.leader == Some(id))
    };
    let may_lead = |other: &BrokerId| snapshot.image.duty(*other).leads();
    let has_successor =
        |partition: &&Partition<'_>| !broker.duty.leads() && partition.in_sync.iter().any(may_lead);
    api::Broker {
        broker: id.0,
        state: state(broker),
        duty: Some(duty(broker.duty)),
        duty_reason: order.map(|order| order.reason.clone()),
        duty_since: order.map(|order| order.since.millis()),
        address: listener.map(|listener| format!("{}:{}", listener.host, listener.port)),
        rack: broker.rack().map(str::to_owned),
        machine: broker.image.site().machine.map(str::to_owned),
        version: broker.report().map(|report| report.version.clone()),
        level: broker.image.version,
        votes: Some(snapshot.voters.contains(&id)),
        leads: Some(led().count()),
        leaders_left: Some(led().filter(has_successor).count()),
        replicas: Some(cluster.held_by(id).count()),
        bytes: sum(|replica| replica.size_bytes),
        total_bytes: disks.map(|report| report.total_bytes),
        free_bytes: disks.map(|report| report.free_bytes),
        in_bytes_per_second: sum(|replica| replica.in_rate),
        out_bytes_per_second: sum(|replica| replica.out_rate),
        left: progress.of_broker(id),
    }
}

fn state(broker: &Broker<'_>) -> BrokerState {
    match broker.report().map(|report| report.condition) {
        Some(Condition::Ready) if broker.alarms().any(Alarm::is_withdrawal) => {
            BrokerState::Withdrawn
        }
        Some(Condition::Ready) => BrokerState::Ready,
        Some(Condition::Starting) => BrokerState::Starting,
        Some(Condition::CatchingUp) => BrokerState::CatchingUp,
        Some(Condition::Stopping) => BrokerState::Stopping,
        Some(Condition::DiskFull) => BrokerState::DiskFull,
        Some(Condition::DiskFailed) => BrokerState::DiskFailed,
        None if broker.is_lost => BrokerState::Lost,
        None if !broker.is_reachable() => BrokerState::Away,
        None if broker.image.version < DUTIES_LEVEL => BrokerState::Outdated,
        None => BrokerState::Silent,
    }
}

fn duty(duty: Duty) -> api::Duty {
    match duty {
        Duty::Full => api::Duty::Full,
        Duty::NothingNew => api::Duty::NothingNew,
        Duty::Follows => api::Duty::Follows,
        Duty::Drains => api::Duty::Drains,
        Duty::Leaves => api::Duty::Leaves,
    }
}

fn version(cluster: &Cluster<'_>) -> api::Version {
    let brokers = cluster.brokers.values().map(|broker| api::BrokerVersion {
        broker: broker.id.0,
        version: broker.report().map(|report| report.version.clone()),
        level: broker.image.version,
    });
    api::Version {
        levels: levels(cluster.snapshot),
        brokers: brokers.collect(),
    }
}

fn balance(cluster: &Cluster<'_>) -> Result<api::BalancePlan, Rejection> {
    check_reports(cluster)?;
    let plan = plan(cluster, Scope::All, &BTreeSet::new());
    let moves = plan.moves.iter().map(|step| {
        let partition = &cluster.partitions[step.partition];
        api::PlannedMove {
            partition: partition.name().to_string(),
            from: numbers(partition.target()),
            to: numbers(step.to.iter().copied()),
            bytes: partition.size_bytes * step.receivers(partition).len() as u64,
            goal: step.goal.name().to_owned(),
        }
    });
    Ok(api::BalancePlan {
        balancing: Some(cluster.snapshot.image.is_balancing()),
        moves: moves.collect(),
        hints: hints(cluster),
        left: Progress::with(cluster, plan).of_all(),
    })
}

/// A partition with less traffic is not worth a hint, however uneven the load.
const HOT_BYTES_PER_SECOND: u64 = 4 << 20;

/// Imbalances that no move can remove.
fn hints(cluster: &Cluster<'_>) -> Vec<String> {
    let sharing = cluster.ids(Broker::has_share);
    let mut hints = Vec::new();
    let away = cluster.unavailable_receivers();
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

fn reassignments(cluster: &Cluster<'_>, progress: &Progress<'_>) -> api::Reassignments {
    let partitions = cluster.partitions.iter().enumerate();
    let running = partitions.filter(|(_, partition)| partition.image.is_reassigning());
    let running = running.map(|(position, partition)| {
        let missing = partition.receivers();
        api::Reassignment {
            topic: partition.topic.name.to_string(),
            partition: partition.index.0,
            from: numbers(partition.original()),
            to: numbers(partition.target()),
            bytes_left: missing.map(|to| partition.bytes_missing_on(to)).sum(),
            waits_because: progress.waiting.get(&position).cloned(),
        }
    });
    api::Reassignments {
        reassignments: running.collect(),
        left: progress.of_running(),
    }
}

//! Decides about duties and removals.
//!
//! A drain is checked together with all other drains, as if its duty were in the metadata already.

use std::collections::BTreeSet;

use klamm_metadata::{Duty, DutyOrder, Loss, MetadataRecord};
use klamm_model::BrokerId;

use super::{CommandDecision, Removal, check_level, check_reports, find_broker};
use crate::cluster::{Broker, Cluster, Partition};
use crate::health::names;
use crate::plan::{Obstacle, Scope, plan};
use crate::reason::{Code, Reason, Rejection};
use crate::words::{self, count, list};

pub(super) fn set_duty(
    cluster: &Cluster<'_>,
    id: BrokerId,
    duty: Duty,
    reason: &str,
    accepts_fewer_racks: bool,
) -> Result<CommandDecision, Rejection> {
    let old_duty = match find_broker(cluster, id)? {
        Some(broker) => broker.duty,
        // The caller may repeat its request because it has missed the response.
        None if duty.drains() => duty,
        None => {
            let text = format!(
                "broker {} has been removed, and cannot return: start it with an empty data directory to add a new broker",
                id.0
            );
            return Err(Rejection::new(Code::BrokerRemoved, text));
        }
    };
    if old_duty == duty {
        return Ok(CommandDecision::default());
    }
    check_level(cluster, "Draining a broker")?;
    let mut records = vec![duty_record(cluster, id, duty, reason)];
    match (old_duty.drains(), duty.drains()) {
        (false, true) => check_drain(cluster, id, accepts_fewer_racks)?,
        (true, false) => records.extend(cancel_moves_from(cluster, id)),
        _ => {}
    }
    Ok(CommandDecision::of(records))
}

fn duty_record(cluster: &Cluster<'_>, id: BrokerId, duty: Duty, reason: &str) -> MetadataRecord {
    let order = DutyOrder {
        duty,
        since: cluster.snapshot.now,
        reason: reason.to_owned(),
    };
    MetadataRecord::BrokerDuty { id, order }
}

/// Cancels the unfinished moves away from a broker.
fn cancel_moves_from(cluster: &Cluster<'_>, id: BrokerId) -> Vec<MetadataRecord> {
    let is_leaving = |partition: &&Partition<'_>| {
        partition.image.removing.contains(&id) && !partition.image.adding.contains(&id)
    };
    let leaving = cluster.partitions.iter().filter(is_leaving);
    leaving.map(Partition::called_off).collect()
}

/// Checks that the cluster can do without a broker, and without those that are draining already.
fn check_drain(
    cluster: &Cluster<'_>,
    id: BrokerId,
    accepts_fewer_racks: bool,
) -> Result<(), Rejection> {
    let snapshot = cluster
        .snapshot
        .after(&[duty_record(cluster, id, Duty::Drains, "")]);
    let cluster = &Cluster::of(&snapshot);
    let mut reasons = Vec::from_iter(vote_needed(cluster, id));
    reasons.extend(too_few_brokers(cluster, id));
    if reasons.is_empty() && cluster.held_by(id).next().is_some() {
        check_reports(cluster)?;
        reasons.extend(fewer_racks(cluster, id).filter(|_| !accepts_fewer_racks));
        reasons.extend(no_room(cluster));
    }
    Rejection::unless_empty(reasons)
}

/// Checks that a majority of the future voters on the metadata is reachable.
fn vote_needed(cluster: &Cluster<'_>, id: BrokerId) -> Option<Reason> {
    let staying = cluster.ids(|broker| !broker.duty.drains());
    let (reached, away): (Vec<_>, Vec<_>) =
        staying.iter().partition(|id| cluster.is_reachable(**id));
    // The number of voters is odd.
    let majority = staying.len().min(cluster.rules().voters_max).div_ceil(2);
    let text = match staying.is_empty() {
        true => format!("broker {} is the last one: add another broker first", id.0),
        false if reached.len() >= majority => return None,
        false => format!(
            "without broker {}, the metadata would have no majority: start {} first",
            id.0,
            words::brokers(&away),
        ),
    };
    Some(Reason::new(Code::VoteNeeded, text))
}

/// The brokers that may hold a partition after all drains.
fn possible_holders(cluster: &Cluster<'_>, partition: &Partition<'_>) -> Vec<BrokerId> {
    let stays =
        |broker: &Broker<'_>| partition.is_on(broker.id) && !cluster.must_be_emptied(broker.id);
    cluster.ids(|broker| broker.has_share() || stays(broker))
}

fn too_few_brokers(cluster: &Cluster<'_>, id: BrokerId) -> Option<Reason> {
    let is_draining = |id: &BrokerId| cluster.is_draining(*id);
    let short = cluster.partitions.iter().filter_map(|partition| {
        let target = partition.target();
        let left = target
            .iter()
            .any(is_draining)
            .then(|| possible_holders(cluster, partition).len())?;
        (left < target.len()).then_some((left, partition))
    });
    let short: Vec<_> = short.collect();
    let left = short.iter().map(|(left, _)| *left).min()?;
    let topics: BTreeSet<_> = short
        .iter()
        .map(|(_, partition)| &partition.topic.name)
        .collect();
    let advice = match (left, topics.first()) {
        (2, Some(topic)) => format!(
            ", or `klamm reassign {topic} --factor 2`, after which it stops while either broker is down"
        ),
        (1.., Some(topic)) => format!(", or `klamm reassign {topic} --factor {left}`"),
        _ => String::new(),
    };
    let text = format!(
        "broker {} cannot go: only {} would be left for the replicas of {}; add a broker{advice}",
        id.0,
        count(left, "broker"),
        list(topics),
    );
    Some(Reason::new(Code::TooFewBrokers, text))
}

fn fewer_racks(cluster: &Cluster<'_>, id: BrokerId) -> Option<Reason> {
    let loses_rack = |partition: &&Partition<'_>| {
        let registered = partition.target().into_iter();
        let registered = registered.filter(|id| cluster.brokers.contains_key(id));
        cluster.racks_of(possible_holders(cluster, partition)).len()
            < cluster.racks_of(registered).len()
    };
    let partitions: Vec<_> = cluster.held_by(id).filter(loses_rack).collect();
    if partitions.is_empty() {
        return None;
    }
    let text = format!(
        "{} would have two replicas in one rack ({}): add a broker in rack {}, or use --fewer-racks",
        count(partitions.len(), "partition"),
        names(&partitions),
        cluster.rack(id).unwrap_or("(none)"),
    );
    Some(Reason::new(Code::FewerRacks, text))
}

fn no_room(cluster: &Cluster<'_>) -> Option<Reason> {
    let blocked = plan(cluster, Scope::Vacating, &BTreeSet::new()).blocked;
    let blocked = blocked.iter().filter(|replica| {
        replica.obstacle == Obstacle::NoRoom && cluster.is_draining(replica.broker)
    });
    let partitions: Vec<_> = blocked
        .map(|replica| &cluster.partitions[replica.partition])
        .collect();
    if partitions.is_empty() {
        return None;
    }
    let bytes: u64 = partitions
        .iter()
        .map(|partition| partition.size_bytes)
        .sum();
    let text = format!(
        "the other brokers have no room for {} MB ({}) below {} % of their disks and within their limits for open files: add a broker, grow the disks, or raise klamm.balance.disk.percent or those limits",
        bytes.div_ceil(1_000_000),
        names(&partitions),
        cluster.rules().disk_percent,
    );
    Some(Reason::new(Code::NoRoom, text))
}

pub(super) fn remove(
    cluster: &Cluster<'_>,
    id: BrokerId,
    is_dead: bool,
    accepts_loss: bool,
) -> Result<CommandDecision, Rejection> {
    let Some(broker) = find_broker(cluster, id)? else {
        return Ok(CommandDecision::default());
    };
    let number = id.0;
    let held = cluster.held_by(id).count();
    let drain = format!("`klamm cluster drain {number} --remove`");
    if is_dead && broker.is_reachable() {
        let text = format!("broker {number} is running: use {drain}, or stop it first");
        return Err(Rejection::new(Code::BrokerRuns, text));
    }
    if !is_dead && held > 0 {
        let advice = match broker.is_reachable() {
            true => format!("use {drain}"),
            false => format!("if it is lost for good, use `klamm cluster remove {number} --dead`"),
        };
        let held = count(held, "partition");
        let text = format!("broker {number} holds replicas of {held}: {advice}");
        return Err(Rejection::new(Code::HoldsReplicas, text));
    }
    let elections = check_losses(cluster, id, accepts_loss)?;
    let accepts_fewer_racks = true;
    check_drain(cluster, id, accepts_fewer_racks)?;
    let removal = Removal {
        broker: id,
        accepts_loss,
        elections: elections.into_iter().map(Partition::key).collect(),
    };
    Ok(CommandDecision {
        removal: Some(removal),
        ..CommandDecision::default()
    })
}

/// Checks what would be lost with a broker. Returns the partitions that need an unclean election.
fn check_losses<'a>(
    cluster: &'a Cluster<'a>,
    id: BrokerId,
    accepts_loss: bool,
) -> Result<Vec<&'a Partition<'a>>, Rejection> {
    let mut without_replica = Vec::new();
    let mut without_majority = Vec::new();
    for partition in cluster.held_by(id) {
        // Only a leader knows which replicas are in sync. Without one, count the reachable replicas.
        let is_usable = |other| match partition.leader {
            Some(_) => partition.in_sync.contains(&other),
            None => cluster.is_reachable(other),
        };
        match partition.image.loss_of(id, is_usable) {
            Some(Loss::LastReplica) => without_replica.push(partition),
            Some(Loss::Majority) => without_majority.push(partition),
            None => {}
        }
    }
    let mut reasons = Vec::new();
    if !without_replica.is_empty() {
        let text = format!(
            "no running broker has a replica of {}: start one that has, or delete the topics",
            names(&without_replica)
        );
        reasons.push(Reason::new(Code::DataLoss, text));
    }
    // A partition that is being reassigned may be healthy, and only be waiting for the lost broker.
    let is_moving =
        |partition: &&Partition<'_>| partition.leader.is_some() && partition.image.is_reassigning();
    let moving: Vec<_> = without_majority
        .extract_if(.., |partition| is_moving(partition))
        .collect();
    if !moving.is_empty() && !accepts_loss {
        let text = format!(
            "the reassignments of {} wait for broker {id}: use `klamm cluster drain {id} --remove`, which replaces it there first",
            names(&moving),
            id = id.0,
        );
        reasons.push(Reason::new(Code::ReplicaNeeded, text));
    }
    if !without_majority.is_empty() && !accepts_loss {
        let text = format!(
            "{} would be left without a majority of replicas ({}): start the other brokers, or use --accept-loss to continue with what the remaining replicas have",
            count(without_majority.len(), "partition"),
            names(&without_majority),
        );
        reasons.push(Reason::new(Code::DataLoss, text));
    }
    Rejection::unless_empty(reasons)?;
    without_majority.retain(|partition| partition.leader.is_none());
    Ok(without_majority)
}

//! Decides about reassignments that an operator asks for.

use std::collections::BTreeSet;

use klamm_metadata::controller::Reassignment;
use klamm_metadata::{MetadataRecord, Refusal, TopicImage};
use klamm_model::BrokerId;

use super::{CommandDecision, check_reports, find_broker};
use crate::cluster::{Cluster, Partition};
use crate::plan::topic::{self, PlacementRequest};
use crate::reason::{Code, Reason, Rejection};
use crate::words::count;

pub(super) fn place(
    cluster: &Cluster<'_>,
    name: &str,
    requested_brokers: Option<&[BrokerId]>,
    factor: Option<usize>,
) -> Result<CommandDecision, Rejection> {
    let topic = find_topic(cluster, name)?;
    place_all(
        cluster,
        |partition| partition.topic.id == topic.id,
        requested_brokers,
        factor,
    )
}

pub(super) fn resize(
    cluster: &Cluster<'_>,
    from: usize,
    to: usize,
) -> Result<CommandDecision, Rejection> {
    let is_chosen = |partition: &Partition<'_>| partition.image.target().count() == from;
    place_all(cluster, is_chosen, None, Some(to))
}

fn place_all(
    cluster: &Cluster<'_>,
    is_chosen: impl Fn(&Partition<'_>) -> bool,
    requested_brokers: Option<&[BrokerId]>,
    factor: Option<usize>,
) -> Result<CommandDecision, Rejection> {
    let all = 0..cluster.partitions.len();
    let chosen: Vec<_> = all
        .filter(|position| is_chosen(&cluster.partitions[*position]))
        .collect();
    if chosen.is_empty() {
        return Ok(CommandDecision::default());
    }
    let brokers = match requested_brokers {
        Some(requested_brokers) => check_brokers(cluster, requested_brokers)?,
        None => cluster.ids(|broker| !cluster.must_be_emptied(broker.id)),
    };
    let sizes = chosen
        .iter()
        .map(|position| cluster.partitions[*position].image.target().count());
    let needed = factor.or(sizes.max()).unwrap_or(1);
    if needed > brokers.len() {
        let text = format!(
            "{} of each partition cannot be placed on {}: use more brokers, or a lower --factor",
            count(needed, "replica"),
            count(brokers.len(), "broker"),
        );
        return Err(Rejection::new(Code::TooFewBrokers, text));
    }
    check_reports(cluster)?;
    let request = PlacementRequest {
        partitions: &chosen,
        brokers: &brokers,
        factor,
        spreads: requested_brokers.is_some(),
    };
    let placed = topic::place(cluster, request).map_err(|position| {
        let text = format!(
            "too few of the brokers can take a replica of {}: they have to be ready, have room, and have the duty `full`; see `klamm cluster brokers`",
            cluster.partitions[position].name()
        );
        Rejection::new(Code::NoRoom, text)
    })?;
    let requests = placed.into_iter().map(|(position, replicas)| Reassignment {
        topic: cluster.partitions[position].topic.name.to_string(),
        partition: cluster.partitions[position].index.0,
        replicas: Some(replicas),
    });
    assign(cluster, &requests.collect::<Vec<_>>())
}

fn find_topic<'a>(cluster: &Cluster<'a>, name: &str) -> Result<&'a TopicImage, Rejection> {
    let topic = cluster.snapshot.image.topic(name).map(|topic| &**topic);
    topic.ok_or_else(|| {
        let text = format!("there is no topic {name:?}: `klamm topic list` shows the topics");
        Rejection::new(Code::UnknownTopic, text)
    })
}

/// Returns the brokers without repetitions, if all of them may keep replicas.
fn check_brokers(cluster: &Cluster<'_>, ids: &[BrokerId]) -> Result<Vec<BrokerId>, Rejection> {
    let ids: BTreeSet<_> = ids.iter().copied().collect();
    for id in &ids {
        find_broker(cluster, *id)?;
        if cluster.must_be_emptied(*id) {
            let text = format!(
                "broker {} is draining, lost or removed: choose another",
                id.0
            );
            return Err(Rejection::new(Code::InvalidAssignment, text));
        }
    }
    Ok(ids.into_iter().collect())
}

/// A rejection lists at most this many invalid assignments.
const REASONS_MAX: usize = 20;

/// Reassigns partitions. Unlike Kafka's request, this changes either all of them or none.
pub(super) fn assign(
    cluster: &Cluster<'_>,
    requests: &[Reassignment],
) -> Result<CommandDecision, Rejection> {
    let image = &cluster.snapshot.image;
    let mut decision = CommandDecision::default();
    let mut reasons = Vec::new();
    for request in requests {
        match image.reassign(request, true) {
            Ok(records) => decision.records.extend(records),
            Err(refusal) => reasons.push(invalid(request, &refusal)),
        }
        let topic = image.topic(&request.topic);
        decision.held.extend(topic.map(|topic| topic.id));
    }
    reasons.truncate(REASONS_MAX);
    Rejection::unless_empty(reasons).map(|()| decision)
}

fn invalid(request: &Reassignment, refusal: &Refusal) -> Reason {
    let code = match refusal {
        Refusal::NoTopicToReassign(_) | Refusal::NoPartitionToReassign { .. } => Code::UnknownTopic,
        _ => Code::InvalidAssignment,
    };
    let Reassignment {
        topic, partition, ..
    } = request;
    Reason::new(code, format!("{topic}-{partition}: {refusal}"))
}

/// Cancels reassignments, except for moves away from lost and draining brokers, which the planner would
/// start again.
pub(super) fn cancel(
    cluster: &Cluster<'_>,
    name: Option<&str>,
) -> Result<CommandDecision, Rejection> {
    let topic = name.map(|name| find_topic(cluster, name)).transpose()?;
    let is_cancelled = |partition: &&Partition<'_>| {
        topic.is_none_or(|topic| topic.id == partition.topic.id)
            && partition.target() != partition.original()
            && !partition
                .original()
                .iter()
                .any(|id| cluster.must_be_emptied(*id))
    };
    let cancelled: Vec<_> = cluster.partitions.iter().filter(is_cancelled).collect();
    let mut decision =
        CommandDecision::of(cancelled.iter().map(|partition| partition.called_off()));
    decision.held = cancelled
        .iter()
        .map(|partition| partition.topic.id)
        .collect();
    if topic.is_none() && cluster.snapshot.image.is_balancing() {
        let stop = MetadataRecord::Balancing { is_active: false };
        decision.records.push(stop);
    }
    Ok(decision)
}

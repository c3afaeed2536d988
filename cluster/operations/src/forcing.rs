//! Decides about a forced election: which broker continues after the majority of the metadata's voters is
//! lost for good, and what is given up.

use std::cmp::Reverse;

use klamm_model::{BrokerId, LogIndex, Term};

use crate::cluster::{Cluster, Partition};
use crate::health::names;
use crate::reason::{Code, Reason, Rejection};
use crate::snapshot::{PartitionKey, Snapshot};
use crate::words::{self, by_number, count};

/// The metadata log of a reachable broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataCopy {
    /// The broker.
    pub broker: BrokerId,
    /// Term and index of the last entry. The log with the greatest pair contains every entry that the other
    /// logs know to be committed (Raft, section 5.4.1).
    pub last: (Term, LogIndex),
    /// Whether its latest voters can elect a controller among the reachable brokers, or have done so.
    pub has_majority: bool,
}

/// The decision about a forced election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForcedElection {
    /// The broker whose metadata counts from now on; `None` if the metadata needs no election.
    pub survivor: Option<BrokerId>,
}

impl ForcedElection {
    /// Decides about the election. `copies` are those of the brokers that have answered.
    ///
    /// # Errors
    /// A reachable broker is silent, or something may be lost and `accepts_loss` is not set.
    pub fn decide(
        snapshot: &Snapshot,
        copies: &[MetadataCopy],
        accepts_loss: bool,
    ) -> Result<Self, Rejection> {
        let cluster = &Cluster::of(snapshot);
        let has_answered = |id| copies.iter().any(|copy| copy.broker == id);
        let silent = cluster.ids(|broker| broker.is_reachable() && !has_answered(broker.id));
        let best = copies
            .iter()
            .max_by_key(|copy| (copy.last, Reverse(copy.broker)));
        let Some(best) = best.filter(|_| silent.is_empty()) else {
            let text = format!(
                "{} may have the newest metadata, but did not answer: try again, or stop it",
                words::brokers(&silent)
            );
            return Err(Rejection::new(Code::NotReported, text));
        };
        let survivor = (!best.has_majority).then_some(best.broker);
        let lost = cluster.ids(|broker| survivor.is_some() && !has_answered(broker.id));
        let stopped = stopped_partitions(cluster, &lost);
        if !accepts_loss && (survivor.is_some() || !stopped.electable.is_empty()) {
            return Err(describe_losses(survivor, &lost, &stopped));
        }
        Ok(Self { survivor })
    }

    /// The partitions that need an unclean election, once the lost brokers are removed.
    pub fn partitions(snapshot: &Snapshot) -> Vec<PartitionKey> {
        let cluster = &Cluster::of(snapshot);
        let stopped = stopped_partitions(cluster, &[]);
        stopped.electable.into_iter().map(Partition::key).collect()
    }
}

/// The partitions that have no leader, and may never get one without the lost brokers.
struct StoppedPartitions<'a> {
    /// At least one replica is left, which an unclean election can make the leader.
    electable: Vec<&'a Partition<'a>>,
    without_replicas: Vec<&'a Partition<'a>>,
}

fn stopped_partitions<'a>(cluster: &'a Cluster<'a>, lost: &[BrokerId]) -> StoppedPartitions<'a> {
    let is_left = |id: &BrokerId| cluster.brokers.contains_key(id) && !lost.contains(id);
    let replicas_left =
        |partition: &Partition<'_>| partition.original().into_iter().filter(is_left).count();
    let stopped = cluster.partitions.iter();
    // Even a majority may not be enough: a replica that has lost entries votes only if all are present.
    let stopped = stopped.filter(|partition| {
        partition.leader.is_none() && replicas_left(partition) < partition.original().len()
    });
    let (without_replicas, electable) =
        stopped.partition(|partition| replicas_left(partition) == 0);
    StoppedPartitions {
        electable,
        without_replicas,
    }
}

fn describe_losses(
    survivor: Option<BrokerId>,
    lost: &[BrokerId],
    stopped: &StoppedPartitions<'_>,
) -> Rejection {
    let StoppedPartitions {
        electable,
        without_replicas,
    } = stopped;
    let mut texts = Vec::new();
    if let Some(survivor) = survivor {
        texts.push(format!(
            "the cluster would continue with the metadata of broker {}: the last changes of topics, settings, users and ACLs may be missing there, and topics of the last seconds are not listed here",
            survivor.0
        ));
        texts.push(format!(
            "{} would be removed for good: start {} instead if you can, and otherwise make sure that {} not running",
            words::brokers(lost),
            by_number(lost.len(), "it", "them"),
            by_number(lost.len(), "it is", "they are"),
        ));
    }
    if !electable.is_empty() {
        texts.push(format!(
            "{} would continue with a minority of the replicas, and may lose the last acknowledged records ({})",
            count(electable.len(), "partition"),
            names(electable)
        ));
    }
    if !without_replicas.is_empty() {
        texts.push(format!(
            "{} would have no replica left ({})",
            count(without_replicas.len(), "partition"),
            names(without_replicas)
        ));
    }
    texts.push("nothing was changed: add --accept-loss to continue".to_owned());
    Rejection(
        texts
            .into_iter()
            .map(|text| Reason::new(Code::DataLoss, text))
            .collect(),
    )
}

//! The remaining work of running and planned moves, and the reasons why some of them wait.

use std::collections::{BTreeMap, BTreeSet};

use klamm_admin_api::cluster::{MovesLeft, WaitingPartition};
use klamm_model::BrokerId;

use crate::cluster::{Cluster, Partition};
use crate::plan::{Goal, Move, Obstacle, Plan, Scope, plan};
use crate::words;

/// A response lists at most this many waiting partitions.
const WAITING_MAX: usize = 100;

/// The unfinished moves of a cluster.
pub(crate) struct Progress<'a> {
    cluster: &'a Cluster<'a>,
    /// The moves that have not started, by position in the cluster's partitions.
    planned: BTreeMap<usize, Move>,
    /// Why partitions make no progress, by their position.
    pub(crate) waiting: BTreeMap<usize, String>,
}

impl<'a> Progress<'a> {
    /// Plans as the controller does. Only the controller knows which topics operators have placed,
    /// so moves that these would hold back count only once they run.
    pub(crate) fn of(cluster: &'a Cluster<'a>) -> Self {
        let plan_for = |scope| plan(cluster, scope, &BTreeSet::new());
        let planned = match cluster.snapshot.image.is_balancing() {
            _ if !cluster.unreported().is_empty() => Plan::default(),
            true => plan_for(Scope::All),
            false => plan_for(Scope::Vacating),
        };
        Self::with(cluster, planned)
    }

    pub(crate) fn with(cluster: &'a Cluster<'a>, plan: Plan) -> Self {
        let unreported = cluster.unreported();
        let partitions = cluster.partitions.iter().enumerate();
        let mut waiting: BTreeMap<_, _> = partitions
            .filter_map(|(position, partition)| {
                Some((position, wait_reason(cluster, partition, &unreported)?))
            })
            .collect();
        for blocked in &plan.blocked {
            waiting.insert(blocked.partition, describe(&blocked.obstacle));
        }
        // A change of the preferred leader copies nothing. Leaders are chosen again once the replicas are
        // in place, so including these changes could make the remaining count rise.
        let planned = plan.moves.into_iter();
        let planned = planned.filter(|step| step.goal != Goal::Leaders);
        Self {
            cluster,
            planned: planned.map(|step| (step.partition, step)).collect(),
            waiting,
        }
    }

    /// The remaining work of all moves.
    pub(crate) fn of_all(&self) -> MovesLeft {
        self.summary(|position, partition| {
            partition.image.is_reassigning()
                || self.planned.contains_key(&position)
                || self.waiting.contains_key(&position)
        })
    }

    /// The remaining work until a broker is empty; none unless the broker is lost or being drained.
    pub(crate) fn of_broker(&self, broker: BrokerId) -> MovesLeft {
        let must_be_emptied = self.cluster.must_be_emptied(broker);
        self.summary(|_, partition| must_be_emptied && partition.is_on(broker))
    }

    /// The remaining work of the reassignments in progress.
    pub(crate) fn of_running(&self) -> MovesLeft {
        self.summary(|_, partition| partition.image.is_reassigning())
    }

    fn summary(&self, includes: impl Fn(usize, &Partition<'_>) -> bool) -> MovesLeft {
        let mut replicas = 0;
        let mut unplaced_bytes = 0;
        let mut by_receiver: BTreeMap<BrokerId, u64> = BTreeMap::new();
        let mut waiting = Vec::new();
        let partitions = self.cluster.partitions.iter().enumerate();
        for (position, partition) in
            partitions.filter(|(position, partition)| includes(*position, partition))
        {
            replicas += 1;
            let planned = self
                .planned
                .get(&position)
                .map(|step| step.receivers(partition));
            if planned.is_none() && !partition.image.is_reassigning() {
                unplaced_bytes += partition.size_bytes;
            }
            for to in partition.receivers().chain(planned.unwrap_or_default()) {
                *by_receiver.entry(to).or_default() += partition.bytes_missing_on(to);
            }
            if let Some(reason) = self.waiting.get(&position) {
                waiting.push((partition, reason));
            }
        }
        // The limit applies to each receiver, so the busiest one determines the time.
        let busiest = by_receiver.values().max().copied().unwrap_or(0);
        let seconds = match self.cluster.rules().move_rate {
            _ if replicas == 0 => Some(0),
            Some(rate) if waiting.is_empty() => Some(busiest.div_ceil(rate)),
            _ => None,
        };
        let listed = waiting.into_iter().take(WAITING_MAX);
        let listed = listed.map(|(partition, reason)| WaitingPartition {
            partition: partition.name().to_string(),
            reason: reason.clone(),
        });
        MovesLeft {
            replicas_left: Some(replicas),
            bytes_left: by_receiver.values().sum::<u64>() + unplaced_bytes,
            seconds_left: seconds,
            waiting: listed.collect(),
        }
    }
}

/// Why a reassignment cannot complete, or a necessary one is not planned.
fn wait_reason(
    cluster: &Cluster<'_>,
    partition: &Partition<'_>,
    unreported: &[BrokerId],
) -> Option<String> {
    let mut target = partition.image.target().map(|replica| replica.broker);
    if !partition.image.is_reassigning() {
        let is_unplanned = !unreported.is_empty() && target.any(|id| cluster.must_be_emptied(id));
        let brokers = || words::brokers(unreported);
        return is_unplanned
            .then(|| format!("nothing is planned without a report of {}", brokers()));
    }
    if partition.leader.is_none() {
        return Some(describe(&Obstacle::NoLeader));
    }
    // The planner replaces lost brokers, or says why it cannot.
    let is_away = |id: &BrokerId| !cluster.is_reachable(*id) && !cluster.is_lost(*id);
    let away: Vec<_> = target.filter(is_away).collect();
    let verb = words::by_number(away.len(), "is", "are");
    (!away.is_empty()).then(|| format!("{} {verb} away", words::brokers(&away)))
}

fn describe(obstacle: &Obstacle) -> String {
    match obstacle {
        Obstacle::NoLeader => {
            "the partition has no leader: start the brokers that hold it".to_owned()
        }
        Obstacle::NoBroker => "no other broker can take the replica: add a broker, or lower the \
            replication factor with `klamm reassign TOPIC --factor N`"
            .to_owned(),
        Obstacle::NoRoom => "no other broker has room for the replica: add a broker, or grow \
            the disks, or raise the limits for open files"
            .to_owned(),
        Obstacle::NotReady(brokers) => format!(
            "{} could take the replica, but {} not ready",
            words::brokers(brokers),
            words::by_number(brokers.len(), "is", "are"),
        ),
    }
}

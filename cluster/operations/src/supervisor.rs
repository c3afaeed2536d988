//! The controller's periodic round: starts the next moves of the plan at a bounded pace, starts and
//! ends balancing, and finds brokers that are ready to be removed.
//!
//! The state here only keeps replicas from moving back and forth, and times the moves. A new
//! controller starts without it, and still reaches the goals in the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_metadata::{BalanceMode, DUTIES_LEVEL, Duty, MetadataRecord};
use klamm_model::{BrokerId, Instant, TopicId};

use crate::cluster::{Broker, Cluster, Partition};
use crate::plan::{Goal, Move, Plan, Scope, plan};
use crate::progress::Progress;
use crate::snapshot::{PartitionKey, Snapshot};

/// How long the planner leaves a topic alone after an operator has placed it.
const HOLD_TIME: Duration = Duration::from_secs(3_600);

/// The kinds of moves that have their own limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    /// Next to nothing is copied, and few clients notice the change of members.
    Light,
    Heavy,
}

impl Weight {
    const LIGHT_BYTES_MAX: u64 = 1 << 20;
    const LIGHT_BYTES_PER_SECOND_MAX: u64 = 100;

    fn of(partition: &Partition<'_>) -> Self {
        let is_idle = partition.in_rate + partition.out_rate <= Self::LIGHT_BYTES_PER_SECOND_MAX;
        match is_idle && partition.size_bytes <= Self::LIGHT_BYTES_MAX {
            true => Self::Light,
            false => Self::Heavy,
        }
    }

    /// Limit for the moves to one broker at a time. Most heavy ones wait for one of its few copies.
    fn running_max(self) -> usize {
        match self {
            Self::Light => 256,
            Self::Heavy => 32,
        }
    }

    /// Limit for the moves to one broker that start in one round. Each creates files and changes its
    /// group's members three times, which delays the partition's clients. Repairs and moves without
    /// a rate limit do not wait.
    fn starts_max(self) -> usize {
        match self {
            Self::Light => 96,
            Self::Heavy => 4,
        }
    }
}

/// The state that the controller keeps in memory from one round to the next.
#[derive(Clone, Debug, Default)]
pub struct Supervisor {
    /// Topics that operators have placed, and until when the planner leaves them alone.
    held: BTreeMap<TopicId, Instant>,
    uneven_since: Option<Instant>,
    /// Moves that replace a lost broker.
    repairs: BTreeSet<PartitionKey>,
    /// When each unfinished move last made progress.
    last_progress_at: BTreeMap<PartitionKey, Instant>,
    /// The bytes that each broker had copied at the previous round.
    moved_bytes: BTreeMap<BrokerId, u64>,
}

/// The decisions of one round, which the controller has to carry out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Round {
    /// The records to commit. Each is valid without the others.
    pub records: Vec<MetadataRecord>,
    /// Brokers to unregister: they are to leave, and hold neither replicas nor a vote.
    pub removable: Vec<BrokerId>,
    /// The goals of the moves that start.
    pub started: BTreeSet<Goal>,
    /// The brokers that replicas have to leave, and how many each still holds.
    pub vacated: BTreeMap<BrokerId, usize>,
    /// The unfinished moves.
    pub moves: MoveCounts,
}

/// The unfinished moves of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MoveCounts {
    /// Reassignments in progress.
    pub running: usize,
    /// Moves that have yet to start, or cannot.
    pub waiting: usize,
    /// The longest time for which one of them has made no progress.
    pub stuck_for: Duration,
}

impl Supervisor {
    /// Leaves topics alone for a while, because an operator has placed them.
    pub fn hold(&mut self, now: Instant, topics: impl IntoIterator<Item = TopicId>) {
        let until = now + HOLD_TIME;
        self.held.extend(topics.into_iter().map(|id| (id, until)));
    }

    /// Lets all topics move again, because an operator has asked to balance them.
    pub fn release(&mut self) {
        self.held.clear();
    }

    /// Compares the cluster with what it should be.
    pub fn round(&mut self, now: Instant, snapshot: &Snapshot) -> Round {
        let cluster = &Cluster::of(snapshot);
        self.held.retain(|_, until| now < *until);
        let mut round = Round {
            removable: cluster.ids(|broker| is_removable(cluster, broker)),
            vacated: vacated(cluster),
            ..Round::default()
        };
        let mut planned = Plan::default();
        // A broker without a report would look empty, so nothing is planned until all have reported.
        if cluster.unreported().is_empty() {
            let held = self.held.keys().copied().collect();
            planned = plan(cluster, scope(snapshot), &held);
            round
                .records
                .extend(self.switch_balancing(now, cluster, &planned));
            // Until balancing has started, its moves were planned only to see whether it is worthwhile.
            if !snapshot.image.is_balancing() {
                planned.moves.retain(|step| step.goal < Goal::Balance);
            }
            let needless = self.needless_repairs(cluster);
            planned
                .moves
                .retain(|step| !needless.contains(&step.partition));
            let needless = needless
                .iter()
                .map(|position| &cluster.partitions[*position]);
            round.records.extend(needless.map(Partition::called_off));
            self.start_moves(cluster, &planned.moves, &mut round);
        }
        round.moves = self.count_moves(now, cluster, planned);
        round
    }

    /// Starts balancing when the shares have been uneven for a while, and ends it when no move
    /// helps any more.
    fn switch_balancing(
        &mut self,
        now: Instant,
        cluster: &Cluster<'_>,
        plan: &Plan,
    ) -> Option<MetadataRecord> {
        if cluster.snapshot.image.is_balancing() {
            self.uneven_since = None;
            let is_done = plan.moves.is_empty()
                && !cluster.has_reassignments()
                && cluster.unavailable_receivers().is_empty();
            return is_done.then_some(MetadataRecord::Balancing { is_active: false });
        }
        self.uneven_since = plan.is_uneven.then(|| self.uneven_since.unwrap_or(now));
        let is_due = now.since(self.uneven_since?) >= cluster.rules().balance_after;
        is_due.then_some(MetadataRecord::Balancing { is_active: true })
    }

    /// Repairs whose broker has returned before half of the log was copied. Catching up is less
    /// work than finishing the copy.
    fn needless_repairs(&mut self, cluster: &Cluster<'_>) -> BTreeSet<usize> {
        let started = std::mem::take(&mut self.repairs);
        let mut needless = BTreeSet::new();
        for (position, partition) in cluster.partitions.iter().enumerate() {
            if !partition.image.is_reassigning() || !started.contains(&partition.key()) {
                continue;
            }
            let is_back =
                |id: &BrokerId| cluster.is_reachable(*id) && !cluster.must_be_emptied(*id);
            let is_early = |to| 2 * partition.bytes_missing_on(to) > partition.size_bytes;
            if partition.original().iter().all(is_back) && partition.receivers().any(is_early) {
                needless.insert(position);
            } else {
                self.repairs.insert(partition.key());
            }
        }
        needless
    }

    /// Starts as many of the moves as their receivers can take now.
    fn start_moves(&mut self, cluster: &Cluster<'_>, moves: &[Move], round: &mut Round) {
        let mut running: BTreeMap<(BrokerId, Weight), usize> = BTreeMap::new();
        for partition in &cluster.partitions {
            for to in partition.receivers() {
                *running.entry((to, Weight::of(partition))).or_default() += 1;
            }
        }
        let mut started: BTreeMap<(BrokerId, Weight), usize> = BTreeMap::new();
        // Balancing gives way to everything else, and leaders are chosen when replicas are in place.
        let last_goal = match moves.first().map(|step| step.goal) {
            Some(Goal::Leaders) if !cluster.has_reassignments() => Goal::Leaders,
            Some(Goal::Balance) => Goal::Balance,
            _ => Goal::Disk,
        };
        for step in moves.iter().filter(|step| step.goal <= last_goal) {
            let partition = &cluster.partitions[step.partition];
            let receivers = step.receivers(partition);
            let is_urgent = step.goal == Goal::Repair || cluster.rules().move_rate.is_none();
            let weight = Weight::of(partition);
            let is_free = |to: &BrokerId| {
                running.get(&(*to, weight)) < Some(&weight.running_max())
                    && (is_urgent || started.get(&(*to, weight)) < Some(&weight.starts_max()))
            };
            if !receivers.iter().all(is_free) {
                continue;
            }
            for to in receivers {
                *running.entry((to, weight)).or_default() += 1;
                *started.entry((to, weight)).or_default() += 1;
            }
            if step.goal == Goal::Repair && !partition.image.is_reassigning() {
                self.repairs.insert(partition.key());
            }
            round.records.push(step.record(partition));
            round.started.insert(step.goal);
        }
    }

    fn count_moves(&mut self, now: Instant, cluster: &Cluster<'_>, plan: Plan) -> MoveCounts {
        let queued: BTreeSet<_> = plan.moves.iter().map(|step| step.partition).collect();
        let waiting = Progress::with(cluster, plan).waiting;
        let moved = cluster.brokers.values();
        let moved = moved.filter_map(|broker| Some((broker.id, broker.report()?.moved_bytes)));
        let moved_before = std::mem::replace(&mut self.moved_bytes, moved.collect());
        let before = std::mem::take(&mut self.last_progress_at);
        let mut counts = MoveCounts::default();
        for (position, partition) in cluster.partitions.iter().enumerate() {
            let is_running = partition.image.is_reassigning();
            let is_held_up = waiting.contains_key(&position);
            counts.running += usize::from(is_running);
            counts.waiting +=
                usize::from(!is_running && (is_held_up || queued.contains(&position)));
            if is_running || is_held_up {
                // A copy that waits for its turn is not stuck while its receiver copies others.
                let is_copying = |to| self.moved_bytes.get(&to) != moved_before.get(&to);
                let advances = !is_held_up && partition.receivers().any(is_copying);
                let last = before.get(&partition.key()).filter(|_| !advances);
                let last = last.copied().unwrap_or(now);
                self.last_progress_at.insert(partition.key(), last);
                counts.stuck_for = counts.stuck_for.max(now.since(last));
            }
        }
        counts
    }
}

fn scope(snapshot: &Snapshot) -> Scope {
    match snapshot.rules.mode {
        _ if snapshot.image.is_balancing() => Scope::All,
        BalanceMode::On if snapshot.image.level() >= DUTIES_LEVEL => Scope::IfUneven,
        BalanceMode::On | BalanceMode::Repair => Scope::Necessary,
        BalanceMode::Off => Scope::Vacating,
    }
}

fn is_removable(cluster: &Cluster<'_>, broker: &Broker<'_>) -> bool {
    broker.duty == Duty::Leaves
        && !cluster.snapshot.voters.contains(&broker.id)
        && cluster.held_by(broker.id).next().is_none()
}

fn vacated(cluster: &Cluster<'_>) -> BTreeMap<BrokerId, usize> {
    let mut counts: BTreeMap<BrokerId, usize> = BTreeMap::new();
    let holders = cluster.partitions.iter();
    let holders = holders.flat_map(|partition| partition.image.broker_ids());
    for id in holders.filter(|id| cluster.must_be_emptied(*id)) {
        *counts.entry(id).or_default() += 1;
    }
    counts
}

//! Hands the leadership of partitions over to other brokers.

use std::cmp::Reverse;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use klamm_model::BrokerId;
use klamm_storage::GroupId as Group;

use super::withdrawal::Cause;
use super::{Shard, disk_probes};
use crate::partition::Partition;
use crate::peer::{SUCCESSION_TIME, Unfitness};

/// After a disk has not responded for this long, its leaders resign instead of handing over. A handover fails if the
/// successor needs more than an election timeout for an fsync.
const HANDOVER_TIME_MAX: Duration = Duration::from_secs(8);

impl Shard {
    /// Starts to hand the leadership of a partition over to another broker. Returns `false` if this
    /// broker does not lead it, or the other one holds no replica.
    pub fn hand_over(self: &Rc<Self>, group: Group, to: BrokerId) -> bool {
        let Some(partition) = self.hosted(group) else {
            return false;
        };
        let replica = partition.replica_on(to);
        let Some(replica) = replica.filter(|_| partition.driver().is_leader()) else {
            return false;
        };
        let now = self.clock.now();
        self.peers.expect_leaders(now, SUCCESSION_TIME);
        partition.drive(|driver, outcomes| driver.transfer_leadership(now, replica, outcomes));
        self.handle_pending(&partition);
        self.peers.flush();
        true
    }
}

/// Hands over every partition that another broker can lead. Returns their number.
pub fn hand_over_all(shard: &Rc<Shard>) -> usize {
    let transferable = transferable(shard);
    for (partition, successor) in &transferable {
        shard.hand_over(partition.group(), *successor);
    }
    transferable.len()
}

/// Resigns as the controller if a disk hangs, for as long as this is polled. A broker does not watch its disks before its
/// start has ended, and its heartbeats would keep the others from electing another controller.
pub async fn resign_if_a_disk_hangs(shard: &Rc<Shard>) -> Infallible {
    /// Longer than an ordinary start takes.
    const INTERVAL: Duration = Duration::from_secs(2);
    let mut patience = HANDOVER_TIME_MAX;
    loop {
        tokio::time::sleep(INTERVAL).await;
        if shard.peers.is_alone() || !shard.metadata().driver().is_elected() {
            continue;
        }
        let probed = tokio::time::timeout(patience, disk_probes::probe(shard)).await;
        if probed.is_err() {
            tracing::warn!(
                "a disk hangs while this broker starts, so another one becomes the controller"
            );
            resign(shard, shard.metadata());
            // If all disks are this slow, some broker has to stay long enough.
            patience *= 2;
        }
    }
}

/// Lets another broker be the controller, for as long as this is polled. A broker that is opening its partitions applies
/// no changes, and that takes long after a crash, or for ever if a disk hangs.
pub async fn avoid_being_controller(shard: &Rc<Shard>) -> Infallible {
    /// Longer than an ordinary start takes.
    const PATIENCE: Duration = Duration::from_secs(5);
    loop {
        tokio::time::sleep(PATIENCE).await;
        let metadata = shard.metadata();
        let Some(successor) = best_successor(shard, &shard.newcomers(), metadata) else {
            continue;
        };
        tracing::info!(
            "this broker is still opening its partitions, so another one becomes the controller"
        );
        if metadata.driver().is_blocked() {
            resign(shard, metadata);
        } else {
            shard.hand_over(metadata.group(), successor);
        }
    }
}

fn resign(shard: &Rc<Shard>, partition: &Rc<Partition>) {
    let now = shard.clock.now();
    partition.drive(|driver, outcomes| driver.resign(now, outcomes));
    shard.handle_pending(partition);
}

/// The number of partitions led here that another broker could lead.
pub fn count_transferable(shard: &Rc<Shard>) -> usize {
    transferable(shard).len()
}

/// Hands over up to `count_max` partitions, if this broker's duty is not to lead.
pub fn follow_duty(shard: &Rc<Shard>, count_max: usize) {
    if shard.image().duty(shard.node_id).leads() {
        return;
    }
    let newcomers = shard.newcomers();
    let partitions = shard.all_partitions().into_iter();
    let handed_over = partitions.filter(|partition| step_down(shard, &newcomers, partition));
    handed_over.take(count_max).for_each(drop);
}

/// How unsuitable a broker is as the leader of a partition. The first field counts most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Unsuitability {
    unfitness: Option<Unfitness>,
    /// Whether its duty is not to lead.
    is_relieved: bool,
}

impl Unsuitability {
    fn of(shard: &Shard, broker: BrokerId, group: Group) -> Self {
        Self {
            unfitness: shard.peers.unfit(broker, group),
            is_relieved: !shard.image().duty(broker).leads(),
        }
    }

    /// A duty alone is no reason to hand over to an unfit broker.
    fn is_better_than(self, other: Self) -> bool {
        self.unfitness < other.unfitness || self.unfitness.is_none() && self < other
    }
}

/// Hands a partition over if this broker should not lead it, and a more suitable replica can lead
/// and has caught up. If a handover cannot succeed, leaves the partition to an election.
pub(crate) fn step_down(
    shard: &Rc<Shard>,
    newcomers: &[BrokerId],
    partition: &Rc<Partition>,
) -> bool {
    let group = partition.group();
    let is_blocked = partition.driver().is_blocked();
    let leads = {
        let driver = partition.driver();
        driver.is_leader() && !driver.is_transferring_leadership()
    };
    let own = Unsuitability::of(shard, shard.node_id, group);
    if !(leads || is_blocked) || own == Unsuitability::default() {
        return false;
    }
    // A vote has to be fsynced. If the election needs this replica's, it would leave the partition
    // without a leader, whereas a leader whose fsyncs hang still accepts records.
    let hangs = own.unfitness == Some(Unfitness::Hangs);
    if hangs && !can_elect_without_own_vote(shard, partition) {
        return false;
    }
    let Some(successor) = best_successor(shard, newcomers, partition) else {
        return false;
    };
    let is_quick = !hangs || shard.disk_probes.is_quick(successor);
    if !is_quick || !Unsuitability::of(shard, successor, group).is_better_than(own) {
        return false;
    }
    let replica = partition.replica_on(successor);
    let has_caught_up = replica.is_some_and(|replica| partition.has_caught_up(replica));
    let is_overdue = hangs && has_caught_up && shard.disks.longest_wait() >= HANDOVER_TIME_MAX;
    // On a disk that is only slow, the entry will be written. If the leader resigned before, the successor might lack entries
    // and be unable to win. This replica would then be elected and resign, again and again.
    let directory = shard.log_dirs.written_by(partition.writer());
    let has_unfit_disk =
        directory.is_some_and(|directory| shard.disks.unfitness(directory).is_some());
    if is_blocked && !has_unfit_disk {
        tracing::debug!(partition = %partition.id(), "a handover waits for a slow journal");
    }
    if is_overdue || is_blocked && has_unfit_disk {
        resign(shard, partition);
        return true;
    }
    has_caught_up && shard.hand_over(group, successor)
}

/// Whether the voters on other running brokers with responsive disks are a majority.
fn can_elect_without_own_vote(shard: &Shard, partition: &Partition) -> bool {
    let causes = shard.withdrawal_causes();
    // The disks of such a broker cannot be probed from here, and its last report of a hanging one may be long out of date. So
    // they are trusted.
    let is_reached_by_others = |broker: BrokerId| {
        causes.iter().any(
            |cause| matches!(cause, Cause::Links(broken) if broken.unreached.contains(&broker)),
        )
    };
    let can_vote = |broker: BrokerId| {
        let unfitness = shard.peers.unfit(broker, partition.group());
        let is_quick = shard.peers.is_alive(broker) && shard.disk_probes.is_quick(broker);
        let is_responsive = is_quick && unfitness < Some(Unfitness::Hangs);
        let is_trusted = is_reached_by_others(broker) && unfitness < Some(Unfitness::Offline);
        broker != shard.node_id && (is_responsive || is_trusted)
    };
    let driver = partition.driver();
    let members = driver.members();
    members.have_majority(|voter| partition.broker_of(voter).is_some_and(can_vote))
}

fn transferable(shard: &Rc<Shard>) -> Vec<(Rc<Partition>, BrokerId)> {
    let mut all = shard.all_partitions();
    all.retain(|partition| partition.driver().is_leader());
    let newcomers = shard.newcomers();
    let successors = all.into_iter().filter_map(|partition| {
        let successor = best_successor(shard, &newcomers, &partition)?;
        Some((partition, successor))
    });
    successors.collect()
}

/// The best new leader among the reachable voters: if possible, one that is fit to lead and has
/// caught up. Among several, brokers whose duty is to lead come first, then those that clients have
/// known for a while, then the order of the replicas.
fn best_successor(
    shard: &Shard,
    newcomers: &[BrokerId],
    partition: &Partition,
) -> Option<BrokerId> {
    let driver = partition.driver();
    let voters = &driver.members().voters;
    let able = driver.followers().filter_map(|(replica, written)| {
        let holder = partition.broker_of(replica)?;
        let is_able = voters.contains(&replica) && shard.peers.is_alive(holder);
        let Unsuitability {
            unfitness,
            is_relieved,
        } = Unsuitability::of(shard, holder, partition.group());
        let lacks = (!partition.has_caught_up(replica)).then_some(Reverse(written));
        let newness = newcomers.iter().position(|newcomer| *newcomer == holder);
        is_able.then_some((unfitness, lacks, is_relieved, newness, replica, holder))
    });
    able.min().map(|(.., holder)| holder)
}

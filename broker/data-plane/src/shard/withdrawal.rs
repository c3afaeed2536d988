//! Withdrawal: a broker or replica that cannot do its job lets others lead, and says why.
//!
//! Every second, each replica here gets an [`Unfitness`] from the worst of its causes: its own state, its
//! [disk](super::disks), and the [`Cause`]s of the whole broker. The list is sent to all brokers. Unfit
//! leaders hand over, unfit replicas stand for election last, and no partition is handed back to them.
//! When a cause is gone, the next list no longer has it, and preferred leaders return as after a restart.
//!
//! Withdrawal is a preference, so it cannot stop a partition: a leader hands over only to a replica that
//! is fitter and has caught up. With one replica, or if all are equally unfit, nothing moves.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_partition::OfflineReason;

use super::disks::{self, SpaceMeter};
use super::links::BrokenLinks;
use super::{Shard, disk_probes, leadership};
use crate::health::{HealthProblem, Withdrawal};
use crate::partition::Partition;
use crate::partition::holders::METADATA_GROUP;
use crate::peer::{UnfitReplicas, Unfitness};

/// A connection that is replaced within this time does not make a broker isolated.
const ISOLATED_AFTER: Duration = Duration::from_secs(1);

/// Why this broker withdraws, apart from full and failed disks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A call to the disk of this log directory has not returned for seconds.
    DiskHangs(PathBuf),
    /// The broker reaches neither a majority of the metadata's voters nor half of all brokers.
    Isolated,
    /// The broker cannot reach some others that are running.
    Links(BrokenLinks),
    /// A majority of the brokers agrees on another time.
    Clock,
}

impl Cause {
    /// Whether the cause makes a replica unfit, in whichever log directory it is.
    fn affects(&self, shard: &Shard, partition: &Partition) -> bool {
        match self {
            Self::DiskHangs(_) => false,
            Self::Links(broken) => broken.gives_way,
            Self::Isolated => true,
            // An unfit learner gets no vote, so its reassignment would never end. A wrong clock harms only
            // leaders, and a learner cannot lead.
            Self::Clock => {
                let own = partition.replica_on(shard.node_id);
                let driver = partition.driver();
                let mut voters = driver.members().all_voters();
                partition.group() == METADATA_GROUP || voters.any(|voter| Some(voter) == own)
            }
        }
    }

    /// Why load balancers should avoid this broker; `None` if that would not help clients.
    fn for_readiness(&self, shard: &Shard) -> Option<Withdrawal> {
        match self {
            // If all disks are slow, no broker at all would be ready.
            Self::DiskHangs(_) => {
                let mut others = shard.peers.alive();
                others.remove(&shard.node_id);
                let has_better = others
                    .iter()
                    .any(|id| shard.peers.has_responsive_disks(*id));
                has_better.then_some(Withdrawal::DiskHangs)
            }
            // If the others are down, this broker is all that clients and operators have.
            Self::Isolated => {
                let image = shard.image();
                let has_better = image
                    .brokers()
                    .any(|other| shard.is_presumed_running(other.id));
                has_better.then_some(Withdrawal::Isolated)
            }
            // The broker still reaches the new leaders, and sends clients there.
            Self::Links(_) => None,
            Self::Clock => {
                let has_better = shard.peers.alive().iter().any(|id| *id != shard.node_id);
                has_better.then_some(Withdrawal::Clock)
            }
        }
    }

    fn log_beginning(&self) {
        match self {
            Self::DiskHangs(path) => tracing::error!(path = %path.display(),
                "the disk of a log directory hangs: other brokers lead its partitions where they can"),
            // The outage is an error already.
            Self::Isolated => tracing::warn!("this broker cannot reach most of the others"),
            Self::Links(broken) => {
                let unreached: Vec<_> = broken.unreached.iter().map(|id| id.0).collect();
                tracing::error!(
                    ?unreached,
                    "this broker cannot reach brokers that others reach: check the network between them"
                );
            }
            Self::Clock => tracing::error!(
                "this broker's clock differs from those of the others, which lead its partitions where they can"
            ),
        }
    }
}

impl Shard {
    /// Why this broker lets others lead at the moment, apart from full and failed disks.
    pub fn withdrawal_causes(&self) -> Vec<Cause> {
        self.withdrawal_causes.borrow().clone()
    }

    /// Why devices should use another broker. Unlike Kafka's clients, they write to any partition through
    /// this one, so it is of no use to them while it is isolated, even if the others are down.
    pub fn withdrawal_from_devices(&self) -> Option<HealthProblem> {
        let is_isolated = self.withdrawal_causes.borrow().contains(&Cause::Isolated);
        let isolation = is_isolated.then_some(HealthProblem::Withdrawn(Withdrawal::Isolated));
        isolation.or(self.health.not_withdrawn().err())
    }
}

/// Reviews the broker and its replicas until the runtime ends.
pub fn watch(shard: Rc<Shard>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let mut meter = SpaceMeter::default();
        loop {
            meter.measure(&shard).await;
            disk_probes::probe_own(&shard);
            disk_probes::probe_others(&shard).await;
            review(&shard);
            shard.disks.await_next_review().await;
        }
    })
}

fn review(shard: &Rc<Shard>) {
    let partitions = shard.all_partitions().into_iter();
    let partitions: Vec<_> = partitions
        .filter_map(|partition| Some((shard.log_dirs.written_by(partition.writer())?, partition)))
        .collect();
    disks::update(shard, &partitions);
    let causes = find_causes(shard);
    let handed_over = match shard.peers.is_alone() {
        true => BTreeMap::new(),
        false => hand_over(shard, &causes, &partitions),
    };
    disks::report(shard, &handed_over);
    report(shard, causes);
}

fn find_causes(shard: &Shard) -> Vec<Cause> {
    let hanging = shard.disks.hanging();
    let mut causes: Vec<_> = hanging.map(|path| Cause::DiskHangs(path.into())).collect();
    causes.extend(is_isolated(shard).then_some(Cause::Isolated));
    causes.extend(shard.broken_links().map(Cause::Links));
    causes.extend(shard.is_clock_outvoted().then_some(Cause::Clock));
    causes
}

/// The loss of the voters alone is no isolation: the other brokers still serve their partitions.
fn is_isolated(shard: &Shard) -> bool {
    if shard.is_only_broker() || shard.reaches_metadata_majority() {
        return false;
    }
    let now = shard.clock.now();
    let image = shard.image();
    let reached = image
        .brokers()
        .filter(|broker| shard.peers.was_reached(broker.id, ISOLATED_AFTER, now));
    2 * reached.count() < image.broker_count()
}

/// Tells the other brokers which replicas should not lead, and hands over those that do. Returns their
/// number for each log directory.
fn hand_over(
    shard: &Rc<Shard>,
    causes: &[Cause],
    partitions: &[(usize, Rc<Partition>)],
) -> BTreeMap<usize, usize> {
    // A change of the metadata waits for any disk on which it deletes a partition.
    let of_any_disk = shard.disks.hanging().next().map(|_| Unfitness::StepsDown);
    // Once a change waits, this broker can neither confirm its settings nor keep its lease on deleted topics.
    let is_behind = shard.image_end.get() < shard.metadata().driver().committed_offset();
    let unfit = partitions.iter().filter_map(|(directory, partition)| {
        let of_metadata = of_any_disk.filter(|_| is_behind || partition.group() == METADATA_GROUP);
        let of_disk = shard.disks.unfitness(*directory).max(of_metadata);
        let withdraws = causes.iter().any(|cause| cause.affects(shard, partition));
        let of_broker = withdraws.then_some(Unfitness::StepsDown);
        let driver = partition.driver();
        let of_log = partition
            .has_open_damage(driver.log())
            .then_some(Unfitness::StepsDown);
        let worst = match driver.offline() {
            // It is about to be opened again.
            Some(OfflineReason::Replaced) => None,
            Some(_) => Some(Unfitness::Offline),
            None => of_log.max(of_disk).max(of_broker),
        };
        Some((partition.group(), worst?))
    });
    shard.peers.tell_unfit(unfit.collect::<UnfitReplicas>());
    let newcomers = shard.newcomers();
    let mut handed_over = BTreeMap::new();
    for (directory, partition) in partitions {
        let is_unfit = shard
            .peers
            .unfit(shard.node_id, partition.group())
            .is_some();
        if is_unfit && leadership::step_down(shard, &newcomers, partition) {
            *handed_over.entry(*directory).or_default() += 1;
        }
    }
    shard.peers.flush();
    handed_over
}

/// Logs what has changed, and makes readiness reflect the causes.
fn report(shard: &Shard, causes: Vec<Cause>) {
    let for_readiness = causes.iter().find_map(|cause| cause.for_readiness(shard));
    shard.health.set_withdrawal(for_readiness);
    shard
        .net
        .watchdog
        .set_other_brokers(shard.peers.addresses());
    let before = shard.withdrawal_causes.replace(causes.clone());
    let new = causes.iter().filter(|cause| !before.contains(cause));
    new.for_each(Cause::log_beginning);
    if causes.is_empty() && !before.is_empty() {
        tracing::info!("this broker no longer withdraws, and can lead again");
    }
}

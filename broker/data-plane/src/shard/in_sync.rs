//! Reviews which replicas are in sync with the leaders here, and tells all brokers about changes.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;

use crate::health::{Health, Phase};
use crate::partition::Partition;
use crate::partition::replicas::LeaderAnnouncement;
use crate::peer::{Leader, Unfitness};
use crate::shard::{Shard, hosting};

/// Reviews all partitions led here, and answers producers that wait for more replicas than are in
/// sync. Each of the other brokers gets one message, and only if anything has changed.
pub fn review(shard: &Rc<Shard>) {
    let config = shard.config();
    let Some(cluster) = &config.cluster else {
        return;
    };
    let now = shard.clock.now();
    let alive = shard.peers.alive();
    let mut changed = Vec::new();
    let mut left = 0;
    let mut came = 0;
    // After a handover or a short election, clients should hear of the successor, not of a gap.
    let are_successors_late = !shard.peers.expects_leaders(now);
    for partition in shard.partitions() {
        let group = partition.group();
        let review =
            partition.review_in_sync(now, cluster.replica_lag_max, shard.node_id, |broker| {
                let is_offline = shard.peers.unfit(broker, group) == Some(Unfitness::Offline);
                alive.contains(&broker) && !is_offline
            });
        partition.give_up_on_replicas();
        if let Some((change, led)) = review {
            left += change.left;
            came += change.came;
            changed.push(led);
        } else if are_successors_late {
            changed.extend(resignation(shard, &partition));
        }
    }
    if changed.is_empty() {
        return;
    }
    tracing::debug!(
        partitions = changed.len(),
        left,
        came,
        "the in-sync replicas have changed"
    );
    shard.counters().in_sync_left.add(left as u64);
    shard.counters().in_sync_came.add(came as u64);
    shard.peers.lead(changed);
    shard.peers.flush();
}

/// The announcement for a partition that this broker no longer leads, while the others think so.
fn resignation(shard: &Shard, partition: &Partition) -> Option<LeaderAnnouncement> {
    let group = partition.group();
    let Leader { broker, epoch } = shard.peers.leader(group)?;
    let is_due = broker == shard.node_id
        && !partition.driver().is_leader()
        && !shard.peers.has_resigned(group);
    is_due.then(|| LeaderAnnouncement::resigned(group, epoch))
}

/// How often to check whether all replicas have caught up, at first and later. A replica that cannot
/// be opened may need an operator.
const CATCHING_UP_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(1)];

/// How long to wait until leaders are known. A partition without a majority has no leader to wait
/// for.
const LEADERS_HEARD_TIME: Duration = Duration::from_secs(10);

/// Reports that the broker is ready once all its replicas are open and have caught up with their
/// leaders. Until then, stopping another broker could take the majority from a partition.
pub fn await_caught_up(shard: Rc<Shard>, health: Arc<Health>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let heard = shard.clock.now() + LEADERS_HEARD_TIME;
        loop {
            let is_early = shard.clock.now() < heard;
            let has_caught_up = |partition: &Rc<Partition>| {
                let has_caught_up = has_caught_up(&shard, partition);
                has_caught_up.unwrap_or(!is_early)
            };
            let phase = if !hosting::are_all_open(&shard) {
                Phase::OpensReplicas
            } else if !shard.partitions().iter().all(has_caught_up) {
                Phase::CatchingUp
            } else {
                Phase::Running
            };
            health.enter(phase);
            if phase == Phase::Running {
                return;
            }
            tokio::time::sleep(CATCHING_UP_PAUSES[usize::from(!is_early)]).await;
        }
    })
}

/// Whether a replica leads, or is in sync according to its leader; `None` if no leader is known. A
/// replica whose disk has failed has nothing to wait for.
fn has_caught_up(shard: &Shard, partition: &Partition) -> Option<bool> {
    if partition.driver().offline().is_some() || partition.driver().is_leader() {
        return Some(true);
    }
    let Leader { broker, .. } = shard.peers.leader(partition.group())?;
    if broker == shard.node_id || !shard.peers.is_alive(broker) {
        return None;
    }
    let in_sync = shard.peers.in_sync(partition.group());
    in_sync.map(|in_sync| in_sync.contains(&shard.node_id))
}

//! Chooses the replica that a consumer should read from: one in its own rack (KIP-392,
//! `RackAwareReplicaSelector`).

use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_model::{BrokerId, Offset};
use klamm_partition::PartitionDriver;
use klamm_replication::ReplicaId;

/// How long the leader holds a fetch for a relayed follower. The follower's progress wakes no fetch, so the consumer has
/// to ask again.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(100);

/// A follower in the consumer's rack.
#[derive(Clone, Copy, Debug)]
pub(super) struct NearbyReplica {
    pub(super) broker: BrokerId,
    replica: ReplicaId,
}

impl NearbyReplica {
    /// Whether the follower's log reaches the offset, as far as the leader knows.
    pub(super) fn reaches(self, driver: &mut PartitionDriver, fetch_offset: i64) -> bool {
        let from = Offset::checked(fetch_offset);
        from.is_some_and(|from| driver.has_written_below(self.replica, from))
    }
}

/// An in-sync replica in the consumer's rack whose log contains the offset, or will once the relay has delivered it.
/// `None` if the leader itself is in that rack, or no such replica is.
///
/// The offset matters because a consumer that gets `OFFSET_OUT_OF_RANGE` from a follower asks the
/// leader again. If the leader sent it back to the follower, the consumer would never learn that
/// its position is gone.
pub(super) fn replica(
    shard: &Shard,
    partition: &Partition,
    rack: &str,
    fetch_offset: i64,
) -> Option<NearbyReplica> {
    let driver = partition.driver();
    if !driver.is_leader() || shard.rack().as_deref() == Some(rack) {
        return None;
    }
    // A follower's log starts where the leader's does.
    let from = Offset::checked(fetch_offset).filter(|from| *from >= driver.earliest_offset())?;
    let is_in_log = from <= driver.log_end_offset();
    let image = shard.image();
    let stands_there = |broker: BrokerId| {
        let registered = image.broker(broker);
        let same_rack =
            registered.is_some_and(|registration| registration.rack.as_deref() == Some(rack));
        same_rack && shard.peers.is_alive(broker)
    };
    // During a move, Metadata leaves out some replicas, and Java's consumer stalls if it is sent to one of those.
    let index = usize::try_from(partition.id().partition.0).ok()?;
    let topic = image.topic_by_id(partition.topic_id())?;
    let listed = topic
        .partitions
        .get(index)?
        .brokers_for_clients(shard.node_id);
    let followers = driver.followers().filter_map(|(replica, _)| {
        let broker = partition.broker_of(replica)?;
        let is_suitable = stands_there(broker)
            && listed.contains(&broker)
            && partition.is_in_sync(broker)
            && partition.has_caught_up(replica);
        is_suitable.then_some(NearbyReplica { broker, replica })
    });
    let mut nearby: Vec<_> = followers.collect();
    drop(driver);
    nearby.retain(|follower| {
        is_in_log && partition.is_relayed(follower.replica)
            || follower.reaches(&mut partition.driver_mut(), fetch_offset)
    });
    nearby.sort_unstable_by_key(|follower| follower.broker);
    // Partitions are spread over the available replicas, and each keeps using the same one.
    (!nearby.is_empty()).then(|| nearby[index % nearby.len()])
}

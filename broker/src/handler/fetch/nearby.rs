//! Chooses the replica that a consumer should read from: one in its own rack (KIP-392,
//! `RackAwareReplicaSelector`).

use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_model::{BrokerId, Offset};

/// The broker of an in-sync replica in the consumer's rack whose log contains the offset, as far as
/// the partition's leader knows. `None` if the leader itself is in that rack, or no such replica
/// is.
///
/// The offset matters because a consumer that gets `OFFSET_OUT_OF_RANGE` from a follower asks the
/// leader again. If the leader sent it back to the follower, the consumer would never learn that
/// its position is gone.
pub(super) fn replica(
    shard: &Shard,
    partition: &Partition,
    rack: &str,
    fetch_offset: i64,
) -> Option<BrokerId> {
    let mut driver = partition.driver_mut();
    if !driver.is_leader() || shard.rack().as_deref() == Some(rack) {
        return None;
    }
    // A follower's log starts where the leader's does.
    let from = Offset::checked(fetch_offset).filter(|from| *from >= driver.earliest_offset())?;
    let image = shard.image();
    let stands_there = |broker: BrokerId| {
        let registered = image.broker(broker);
        let same_rack =
            registered.is_some_and(|registration| registration.rack.as_deref() == Some(rack));
        same_rack && shard.peers.is_alive(broker)
    };
    let caught_up: Vec<_> = driver.caught_up().collect();
    let mut nearby: Vec<_> = caught_up
        .into_iter()
        .filter_map(|replica| Some((replica, partition.broker_of(replica)?)))
        .filter(|(_, broker)| stands_there(*broker) && partition.is_in_sync(*broker))
        .filter(|(replica, _)| driver.has_written_below(*replica, from))
        .map(|(_, broker)| broker)
        .collect();
    nearby.sort_unstable();
    // Partitions are spread over the available replicas, and each keeps using the same one.
    let number = usize::try_from(partition.id().partition.0).unwrap_or(0);
    (!nearby.is_empty()).then(|| nearby[number % nearby.len()])
}

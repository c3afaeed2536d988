//! Holds responses back while a partition is between two leaders, until the next leader is known.
//!
//! An election takes tens of milliseconds, a handover a few. A client that is told during that time
//! that there is no leader, or is sent to the previous one, comes back late: librdkafka takes up to
//! a second until it looks for the leader again, waits half a second before it repeats a fetch, and
//! doubles its pause with each repeated produce. So responses wait as long as a new leader can be
//! expected, and then name it. They do not wait for a partition that has lost the majority of its
//! replicas, nor once nothing has happened for a second.

use std::time::Duration;

use klamm_data_plane::peer::{FIRST_SUCCESSION_TIME, Group};
use klamm_data_plane::shard::Shard;
use klamm_metadata::TopicImage;
use klamm_model::{PartitionIndex, TopicId};

use super::cluster;

/// How often to check for a leader. Many requests may wait for many partitions: waking them for
/// each change would cost more.
const PAUSE: Duration = Duration::from_millis(5);

/// Whether any partition may be between two leaders. Cheap, so it is checked first.
pub(crate) fn is_open(shard: &Shard) -> bool {
    shard.peers.expects_leaders(shard.clock.now())
}

/// Whether a partition has just lost its leader, or is losing it, and may soon have another.
pub(crate) fn is_open_for(shard: &Shard, topic_id: TopicId, partition: PartitionIndex) -> bool {
    if !is_open(shard) {
        return false;
    }
    let image = shard.image();
    let topic = image.topic_by_id(topic_id);
    topic.is_some_and(|topic| lacks_leader(shard, topic, partition))
}

/// Like [`is_open_for`], for any partition of a topic.
pub(crate) fn is_open_for_topic(shard: &Shard, topic: &TopicImage) -> bool {
    let mut indexes = topic.partition_indexes();
    is_open(shard) && indexes.any(|index| lacks_leader(shard, topic, index))
}

fn lacks_leader(shard: &Shard, topic: &TopicImage, index: PartitionIndex) -> bool {
    let Some(partition) = topic.partition(index) else {
        return false;
    };
    let group = Group {
        topic_id: topic.id,
        partition: index,
    };
    let peers = &shard.peers;
    let is_there =
        |broker: &_| peers.is_reached_both_ways(*broker) && peers.is_serving(*broker, group);
    let is_led = match peers.leader(group) {
        Some(leader) if leader.broker == shard.node_id => cluster::leads(shard, group),
        Some(leader) => is_there(&leader.broker) && !peers.has_resigned(group),
        None => false,
    };
    !is_led && partition.broker_ids().filter(is_there).count() > partition.replicas.len() / 2
}

/// Waits until `is_open` returns `false`, but no longer than [`FIRST_SUCCESSION_TIME`]: brokers may
/// come and go all the time.
pub(crate) async fn ended(is_open: impl Fn() -> bool) {
    let patience = tokio::time::sleep(FIRST_SUCCESSION_TIME);
    let waiting = async {
        while is_open() {
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::select! {
        biased;
        () = waiting => {}
        () = patience => {}
    }
}

//! Puts together what this broker knows about the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::leaders::TopicLeaders;
use klamm_metadata::MetadataImage;
use klamm_model::BrokerId;
use klamm_operations::{Leadership, PartitionKey, Presence, Rules, Snapshot};

use super::Operations;
use super::reports::Reports;

/// A snapshot of the current metadata and leaders, with these reports.
pub(super) async fn take(operations: &Operations, mut reports: Reports) -> Snapshot {
    let shard = &operations.shard;
    let image = shard.image();
    let leaders = leaders(shard, &image).await;
    let now = shard.clock.now();
    let brokers = image.brokers().map(|broker| {
        let presence = match shard.peers.process_age(broker.id, now) {
            Some(up_for) => Presence::Reached {
                up_for,
                report: reports.remove(&broker.id),
            },
            None => Presence::Away(shard.peers.unreached_for(broker.id, now)),
        };
        (broker.id, presence)
    });
    Snapshot {
        now: shard.clock.wall(),
        rules: rules(shard, &image),
        controller: operations.controller.reachable(),
        voters: shard.metadata_voters(),
        brokers: brokers.collect(),
        cut_off: shard
            .broken_links()
            .map(|broken| broken.unreached)
            .unwrap_or_default(),
        leaders,
        upgraded_for: operations.upgraded_for(),
        image,
    }
}

async fn leaders(shard: &Shard, image: &MetadataImage) -> BTreeMap<PartitionKey, Leadership> {
    let mut by_partition = BTreeMap::new();
    for topic in image.topics() {
        let leaders = TopicLeaders::of(shard, topic);
        let partitions = topic.partition_indexes().zip(&topic.partitions);
        for (position, (index, partition)) in partitions.enumerate() {
            let leader = BrokerId(leaders.partition(position).leader);
            if leader.0 >= 0 {
                let replicas: Vec<_> = partition.broker_ids().collect();
                let in_sync = leaders.in_sync(position, &replicas);
                by_partition.insert((topic.id, index), Leadership { leader, in_sync });
            }
        }
        tokio::task::yield_now().await;
    }
    by_partition
}

fn rules(shard: &Shard, image: &MetadataImage) -> Rules {
    let config = shard.config();
    let balance = &config.balance;
    let cluster = config.cluster.as_ref();
    Rules {
        mode: balance.mode.unwrap_or_else(|| image.default_balance_mode()),
        balance_after: balance.delay,
        disk_percent: balance.disk_percent,
        dead_after: balance.dead_after,
        move_rate: config.throttles.moves,
        settled_after: cluster.map_or(Duration::ZERO, |cluster| cluster.settled_after),
        voters_max: cluster.map_or(1, |cluster| cluster.metadata_voters),
        topic_defaults: config.topic_defaults.clone(),
    }
}

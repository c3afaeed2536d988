//! The rates of each topic, and where its replicas are. The advice needs both.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use klamm_admin_api::cost::{ReplicaSpread, TopicRates};
use klamm_data_plane::counters::traffic::{OTHER_TOPICS, TopicTraffic};
use klamm_data_plane::counters::zones::Locality;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_metadata::{MetadataImage, RelayMode};

use super::totals::{Period, TopicCounts, Totals};

/// Leaves out Kafka's internal topics, to which no advice applies. Idle topics are included: producers could use
/// their leaders.
pub(super) fn rates(
    shard: &Shard,
    period: Period,
    before: &Totals,
    after: &Totals,
) -> Vec<TopicRates> {
    // By their counters instead of their names, because topics beyond a limit share one set.
    let mut groups = BTreeMap::<*const TopicTraffic, Vec<Rc<Partition>>>::new();
    for partition in shard.partitions() {
        if !partition.id().topic.is_internal() {
            let counters = std::ptr::from_ref(partition.traffic());
            groups.entry(counters).or_default().push(partition);
        }
    }
    let zero = TopicCounts::default();
    let topics = shard.counters().traffic.read().into_iter();
    let topics = topics.filter_map(|(name, traffic)| {
        let partitions = groups.get(&Arc::as_ptr(&traffic))?;
        let after = after.topics.get(&name).unwrap_or(&zero);
        let before = before
            .topics
            .get(&name)
            .filter(|counts| counts.source.ptr_eq(&after.source));
        let before = before.unwrap_or(&zero);
        let configs = || partitions.iter().map(|partition| partition.config());
        let has_own_codec = configs().all(|config| config.compression_type.is_some());
        Some(TopicRates {
            topic: (name != OTHER_TOPICS).then_some(name),
            appended: period.rate(before.appended, after.appended),
            compressible: match has_own_codec {
                true => 0.0,
                false => period.rate(before.compressible, after.compressible),
            },
            clients: period.clients(&before.clients, &after.clients),
            is_compacted: configs().all(|config| config.cleanup_policy.compact),
            placement: average_spread(shard, partitions),
        })
    });
    topics.collect()
}

fn average_spread(shard: &Shard, partitions: &[Rc<Partition>]) -> Option<ReplicaSpread> {
    let image = shard.image();
    let rack = shard.rack();
    let led = partitions
        .iter()
        .filter(|partition| partition.driver().is_leader());
    let spreads: Vec<_> = led
        .map(|partition| spread_of(&image, rack.as_deref(), partition))
        .collect();
    let average = |value: fn(&ReplicaSpread) -> f64| {
        spreads.iter().map(value).sum::<f64>() / spreads.len() as f64
    };
    (!spreads.is_empty()).then(|| ReplicaSpread {
        racks: average(|spread| spread.racks),
        remote: average(|spread| spread.remote),
        relayed: average(|spread| spread.relayed),
        spare: average(|spread| spread.spare),
    })
}

fn spread_of(
    image: &MetadataImage,
    own_rack: Option<&str>,
    partition: &Partition,
) -> ReplicaSpread {
    let driver = partition.driver();
    let followers = driver
        .followers()
        .filter_map(|(replica, _)| image.broker(partition.broker_of(replica)?));
    let racks: Vec<_> = followers.map(|broker| broker.rack.as_deref()).collect();
    let remote = racks
        .iter()
        .filter(|rack| Locality::between(own_rack, **rack) == Locality::Other)
        .count();
    let replicas = racks.len() + 1;
    let needed = partition.replicas_needed(replicas);
    let spare = replicas.saturating_sub(needed).min(remote);
    let relayed = match partition.relay_mode() {
        RelayMode::None => 0,
        RelayMode::Spare => spare,
        RelayMode::All => remote,
    };
    ReplicaSpread {
        racks: BTreeSet::from_iter(racks.into_iter().flatten().chain(own_rack)).len() as f64,
        remote: remote as f64,
        relayed: relayed as f64,
        spare: spare.max(relayed) as f64,
    }
}

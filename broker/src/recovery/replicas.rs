//! Gives restored partitions their old number of replicas.
//!
//! A restored partition begins with one replica, on the controller, and the others are added by a
//! reassignment. That is ordered in the metadata change that creates the topic. With a change of its
//! own, a controller that dies in between would leave one replica for good.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_coordinator::OFFSETS_TOPIC;
use klamm_metadata::controller::Reassignment;
use klamm_metadata::{Controller as Decider, MetadataImage, MetadataRecord, PartitionImage};
use klamm_model::{BrokerId, PartitionIndex, TopicId};
use tokio::time::Instant;

use super::Recovery;
use super::survey::FoundTopic;

/// How long to wait for brokers that start at the same time.
const BROKERS_TIME: Duration = Duration::from_secs(10);

/// How long the report waits for the new replicas. They have no records to copy.
const COPIES_TIME: Duration = Duration::from_secs(20);

const PAUSE: Duration = Duration::from_millis(100);

/// A topic, and the number of replicas that its partitions should have.
pub(super) struct ReplicationTarget<'a> {
    topic: &'a str,
    replicas: usize,
}

impl<'a> ReplicationTarget<'a> {
    pub(super) fn of(topic: &'a FoundTopic) -> Self {
        Self {
            topic: topic.name.as_str(),
            replicas: topic.replicas,
        }
    }

    pub(super) fn of_offsets_topic(recovery: &Recovery) -> Self {
        let factor = recovery.shard.config().offsets.topic_replication_factor;
        Self {
            topic: OFFSETS_TOPIC,
            replicas: usize::try_from(factor).unwrap_or(1),
        }
    }
}

/// Waits until there are enough brokers for the old replication factor, if the cluster is
/// configured to have that many.
pub(super) async fn await_brokers(recovery: &Rc<Recovery>, topics: &[FoundTopic]) {
    let replicas = topics.iter().map(|topic| topic.replicas).max().unwrap_or(0);
    let founders = recovery.shard.config().founders();
    let deadline = Instant::now() + BROKERS_TIME;
    while recovery.shard.peers.alive().len() < replicas.min(founders) && Instant::now() < deadline {
        recovery.shard.peers.wait_for_change(PAUSE).await;
    }
}

/// Changes the records that create topics, so that the topics get their replicas, or as many as there
/// are brokers.
pub(super) fn add_reassignments(
    decider: &Decider<'_>,
    creating: &mut Vec<MetadataRecord>,
    wanted: &[ReplicationTarget<'_>],
) {
    let mut image = decider.image.clone();
    for record in creating.iter() {
        let applied = image.apply(record);
        applied.expect("the records were decided for this image");
    }
    // One broker that cannot take a replica would have the whole partition's order refused.
    let takes_replicas =
        |id: &BrokerId| image.broker(*id).is_some() && image.duty(*id).takes_replicas();
    let brokers: Vec<_> = decider
        .alive
        .iter()
        .copied()
        .filter(takes_replicas)
        .collect();
    let mut records = Vec::new();
    for wanted in wanted.iter().filter(|_| brokers.len() > 1) {
        // A topic with this name that existed before is not the restored one.
        let is_other = wanted.topic != OFFSETS_TOPIC && decider.image.topic(wanted.topic).is_some();
        let Some(topic) = image.topic(wanted.topic).filter(|_| !is_other) else {
            continue;
        };
        let count = wanted.replicas.clamp(1, brokers.len());
        for (turn, index) in topic.partition_indexes().enumerate() {
            let replicas = (0..count).map(|nth| brokers[(turn + nth) % brokers.len()]);
            let reassignment = Reassignment {
                topic: wanted.topic.to_owned(),
                partition: index.0,
                replicas: Some(replicas.collect()),
            };
            let decided = image.reassign(&reassignment, true);
            records.extend(decided.expect("the partition exists, and the brokers take replicas"));
        }
    }
    // Brokers of earlier versions would open a partition twice if one change had two records for it.
    let by_partition = records
        .into_iter()
        .filter_map(|record| Some((partition_of(&record)?, record)));
    let mut reassigned: BTreeMap<_, _> = by_partition.collect();
    for record in creating.iter_mut() {
        if let Some(replacement) = partition_of(record).and_then(|id| reassigned.remove(&id)) {
            *record = replacement;
        }
    }
    creating.extend(reassigned.into_values());
}

fn partition_of(record: &MetadataRecord) -> Option<(TopicId, PartitionIndex)> {
    match record {
        MetadataRecord::Partition { topic, index, .. } => Some((*topic, *index)),
        _ => None,
    }
}

/// Waits for the new replicas. Returns warnings about those that are missing.
pub(super) async fn await_copies(recovery: &Rc<Recovery>, topics: &[FoundTopic]) -> Vec<String> {
    let deadline = Instant::now() + COPIES_TIME;
    while is_copying(&recovery.shard.image()) && Instant::now() < deadline {
        tokio::time::sleep(PAUSE).await;
    }
    let image = recovery.shard.image();
    let mut wanted: Vec<_> = topics.iter().map(ReplicationTarget::of).collect();
    let mut offsets = ReplicationTarget::of_offsets_topic(recovery);
    // Its setting is a maximum, which a small cluster never reaches.
    offsets.replicas = offsets.replicas.min(image.broker_count());
    wanted.push(offsets);
    let shortfalls = wanted
        .iter()
        .filter_map(|ReplicationTarget { topic, replicas }| {
            let count = image.topic(topic)?.partitions.first()?.target().count();
            (count < *replicas).then(|| {
            format!(
                "{topic} has {count} of {replicas} replicas: when there are enough brokers, run \
                 `klamm reassign {topic} --factor {replicas}`"
            )
        })
        });
    let copying = is_copying(&image).then(|| {
        "some partitions still have one replica: `klamm cluster status` shows the progress"
            .to_owned()
    });
    shortfalls.chain(copying).collect()
}

fn is_copying(image: &MetadataImage) -> bool {
    let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
    partitions.any(PartitionImage::is_reassigning)
}

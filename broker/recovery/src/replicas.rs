//! Gives restored partitions their old number of replicas.
//!
//! A restored partition begins with one replica, on the controller, and a reassignment adds the others. The
//! metadata change that creates the topic also starts the reassignment. If these were two changes, a
//! controller that died between them would leave the partition with one replica for good.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_coordinator::OFFSETS_TOPIC;
use klamm_metadata::controller::Reassignment;
use klamm_metadata::{Controller as Decider, MetadataImage, MetadataRecord, PartitionImage};
use klamm_model::{BrokerId, PartitionIndex, TopicId};
use tokio::time::Instant;

use super::Recovery;
use super::survey::SurveyedTopic;

/// How long to wait for brokers that start at the same time.
const BROKERS_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the report waits for the new replicas. They have no records to copy.
const COPIES_TIMEOUT: Duration = Duration::from_secs(20);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A topic, and the number of replicas that its partitions should have.
pub(super) struct ReplicationTarget<'a> {
    topic: &'a str,
    replicas: usize,
}

impl<'a> ReplicationTarget<'a> {
    pub(super) fn of(topic: &'a SurveyedTopic) -> Self {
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
pub(super) async fn await_brokers(recovery: &Rc<Recovery>, topics: &[SurveyedTopic]) {
    let replicas = topics.iter().map(|topic| topic.replicas).max().unwrap_or(0);
    let founders = recovery.shard.config().founders();
    let deadline = Instant::now() + BROKERS_TIMEOUT;
    while recovery.shard.peers.alive().len() < replicas.min(founders) && Instant::now() < deadline {
        recovery.shard.peers.wait_for_change(POLL_INTERVAL).await;
    }
}

/// Changes the records that create topics, so that the topics get their replicas, or as many as there
/// are brokers.
pub(super) fn add_reassignments(
    decider: &Decider<'_>,
    creation_records: &mut Vec<MetadataRecord>,
    targets: &[ReplicationTarget<'_>],
) {
    // The topics do not exist yet, so the reassignments are decided on an image that includes them.
    let mut image = decider.image.clone();
    for record in creation_records.iter() {
        let applied = image.apply(record);
        applied.expect("the records were decided for this image");
    }
    // A reassignment is refused as a whole if it names a broker that cannot take replicas.
    let takes_replicas =
        |id: &BrokerId| image.broker(*id).is_some() && image.duty(*id).takes_replicas();
    let brokers: Vec<_> = decider
        .alive
        .iter()
        .copied()
        .filter(takes_replicas)
        .collect();
    if brokers.len() <= 1 {
        return;
    }
    let mut records = Vec::new();
    for target in targets {
        // A topic with this name that existed before is not the restored one.
        let existed_before =
            target.topic != OFFSETS_TOPIC && decider.image.topic(target.topic).is_some();
        let Some(topic) = image.topic(target.topic).filter(|_| !existed_before) else {
            continue;
        };
        let count = target.replicas.clamp(1, brokers.len());
        for (first_broker, index) in topic.partition_indexes().enumerate() {
            let replicas = (0..count).map(|nth| brokers[(first_broker + nth) % brokers.len()]);
            let reassignment = Reassignment {
                topic: target.topic.to_owned(),
                partition: index.0,
                replicas: Some(replicas.collect()),
            };
            let decided = image.reassign(&reassignment, true);
            records.extend(decided.expect("the partition exists, and the brokers take replicas"));
        }
    }
    merge_partition_records(creation_records, records);
}

/// Adds `records` to a change, each in place of the change's record for the same partition if there is
/// one. Brokers of earlier versions would open a partition twice if one change had two records for it.
fn merge_partition_records(
    creation_records: &mut Vec<MetadataRecord>,
    records: Vec<MetadataRecord>,
) {
    let by_partition = records
        .into_iter()
        .filter_map(|record| Some((partition_of(&record)?, record)));
    let mut reassigned: BTreeMap<_, _> = by_partition.collect();
    for record in creation_records.iter_mut() {
        if let Some(replacement) = partition_of(record).and_then(|id| reassigned.remove(&id)) {
            *record = replacement;
        }
    }
    creation_records.extend(reassigned.into_values());
}

fn partition_of(record: &MetadataRecord) -> Option<(TopicId, PartitionIndex)> {
    match record {
        MetadataRecord::Partition { topic, index, .. } => Some((*topic, *index)),
        _ => None,
    }
}

/// Waits for the new replicas. Returns warnings about those that are missing.
pub(super) async fn await_copies(recovery: &Rc<Recovery>, topics: &[SurveyedTopic]) -> Vec<String> {
    let deadline = Instant::now() + COPIES_TIMEOUT;
    while is_copying(&recovery.shard.image()) && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let image = recovery.shard.image();
    let mut targets: Vec<_> = topics.iter().map(ReplicationTarget::of).collect();
    let mut offsets = ReplicationTarget::of_offsets_topic(recovery);
    // The configured factor of the offsets topic is an upper limit, so a small cluster gets no warning.
    offsets.replicas = offsets.replicas.min(image.broker_count());
    targets.push(offsets);
    let shortfalls = targets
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

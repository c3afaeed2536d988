//! AlterReplicaLogDirs: moves replicas of this broker to other log directories (KIP-113).

use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_maintenance::log_dir_moves::Mover;
use klamm_model::{PartitionIndex, TopicName, TopicPartition};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::alter_replica_log_dirs_request::AlterReplicaLogDirsRequest;
use klamm_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsResponse,
};
use klamm_protocol::messages::{self, text_of};

use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: AlterReplicaLogDirsRequest) {
    // If a partition is named twice, the last directory counts.
    let mut wanted: BTreeMap<&str, BTreeMap<i32, &str>> = BTreeMap::new();
    for dir in &request.dirs {
        for topic in &dir.topics {
            let partitions = topic.partitions.iter();
            let partitions = partitions.map(|partition| (*partition, &*dir.path));
            wanted.entry(&topic.name).or_default().extend(partitions);
        }
    }
    let results = wanted.into_iter().map(|(topic, partitions)| {
        let results = partitions
            .into_iter()
            .map(|(partition, path)| alter(&call.broker.mover, topic, partition, path));
        AlterReplicaLogDirTopicResult::default()
            .with_topic_name(messages::TopicName(text_of(topic)))
            .with_partitions(results.collect())
    });
    let response = AlterReplicaLogDirsResponse::default().with_results(results.collect());
    call.reply(response);
}

fn alter(
    mover: &Rc<Mover>,
    topic: &str,
    partition: i32,
    path: &str,
) -> AlterReplicaLogDirPartitionResult {
    let altered = match TopicName::new(topic) {
        Ok(topic) if partition >= 0 => {
            let id = TopicPartition::new(topic, PartitionIndex(partition));
            mover.alter(&id, path)
        }
        _ => Err(ErrorCode::UnknownTopicOrPartition),
    };
    AlterReplicaLogDirPartitionResult::default()
        .with_partition_index(partition)
        .with_error_code(altered.map_or_else(ErrorCode::code, |()| 0))
}

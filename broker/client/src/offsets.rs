//! Looks up an offset in each partition of a topic.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_model::{BrokerId, TopicName};
use klamm_protocol::OffsetSpec;
use klamm_protocol::messages;
use klamm_protocol::messages::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};

use crate::producer::metadata_request;
use crate::{Isolation, Pool, code_of, topic_name};

impl Pool {
    /// Looks up an offset in each partition, in partition order. The leaders come from the metadata of
    /// broker `own`. Sees only committed records, and fails if any partition has no answer.
    pub async fn offsets(
        &self,
        client: &ForwardedClient,
        own: BrokerId,
        topic: &TopicName,
        spec: OffsetSpec,
    ) -> Result<Vec<i64>, String> {
        let metadata = self
            .call(client, own, &metadata_request(topic, false))
            .await?;
        let mut by_leader: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
        for partition in metadata.topics.iter().flat_map(|topic| &topic.partitions) {
            by_leader
                .entry(partition.leader_id.0)
                .or_default()
                .push(partition.partition_index);
        }
        if by_leader.is_empty() || by_leader.contains_key(&-1) {
            return Err(format!("a partition of {topic} has no leader"));
        }
        // For a time, the end is the fallback if no record is that new. Look it up first, or a record that arrives
        // between the two lookups would be skipped.
        let lookups = match spec {
            OffsetSpec::Time(_) => vec![OffsetSpec::LastStable, spec],
            _ => vec![spec],
        };
        let mut offsets = BTreeMap::new();
        for lookup in lookups {
            let calls = by_leader.iter().map(async |(leader, partitions)| {
                self.call(
                    client,
                    BrokerId(*leader),
                    &request(topic, partitions, lookup.timestamp()),
                )
                .await
            });
            let topics = try_join_all(calls)
                .await?
                .into_iter()
                .flat_map(|response| response.topics);
            for found in topics.flat_map(|topic| topic.partitions) {
                if found.error_code != 0 {
                    let partition = found.partition_index;
                    let error = code_of(found.error_code).message();
                    return Err(format!("{topic}-{partition}: {error}"));
                }
                offsets
                    .extend((found.offset >= 0).then_some((found.partition_index, found.offset)));
            }
        }
        let count = by_leader.values().flatten().count() as i32;
        Ok((0..count)
            .map(|partition| offsets.get(&partition).copied().unwrap_or(0))
            .collect())
    }
}

fn request(topic: &TopicName, partitions: &[i32], timestamp: i64) -> ListOffsetsRequest {
    let partitions = partitions.iter().map(|index| {
        ListOffsetsPartition::default()
            .with_partition_index(*index)
            .with_timestamp(timestamp)
    });
    let topic = ListOffsetsTopic::default()
        .with_name(topic_name(topic.as_str()))
        .with_partitions(partitions.collect());
    ListOffsetsRequest::default()
        .with_replica_id(messages::BrokerId(-1))
        .with_isolation_level(Isolation::Committed as i8)
        .with_topics(vec![topic])
}

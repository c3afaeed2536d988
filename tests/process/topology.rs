//! Requests about a cluster as a whole: its voters, its topics and their leaders.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreateTopicsRequest, DescribeQuorumRequest, MetadataRequest, MetadataResponse, TopicName,
};

use crate::client::Client;
use crate::requests::text;
use crate::support::eventually;

/// The IDs of the brokers that vote on the metadata.
pub(crate) fn voters(client: &mut Client) -> Option<BTreeSet<i32>> {
    let partition = PartitionData::default().with_partition_index(0);
    let topic = TopicData::default()
        .with_topic_name(TopicName(text("__cluster_metadata")))
        .with_partitions(vec![partition]);
    let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
    let answer = client.try_call(0, &request).ok()?;
    let partition = answer.topics.first()?.partitions.first()?;
    let voters = partition.current_voters.iter();
    (partition.error_code == 0).then(|| voters.map(|voter| voter.replica_id.0).collect())
}

/// Waits until three brokers vote on the metadata. Until then, the first broker decides alone.
pub(crate) fn await_three_voters(connect: impl Fn() -> Option<Client>) {
    eventually("three brokers vote on the metadata", || {
        voters(&mut connect()?).filter(|voters| voters.len() == 3)
    });
}

/// A topic for [`create`].
pub(crate) fn new_topic(
    partitions: i32,
    replicas: i16,
    settings: &[(&str, &str)],
) -> CreatableTopic {
    let settings = settings.iter().map(|(key, value)| {
        CreatableTopicConfig::default()
            .with_name(text(key))
            .with_value(Some(text(value)))
    });
    CreatableTopic::default()
        .with_num_partitions(partitions)
        .with_replication_factor(replicas)
        .with_configs(settings.collect())
}

/// Creates a topic, and does not wait for its leaders.
pub(crate) fn create(client: &mut Client, name: &str, topic: CreatableTopic) {
    let request = CreateTopicsRequest::default()
        .with_topics(vec![topic.with_name(TopicName(text(name)))])
        .with_timeout_ms(20_000);
    let created = &client.call(5, &request).topics[0];
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
}

/// Requests a topic's metadata without creating the topic.
pub(crate) fn metadata(client: &mut Client, topic: &str) -> Option<MetadataResponse> {
    let wanted = MetadataRequestTopic::default().with_name(Some(TopicName(text(topic))));
    let request = MetadataRequest::default()
        .with_topics(Some(vec![wanted]))
        .with_allow_auto_topic_creation(false);
    client.try_call(9, &request).ok()
}

/// Returns the address of the partition's leader and its leader epoch.
pub(crate) fn leader(metadata: &MetadataResponse, partition: i32) -> Option<(SocketAddr, i32)> {
    let mut partitions = metadata.topics.first()?.partitions.iter();
    let partition = partitions.find(|found| found.partition_index == partition)?;
    let mut brokers = metadata.brokers.iter();
    let leader = brokers.find(|broker| broker.node_id == partition.leader_id)?;
    let port = u16::try_from(leader.port).ok()?;
    let address = SocketAddr::new(leader.host.parse().ok()?, port);
    Some((address, partition.leader_epoch))
}

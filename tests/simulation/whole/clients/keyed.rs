//! Writes and reads of single records with keys, outside the history.

use std::time::Duration;

use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{DeleteRecordsRequest, FetchRequest, ProduceRequest};
use klamm_model::record_batch::BatchBuilder;
use klamm_simulation::history::event::Partition;

use super::super::host::WALL;
use super::{CALL_TIMEOUT, Client, topic_name};

/// Writes `count` records to a topic's first partition, each in a request of its own, without waiting in between.
/// Returns the time until the last one was acknowledged. Panics if one is not.
pub(in super::super) async fn produce(client: &mut Client, topic: &str, count: usize) -> Duration {
    const VERSION: i16 = 9;
    let world = client.world.clone();
    let leader = client
        .leader(&Partition::new(topic, 0))
        .await
        .expect("the topic has a leader");
    let begun = world.elapsed();
    for _ in 0..count {
        let mut batch = BatchBuilder::new();
        batch.append(
            WALL,
            Some(&[world.below(5) as u8]),
            Some(&[world.below(256) as u8; 200]),
            &[],
        );
        let partition =
            PartitionProduceData::default().with_records(Some(batch.build().to_bytes()));
        let topic = TopicProduceData::default()
            .with_name(topic_name(topic))
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(30_000)
            .with_topic_data(vec![topic]);
        client.send(leader.place, VERSION, &request);
    }
    for _ in 0..count {
        let response = client
            .receive::<ProduceRequest>(leader.place, VERSION, 2 * CALL_TIMEOUT)
            .await;
        let response = response.expect("the response is in time");
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
    world.elapsed() - begun
}

/// A request to delete the records of a topic's first partition before an offset.
pub(in super::super) fn deletion(topic: &str, before: i64) -> DeleteRecordsRequest {
    let partition = DeleteRecordsPartition::default().with_offset(before);
    let topic = DeleteRecordsTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(vec![partition]);
    DeleteRecordsRequest::default()
        .with_timeout_ms(30_000)
        .with_topics(vec![topic])
}

/// Deletes all records of a topic's first partition at its leader. Returns the new log start offset.
pub(in super::super) async fn delete_all(client: &mut Client, leader: usize, topic: &str) -> i64 {
    const HIGH_WATERMARK: i64 = -1;
    let request = deletion(topic, HIGH_WATERMARK);
    let response = client
        .call(leader, 2, &request)
        .await
        .expect("the broker runs");
    let result = &response.topics[0].partitions[0];
    assert_eq!(result.error_code, 0);
    result.low_watermark
}

/// Fetches from a topic's first partition at one broker.
pub(in super::super) async fn fetch_once(
    client: &mut Client,
    place: usize,
    topic: &str,
    offset: i64,
) -> PartitionData {
    let partition = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(topic_name(topic))
        .with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_min_bytes(1)
        .with_max_wait_ms(150)
        .with_topics(vec![topic]);
    let mut response = client
        .call(place, 12, &request)
        .await
        .expect("the broker runs");
    response.responses.remove(0).partitions.remove(0)
}

/// Like [`fetch_once`], until a response has records or an error.
pub(in super::super) async fn fetch(
    client: &mut Client,
    place: usize,
    topic: &str,
    offset: i64,
) -> PartitionData {
    for _ in 0..40 {
        let found = fetch_once(client, place, topic, offset).await;
        if found.error_code != 0
            || found
                .records
                .as_ref()
                .is_some_and(|records| !records.is_empty())
        {
            return found;
        }
    }
    panic!("the consumer waits for good");
}

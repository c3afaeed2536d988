//! Single records with keys, outside the history.

use std::time::Duration;

use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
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

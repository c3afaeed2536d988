//! Reads a topic at full speed with librdkafka.

use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::{ClientConfig, Offset, TopicPartitionList};

use crate::contestant::PARTITIONS;

/// Time limit for the next record.
const PATIENCE: Duration = Duration::from_secs(60);

/// Reads `records` from the beginning of all partitions. Returns how long that took.
pub(crate) fn read(
    mut client: ClientConfig,
    topic: &str,
    records: u64,
) -> Result<Duration, String> {
    let failed = |error: KafkaError| format!("{topic}: {error}");
    // By default, librdkafka pauses for a second whenever its queue is full.
    client.set("fetch.queue.backoff.ms", "1");
    // The result of a commit would end a poll without a record.
    client.set("enable.auto.commit", "false");
    let consumer: BaseConsumer = client.set("group.id", "unused").create().map_err(failed)?;
    let mut partitions = TopicPartitionList::new();
    for partition in 0..PARTITIONS {
        let added = partitions.add_partition_offset(topic, partition, Offset::Beginning);
        added.map_err(failed)?;
    }
    consumer.assign(&partitions).map_err(failed)?;
    let begun = Instant::now();
    for _ in 0..records {
        let record = consumer.poll(PATIENCE);
        record
            .ok_or(format!("{topic}: no record"))?
            .map_err(failed)?;
    }
    Ok(begun.elapsed())
}

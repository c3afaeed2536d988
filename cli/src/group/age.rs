//! The lag of a group in seconds: the age of the oldest record that it has not consumed.
//!
//! Kafka's protocol has no request for the timestamp of an offset, so the records are fetched. That
//! needs the permission to read the topic, and may be slow if they are archived. An age that is not
//! found in time is unknown, and never an error.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::{Message as _, Offset, TopicPartitionList};

use crate::clock::{self, Deadline};
use crate::cluster::{self, Bounds, Cluster, ErrorRecorder, Partition};
use crate::consume::is_permanent;

/// Longest wait for the records of all partitions.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The lag in whole seconds of each partition for which it is known.
pub(super) fn lag_seconds(
    cluster: &Cluster,
    group: &str,
    oldest: &BTreeMap<Partition, i64>,
    bounds: &BTreeMap<Partition, Bounds>,
) -> BTreeMap<Partition, i64> {
    let mut ages = BTreeMap::new();
    let mut behind: BTreeMap<&str, Vec<(i32, i64)>> = BTreeMap::new();
    for (partition, (begin, end)) in bounds {
        match oldest.get(partition).map(|offset| *offset.max(begin)) {
            Some(next) if next < *end => behind
                .entry(&partition.0)
                .or_default()
                .push((partition.1, next)),
            Some(_) => drop(ages.insert(partition.clone(), 0)),
            None => {}
        }
    }
    if !behind.is_empty()
        && let Some(consumer) = reader(cluster, group)
    {
        let deadline = Deadline::after(READ_TIMEOUT.min(cluster.timeout()));
        // One topic at a time, because the client reports the end of a partition without its topic.
        for (topic, offsets) in behind {
            let found = read_ages(&consumer, topic, &offsets, deadline).unwrap_or_default();
            ages.extend(
                found
                    .into_iter()
                    .map(|(id, age)| ((topic.to_owned(), id), age)),
            );
        }
    }
    ages
}

/// A consumer that fetches little, and neither joins the group nor commits.
fn reader(cluster: &Cluster, group: &str) -> Option<BaseConsumer<ErrorRecorder>> {
    let mut config = cluster.config();
    for (key, value) in [
        // librdkafka needs a group, and the user may describe this one.
        ("group.id", group),
        ("enable.auto.commit", "false"),
        ("enable.partition.eof", "true"),
        ("allow.auto.create.topics", "false"),
        ("auto.offset.reset", "earliest"),
        ("max.partition.fetch.bytes", "65536"),
        ("fetch.min.bytes", "1"),
        ("fetch.wait.max.ms", "10"),
        ("fetch.queue.backoff.ms", "10"),
    ] {
        config.set(key, value);
    }
    cluster::client(&config).ok()
}

/// Reads the first record from each of the offsets, and returns its age by partition.
fn read_ages(
    consumer: &BaseConsumer<ErrorRecorder>,
    topic: &str,
    offsets: &[(i32, i64)],
    deadline: Deadline,
) -> KafkaResult<BTreeMap<i32, i64>> {
    // Otherwise librdkafka looks for the leaders only with its next periodic request.
    consumer.fetch_metadata(Some(topic), deadline.left())?;
    consumer.assign(&list(topic, offsets)?)?;
    let mut waiting: BTreeSet<i32> = offsets.iter().map(|(id, _)| *id).collect();
    let mut ages = BTreeMap::new();
    while !waiting.is_empty() && !deadline.has_passed() {
        let (id, age) = match consumer.poll(deadline.left()) {
            Some(Ok(record)) => {
                let timestamp = record.timestamp().to_millis();
                (
                    record.partition(),
                    timestamp.map(|millis| age(millis, clock::unix_ms())),
                )
            }
            // Only transaction markers are left.
            Some(Err(KafkaError::PartitionEOF(id))) => (id, Some(0)),
            Some(Err(error)) if is_permanent(&error) => break,
            Some(Err(_)) | None => continue,
        };
        if waiting.remove(&id) {
            ages.extend(age.map(|age| (id, age)));
            consumer.pause(&list(topic, &[(id, 0)])?)?;
        }
    }
    Ok(ages)
}

fn list(topic: &str, offsets: &[(i32, i64)]) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    for (id, offset) in offsets {
        list.add_partition_offset(topic, *id, Offset::Offset(*offset))?;
    }
    Ok(list)
}

/// Whole seconds since a timestamp; 0 if it is in the future.
fn age(timestamp_ms: i64, now_ms: u64) -> i64 {
    now_ms.cast_signed().saturating_sub(timestamp_ms).max(0) / 1_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_is_rounded_down_and_never_negative() {
        assert_eq!(age(1_000, 3_999), 2);
        assert_eq!(age(9_000, 3_999), 0);
        assert_eq!(age(i64::MIN, 3_999), i64::MAX / 1_000);
    }
}

//! Reads and writes the records of a source, and looks up offsets.

use std::time::Duration;

use bytes::Bytes;
use klamm_mirror::following::OFFSET_MAX;
use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_protocol::client::produce_request::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use klamm_protocol::client::produce_response::ProduceResponse;
use klamm_protocol::messages::BrokerId;
use klamm_protocol::messages::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use tokio::time::Instant;

use crate::metadata::{ByPartition, by_topic};
use crate::{Connection, FetchSpec, FetchedPartition, PartitionKey, Source, SourceError};

/// How long the source may wait for its replicas.
const PRODUCE_MS: i32 = 10_000;
/// How long the source may take for records that it is known to have. Before 3.8, Kafka cancels a read from its
/// tiered store after this time, and answers without records.
pub const SLOW_READ_MS: i32 = 20_000;
/// How long a read is repeated, each time with half the size, because a quota leaves its responses empty. Kafka
/// remembers earlier traffic for 11 s.
const THROTTLED_TIME: Duration = Duration::from_secs(30);

/// A place in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Landmark {
    /// The log start.
    Start,
    /// The first record with at least this timestamp; none if all are older.
    Time(Timestamp),
    /// The end for readers of committed records.
    StableEnd,
    /// The high watermark.
    End,
    /// The end of the leader's log, which includes records that only it has. Klamm tells its high watermark.
    LogEnd,
}

/// A batch that the source has acknowledged.
#[derive(Clone, Copy, Debug)]
pub struct AppendedBatch {
    /// The offset of its first record.
    pub base_offset: Option<Offset>,
    /// The source's time, for a topic with `LogAppendTime`.
    pub log_append_time: Timestamp,
}

pub(crate) fn offset_of(number: i64) -> Option<Offset> {
    Offset::checked(number).filter(|_| number < OFFSET_MAX)
}

impl Source {
    /// Reads one partition: up to `bytes`, and at least one batch. If there is none from `from` on, that takes
    /// [`SLOW_READ_MS`].
    pub async fn read(
        &self,
        key: &PartitionKey,
        from: Offset,
        bytes: i32,
        is_committed: bool,
    ) -> Result<FetchedPartition, SourceError> {
        let read = self.call_leaders(std::slice::from_ref(key), async |address, led| {
            let partitions = vec![(key.clone(), from, led[0].1)];
            let mut order = FetchSpec {
                partitions,
                partition_bytes: bytes,
                bytes,
                wait_ms: SLOW_READ_MS,
                is_committed,
            };
            let begun = Instant::now();
            while begun.elapsed() < THROTTLED_TIME {
                let reply = self
                    .with_connection(address, async |connection| connection.fetch(&order).await)
                    .await?;
                if !reply.pause.is_zero() {
                    tokio::time::sleep(reply.pause).await;
                }
                if !reply.is_throttled() {
                    return Ok(reply.partitions);
                }
                order.bytes = (order.bytes / 2).max(1);
            }
            Err(SourceError::Throttled)
        });
        read.await.remove(0)
    }

    /// The offset of a landmark in each partition; `None` only for a time after the last record.
    pub async fn offsets(
        &self,
        partitions: &[PartitionKey],
        landmark: Landmark,
    ) -> Vec<Result<Option<Offset>, SourceError>> {
        let (timestamp, replica) = match landmark {
            Landmark::Start => (-2, -1),
            Landmark::Time(time) => (time.millis().max(0), -1),
            Landmark::StableEnd | Landmark::End => (-1, -1),
            // Kafka's replica id for debugging.
            Landmark::LogEnd => (-1, -2),
        };
        let request = |led: &[(usize, LeaderEpoch)], version: i16| {
            let wanted = led.iter().map(|(at, epoch)| {
                let ((topic, index), epoch) =
                    (&partitions[*at], if version >= 4 { epoch.0 } else { -1 });
                let partition = ListOffsetsPartition::default()
                    .with_partition_index(*index)
                    .with_timestamp(timestamp);
                (topic.as_str(), partition.with_current_leader_epoch(epoch))
            });
            let topics = by_topic(wanted).into_iter().map(|(name, partitions)| {
                ListOffsetsTopic::default()
                    .with_name(name)
                    .with_partitions(partitions)
            });
            let is_committed = landmark == Landmark::StableEnd && version >= 2;
            ListOffsetsRequest::default()
                .with_replica_id(BrokerId(replica))
                .with_isolation_level(is_committed.into())
                .with_topics(topics.collect())
        };
        let found = self.call_leaders(partitions, async |address, led| {
            let response = self.call(address, |version| request(led, version)).await?;
            let all = response
                .topics
                .iter()
                .flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)));
            let results = all.map(|(topic, one)| {
                let offset = SourceError::check(one.error_code, None).and_then(|()| {
                    match (offset_of(one.offset), landmark) {
                        (offset @ Some(_), _) | (offset, Landmark::Time(_)) => Ok(offset),
                        (None, _) => Err(SourceError::Malformed(format!(
                            "a partition has the offset {}",
                            one.offset
                        ))),
                    }
                });
                ((topic.name.to_string(), one.partition_index), offset)
            });
            Ok(results.collect())
        });
        found.await
    }

    /// Like [`offsets`](Self::offsets), for one partition, and not for a time.
    pub async fn offset(
        &self,
        key: &PartitionKey,
        landmark: Landmark,
    ) -> Result<Offset, SourceError> {
        let found = self
            .offsets(std::slice::from_ref(key), landmark)
            .await
            .remove(0);
        found?.ok_or_else(SourceError::incomplete)
    }

    /// Writes one batch to each partition, with `acks=all`.
    pub async fn produce(
        &self,
        partitions: &[PartitionKey],
        batches: &[Bytes],
    ) -> Vec<Result<AppendedBatch, SourceError>> {
        let produced = self.call_leaders(partitions, async |address, led| {
            let request =
                produce_request(led.iter().map(|(at, _)| (&partitions[*at], &batches[*at])));
            self.call(address, |_| request).await.map(appended)
        });
        produced.await
    }

    /// Writes batches to one partition, in order and in one round trip. The result is that of the last.
    ///
    /// A request has only one batch of a partition, and a broker takes the next request after its response. So
    /// all but the last have `acks=0`. If one of them is refused, the broker closes the connection.
    pub async fn produce_pipelined(
        &self,
        key: &PartitionKey,
        earlier: &[Bytes],
        last: &Bytes,
    ) -> Result<AppendedBatch, SourceError> {
        let produced = self.call_leaders(std::slice::from_ref(key), async |address, _| {
            let earlier: Vec<_> = earlier
                .iter()
                .map(|batch| produce_request([(key, batch)]).with_acks(0))
                .collect();
            let call = async |connection: &mut Connection| {
                connection
                    .call_and_read(&earlier, |_| produce_request([(key, last)]), appended)
                    .await
            };
            self.with_connection(address, call).await
        });
        produced.await.remove(0)
    }
}

fn produce_request<'a>(
    batches: impl IntoIterator<Item = (&'a PartitionKey, &'a Bytes)>,
) -> ProduceRequest {
    let data = batches.into_iter().map(|((topic, index), batch)| {
        (
            topic.as_str(),
            PartitionProduceData::default()
                .with_index(*index)
                .with_records(Some(batch.clone())),
        )
    });
    let topics = by_topic(data).into_iter().map(|(name, data)| {
        TopicProduceData::default()
            .with_name(name)
            .with_partition_data(data)
    });
    ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(PRODUCE_MS)
        .with_topic_data(topics.collect())
}

fn appended(response: ProduceResponse) -> ByPartition<AppendedBatch> {
    let all = response.responses.iter().flat_map(|topic| {
        topic
            .partition_responses
            .iter()
            .map(move |one| (topic, one))
    });
    let results = all.map(|(topic, one)| {
        let appended = AppendedBatch {
            base_offset: offset_of(one.base_offset),
            log_append_time: Timestamp(one.log_append_time_ms),
        };
        (
            (topic.name.to_string(), one.index),
            SourceError::check(one.error_code, one.error_message.as_deref()).map(|()| appended),
        )
    });
    results.collect()
}

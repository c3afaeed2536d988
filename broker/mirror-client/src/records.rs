//! Reads and writes the records of a source, and looks up offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_mirror::following::{OFFSET_MAX, SourceBatches};
use klamm_model::{Offset, Timestamp};
use klamm_protocol::OffsetSpec;
use klamm_protocol::client::produce_request::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use klamm_protocol::client::produce_response::ProduceResponse;
use klamm_protocol::messages::BrokerId;
use klamm_protocol::messages::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use klamm_protocol::messages::list_offsets_response::ListOffsetsResponse;
use tokio::time::Instant;

use crate::metadata::{ByPartition, RoutedPartition, by_topic};
use crate::{
    Address, Connection, FetchPosition, FetchSpec, FetchedPartition, PartitionKey, Source,
    SourceError,
};

/// How long the source may wait for its replicas.
const PRODUCE_TIMEOUT_MS: i32 = 10_000;
/// How long the source may take for records that it is known to have. Before 3.8, Kafka cancels a read from its
/// tiered store after this time, and answers without records.
pub const SLOW_READ_MS: i32 = 20_000;
/// How long to retry a read whose responses a quota leaves empty. Each attempt asks for half as many bytes. Kafka
/// remembers earlier traffic for 11 s.
const THROTTLED_READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The outcome of one batch.
type ProduceResult = Result<AppendedBatch, SourceError>;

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
    pub fn read<'a>(
        &'a self,
        key: &'a PartitionKey,
        from: Offset,
        bytes: i32,
        is_committed: bool,
    ) -> LocalBoxFuture<'a, Result<FetchedPartition, SourceError>> {
        Box::pin(async move {
            let read = self.call_leaders(std::slice::from_ref(key), async |address, routed| {
                let partitions = vec![FetchPosition {
                    key: key.clone(),
                    offset: from,
                    leader_epoch: routed[0].leader_epoch,
                }];
                let mut spec = FetchSpec {
                    partitions,
                    partition_bytes: bytes,
                    bytes,
                    wait_ms: SLOW_READ_MS,
                    is_committed,
                };
                let started_at = Instant::now();
                while started_at.elapsed() < THROTTLED_READ_TIMEOUT {
                    let reply = self
                        .with_connection(address, async |connection| connection.fetch(&spec).await)
                        .await?;
                    if !reply.pause.is_zero() {
                        tokio::time::sleep(reply.pause).await;
                    }
                    if !reply.is_throttled() {
                        return Ok(reply.partitions);
                    }
                    spec.bytes = (spec.bytes / 2).max(1);
                }
                Err(SourceError::Throttled)
            });
            read.await.remove(0)
        })
    }

    /// Reads the batch that contains `offset`, whether it is committed or not.
    pub fn read_batch<'a>(
        &'a self,
        key: &'a PartitionKey,
        offset: Offset,
    ) -> LocalBoxFuture<'a, Result<SourceBatches, SourceError>> {
        Box::pin(async move {
            // A broker sends the first batch even if it exceeds the limit.
            let bytes = 1;
            let is_committed = false;
            Ok(self.read(key, offset, bytes, is_committed).await?.parsed)
        })
    }

    /// The offset of a spec in each partition; `None` only for a time after the last record.
    pub fn offsets<'a>(
        &'a self,
        partitions: &'a [PartitionKey],
        spec: OffsetSpec,
    ) -> LocalBoxFuture<'a, Vec<Result<Option<Offset>, SourceError>>> {
        Box::pin(async move {
            self.call_leaders(partitions, async |address, routed| {
                let request = |version| list_offsets_request(partitions, routed, spec, version);
                let response = self.call(address, request).await?;
                Ok(listed_offsets(&response, spec))
            })
            .await
        })
    }

    /// Like [`offsets`](Self::offsets), for one partition, and not for a time.
    pub fn offset<'a>(
        &'a self,
        key: &'a PartitionKey,
        spec: OffsetSpec,
    ) -> LocalBoxFuture<'a, Result<Offset, SourceError>> {
        Box::pin(async move {
            let found = self
                .offsets(std::slice::from_ref(key), spec)
                .await
                .remove(0);
            found?.ok_or_else(SourceError::incomplete)
        })
    }

    /// Writes a list of batches to each partition with `acks=all`, in order and without waiting in between. Returns the
    /// result of each batch. A batch may be written although an earlier one has failed.
    pub fn produce<'a>(
        &'a self,
        partitions: &'a [PartitionKey],
        batches: &'a [Vec<Bytes>],
    ) -> LocalBoxFuture<'a, Vec<Vec<ProduceResult>>> {
        Box::pin(async move {
            let produced = self.call_leaders(partitions, async |address, routed| {
                let indexes = routed.iter().map(|partition| partition.list_index);
                let lists = BTreeMap::from_iter(
                    indexes.map(|index| (&partitions[index], batches[index].as_slice())),
                );
                self.produce_at(address, &lists).await
            });
            let results = produced.await.into_iter().zip(batches);
            results
                .map(|(results, list)| results.unwrap_or_else(|error| vec![Err(error); list.len()]))
                .collect()
        })
    }

    /// Like [`produce`](Self::produce), for the partitions of one leader.
    async fn produce_at(
        &self,
        address: &Address,
        lists: &BTreeMap<&PartitionKey, &[Bytes]>,
    ) -> Result<ByPartition<Vec<ProduceResult>>, SourceError> {
        // A request can have only one batch of a partition, so the nth request has the nth batch of each.
        let longest = lists.values().map(|list| list.len()).max().unwrap_or(0);
        let requests = Vec::from_iter((0..longest).map(|position| {
            produce_request(
                lists
                    .iter()
                    .filter_map(|(key, list)| Some((*key, list.get(position)?))),
            )
        }));
        let call = async |connection: &mut Connection| connection.call_all(&requests).await;
        let responses = self.with_connection(address, call).await?.into_iter();
        let mut responses = Vec::from_iter(responses.map(|response| response.map(produce_results)));

        let mut by_partition = ByPartition::new();
        for (&key, list) in lists {
            let results = Vec::from_iter(responses[..list.len()].iter_mut().map(|response| {
                match response {
                    Ok(results) => results
                        .remove(key)
                        .unwrap_or_else(|| Err(SourceError::incomplete())),
                    Err(error) => Err(error.clone()),
                }
            }));
            if results.iter().any(Result::is_err) {
                self.invalidate_routes(&key.0);
            }
            by_partition.insert(key.clone(), Ok(results));
        }
        Ok(by_partition)
    }

    /// Writes batches to one partition, in order and in one round trip. The result is that of the last.
    ///
    /// A request has only one batch of a partition, and a broker takes the next request after its response. So
    /// all but the last have `acks=0`. If one of them is refused, the broker closes the connection.
    pub fn produce_pipelined<'a>(
        &'a self,
        key: &'a PartitionKey,
        earlier: &'a [Bytes],
        last: &'a Bytes,
    ) -> LocalBoxFuture<'a, Result<AppendedBatch, SourceError>> {
        Box::pin(async move {
            let produced = self.call_leaders(std::slice::from_ref(key), async |address, _| {
                let earlier: Vec<_> = earlier
                    .iter()
                    .map(|batch| produce_request([(key, batch)]).with_acks(0))
                    .collect();
                let call = async |connection: &mut Connection| {
                    connection
                        .call_and_read(
                            &earlier,
                            |_| produce_request([(key, last)]),
                            produce_results,
                        )
                        .await
                };
                self.with_connection(address, call).await
            });
            produced.await.remove(0)
        })
    }
}

fn list_offsets_request(
    partitions: &[PartitionKey],
    routed: &[RoutedPartition],
    spec: OffsetSpec,
    version: i16,
) -> ListOffsetsRequest {
    let wanted = routed.iter().map(|partition| {
        let (topic, index) = &partitions[partition.list_index];
        let epoch = if version >= 4 {
            partition.leader_epoch.0
        } else {
            -1
        };
        let lookup = ListOffsetsPartition::default()
            .with_partition_index(*index)
            .with_timestamp(spec.timestamp())
            .with_current_leader_epoch(epoch);
        (topic.as_str(), lookup)
    });
    let topics = by_topic(wanted).into_iter().map(|(name, partitions)| {
        ListOffsetsTopic::default()
            .with_name(name)
            .with_partitions(partitions)
    });
    let is_committed = spec == OffsetSpec::LastStable && version >= 2;
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(spec.replica_id()))
        .with_isolation_level(is_committed.into())
        .with_topics(topics.collect())
}

fn listed_offsets(response: &ListOffsetsResponse, spec: OffsetSpec) -> ByPartition<Option<Offset>> {
    let parse = |number: i64| match offset_of(number) {
        None if !matches!(spec, OffsetSpec::Time(_)) => Err(SourceError::Malformed(format!(
            "a partition has the offset {number}"
        ))),
        offset => Ok(offset),
    };
    let mut offsets = ByPartition::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let offset = SourceError::check(partition.error_code, None)
                .and_then(|()| parse(partition.offset));
            offsets.insert((topic.name.to_string(), partition.partition_index), offset);
        }
    }
    offsets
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
        .with_timeout_ms(PRODUCE_TIMEOUT_MS)
        .with_topic_data(topics.collect())
}

fn produce_results(response: ProduceResponse) -> ByPartition<AppendedBatch> {
    let partitions = response.responses.iter().flat_map(|topic| {
        topic
            .partition_responses
            .iter()
            .map(move |partition| (topic, partition))
    });
    let results = partitions.map(|(topic, partition)| {
        let appended = AppendedBatch {
            base_offset: offset_of(partition.base_offset),
            log_append_time: Timestamp(partition.log_append_time_ms),
        };
        (
            (topic.name.to_string(), partition.index),
            SourceError::check(partition.error_code, partition.error_message.as_deref())
                .map(|()| appended),
        )
    });
    results.collect()
}

//! Reads records, as a consumer does.
//!
//! A fetch never waits for new records: the leader would then serve it before it acknowledges each
//! write. It is also small, because the data plane serves nobody else while it sends a response.

use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::tasks::AbortOnDrop;
use klamm_model::record_batch::{CommittedFilter, Record, RecordBatch};
use klamm_model::{BrokerId, ProducerId};
use klamm_protocol::client::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use klamm_protocol::client::fetch_response::PartitionData;
use klamm_protocol::{ErrorCode, OffsetSpec};

use super::{Partition, UserClient, topic_name};
use crate::{ClientError, UnreachableBroker, code_of};

/// The size of a response, unless its first batch is larger.
const RESPONSE_BYTES: i32 = 256 << 10;
/// The lower bound for one partition's share of a response.
const PARTITION_BYTES_MIN: i32 = 16 << 10;
/// The largest size of a batch after decompression.
const INFLATED_BYTES_MAX: usize = 256 << 20;
/// How many fetches may be spent on finding one record. A fetch from the archive is empty while the data loads, and
/// transactions can fill many responses with records that have to be skipped.
const ATTEMPTS_MAX: usize = 32;

/// Whether records of open and aborted transactions are read. The numbers are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Reads all records up to the high watermark.
    Uncommitted = 0,
    /// Reads up to the last stable offset, and skips aborted transactions.
    Committed = 1,
}

impl Isolation {
    /// Where a partition ends for a reader with this isolation.
    pub fn end(self) -> OffsetSpec {
        match self {
            Self::Uncommitted => OffsetSpec::HighWatermark,
            Self::Committed => OffsetSpec::LastStable,
        }
    }
}

/// The part of a response for one partition.
#[derive(Debug)]
pub struct FetchedPartition {
    /// The partition's number.
    pub partition: i32,
    /// The partition's error code.
    pub error: ErrorCode,
    /// The encoded batches.
    pub batches: Bytes,
    high_watermark: i64,
    /// The first offset of the oldest open transaction, or the high watermark.
    last_stable_offset: i64,
    committed: CommittedFilter,
}

impl UserClient {
    /// Reads partitions of a topic from their leader, each from its offset.
    pub async fn fetch(
        &self,
        leader: BrokerId,
        topic: &str,
        offsets: &[(i32, i64)],
        isolation: Isolation,
    ) -> Result<Vec<FetchedPartition>, UnreachableBroker> {
        let count = i32::try_from(offsets.len()).unwrap_or(i32::MAX).max(1);
        let share = (RESPONSE_BYTES / count).max(PARTITION_BYTES_MIN);
        let request = request(topic, offsets, share).with_isolation_level(isolation as i8);
        self.send_fetch(leader, &request).await
    }

    /// The first record at or after an offset.
    #[expect(
        clippy::disallowed_methods,
        reason = "no simulation runs the gateway, which reads through this client"
    )]
    pub async fn first_record(
        &self,
        partition: &Partition,
        mut offset: i64,
        isolation: Isolation,
    ) -> Result<Option<Record>, ClientError> {
        let leader = partition.leader()?;
        let name = partition.name();
        for _ in 0..ATTEMPTS_MAX {
            // One batch is enough, and the first one is returned whatever its size.
            let request = request(&partition.id.topic, &[(partition.number(), offset)], 1);
            let request = request.with_isolation_level(isolation as i8);
            let Some(fetched) = self.send_fetch(leader, &request).await?.pop() else {
                continue;
            };
            match fetched.error {
                ErrorCode::OffsetOutOfRange => return Ok(None),
                code => ClientError::check(&name, code)?,
            }
            let mut end = match isolation {
                Isolation::Committed => fetched.last_stable_offset,
                Isolation::Uncommitted => fetched.high_watermark,
            };
            // A broker hides the end if it is below the offset, but also while leaders change. Only the first means
            // that there is no record.
            if end < 0 {
                let ends = self.look_up_offsets(&[partition], isolation.end()).await;
                let known = ends.get(&partition.id);
                end = *known.ok_or_else(|| self.missing_offset_error(partition))?;
            }
            if offset >= end {
                return Ok(None);
            }
            // Decompressing a batch can take long, so it must not block this thread.
            let decoding = tokio::task::spawn_blocking(move || {
                let mut first = None;
                let walked = fetched.walk(&mut offset, |record| {
                    first = Some(record.clone());
                    ControlFlow::Break(())
                });
                (first, walked.map(|()| offset))
            });
            let (first, walked) = AbortOnDrop(decoding).ended().await;
            offset = walked.map_err(|reason| ClientError::DamagedBatch {
                partition: name.clone(),
                reason,
            })?;
            if first.is_some() {
                return Ok(first);
            }
        }
        Err(ClientError::RecordUnavailable {
            partition: name,
            offset,
        })
    }

    async fn send_fetch(
        &self,
        leader: BrokerId,
        request: &FetchRequest,
    ) -> Result<Vec<FetchedPartition>, UnreachableBroker> {
        let response = self.call(leader, request).await?;
        // The client has to enforce the quota. A broker does not mute a connection that carries the requests of
        // many users.
        if let Ok(throttle_ms @ 1..) = u64::try_from(response.throttle_time_ms) {
            tokio::time::sleep(Duration::from_millis(throttle_ms)).await;
        }
        let topics = response.responses.into_iter();
        let partitions = topics.flat_map(|topic| topic.partitions);
        Ok(partitions.map(FetchedPartition::from_response).collect())
    }
}

fn request(topic: &str, offsets: &[(i32, i64)], partition_bytes: i32) -> FetchRequest {
    let partitions = offsets.iter().map(|(partition, offset)| {
        FetchPartition::default()
            .with_partition(*partition)
            .with_fetch_offset(*offset)
            .with_partition_max_bytes(partition_bytes)
    });
    let topic = FetchTopic::default()
        .with_topic(topic_name(topic))
        .with_partitions(partitions.collect());
    FetchRequest::default()
        .with_max_bytes(RESPONSE_BYTES)
        .with_topics(vec![topic])
}

impl FetchedPartition {
    fn from_response(data: PartitionData) -> Self {
        let mut committed = CommittedFilter::default();
        for aborted in data.aborted_transactions.iter().flatten() {
            committed.add_aborted(ProducerId(aborted.producer_id.0), aborted.first_offset);
        }
        Self {
            partition: data.partition_index,
            error: code_of(data.error_code),
            high_watermark: data.high_watermark,
            last_stable_offset: data.last_stable_offset,
            committed,
            batches: data.records.unwrap_or_default(),
        }
    }

    /// Calls `visit` for each record from offset `next` on, skipping markers and aborted transactions. Advances
    /// `next` past all visited and skipped records. If `visit` breaks, `next` stays at that record. The error
    /// describes a damaged batch.
    pub fn walk(
        mut self,
        next: &mut i64,
        mut visit: impl FnMut(&Record) -> ControlFlow<()>,
    ) -> Result<(), String> {
        let damaged = |offset: i64, error: &dyn std::fmt::Display| {
            format!("the batch at offset {offset} cannot be read: {error}")
        };
        while !self.batches.is_empty() {
            let batch = RecordBatch::parse(&mut self.batches);
            let batch = batch.map_err(|error| damaged(*next, &error))?;
            let offset = batch.base_offset().get();
            if self.committed.accepts(&batch) {
                let records = batch.records(INFLATED_BYTES_MAX);
                for record in records.map_err(|error| damaged(offset, &error))? {
                    let record = record.map_err(|error| damaged(offset, &error))?;
                    if record.offset.get() >= *next {
                        if visit(&record).is_break() {
                            *next = record.offset.get();
                            return Ok(());
                        }
                        *next = record.offset.get() + 1;
                    }
                }
            }
            *next = batch.next_offset().get().max(*next);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::record_batch::BatchBuilder;
    use klamm_model::record_batch::Marker;
    use klamm_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

    use super::*;

    /// Offsets 0 to 10: `a` and `b` are batches of two records in transactions of two producers,
    /// `-` is a marker that aborts and `+` one that commits.
    const LOG: [&str; 7] = ["a", "b", "a-", "b+", "a", "a+", ""];

    fn fetched(aborted: &[(i64, i64)]) -> FetchedPartition {
        let mut batches = Vec::new();
        let mut next = Offset::ZERO;
        for entry in LOG {
            let producer = entry.bytes().next().map(|name| ProducerId(name.into()));
            let mut batch = match (producer, entry.get(1..).unwrap_or_default()) {
                (Some(producer), end @ ("+" | "-")) => {
                    let marker = Marker {
                        aborts: end == "-",
                        coordinator_epoch: 0,
                    };
                    marker.batch(producer, ProducerEpoch(0), Timestamp(0))
                }
                _ => {
                    let mut builder = BatchBuilder::new();
                    if let Some(producer) = producer {
                        builder = builder
                            .producer(producer, ProducerEpoch(0), 0)
                            .transactional();
                    }
                    (0..2).for_each(|_| builder.append(Timestamp(0), None, None, &[]));
                    builder.build()
                }
            };
            batch.stamp(next, LeaderEpoch(0));
            next = batch.next_offset();
            batches.extend(batch.to_bytes());
        }
        let mut committed = CommittedFilter::default();
        for &(first_offset, producer_id) in aborted {
            committed.add_aborted(ProducerId(producer_id), first_offset);
        }
        FetchedPartition {
            partition: 0,
            error: code_of(0),
            batches: batches.into(),
            high_watermark: next.get(),
            last_stable_offset: next.get(),
            committed,
        }
    }

    fn check(aborted: &[(i64, i64)], range: std::ops::Range<i64>, expected: (&[i64], i64)) {
        let mut next = range.start;
        let mut offsets = Vec::new();
        let walked = fetched(aborted).walk(&mut next, |record| {
            if !range.contains(&record.offset.get()) {
                return ControlFlow::Break(());
            }
            offsets.push(record.offset.get());
            ControlFlow::Continue(())
        });
        assert_eq!(
            (walked, &offsets[..], next),
            (Ok(()), expected.0, expected.1)
        );
    }

    #[test]
    fn markers_and_aborted_transactions_are_skipped() {
        check(&[], 0..99, (&[0, 1, 2, 3, 6, 7, 9, 10], 11));
        check(&[(0, b'a'.into())], 0..99, (&[2, 3, 6, 7, 9, 10], 11));
    }

    #[test]
    fn a_walk_can_begin_and_end_within_a_batch() {
        check(&[], 1..3, (&[1, 2], 3));
        check(&[], 3..5, (&[3], 6));
    }

    #[test]
    fn a_damaged_batch_is_reported_after_the_records_before_it() {
        let mut fetched = fetched(&[]);
        let mut bytes = fetched.batches.to_vec();
        *bytes.last_mut().unwrap() ^= 1;
        fetched.batches = bytes.into();
        let mut next = 0;
        let error = fetched.walk(&mut next, |_| ControlFlow::Continue(()));
        assert!(error.unwrap_err().starts_with("the batch at offset 9 "));
        assert_eq!(next, 9);
    }
}

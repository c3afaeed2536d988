//! One Fetch request and its response, with or without a session.

mod session;

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_mirror::following::SourceBatches;
use klamm_model::{LeaderEpoch, Offset};
use klamm_protocol::ErrorCode;
use klamm_protocol::client::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use klamm_protocol::client::fetch_response::{FetchResponse, PartitionData};

pub use self::session::FetchSession;
use crate::metadata::{ByPartition, by_topic};
use crate::records::offset_of;
use crate::{Connection, PartitionKey, SourceError};

/// The longest pause that a source can ask for.
const THROTTLE_MS_MAX: i32 = 60_000;
/// The first version with sessions.
const SESSIONS_FROM: i16 = 7;

/// The partitions and limits of one Fetch request.
#[derive(Clone, Debug, Default)]
pub struct FetchSpec {
    /// The partitions, in the order in which the broker fills its response.
    pub partitions: Vec<FetchPosition>,
    /// The limit for one partition. The first batch of the response may exceed it.
    pub partition_bytes: i32,
    /// The limit for the whole response.
    pub bytes: i32,
    /// How long the broker may wait for records.
    pub wait_ms: i32,
    /// Whether to stop at open transactions, and to list the aborted ones.
    pub is_committed: bool,
}

/// One partition of a [`FetchSpec`].
#[derive(Clone, Debug)]
pub struct FetchPosition {
    /// The partition.
    pub key: PartitionKey,
    /// The offset to read from.
    pub offset: Offset,
    /// The epoch of the partition's leader at the source.
    pub leader_epoch: LeaderEpoch,
}

/// The records of one partition.
#[derive(Debug, Default)]
pub struct FetchedPartition {
    /// The high watermark; `None` while the leader does not know it.
    pub high_watermark: Option<Offset>,
    /// The log start offset; `None` if the source does not report it.
    pub log_start: Option<Offset>,
    /// The batches.
    pub parsed: SourceBatches,
    /// Their size in the response.
    pub bytes: usize,
    /// The producer and the first offset of each aborted transaction.
    pub aborted: Vec<(i64, i64)>,
}

/// The response of one broker.
#[derive(Debug, Default)]
pub struct FetchReply {
    /// The result for each partition.
    pub partitions: ByPartition<FetchedPartition>,
    /// The throttle time: how long to wait before the next request.
    pub pause: Duration,
    /// Zero if the broker keeps no session.
    session_id: i32,
}

impl Connection {
    /// Fetches as a consumer. The broker fills its response in the order of the partitions.
    pub fn fetch<'a>(
        &'a mut self,
        spec: &'a FetchSpec,
    ) -> LocalBoxFuture<'a, Result<FetchReply, SourceError>> {
        Box::pin(async move { self.send_fetch(spec.request(&spec.partitions)).await })
    }

    /// Like [`fetch`](Self::fetch), but only the partitions that have changed cross the network. The returned reply
    /// has all partitions.
    pub fn fetch_in_session<'a>(
        &'a mut self,
        session: &'a mut FetchSession,
        spec: &'a FetchSpec,
    ) -> LocalBoxFuture<'a, Result<FetchReply, SourceError>> {
        Box::pin(async move {
            if self.version::<FetchRequest>()? < SESSIONS_FROM {
                return self.fetch(spec).await;
            }
            let mut reply = match self.send_fetch(session.request(spec)).await {
                // The broker has evicted the session from its cache.
                Err(SourceError::Refused(
                    ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch,
                    _,
                )) => {
                    *session = FetchSession::default();
                    self.send_fetch(session.request(spec)).await?
                }
                reply => reply?,
            };
            session.complete(&mut reply);
            Ok(reply)
        })
    }

    async fn send_fetch(&mut self, request: FetchRequest) -> Result<FetchReply, SourceError> {
        self.call_and_read(&[], |_| request, FetchReply::of).await?
    }
}

impl FetchSpec {
    /// The request for some of the partitions.
    fn request<'a>(&self, partitions: impl IntoIterator<Item = &'a FetchPosition>) -> FetchRequest {
        let partitions = partitions.into_iter().map(|position| {
            let (topic, index) = &position.key;
            let partition = FetchPartition::default()
                .with_partition(*index)
                .with_fetch_offset(position.offset.get())
                .with_current_leader_epoch(position.leader_epoch.0)
                .with_partition_max_bytes(self.partition_bytes);
            (topic.as_str(), partition)
        });
        let topics = by_topic(partitions).into_iter().map(|(name, partitions)| {
            FetchTopic::default()
                .with_topic(name)
                .with_partitions(partitions)
        });
        FetchRequest::default()
            .with_max_wait_ms(self.wait_ms)
            .with_min_bytes(1)
            .with_max_bytes(self.bytes)
            .with_isolation_level(self.is_committed.into())
            .with_topics(topics.collect())
    }
}

impl FetchReply {
    /// Whether a quota has emptied the response. It then says nothing about any partition.
    pub fn is_throttled(&self) -> bool {
        self.partitions.is_empty() && !self.pause.is_zero()
    }

    fn of(response: FetchResponse) -> Result<Self, SourceError> {
        SourceError::check(response.error_code, None)?;
        let mut partitions = ByPartition::new();
        for topic in response.responses {
            for partition in topic.partitions {
                let key = (topic.topic.to_string(), partition.partition_index);
                partitions.insert(key, FetchedPartition::of(partition));
            }
        }
        let pause_ms = response
            .throttle_time_ms
            .clamp(0, THROTTLE_MS_MAX)
            .unsigned_abs();
        Ok(Self {
            partitions,
            pause: Duration::from_millis(pause_ms.into()),
            session_id: response.session_id,
        })
    }
}

impl FetchedPartition {
    fn of(partition: PartitionData) -> Result<Self, SourceError> {
        SourceError::check(partition.error_code, None)?;
        let records = partition.records.unwrap_or_default();
        let aborted = partition.aborted_transactions.iter().flatten();
        Ok(Self {
            high_watermark: offset_of(partition.high_watermark),
            log_start: offset_of(partition.log_start_offset),
            aborted: aborted
                .map(|transaction| (transaction.producer_id.0, transaction.first_offset))
                .collect(),
            bytes: records.len(),
            parsed: SourceBatches::parse(records),
        })
    }
}

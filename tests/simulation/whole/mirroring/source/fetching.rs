//! The model's answers to Fetch. As Kafka does, it keeps and evicts sessions, cuts the last batch short, empties a
//! throttled response, and gives up on its tiered store after the request's time.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use klamm_model::RecordBatch;
use klamm_protocol::ErrorCode;
use tokio::time::sleep;

use super::{Source, World, topic};

/// Older records are only in the tiered store, which needs this long for a read.
const LOCAL_RECORDS: i64 = 200;
const STORE_MS: i32 = 250;

#[derive(Default)]
pub(super) struct Sessions {
    last_id: Cell<i32>,
    open: RefCell<BTreeMap<i32, Session>>,
}

#[derive(Default)]
struct Session {
    /// Zero for a request without a session.
    id: i32,
    next_epoch: i32,
    /// By partition.
    offsets: BTreeMap<i32, i64>,
    /// The high watermarks that the client knows.
    told_ends: BTreeMap<i32, i64>,
}

impl Sessions {
    /// Takes out the request's session, with the request's changes; `None` if it was evicted.
    fn take(&self, world: &World, request: &FetchRequest) -> Option<Session> {
        let mut session = Session::default();
        if request.session_epoch > 0 {
            session = self
                .open
                .borrow_mut()
                .remove(&request.session_id)
                .filter(|_| !world.one_in(200))?;
            assert_eq!(request.session_epoch, session.next_epoch);
        } else if request.session_epoch == 0 && !world.one_in(4) {
            self.last_id.set(self.last_id.get() + 1);
            session.id = self.last_id.get();
        }
        session.next_epoch += 1;
        for wanted in request.topics.iter().flat_map(|topic| &topic.partitions) {
            session
                .offsets
                .insert(wanted.partition, wanted.fetch_offset);
        }
        for forgotten in request
            .forgotten_topics_data
            .iter()
            .flat_map(|topic| &topic.partitions)
        {
            session.offsets.remove(forgotten);
            session.told_ends.remove(forgotten);
        }
        Some(session)
    }
}

impl Source {
    pub(super) async fn fetch(&self, world: &World, request: &FetchRequest) -> FetchResponse {
        let Some(mut session) = self.sessions.take(world, request) else {
            return FetchResponse::default()
                .with_error_code(ErrorCode::FetchSessionIdNotFound.code());
        };
        let lags = session
            .offsets
            .iter()
            .map(|(index, offset)| (self.end(*index).get() - offset).abs());
        match lags.max().unwrap_or(0) {
            0 => sleep(world.millis(0, request.max_wait_ms as u64 / 4)).await,
            1..=LOCAL_RECORDS => {}
            _ => {
                sleep(Duration::from_millis(
                    request.max_wait_ms.min(STORE_MS) as u64
                ))
                .await
            }
        }
        let mut response = FetchResponse::default().with_session_id(session.id);
        if world.one_in(30) {
            response.throttle_time_ms = 300;
        } else {
            let all = session
                .offsets
                .iter()
                .map(|(index, offset)| self.read(world, *index, *offset, request.max_wait_ms));
            let changed = all.filter(|read| {
                let told_end = session
                    .told_ends
                    .insert(read.partition_index, read.high_watermark);
                let has_records = read
                    .records
                    .as_ref()
                    .is_some_and(|records| !records.is_empty());
                has_records || read.error_code != 0 || told_end != Some(read.high_watermark)
            });
            response.responses = vec![
                FetchableTopicResponse::default()
                    .with_topic(topic())
                    .with_partitions(changed.collect()),
            ];
        }
        self.sessions.open.borrow_mut().insert(session.id, session);
        response
    }

    fn read(&self, world: &World, index: i32, offset: i64, wait_ms: i32) -> PartitionData {
        let end = self.end(index).get();
        let count = match end - offset {
            ..=LOCAL_RECORDS => 1 + world.below(20) as usize,
            _ if wait_ms < STORE_MS => 0,
            _ => LOCAL_RECORDS as usize,
        };
        let log = self.logs[index as usize].borrow();
        let batches = log
            .iter()
            .filter(|batch| batch.next_offset().get() > offset)
            .take(count);
        let mut records: Vec<u8> = batches.clone().flat_map(RecordBatch::to_bytes).collect();
        if batches.count() > 1 && world.one_in(4) {
            records.truncate(records.len() - 7);
        }
        let error = if offset > end {
            ErrorCode::OffsetOutOfRange
        } else {
            ErrorCode::None
        };
        PartitionData::default()
            .with_partition_index(index)
            .with_error_code(error.code())
            .with_high_watermark(end)
            .with_log_start_offset(0)
            .with_records(Some(records.into()))
    }
}

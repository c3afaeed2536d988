//! ShareFetch: takes the acknowledgements of a share group's member, and gives it the next records
//! (KIP-932). The request waits only until it has any record, whatever its `min_bytes` is. Records that it held
//! back would be locked while no member can process them.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_coordinator::record::modern::Partition as PartitionKey;
use klamm_coordinator::share_partition::AcquireRequest;
use klamm_data_plane::counters::RequestKind;
use klamm_data_plane::counters::zones::Transfer;
use klamm_data_plane::tasks;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::share::{
    AcquiredRecords, FetchedPartition, FetchedTopic, Records, ShareFetchRequest, ShareFetchResponse,
};
use tokio::time::{Instant, timeout_at};

use super::groups;
use super::share_acknowledge::{
    Acknowledger, CurrentLeaders, Outcomes, error_fields, identify, invalid, is_wrong_leader,
    led_partition,
};
use crate::handler::call::{Call, RecordSources};
use crate::sharing::{
    CLOSING_EPOCH, Delivery, FetchWaiter, OPENING_EPOCH, Queue, Session, ShareError, ShareSettings,
};

/// The mode in which a member gets no more records than it has asked for (KIP-1206).
const RECORD_LIMIT: i8 = 1;

pub(crate) fn handle(call: Call, request: ShareFetchRequest) {
    let max_wait = Duration::from_millis(request.max_wait_ms.try_into().unwrap_or(0));
    let deadline = Instant::now() + max_wait.min(call.broker.shard.config().fetch.max_wait);
    let session = match session_of(&call, &request) {
        Ok(session) => session,
        Err(error) => return refuse(call, error, deadline),
    };
    let settings = call.broker.sharing.settings(&session.group);

    // 1. Apply the acknowledgements first. They need the member's locks, which closing the session releases.
    //    Finished records also make room for new ones below `share.partition.max.record.locks`.
    let acknowledger = Acknowledger {
        call: &call,
        session: &session,
        settings: &settings,
        is_renew_ack: request.is_renew_ack,
    };
    let applied = acknowledger.apply(&request.topics);

    // 2. Close or update the session.
    let mut fetch = ShareFetch {
        waiter: session.begin_wait(),
        session,
        settings,
        queues: Vec::new(),
        found: BTreeMap::new(),
        records_left: request.max_records.into(),
        is_strict: request.share_acquire_mode == RECORD_LIMIT,
        bytes_left: usize::try_from(request.max_bytes).unwrap_or(0),
    };
    match request.share_session_epoch {
        CLOSING_EPOCH => fetch.session.close(),
        _ => fetch.open_queues(&call, &request),
    }
    tasks::spawn(async move {
        let mut call = call;
        // 3. The response confirms the acknowledgements, so wait until they are stored.
        let outcomes = applied.wait_until_stored().await;
        // 4. Acquire records last, so that their locks do not run during that wait.
        fetch.read_until(&mut call, deadline).await;
        fetch.respond(call, outcomes).await;
    });
}

fn session_of(call: &Call, request: &ShareFetchRequest) -> Result<Rc<Session>, ShareError> {
    let key = identify(call, request.group_id.clone(), request.member_id.clone())?;
    let limits = [
        request.max_wait_ms,
        request.min_bytes,
        request.max_bytes,
        request.max_records,
    ];
    if request.is_renew_ack && limits != [0; 4] {
        return Err(invalid(
            "a request that renews locks must not ask for records",
        ));
    }
    let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    let session = match request.share_session_epoch {
        OPENING_EPOCH
            if partitions.any(|partition| !partition.acknowledgement_batches.is_empty()) =>
        {
            return Err(invalid(
                "the request that opens a session cannot acknowledge records",
            ));
        }
        OPENING_EPOCH => call
            .broker
            .sharing
            .open_session(key, call.slot.connection()),
        epoch => call.broker.sharing.continue_session(&key, epoch),
    };
    Ok(session?)
}

fn refuse(call: Call, error: ShareError, deadline: Instant) {
    let is_full = error.code == ErrorCode::ShareSessionLimitReached;
    let (error_code, error_message) = error_fields(&Err(error));
    call.reply_later(async move {
        // The client would repeat its request at once.
        if is_full {
            tokio::time::sleep_until(deadline).await;
        }
        ShareFetchResponse {
            error_code,
            error_message,
            ..Default::default()
        }
    });
}

/// The state of a fetch until its response.
struct ShareFetch {
    session: Rc<Session>,
    settings: ShareSettings,
    waiter: Rc<FetchWaiter>,
    queues: Vec<(PartitionKey, Rc<Queue>)>,
    /// The partitions of the response: those with records or an error, and those that are new to the session.
    found: BTreeMap<PartitionKey, Result<Delivery, ErrorCode>>,
    records_left: i64,
    is_strict: bool,
    bytes_left: usize,
}

impl ShareFetch {
    /// Updates the session, and finds its queues. Permissions are checked in every request.
    fn open_queues(&mut self, call: &Call, request: &ShareFetchRequest) {
        let named = request.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|partition| (topic.topic_id, partition.partition_index))
        });
        let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|index| (topic.topic_id, *index))
        });
        let added = self.session.update(named, forgotten);
        if request.is_renew_ack {
            return;
        }
        self.found
            .extend(added.into_iter().map(|key| (key, Ok(Delivery::default()))));
        let quota_max = call.fetch_bytes_max().unwrap_or(usize::MAX);
        self.bytes_left = self
            .bytes_left
            .min(call.broker.shard.config().fetch.max_bytes)
            .min(quota_max);
        for key in self.session.partitions() {
            match led_partition(call, key) {
                Ok(partition) => self.queues.push((key, self.session.queue(partition))),
                Err(error) => drop(self.found.insert(key, Err(error))),
            }
        }
    }

    async fn read_until(&mut self, call: &mut Call, deadline: Instant) {
        while self.records_left > 0 {
            // Register before reading, so that records which arrive during a slow read still wake this fetch.
            self.queues
                .iter()
                .for_each(|(_, queue)| queue.start_waiting(&self.waiter));
            self.read(call).await;
            if self.should_respond()
                || self.waiter.is_cancelled()
                || timeout_at(deadline, self.waiter.woken()).await.is_err()
            {
                break;
            }
            call.slot.set_kind(RequestKind::DelayedFetch);
        }
        for (_, queue) in &self.queues {
            queue.stop_waiting(&self.waiter, &self.settings);
        }
    }

    /// Acquires the records that are available now.
    async fn read(&mut self, call: &Call) {
        let shard = &call.broker.shard;
        let class = shard.traffic_class(call.slot.connection(), Transfer::ShareFetch, "");
        let bytes_before = self.bytes_left;
        for (key, queue) in &self.queues {
            if self.records_left <= 0 || self.bytes_left == 0 && bytes_before > 0 {
                break;
            }
            // A queue that has ended is not skipped, so that `deliver` returns its error.
            if queue.check().is_ok() && !self.session.is_ready(*key, &self.waiter) {
                continue;
            }
            let request = AcquireRequest {
                member: &self.session.member,
                records: self.records_left,
                is_strict: self.is_strict,
            };
            let delivered = queue
                .deliver(request, self.bytes_left, &self.settings, || {
                    self.session.is_open()
                })
                .await;
            match &delivered {
                Ok(delivery) if delivery.acquired.is_empty() => continue,
                Ok(delivery) => {
                    let records = delivery.records();
                    let bytes = delivery.bytes();
                    self.records_left -= records;
                    self.bytes_left = self.bytes_left.saturating_sub(bytes);
                    queue
                        .partition
                        .traffic()
                        .fetched
                        .add(records.unsigned_abs(), bytes as u64);
                    queue.partition.load().add_out(bytes as u64);
                    shard.count_client_bytes(&queue.partition, class, bytes as u64);
                }
                Err(_) => {}
            }
            self.found.insert(*key, delivered);
        }
    }

    /// A partition that is unknown or forbidden does not end the wait for the others: a client that
    /// keeps asking for it would never pause.
    fn should_respond(&self) -> bool {
        let is_urgent = |found: &Result<Delivery, ErrorCode>| match found {
            Ok(delivery) => !delivery.acquired.is_empty(),
            Err(
                ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::TopicAuthorizationFailed,
            ) => false,
            Err(_) => true,
        };
        self.found.values().any(is_urgent)
            || self.queues.iter().all(|(_, queue)| queue.check().is_err())
    }

    /// Counts the delivered records for metrics, the memory budget and quotas.
    fn account(&self, call: &mut Call) {
        let deliveries = self.found.values().flatten();
        let records = deliveries.clone().map(Delivery::records);
        let bytes = deliveries.clone().map(Delivery::bytes);
        let bytes: usize = bytes.sum();
        call.broker
            .shard
            .counters()
            .fetched
            .add(records.sum::<i64>().unsigned_abs(), bytes as u64);
        let archived = deliveries.filter(|delivery| delivery.is_archived);
        call.note_sources(RecordSources {
            memory_bytes: archived.map(Delivery::bytes).sum(),
            files: Vec::new(),
        });
        call.note_acquired(bytes);
    }

    async fn respond(mut self, mut call: Call, outcomes: Outcomes) {
        self.account(&mut call);
        for key in outcomes.keys() {
            self.found.entry(*key).or_insert(Ok(Delivery::default()));
        }
        let misdirected = self.found.iter().filter(|(key, found)| {
            matches!(found, Err(ErrorCode::NotLeaderOrFollower))
                || outcomes.get(key).is_some_and(is_wrong_leader)
        });
        let mut leaders =
            CurrentLeaders::find(&call, misdirected.map(|(key, _)| *key).collect()).await;
        let partitions = self.found.into_iter().map(|(key, found)| {
            let (error_code, error_message) = error_fields(
                &found
                    .as_ref()
                    .map(drop)
                    .map_err(|code| ShareError::from(*code)),
            );
            let (acknowledge_error_code, acknowledge_error_message) =
                error_fields(outcomes.get(&key).unwrap_or(&Ok(())));
            let delivery = found.unwrap_or_default();
            let acquired = delivery.acquired.iter().map(|range| AcquiredRecords {
                first_offset: range.offsets.start.get(),
                last_offset: range.offsets.end.get() - 1,
                delivery_count: range.delivery_count,
            });
            let partition = FetchedPartition {
                partition_index: key.1,
                error_code,
                error_message,
                acknowledge_error_code,
                acknowledge_error_message,
                current_leader: leaders.take(key),
                acquired_records: acquired.collect(),
                records: Records(delivery.pieces),
            };
            (key.0, partition)
        });
        let topics = groups::gather(partitions).into_iter();
        call.reply(ShareFetchResponse {
            acquisition_lock_timeout_ms: groups::millis(self.settings.rules.lock_duration),
            responses: topics
                .map(|(topic_id, partitions)| FetchedTopic {
                    topic_id,
                    partitions,
                })
                .collect(),
            node_endpoints: leaders.endpoints,
            ..Default::default()
        });
    }
}

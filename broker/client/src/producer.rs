//! An idempotent producer with `acks=all`: sends the requests that its accumulator decides on.
//!
//! A batch mixes the records of many users, so the producer acts as the broker itself, which no ACL or quota
//! restricts. The caller has to check ACLs and quotas for each record.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::clock::Clock;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_data_plane::tasks;
use klamm_model::{BrokerId, Offset, PartitionIndex, ProducerId, Timestamp, TopicName};
use klamm_protocol::ErrorCode;
use klamm_protocol::client::ClientRequest;
use klamm_protocol::client::produce_request::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use klamm_protocol::client::produce_response::PartitionProduceResponse;
use klamm_protocol::messages::init_producer_id_request::InitProducerIdRequest;
use klamm_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::accumulator::{
    Accumulator, Append, BatchResult, IN_FLIGHT_MAX, PartitionBatch, RETRY_PAUSE, Rejection,
    Request,
};
use crate::record::batch_of;
use crate::{Connector, Linger, Pool, Position, ProduceError, Record, Stamp, code_of, topic_name};

/// How long a leader may wait for its replicas.
const REPLICATION_MS: i32 = 2_000;
/// How long a broker may take for a response. A process that hangs keeps its connections open.
const RESPONSE_TIME: Duration = Duration::from_secs(4);
/// The limit on concurrent attempts of [`Producer::write_stamped`]. Each needs a connection.
const STAMPED_MAX: usize = 32;
/// The same for topics that wait for the relay. Their attempts take a hundred times as long.
const RELAYED_STAMPED_MAX: usize = 256;
/// The most connections that are in use to one broker.
const CONNECTIONS_MAX: usize = 2 * IN_FLIGHT_MAX + STAMPED_MAX + RELAYED_STAMPED_MAX;

/// The settings of a producer.
#[derive(Clone, Copy, Debug)]
pub struct ProducerConfig {
    /// The broker that is asked for leaders and producer ids.
    pub own: BrokerId,
    /// The name of the requests in logs.
    pub client_id: &'static str,
    /// The shortest time between two rounds of requests. A record that finds the producer idle is
    /// sent at once.
    pub linger: Duration,
    /// How long a record is retried before it fails.
    pub timeout: Duration,
    /// The broker's clock.
    pub clock: Clock,
}

/// Receives the outcomes of records.
pub trait Recipient {
    /// Called once for each record, with the number that was given with it.
    fn finished(&self, number: usize, outcome: Result<Position, ProduceError>);
}

/// Writes records. The producer's queues have no limit, so the caller has to bound the waiting records.
pub struct Producer {
    config: ProducerConfig,
    pool: Pool,
    client: ForwardedClient,
    accumulator: RefCell<Accumulator<RecordToken>>,
    /// Notified when a record or a response arrives.
    changed: Notify,
    stamped_permits: Semaphore,
    relayed_stamped_permits: Semaphore,
    /// The time of the next round of requests, while records wait for it.
    next_round: Cell<Option<klamm_model::Instant>>,
    /// Counts only the accumulator's requests.
    requests_in_flight: Cell<usize>,
    linger: Linger,
}

/// Says where to report a record's outcome.
struct RecordToken {
    recipient: Rc<dyn Recipient>,
    number: usize,
}

impl Producer {
    /// Starts the producer's tasks on this thread, which should use `linger` when it is idle.
    pub fn start(config: ProducerConfig, connector: Rc<dyn Connector>, linger: Linger) -> Rc<Self> {
        let producer = Rc::new(Self {
            pool: Pool::new(connector, config.client_id, CONNECTIONS_MAX),
            client: ForwardedClient::broker(),
            accumulator: RefCell::new(Accumulator::new(config.timeout)),
            changed: Notify::new(),
            stamped_permits: Semaphore::new(STAMPED_MAX),
            relayed_stamped_permits: Semaphore::new(RELAYED_STAMPED_MAX),
            next_round: Cell::new(None),
            requests_in_flight: Cell::new(0),
            linger,
            config,
        });
        let sending = producer.clone();
        let closing = producer.clone();
        tasks::spawn(sending.run());
        tasks::spawn(async move { closing.pool.close_idle().await });
        producer
    }

    /// Sets the topics whose acknowledgements wait for the relay, so that they delay no others.
    pub fn set_relayed_topics(&self, topics: BTreeSet<TopicName>) {
        self.accumulator.borrow_mut().relayed_topics = topics;
    }

    /// Takes another producer id for new batches, if the current one is below `end`.
    pub fn give_up_ids_below(&self, end: ProducerId) {
        self.accumulator.borrow_mut().give_up_ids_below(end);
    }

    /// Whether there is any such topic.
    pub fn has_relayed_topics(&self) -> bool {
        !self.accumulator.borrow().relayed_topics.is_empty()
    }

    /// The partition for records without a key, of a topic with `count` partitions.
    pub fn keyless_partition(&self, topic: &TopicName, count: usize) -> PartitionIndex {
        let now = self.config.clock.now();
        self.accumulator
            .borrow_mut()
            .keyless_partition(now, topic, count)
    }

    /// Queues records for partitions that must exist. Each record's outcome is passed to `recipient` with the
    /// record's number.
    pub fn write(
        &self,
        topic: &TopicName,
        records: impl IntoIterator<Item = (usize, PartitionIndex, Record)>,
        recipient: &Rc<dyn Recipient>,
    ) {
        let now = self.config.clock.now();
        let mut accumulator = self.accumulator.borrow_mut();
        for (number, partition, record) in records {
            accumulator.push(
                now,
                topic,
                partition,
                record,
                RecordToken {
                    recipient: recipient.clone(),
                    number,
                },
            );
        }
        self.changed.notify_one();
    }

    /// Writes one batch with the sender's own stamp, so that the log recognises a duplicate. Returns the position
    /// of the first record. `records` must not be empty.
    ///
    /// The batch bypasses the accumulator, so it has no order relative to other writes.
    pub async fn write_stamped(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        stamp: Stamp,
        records: &[Record],
    ) -> Result<Position, ProduceError> {
        let deadline = Instant::now() + self.config.timeout;
        let batch = batch_of(records.iter(), stamp);
        let mut may_be_written = false;
        loop {
            let error = match self.try_stamped(topic, partition, &batch).await {
                Ok(Append {
                    base_offset: offset,
                    time,
                }) => {
                    let timestamp = time.unwrap_or(records[0].timestamp);
                    return Ok(Position {
                        partition,
                        offset,
                        timestamp,
                    });
                }
                Err(error) => error,
            };
            may_be_written |= error.code.is_retriable();
            if !error.code.is_retriable() || Instant::now() >= deadline {
                return Err(ProduceError {
                    may_be_written,
                    ..error
                });
            }
            sleep(4 * RETRY_PAUSE).await;
        }
    }

    async fn try_stamped(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        batch: &Bytes,
    ) -> Result<Append, ProduceError> {
        let permits = match self.accumulator.borrow().relayed_topics.contains(topic) {
            true => &self.relayed_stamped_permits,
            false => &self.stamped_permits,
        };
        let _permit = permits.acquire().await;
        self.update_linger();
        let leader = || self.accumulator.borrow().leader(topic, partition);
        if leader().is_none() {
            self.refresh_leaders(topic).await;
        }
        let leader =
            leader().ok_or_else(|| ProduceError::new(ErrorCode::LeaderNotAvailable, None))?;
        let batch = PartitionBatch {
            topic: topic.clone(),
            partition,
            bytes: batch.clone(),
        };
        let mut results = self.produce(leader, vec![batch]).await;
        let result = results.pop().expect("each batch has a result").result;
        if result
            .as_ref()
            .is_err_and(|rejection| rejection.error.code.is_retriable())
        {
            self.refresh_leaders(topic).await;
        }
        result.map_err(|rejection| rejection.error)
    }

    async fn run(self: Rc<Self>) {
        let mut next_round = Instant::now();
        loop {
            // 1. Wait for a record or a response. Retries and timeouts send no notification, so poll while records
            //    wait.
            if self.accumulator.borrow().has_records() {
                timeout(RETRY_PAUSE, self.changed.notified()).await.ok();
            } else {
                self.changed.notified().await;
            }
            // 2. Wait for the rest of the linger time, so that more records join the batches.
            let remaining = next_round.saturating_duration_since(Instant::now());
            if !remaining.is_zero() {
                self.next_round
                    .set(Some(self.config.clock.now() + remaining));
                self.update_linger();
                sleep_until(next_round).await;
                self.next_round.set(None);
                self.update_linger();
            }
            // 3. Send each request in its own task, so that a slow broker delays no other.
            let now = self.config.clock.now();
            for request in self.update_accumulator(|accumulator| accumulator.poll(now)) {
                if matches!(request, Request::Produce(..)) {
                    next_round = Instant::now() + self.config.linger;
                }
                tasks::spawn(self.clone().send(request));
            }
        }
    }

    /// Lets the thread sleep only if that delays no response.
    fn update_linger(&self) {
        let is_idle = self.requests_in_flight.get() == 0
            && self.stamped_permits.available_permits() == STAMPED_MAX
            && self.relayed_stamped_permits.available_permits() == RELAYED_STAMPED_MAX;
        self.linger.set(self.next_round.get().filter(|_| is_idle));
    }

    /// Runs `update`, and reports the resulting outcomes to their recipients.
    fn update_accumulator<R>(&self, update: impl FnOnce(&mut Accumulator<RecordToken>) -> R) -> R {
        let mut accumulator = self.accumulator.borrow_mut();
        let result = update(&mut accumulator);
        let outcomes = std::mem::take(&mut accumulator.outcomes);
        // Release the borrow first, so that a recipient may call the producer.
        drop(accumulator);
        for (RecordToken { recipient, number }, outcome) in outcomes {
            recipient.finished(number, outcome);
        }
        result
    }

    async fn send(self: Rc<Self>, request: Request) {
        let clock = self.config.clock;
        self.requests_in_flight
            .update(|requests_in_flight| requests_in_flight + 1);
        self.update_linger();
        match request {
            Request::ProducerId => {
                let request = InitProducerIdRequest::default().with_transactional_id(None);
                let response = self.call(self.config.own, &request).await.ok();
                let id = response.filter(|response| response.error_code == 0);
                let id = id.map(|response| ProducerId(response.producer_id.0));
                self.update_accumulator(|accumulator| accumulator.on_producer_id(clock.now(), id));
            }
            Request::Leaders(topic) => self.refresh_leaders(&topic).await,
            Request::Produce(destination, batches) => {
                let results = self.produce(destination.broker, batches).await;
                self.update_accumulator(|accumulator| {
                    accumulator.on_produce_response(clock.now(), destination, results)
                });
            }
        }
        self.requests_in_flight
            .update(|requests_in_flight| requests_in_flight - 1);
        self.update_linger();
        if self.accumulator.borrow().has_records() {
            self.changed.notify_one();
        }
    }

    async fn refresh_leaders(&self, topic: &TopicName) {
        let response = self
            .call(self.config.own, &metadata_request(topic, false))
            .await;
        let found = response.ok().and_then(|mut response| response.topics.pop());
        let found = found.unwrap_or_default();
        let leaders = if code_of(found.error_code) == ErrorCode::UnknownTopicOrPartition {
            let message = Some("the topic has been deleted");
            Err(ProduceError::new(
                ErrorCode::UnknownTopicOrPartition,
                message,
            ))
        } else {
            let mut partitions = found.partitions;
            partitions.sort_by_key(|partition| partition.partition_index);
            let ids = partitions.iter().map(|partition| partition.leader_id.0);
            Ok(ids.map(|id| (id >= 0).then_some(BrokerId(id))).collect())
        };
        let now = self.config.clock.now();
        self.update_accumulator(|accumulator| accumulator.on_leaders(now, topic, leaders));
    }

    /// Creates a topic as a Kafka producer's first Metadata request does, if `auto.create.topics.enable` and the
    /// ACLs of `client` allow that. Returns the topic's error code from the response.
    pub async fn create_on_first_use(
        &self,
        client: &ForwardedClient,
        topic: &TopicName,
    ) -> ErrorCode {
        let request = metadata_request(topic, true);
        let response = timeout(
            self.config.timeout,
            self.pool.call(client, self.config.own, &request),
        );
        let found = response
            .await
            .ok()
            .and_then(|response| response.ok()?.topics.pop());
        found.map_or(ErrorCode::RequestTimedOut, |topic| {
            code_of(topic.error_code)
        })
    }

    async fn produce(&self, broker: BrokerId, batches: Vec<PartitionBatch>) -> Vec<BatchResult> {
        let response = self.call(broker, &produce_request(&batches)).await;
        // A broker answers in the order of the request.
        let mut parts = response.map(|response| {
            let topics = response.responses.into_iter();
            topics.flat_map(|topic| topic.partition_responses)
        });
        let result = |batch: PartitionBatch| {
            let PartitionBatch {
                topic, partition, ..
            } = batch;
            let part = parts
                .as_mut()
                .map(|parts| parts.next().filter(|part| part.index == partition.0));
            let result = match part {
                Ok(Some(part)) => result_of(part),
                Ok(None) => Err(unanswered(broker, "its response lacks the partition")),
                Err(reason) => Err(unanswered(broker, reason)),
            };
            BatchResult {
                topic,
                partition,
                result,
            }
        };
        batches.into_iter().map(result).collect()
    }

    async fn call<R: ClientRequest>(
        &self,
        broker: BrokerId,
        request: &R,
    ) -> Result<R::Response, String> {
        let response = timeout(RESPONSE_TIME, self.pool.call(&self.client, broker, request));
        response
            .await
            .unwrap_or_else(|_| Err("it does not respond".to_owned()))
    }
}

pub(crate) fn metadata_request(topic: &TopicName, allow_auto_creation: bool) -> MetadataRequest {
    let name = topic_name(topic.as_str());
    MetadataRequest::default()
        .with_topics(Some(vec![
            MetadataRequestTopic::default().with_name(Some(name)),
        ]))
        .with_allow_auto_topic_creation(allow_auto_creation)
}

fn produce_request(batches: &[PartitionBatch]) -> ProduceRequest {
    const ALL_REPLICAS: i16 = -1;
    let topics = batches
        .chunk_by(|left, right| left.topic == right.topic)
        .map(|batches| {
            let partitions = batches.iter().map(|batch| {
                PartitionProduceData::default()
                    .with_index(batch.partition.0)
                    .with_records(Some(batch.bytes.clone()))
            });
            TopicProduceData::default()
                .with_name(topic_name(batches[0].topic.as_str()))
                .with_partition_data(partitions.collect())
        });
    ProduceRequest::default()
        .with_acks(ALL_REPLICAS)
        .with_timeout_ms(REPLICATION_MS)
        .with_topic_data(topics.collect())
}

fn result_of(part: PartitionProduceResponse) -> Result<Append, Rejection> {
    if part.error_code == 0 {
        return Ok(Append {
            base_offset: Offset::new(part.base_offset),
            time: (part.log_append_time_ms >= 0).then_some(Timestamp(part.log_append_time_ms)),
        });
    }
    let invalid_records = part.record_errors.iter().map(|record_error| {
        let text = record_error
            .batch_index_error_message
            .as_deref()
            .unwrap_or_default();
        (record_error.batch_index as usize, text.to_owned())
    });
    Err(Rejection {
        error: ProduceError::new(code_of(part.error_code), part.error_message.as_deref()),
        invalid_records: invalid_records.collect(),
    })
}

fn unanswered(broker: BrokerId, reason: &str) -> Rejection {
    let message = format!("broker {} is unreachable: {reason}", broker.0);
    Rejection {
        error: ProduceError::new(ErrorCode::NetworkException, Some(&message)),
        invalid_records: BTreeMap::new(),
    }
}

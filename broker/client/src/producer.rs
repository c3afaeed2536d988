//! An idempotent producer with `acks=all`: sends the requests that its accumulator decides on.
//!
//! Its batches mix the records of many users, so it acts as the broker itself, which no ACL or quota
//! restricts. The caller has to check those for each record.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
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
use klamm_protocol::messages::{self, text_of};
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::accumulator::{Accumulator, Append, IN_FLIGHT_MAX, RETRY_PAUSE, Rejection, Request};
use crate::record::batch_of;
use crate::{Connector, Linger, Pool, Position, ProduceError, Record, Stamp};

/// How long a leader may wait for its replicas.
const REPLICATION_MS: i32 = 2_000;
/// How long a broker may take for a response. A process that hangs keeps its connections open.
const RESPONSE_TIME: Duration = Duration::from_secs(4);
/// Batches with a stamp of their own that are written at a time. Each needs a connection.
const STAMPED_MAX: usize = 32;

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
    /// How long a record is tried.
    pub timeout: Duration,
    /// The broker's clock.
    pub clock: Clock,
}

/// Receives the outcomes of records.
pub trait Recipient {
    /// Called once for each record, with the number that was given with it.
    fn finished(&self, number: usize, outcome: Result<Position, ProduceError>);
}

/// Writes records. The caller bounds how many wait.
pub struct Producer {
    config: ProducerConfig,
    pool: Pool,
    client: ForwardedClient,
    accumulator: RefCell<Accumulator<(Rc<dyn Recipient>, usize)>>,
    /// A record or a response has arrived.
    changed: Notify,
    stamped: Semaphore,
    /// The time of the next round of requests, while records wait for it.
    next_round: Cell<Option<klamm_model::Instant>>,
    /// Number of requests without a response.
    calls: Cell<usize>,
    linger: Linger,
}

type Batches = Vec<(TopicName, PartitionIndex, Bytes)>;

impl Producer {
    /// Starts the producer's tasks on this thread, which should use `linger` when it is idle.
    pub fn start(config: ProducerConfig, connector: Rc<dyn Connector>, linger: Linger) -> Rc<Self> {
        let producer = Rc::new(Self {
            pool: Pool::new(connector, config.client_id, IN_FLIGHT_MAX + STAMPED_MAX),
            client: ForwardedClient::broker(),
            accumulator: RefCell::new(Accumulator::new(config.timeout)),
            changed: Notify::new(),
            stamped: Semaphore::new(STAMPED_MAX),
            next_round: Cell::new(None),
            calls: Cell::new(0),
            linger,
            config,
        });
        let (sending, closing) = (producer.clone(), producer.clone());
        tasks::spawn(sending.run());
        tasks::spawn(async move { closing.pool.close_idle().await });
        producer
    }

    /// The partition for records without a key, of a topic with `count` partitions.
    pub fn any_partition(&self, topic: &TopicName, count: usize) -> PartitionIndex {
        let now = self.config.clock.now();
        self.accumulator
            .borrow_mut()
            .any_partition(now, topic, count)
    }

    /// Writes records to partitions that exist. Each has its number for the recipient.
    pub fn write(
        &self,
        topic: &TopicName,
        records: impl IntoIterator<Item = (usize, PartitionIndex, Record)>,
        recipient: &Rc<dyn Recipient>,
    ) {
        let (now, mut accumulator) = (self.config.clock.now(), self.accumulator.borrow_mut());
        for (number, partition, record) in records {
            accumulator.push(now, (topic, partition), record, (recipient.clone(), number));
        }
        self.changed.notify_one();
    }

    /// Writes one batch with the sender's own stamp, so that the log recognises it if the sender
    /// repeats it. Returns the position of its first record.
    pub async fn write_stamped(
        &self,
        (topic, partition): (&TopicName, PartitionIndex),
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
        let _turn = self.stamped.acquire().await;
        self.update_linger();
        let leader = || self.accumulator.borrow().leader(topic, partition);
        if leader().is_none() {
            self.locate(topic).await;
        }
        let leader =
            leader().ok_or_else(|| ProduceError::new(ErrorCode::LeaderNotAvailable, None))?;
        let mut results = self
            .produce(leader, vec![(topic.clone(), partition, batch.clone())])
            .await;
        let (_, _, result) = results.pop().expect("each batch has one");
        if result
            .as_ref()
            .is_err_and(|one| one.error.code.is_retriable())
        {
            self.locate(topic).await;
        }
        result.map_err(|rejection| rejection.error)
    }

    async fn run(self: Rc<Self>) {
        let mut next_round = Instant::now();
        loop {
            if self.accumulator.borrow().has_records() {
                timeout(RETRY_PAUSE, self.changed.notified()).await.ok();
            } else {
                self.changed.notified().await;
            }
            let left = next_round.saturating_duration_since(Instant::now());
            if !left.is_zero() {
                self.next_round.set(Some(self.config.clock.now() + left));
                self.update_linger();
                sleep_until(next_round).await;
                self.next_round.set(None);
                self.update_linger();
            }
            let now = self.config.clock.now();
            for request in self.change(|accumulator| accumulator.poll(now)) {
                if matches!(request, Request::Produce(..)) {
                    next_round = Instant::now() + self.config.linger;
                }
                tasks::spawn(self.clone().send(request));
            }
        }
    }

    /// Lets the thread sleep only if that delays no response.
    fn update_linger(&self) {
        let is_idle = self.calls.get() == 0 && self.stamped.available_permits() == STAMPED_MAX;
        self.linger.set(self.next_round.get().filter(|_| is_idle));
    }

    /// Changes the accumulator, and passes on the outcomes.
    fn change<R>(
        &self,
        change: impl FnOnce(&mut Accumulator<(Rc<dyn Recipient>, usize)>) -> R,
    ) -> R {
        let mut accumulator = self.accumulator.borrow_mut();
        let result = change(&mut accumulator);
        let outcomes = std::mem::take(&mut accumulator.outcomes);
        drop(accumulator);
        for ((recipient, number), outcome) in outcomes {
            recipient.finished(number, outcome);
        }
        result
    }

    async fn send(self: Rc<Self>, request: Request) {
        let clock = self.config.clock;
        self.calls.update(|calls| calls + 1);
        self.update_linger();
        match request {
            Request::ProducerId => {
                let request = InitProducerIdRequest::default().with_transactional_id(None);
                let response = self.call(self.config.own, &request).await.ok();
                let id = response.filter(|one| one.error_code == 0);
                let id = id.map(|one| ProducerId(one.producer_id.0));
                self.change(|accumulator| accumulator.identified(clock.now(), id));
            }
            Request::Leaders(topic) => self.locate(&topic).await,
            Request::Produce(broker, batches) => {
                let results = self.produce(broker, batches).await;
                self.change(|accumulator| accumulator.responded(clock.now(), broker, results));
            }
        }
        self.calls.update(|calls| calls - 1);
        self.update_linger();
        if self.accumulator.borrow().has_records() {
            self.changed.notify_one();
        }
    }

    async fn locate(&self, topic: &TopicName) {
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
            partitions.sort_by_key(|one| one.partition_index);
            let ids = partitions.iter().map(|one| one.leader_id.0);
            Ok(ids.map(|id| (id >= 0).then_some(BrokerId(id))).collect())
        };
        let now = self.config.clock.now();
        self.change(|accumulator| accumulator.located(now, topic, leaders));
    }

    /// Creates a topic as the first request of a Kafka producer would: if the settings allow that,
    /// and `client` may. Returns the error in the response.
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

    async fn produce(
        &self,
        broker: BrokerId,
        batches: Batches,
    ) -> Vec<(TopicName, PartitionIndex, Result<Append, Rejection>)> {
        let response = self.call(broker, &produce_request(&batches)).await;
        // A broker answers in the order of the request.
        let mut parts = response.map(|response| {
            let topics = response.responses.into_iter();
            topics.flat_map(|topic| topic.partition_responses)
        });
        let result = |(topic, partition, _): (_, PartitionIndex, _)| {
            let part = parts
                .as_mut()
                .map(|parts| parts.next().filter(|part| part.index == partition.0));
            let result = match part {
                Ok(Some(part)) => result_of(part),
                Ok(None) => Err(unanswered(broker, "its response lacks the partition")),
                Err(reason) => Err(unanswered(broker, reason)),
            };
            (topic, partition, result)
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

pub(crate) fn metadata_request(topic: &TopicName, creates: bool) -> MetadataRequest {
    let name = messages::TopicName(text_of(topic.as_str()));
    MetadataRequest::default()
        .with_topics(Some(vec![
            MetadataRequestTopic::default().with_name(Some(name)),
        ]))
        .with_allow_auto_topic_creation(creates)
}

fn produce_request(batches: &Batches) -> ProduceRequest {
    const ALL_REPLICAS: i16 = -1;
    let topics = batches
        .chunk_by(|one, other| one.0 == other.0)
        .map(|batches| {
            let partitions = batches.iter().map(|(_, partition, bytes)| {
                PartitionProduceData::default()
                    .with_index(partition.0)
                    .with_records(Some(bytes.clone()))
            });
            TopicProduceData::default()
                .with_name(messages::TopicName(text_of(batches[0].0.as_str())))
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
    let culprits = part.record_errors.iter().map(|fault| {
        let text = fault
            .batch_index_error_message
            .as_deref()
            .unwrap_or_default();
        (fault.batch_index as usize, text.to_owned())
    });
    Err(Rejection {
        error: ProduceError::new(code_of(part.error_code), part.error_message.as_deref()),
        culprits: culprits.collect(),
    })
}

fn unanswered(broker: BrokerId, reason: &str) -> Rejection {
    let message = format!("broker {} is unreachable: {reason}", broker.0);
    Rejection {
        error: ProduceError::new(ErrorCode::NetworkException, Some(&message)),
        culprits: BTreeMap::new(),
    }
}

pub(crate) fn code_of(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError)
}

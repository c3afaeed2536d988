//! The member of a subscription's group, on librdkafka. A thread polls it, and sends events to the subscription's task
//! in order.
#![expect(
    clippy::disallowed_methods,
    reason = "the worker is a process of its own"
)]

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{FutureExt, LocalBoxFuture};
use klamm_push::{Commit, SourcePartition, Subscription};
use parking_lot::Mutex;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::Headers;
use rdkafka::topic_partition_list::TopicPartitionListElem;
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientConfig, ClientContext, Message, Offset, TopicPartitionList};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::host::{Consumer, Event, GroupOffset, StartedConsumer};
use crate::member::{Member, ReadAction};
use crate::record::Record;

/// Events that wait for the subscription's task.
const EVENTS_MAX: usize = 256;
/// How soon the thread notices that it should end.
const POLL_TIME: Duration = Duration::from_millis(100);
/// How long the coordinator may take to name the committed offsets.
const LOOKUP_TIME: Duration = Duration::from_secs(10);
/// How often positions are passed on.
const POSITION_INTERVAL: Duration = Duration::from_millis(500);

/// The side of the consumer that the subscription's task uses.
struct KafkaConsumer(Arc<BaseConsumer<Callbacks>>);

/// The state of the polling thread.
struct Callbacks {
    member: Arc<Member>,
    events: mpsc::Sender<Event>,
    /// The sources with a record since their assignment. The position of any other could be from an
    /// earlier assignment.
    started: Mutex<BTreeSet<SourcePartition>>,
}

/// Joins the group.
pub(super) fn start(
    member: Arc<Member>,
    subscription: &Subscription,
) -> Result<StartedConsumer, String> {
    let (events, received) = mpsc::channel(EVENTS_MAX);
    let config = client_config(&member, subscription);
    let callbacks = Callbacks {
        member,
        events,
        started: Mutex::default(),
    };
    let consumer: BaseConsumer<_> = config
        .create_with_context(callbacks)
        .map_err(|error| error.to_string())?;
    consumer
        .subscribe(&consumer.context().member.topics())
        .map_err(|error| error.to_string())?;
    let consumer = Arc::new(consumer);
    let (left, has_left) = oneshot::channel();
    let polled = consumer.clone();
    let thread = std::thread::Builder::new().name("klamm-consumer".to_owned());
    let spawned = thread.spawn(move || {
        poll(&polled);
        drop(polled);
        left.send(()).ok();
    });
    spawned.map_err(|error| error.to_string())?;
    Ok(StartedConsumer {
        consumer: Rc::new(KafkaConsumer(consumer)),
        events: received,
        has_left: has_left.map(drop).boxed_local(),
    })
}

impl Consumer for KafkaConsumer {
    fn commit(&self, offsets: Vec<GroupOffset>) -> LocalBoxFuture<'static, Result<(), String>> {
        let consumer = self.0.clone();
        let committing =
            spawn_blocking(move || commit(&consumer, offsets).map_err(|error| error.to_string()));
        committing
            .map(|done| done.expect("committing does not panic"))
            .boxed_local()
    }

    fn committed(
        &self,
        topic: &str,
        partitions: usize,
    ) -> LocalBoxFuture<'static, Option<Vec<GroupOffset>>> {
        let mut list = TopicPartitionList::new();
        list.add_partition_range(topic, 0, partitions as i32 - 1);
        let consumer = self.0.clone();
        let lookup = spawn_blocking(move || {
            let committed = consumer.committed_offsets(list, LOOKUP_TIME).ok()?;
            let entries = committed.elements();
            Some(entries.iter().filter_map(group_offset).collect())
        });
        lookup.map(|done| done.ok().flatten()).boxed_local()
    }

    fn set_paused(&self, topic: &str, partition: i32, is_paused: bool) -> Result<(), String> {
        set_paused(&self.0, topic, partition, is_paused).map_err(|error| error.to_string())
    }
}

fn client_config(member: &Member, subscription: &Subscription) -> ClientConfig {
    let mut config: ClientConfig = subscription.properties.clone().into_iter().collect();
    // The thread does not poll while a handover waits for running calls.
    let pause_max = subscription.definition.options.timeout() + Duration::from_secs(300);
    config
        .set("group.id", member.group())
        .set("group.protocol", "consumer")
        .set("max.poll.interval.ms", pause_max.as_millis().to_string())
        .set("enable.auto.commit", "false")
        .set("auto.offset.reset", "earliest")
        .set("isolation.level", "read_committed")
        // Pausing a partition discards prefetched records, and resuming waits for the next fetch.
        .set("queued.max.messages.kbytes", "4096")
        .set("max.partition.fetch.bytes", "262144")
        .set("fetch.queue.backoff.ms", "10")
        .set("fetch.wait.max.ms", "100")
        .set("reconnect.backoff.max.ms", "1000");
    config
}

fn commit(consumer: &BaseConsumer<Callbacks>, offsets: Vec<GroupOffset>) -> KafkaResult<()> {
    let mut list = TopicPartitionList::new();
    for offset in offsets {
        let mut entry = list.add_partition(&offset.topic, offset.partition);
        entry.set_offset(Offset::Offset(offset.commit.offset))?;
        entry.set_metadata(offset.commit.metadata);
    }
    consumer.commit(&list, CommitMode::Sync)
}

/// `None` if the group has no offset in the partition.
fn group_offset(entry: &TopicPartitionListElem<'_>) -> Option<GroupOffset> {
    let Offset::Offset(offset) = entry.offset() else {
        return None;
    };
    Some(GroupOffset {
        topic: entry.topic().to_owned(),
        partition: entry.partition(),
        commit: Commit {
            offset,
            metadata: entry.metadata().to_owned(),
        },
    })
}

fn set_paused(
    consumer: &BaseConsumer<Callbacks>,
    topic: &str,
    partition: i32,
    is_paused: bool,
) -> KafkaResult<()> {
    let mut list = TopicPartitionList::new();
    list.add_partition(topic, partition);
    if is_paused {
        consumer.pause(&list)
    } else {
        consumer.resume(&list)
    }
}

fn poll(consumer: &BaseConsumer<Callbacks>) {
    let callbacks = consumer.context();
    let mut positions_sent_at = Instant::now();
    while !callbacks.events.is_closed() {
        match consumer.poll(POLL_TIME) {
            None => {}
            Some(Ok(message)) => callbacks.read(consumer, &message),
            Some(Err(error @ KafkaError::MessageConsumptionFatal(_))) => {
                callbacks.send_event(Event::Failed(error.to_string()))
            }
            // librdkafka reports these only once, so only a new consumer shows whether they last.
            Some(Err(KafkaError::MessageConsumption(
                code @ (RDKafkaErrorCode::TopicAuthorizationFailed
                | RDKafkaErrorCode::GroupAuthorizationFailed),
            ))) => callbacks.send_event(Event::Failed(format!(
                "the subscription's user needs Read on its topic and its group: {code}"
            ))),
            // Other brokers take over. If none does, commits fail.
            Some(Err(KafkaError::MessageConsumption(RDKafkaErrorCode::BrokerTransportFailure))) => {
            }
            Some(Err(error)) => callbacks.send_event(Event::Problem(format!(
                "the records cannot be read: {error}"
            ))),
        }
        if positions_sent_at.elapsed() >= POSITION_INTERVAL {
            positions_sent_at = Instant::now();
            callbacks.send_positions(consumer);
        }
    }
}

impl Callbacks {
    fn send_positions(&self, consumer: &BaseConsumer<Self>) {
        for entry in consumer
            .position()
            .iter()
            .flat_map(TopicPartitionList::elements)
        {
            let source = self.member.source(entry.topic(), entry.partition());
            if let Offset::Offset(position) = entry.offset()
                && self.has_started(source)
            {
                self.send_event(self.member.position_event(source, position));
            }
        }
    }

    fn send_event(&self, event: Event) {
        self.events.blocking_send(event).ok();
    }

    fn has_started(&self, source: SourcePartition) -> bool {
        self.started.lock().contains(&source)
    }

    fn read(&self, consumer: &BaseConsumer<Self>, message: &impl Message) {
        let source = self.member.source(message.topic(), message.partition());
        self.started.lock().insert(source);
        let record = record_of(message, self.member.topic().clone());
        match self.member.read(source, record) {
            ReadAction::Deliver(event) => self.send_event(event),
            ReadAction::Skip => {}
            ReadAction::Pause => {
                set_paused(consumer, message.topic(), message.partition(), true).ok();
            }
        }
    }

    fn assign(&self, consumer: &BaseConsumer<Self>, list: &TopicPartitionList) -> KafkaResult<()> {
        let mut starts = TopicPartitionList::new();
        for entry in self.committed(consumer, list)?.elements() {
            let source = self.member.source(entry.topic(), entry.partition());
            self.started.lock().remove(&source);
            let progress = self.member.progress(source, group_offset(&entry).as_ref());
            starts.add_partition_offset(
                entry.topic(),
                entry.partition(),
                Offset::Offset(progress.position()),
            )?;
            self.send_event(Event::Assigned(source, progress));
        }
        // A partition stays paused from one assignment to the next.
        consumer.resume(&starts)?;
        consumer.incremental_assign(&starts)
    }

    fn committed(
        &self,
        consumer: &BaseConsumer<Self>,
        list: &TopicPartitionList,
    ) -> KafkaResult<TopicPartitionList> {
        if list.count() == 0 {
            return Ok(TopicPartitionList::new());
        }
        let committed = consumer.committed_offsets(list.clone(), LOOKUP_TIME)?;
        committed
            .elements()
            .iter()
            .try_for_each(|entry| entry.error())?;
        Ok(committed)
    }

    fn revoke(&self, consumer: &BaseConsumer<Self>, list: &TopicPartitionList) -> KafkaResult<()> {
        let sources = list.elements().into_iter();
        let sources = sources
            .map(|entry| self.member.source(entry.topic(), entry.partition()))
            .collect();
        if consumer.assignment_lost() {
            self.send_event(Event::Lost(sources));
        } else {
            // Unassigning lets the next owner begin, so wait until the task has ended its calls and committed.
            let (handed_over, is_handed_over) = oneshot::channel();
            self.send_event(Event::Revoked(sources, handed_over));
            is_handed_over.blocking_recv().ok();
        }
        consumer.incremental_unassign(list)
    }
}

impl ClientContext for Callbacks {}

impl ConsumerContext for Callbacks {
    fn rebalance(
        &self,
        consumer: &BaseConsumer<Self>,
        kind: RDKafkaRespErr,
        list: &mut TopicPartitionList,
    ) {
        let result = match kind {
            RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS if self.events.is_closed() => {
                consumer.incremental_assign(list)
            }
            RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS => {
                self.assign(consumer, list).inspect_err(|_| {
                    // librdkafka waits for an answer. The task ends before it takes a record.
                    consumer.incremental_assign(list).ok();
                })
            }
            _ => self.revoke(consumer, list),
        };
        if let Err(error) = result
            && !self.events.is_closed()
        {
            self.send_event(Event::Failed(format!(
                "the partitions cannot be taken over: {error}"
            )));
        }
    }
}

fn record_of(message: &impl Message, topic: Arc<str>) -> Record {
    let headers = message.headers().into_iter().flat_map(|headers| {
        // rdkafka panics for a name that is not UTF-8, which must not stop the partition.
        let header = |index| catch_unwind(AssertUnwindSafe(|| headers.try_get(index))).ok()?;
        (0..headers.count()).filter_map(header)
    });
    let copy = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
    Record {
        topic,
        partition: message.partition(),
        offset: message.offset(),
        timestamp: message.timestamp().to_millis(),
        is_append_time: matches!(message.timestamp(), rdkafka::Timestamp::LogAppendTime(_)),
        key: copy(message.key()),
        value: copy(message.payload()),
        headers: headers
            .map(|header| (header.key.to_owned(), copy(header.value)))
            .collect(),
        is_redriven: false,
    }
}

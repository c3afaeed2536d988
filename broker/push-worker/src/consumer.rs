//! The member of a subscription's group. A thread polls it, and sends events to the subscription's task in order.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use klamm_push::{Commit, Definition, GROUP_PREFIX, Progress, SourcePartition, Subscription};
use parking_lot::Mutex;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::topic_partition_list::TopicPartitionListElem;
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientConfig, ClientContext, Message, Offset, TopicPartitionList};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::dead_letters;
use crate::record::Record;

/// Events that wait for the subscription's task.
const EVENTS_MAX: usize = 256;
/// How soon the thread notices that it should end.
const POLL_TIME: Duration = Duration::from_millis(100);
/// How long the coordinator may take to name the committed offsets.
const LOOKUP_TIME: Duration = Duration::from_secs(10);
/// How often positions are passed on.
const POSITION_INTERVAL: Duration = Duration::from_millis(500);

/// An event of the polling thread.
pub(crate) enum Event {
    Assigned(SourcePartition, Progress),
    /// The record at an offset of the source.
    Record(SourcePartition, i64, Record),
    /// There is nothing more to deliver below an offset.
    Position(SourcePartition, i64),
    /// The partitions go to another member when the sender is dropped.
    Revoked(Vec<SourcePartition>, oneshot::Sender<()>),
    /// The partitions may belong to another member already.
    Lost(Vec<SourcePartition>),
    /// An error for the status. The consumer continues.
    Problem(String),
    /// The consumer has to be replaced.
    Failed(String),
}

/// The side of the consumer that the subscription's task uses.
#[derive(Clone)]
pub(crate) struct Consumer(Arc<BaseConsumer<Member>>);

/// A consumer with its polling thread. To leave the group, drop all clones of `consumer`, and then `events`.
pub(crate) struct StartedConsumer {
    pub(crate) consumer: Consumer,
    pub(crate) events: mpsc::Receiver<Event>,
    /// Completes when the member has left its group.
    pub(crate) has_left: oneshot::Receiver<()>,
}

struct Member {
    name: String,
    definition: Definition,
    topic: Arc<str>,
    other_topic_ids: Vec<String>,
    events: mpsc::Sender<Event>,
    /// The sources with a record since their assignment. The position of any other could be from an
    /// earlier assignment.
    started: Mutex<BTreeSet<SourcePartition>>,
}

impl Consumer {
    /// Joins the group.
    #[expect(
        clippy::disallowed_methods,
        reason = "the worker is a process of its own"
    )]
    pub(crate) fn start(
        name: &str,
        subscription: &Subscription,
    ) -> Result<StartedConsumer, String> {
        let definition = &subscription.definition;
        let options = &subscription.definition.options;

        let (events, received) = mpsc::channel(EVENTS_MAX);
        let member = Member {
            name: name.to_owned(),
            definition: definition.clone(),
            topic: options.topic.as_str().into(),
            other_topic_ids: subscription.other_topic_ids.clone(),
            events,
            started: Mutex::default(),
        };
        let consumer: BaseConsumer<_> = client_config(name, subscription)
            .create_with_context(member)
            .map_err(|error| error.to_string())?;
        let redriven = options
            .dead_letters
            .as_deref()
            .filter(|_| !definition.redrive_ends.is_empty());
        let topics: Vec<_> = [Some(options.topic.as_str()), redriven]
            .into_iter()
            .flatten()
            .collect();
        consumer
            .subscribe(&topics)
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
            consumer: Self(consumer),
            events: received,
            has_left,
        })
    }

    /// Commits offsets, and waits for the coordinator.
    pub(crate) fn commit(&self, commits: &[(SourcePartition, Commit)]) -> KafkaResult<()> {
        let mut list = TopicPartitionList::new();
        for (source, commit) in commits {
            let mut entry =
                list.add_partition(self.0.context().topic_of(*source), source.partition);
            entry.set_offset(Offset::Offset(commit.offset))?;
            let topic_id = self.0.context().topic_id_of(*source);
            entry.set_metadata(format!("{}@{topic_id}", commit.metadata));
        }
        self.0.commit(&list, CommitMode::Sync)
    }

    /// When the last successful call of any member began, according to their commits.
    pub(crate) fn last_success(&self, partitions: usize) -> Option<i64> {
        let mut list = TopicPartitionList::new();
        list.add_partition_range(&self.0.context().topic, 0, partitions as i32 - 1);
        let committed = self.0.committed_offsets(list, LOOKUP_TIME).ok()?;
        let entries = committed.elements();
        entries
            .iter()
            .filter_map(|entry| self.0.context().commit_of(entry)?.success())
            .max()
    }

    /// Stops or continues reading a partition.
    pub(crate) fn set_paused(&self, source: SourcePartition, is_paused: bool) -> KafkaResult<()> {
        set_paused(&self.0, source, is_paused)
    }
}

fn client_config(name: &str, subscription: &Subscription) -> ClientConfig {
    let mut config: ClientConfig = subscription.properties.clone().into_iter().collect();
    // The thread does not poll while a handover waits for running calls.
    let pause_max = subscription.definition.options.timeout() + Duration::from_secs(300);
    config
        .set("group.id", format!("{GROUP_PREFIX}{name}"))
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

fn set_paused(
    consumer: &BaseConsumer<Member>,
    source: SourcePartition,
    is_paused: bool,
) -> KafkaResult<()> {
    let mut list = TopicPartitionList::new();
    list.add_partition(consumer.context().topic_of(source), source.partition);
    if is_paused {
        consumer.pause(&list)
    } else {
        consumer.resume(&list)
    }
}

fn poll(consumer: &BaseConsumer<Member>) {
    let member = consumer.context();
    let mut positions_sent_at = Instant::now();
    while !member.events.is_closed() {
        match consumer.poll(POLL_TIME) {
            None => {}
            Some(Ok(message)) => member.read(consumer, &message),
            Some(Err(error @ KafkaError::MessageConsumptionFatal(_))) => {
                member.send_event(Event::Failed(error.to_string()))
            }
            // librdkafka reports these only once, so only a new consumer shows whether they last.
            Some(Err(KafkaError::MessageConsumption(
                code @ (RDKafkaErrorCode::TopicAuthorizationFailed
                | RDKafkaErrorCode::GroupAuthorizationFailed),
            ))) => member.send_event(Event::Failed(format!(
                "the subscription's user needs Read on its topic and its group: {code}"
            ))),
            // Other brokers take over. If none does, commits fail.
            Some(Err(KafkaError::MessageConsumption(RDKafkaErrorCode::BrokerTransportFailure))) => {
            }
            Some(Err(error)) => member.send_event(Event::Problem(format!(
                "the records cannot be read: {error}"
            ))),
        }
        if positions_sent_at.elapsed() >= POSITION_INTERVAL {
            positions_sent_at = Instant::now();
            member.send_positions(consumer);
        }
    }
}

impl Member {
    /// Lets commits advance over offsets without a record to deliver, such as transaction markers.
    fn send_positions(&self, consumer: &BaseConsumer<Self>) {
        for entry in consumer
            .position()
            .iter()
            .flat_map(TopicPartitionList::elements)
        {
            let source = self.source(entry.topic(), entry.partition());
            if let Offset::Offset(position) = entry.offset()
                && self.has_started(source)
            {
                self.send_event(Event::Position(source, position.min(self.end_of(source))));
            }
        }
    }

    fn send_event(&self, event: Event) {
        self.events.blocking_send(event).ok();
    }

    fn source(&self, topic: &str, partition: i32) -> SourcePartition {
        SourcePartition {
            is_redrive: topic != &*self.topic,
            partition,
        }
    }

    fn has_started(&self, source: SourcePartition) -> bool {
        self.started.lock().contains(&source)
    }

    fn topic_of(&self, source: SourcePartition) -> &str {
        let dead_letters = self.definition.options.dead_letters.as_deref();
        dead_letters
            .filter(|_| source.is_redrive)
            .unwrap_or(&self.topic)
    }

    fn topic_id_of(&self, source: SourcePartition) -> &str {
        if source.is_redrive {
            &self.definition.redrive_topic_id
        } else {
            &self.definition.topic_id
        }
    }

    /// The commit of a partition, unless it belongs to an earlier topic with the same name.
    ///
    /// The last commit for a deleted topic can arrive late, and would skip the first records of the new topic.
    /// The topic id at the end of the metadata tells the two apart.
    fn commit_of(&self, entry: &TopicPartitionListElem<'_>) -> Option<Commit> {
        let Offset::Offset(offset) = entry.offset() else {
            return None;
        };
        let own = self.topic_id_of(self.source(entry.topic(), entry.partition()));
        let (metadata, topic_id) = entry
            .metadata()
            .rsplit_once('@')
            .unwrap_or((entry.metadata(), own));
        let commit = Commit {
            offset,
            metadata: metadata.to_owned(),
        };
        let is_same_topic = topic_id == own || self.other_topic_ids.iter().any(|id| id == topic_id);
        // An operator's reset always applies, whatever its metadata is.
        (is_same_topic || commit.subscription().is_none()).then_some(commit)
    }

    /// The offset from which the records of a source are not delivered.
    fn end_of(&self, source: SourcePartition) -> i64 {
        let end = self.definition.redrive_ends.get(source.partition as usize);
        if source.is_redrive {
            end.copied().unwrap_or(0)
        } else {
            i64::MAX
        }
    }

    fn read(&self, consumer: &BaseConsumer<Self>, message: &impl Message) {
        let source = self.source(message.topic(), message.partition());
        let offset = message.offset();
        self.started.lock().insert(source);
        if offset >= self.end_of(source) {
            set_paused(consumer, source, true).ok();
            return;
        }
        let record = Record::from_message(message, self.topic.clone());
        let record = if source.is_redrive {
            dead_letters::original(record, &self.name)
        } else {
            Some(record)
        };
        if let Some(record) = record {
            self.send_event(Event::Record(source, offset, record));
        }
    }

    /// Where delivery continues in a partition.
    fn progress(&self, source: SourcePartition, commit: Option<Commit>) -> Progress {
        let definition = &self.definition;
        // A subscription that was given a start ignores the commits of its predecessors with the same name.
        let ignores_predecessors = definition.resets && !source.is_redrive;
        let is_ignored = |commit: &Commit| {
            ignores_predecessors && commit.subscription().is_some_and(|id| id != definition.id)
        };
        match commit.filter(|commit| !is_ignored(commit)) {
            Some(commit) => Progress::resume(&commit),
            None if source.is_redrive => Progress::at(0),
            None => Progress::at(
                definition
                    .starts
                    .get(source.partition as usize)
                    .copied()
                    .unwrap_or(0),
            ),
        }
    }

    fn assign(&self, consumer: &BaseConsumer<Self>, list: &TopicPartitionList) -> KafkaResult<()> {
        let mut starts = TopicPartitionList::new();
        for entry in self.committed(consumer, list)?.elements() {
            let source = self.source(entry.topic(), entry.partition());
            self.started.lock().remove(&source);
            let progress = self.progress(source, self.commit_of(&entry));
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
            .map(|entry| self.source(entry.topic(), entry.partition()))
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

impl ClientContext for Member {}

impl ConsumerContext for Member {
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

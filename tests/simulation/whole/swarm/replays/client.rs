//! The client of a simulated replay. Like librdkafka, it names topics by their names, and follows their leaders.

use std::cell::OnceCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    CreateTopicsRequest, DescribeConfigsRequest, FetchRequest, ListOffsetsRequest, MetadataRequest,
};
use kafka_protocol::protocol::Request;
use klamm_model::record_batch::Record;
use klamm_model::{RecordBatch, TopicId};
use klamm_protocol::ErrorCode;
use klamm_replay::{Header, Position, ReaderEvent, Refusal, TopicSettings};
use tokio::time::{Instant, sleep};

use super::super::super::clients::reading::{AbortedTransactions, Isolation};
use super::super::super::clients::{Client, error, text, topic_name};
use super::super::super::world::World;
use super::super::workload::{Leader, leaders_of, locate};

/// The default of `--timeout`.
const TIMEOUT: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(100);
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

/// Why a process ends early.
#[derive(Debug)]
pub(super) enum Failure {
    Refused(String),
    /// The cluster has not answered in time, or the process was told to end.
    Interrupted,
}

impl From<Refusal> for Failure {
    fn from(Refusal { what, why }: Refusal) -> Self {
        Self::Refused(format!("{what}: {why}"))
    }
}

pub(super) struct ReplayClient {
    world: Rc<World>,
    name: String,
    isolation: Isolation,
    /// The first answer about the id of a topic.
    pub(super) first_topic_id: OnceCell<TopicId>,
    /// The first answer about the settings of a topic.
    pub(super) first_settings: OnceCell<BTreeMap<String, String>>,
}

impl ReplayClient {
    pub(super) fn new(world: &Rc<World>, name: &str, isolation: Isolation) -> Self {
        Self {
            world: world.clone(),
            name: name.to_owned(),
            isolation,
            first_topic_id: OnceCell::new(),
            first_settings: OnceCell::new(),
        }
    }

    fn connect(&self) -> Client {
        Client::new(&self.world, &self.name)
    }

    /// Repeats `attempt` until it has a result, or the timeout has passed.
    async fn retry<T>(
        &self,
        attempt: impl AsyncFn(&mut Client) -> Option<T>,
    ) -> Result<T, Failure> {
        let deadline = Instant::now() + TIMEOUT;
        let mut client = self.connect();
        while Instant::now() < deadline {
            if let Some(result) = attempt(&mut client).await {
                return Ok(result);
            }
            sleep(PAUSE).await;
        }
        Err(Failure::Interrupted)
    }

    async fn call_any<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Failure> {
        self.retry(async |client| client.call_any(version, request).await)
            .await
    }

    async fn describe(&self, topic: &str) -> Result<Option<MetadataResponseTopic>, Failure> {
        let described = self
            .retry(async |client| describe(client, topic).await)
            .await?;
        Ok((!is_unknown(&described)).then_some(described))
    }

    /// `None` if the partition has no leader that answers. The offset is [`LATEST`] if no record is as late as `time`.
    async fn request_offset(
        &self,
        client: &mut Client,
        topic: &str,
        partition: i32,
        time: i64,
    ) -> Option<i64> {
        let leader = find_leader(&locate(client, topic).await, partition)?;
        let wanted = ListOffsetsPartition::default()
            .with_partition_index(partition)
            .with_current_leader_epoch(leader.epoch)
            .with_timestamp(time);
        let wanted = ListOffsetsTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![wanted]);
        let request = ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_isolation_level(i8::from(self.isolation == Isolation::Committed))
            .with_topics(vec![wanted]);
        let response = client.call(leader.place, 5, &request).await?;
        let found = &response.topics[0].partitions[0];
        client.note(format!(
            "{topic}-{partition} at time {time}: {} {}",
            found.offset,
            error(found.error_code).name()
        ));
        (found.error_code == 0).then_some(found.offset)
    }

    async fn offset(&self, topic: &str, partition: i32, time: i64) -> Result<i64, Failure> {
        let found = self.retry(async |client| {
            if is_unknown(&describe(client, topic).await?) {
                return Some(Err(no_topic(topic)));
            }
            self.request_offset(client, topic, partition, time)
                .await
                .map(Ok)
        });
        found.await?
    }
}

impl klamm_replay::Client for ReplayClient {
    type Error = Failure;
    type Reader = Reader;

    async fn partitions(&self, topic: &str) -> Result<Option<Vec<i32>>, Failure> {
        let described = self.describe(topic).await?;
        Ok(described.map(|topic| Vec::from_iter(0..topic.partitions.len() as i32)))
    }

    async fn topic_id(&self, topic: &str) -> Result<Option<String>, Failure> {
        let described = self.describe(topic).await?.ok_or_else(|| no_topic(topic))?;
        let id = TopicId::from_bytes(*described.topic_id.as_bytes());
        self.first_topic_id.get_or_init(|| id);
        Ok(Some(id.to_string()))
    }

    async fn settings(&self, topic: &str) -> Result<TopicSettings, Failure> {
        const TOPIC: i8 = 2;
        let resource = DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(topic))
            .with_configuration_keys(None);
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let response = self.call_any(2, &request).await?;
        let entries = response.results[0].configs.iter();
        let values = entries
            .filter_map(|entry| Some((entry.name.to_string(), entry.value.as_ref()?.to_string())));
        let values = BTreeMap::from_iter(values);
        self.first_settings.get_or_init(|| values.clone());
        Ok(TopicSettings(values))
    }

    async fn create_topic(
        &mut self,
        topic: &str,
        partitions: usize,
        settings: &[(String, String)],
    ) -> Result<(), Failure> {
        let settings = settings.iter().map(|(name, value)| {
            CreatableTopicConfig::default()
                .with_name(text(name))
                .with_value(Some(text(value)))
        });
        let new = CreatableTopic::default()
            .with_name(topic_name(topic))
            .with_num_partitions(partitions as i32)
            .with_replication_factor(3)
            .with_configs(settings.collect());
        let request = CreateTopicsRequest::default()
            .with_topics(vec![new])
            .with_timeout_ms(1_000);
        match error(self.call_any(5, &request).await?.topics[0].error_code) {
            ErrorCode::None | ErrorCode::TopicAlreadyExists => Ok(()),
            code if code.is_retriable() => Err(Failure::Interrupted),
            code => Err(Failure::Refused(code.name().to_owned())),
        }
    }

    async fn offsets(
        &self,
        topic: &str,
        partitions: &[i32],
        position: Position,
    ) -> Result<Vec<i64>, Failure> {
        let time = match position {
            Position::Beginning => EARLIEST,
            Position::End => LATEST,
            Position::Time(millis) => millis,
        };
        let mut offsets = Vec::new();
        for partition in partitions {
            let mut offset = self.offset(topic, *partition, time).await?;
            if offset == LATEST {
                offset = self.offset(topic, *partition, LATEST).await?;
            }
            offsets.push(offset);
        }
        Ok(offsets)
    }

    fn reader(&self, topic: &str) -> Result<Reader, Failure> {
        Ok(Reader {
            client: self.connect(),
            topic: topic.to_owned(),
            isolation: self.isolation,
            leaders: Vec::new(),
            positions: BTreeMap::new(),
            events: VecDeque::new(),
        })
    }

    fn now_ms(&self) -> u64 {
        self.world.wall().0 as u64
    }

    async fn sleep(&self, time: Duration) {
        sleep(time).await;
    }

    fn note(&self, text: &str) {
        self.world.note(format!("{}: {text}", self.name));
    }
}

/// Asks any broker about a topic. `None` if it does not know whether the topic exists.
async fn describe(client: &mut Client, topic: &str) -> Option<MetadataResponseTopic> {
    let wanted = MetadataRequestTopic::default().with_name(Some(topic_name(topic)));
    let request = MetadataRequest::default().with_topics(Some(vec![wanted]));
    let described = client.call_any(12, &request).await?.topics.pop()?;
    (described.error_code == 0 || is_unknown(&described)).then_some(described)
}

fn is_unknown(topic: &MetadataResponseTopic) -> bool {
    error(topic.error_code) == ErrorCode::UnknownTopicOrPartition
}

fn no_topic(topic: &str) -> Failure {
    Failure::Refused(format!(
        "there is no topic {topic}, or it lacks a partition"
    ))
}

pub(super) fn find_leader(leaders: &[Leader], partition: i32) -> Option<Leader> {
    let mut leaders = leaders.iter().copied();
    leaders.find(|leader| leader.group.partition.0 == partition)
}

pub(super) struct Reader {
    client: Client,
    topic: String,
    isolation: Isolation,
    leaders: Vec<Leader>,
    /// The next offset to fetch in each partition that is being read.
    positions: BTreeMap<i32, i64>,
    events: VecDeque<ReaderEvent<FetchedRecord>>,
}

impl Reader {
    /// Fetches from one partition. `None` if the request fails.
    async fn fetch(&mut self, partition: i32, position: i64) -> Option<()> {
        let leader = find_leader(&self.leaders, partition)?;
        let wanted = FetchPartition::default()
            .with_partition(partition)
            .with_current_leader_epoch(leader.epoch)
            .with_fetch_offset(position)
            .with_partition_max_bytes(self.client.world.any_of(&[500, 4_000, 1 << 20]));
        let wanted = FetchTopic::default()
            .with_topic(topic_name(&self.topic))
            .with_partitions(vec![wanted]);
        let request = FetchRequest::default()
            .with_isolation_level(i8::from(self.isolation == Isolation::Committed))
            .with_min_bytes(1)
            .with_max_wait_ms(50)
            .with_max_bytes(1 << 20)
            .with_topics(vec![wanted]);
        let mut response = self.client.call(leader.place, 10, &request).await?;
        let found = response.responses.pop()?.partitions.remove(0);
        let code = error(found.error_code);
        let end = match self.isolation {
            Isolation::Uncommitted => found.high_watermark,
            Isolation::Committed => found.last_stable_offset,
        };
        self.client.note(format!(
            "{}-{partition} from {position} of {end}: {}",
            self.topic,
            code.name()
        ));
        if code == ErrorCode::OffsetOutOfRange {
            self.positions.remove(&partition);
            self.events.push_back(ReaderEvent::OutOfRange);
        }
        code.is_none().then_some(())?;
        if end == position {
            self.events.push_back(ReaderEvent::EndOf(partition));
        }
        let mut aborted = AbortedTransactions::new(found.aborted_transactions.unwrap_or_default());
        let mut bytes = found.records.unwrap_or_default();
        while !bytes.is_empty() {
            let batch = RecordBatch::parse(&mut bytes).expect("a whole batch");
            self.positions.insert(partition, batch.next_offset().get());
            if aborted.skips(&batch) {
                continue;
            }
            for record in batch.records(1 << 20).expect("sound records") {
                let record = record.expect("a sound record");
                if record.offset.get() >= position {
                    self.events
                        .push_back(ReaderEvent::Record(FetchedRecord { partition, record }));
                }
            }
        }
        Some(())
    }

    async fn find_leaders(&mut self) -> Result<(), Failure> {
        let Some(described) = describe(&mut self.client, &self.topic).await else {
            return Ok(());
        };
        let count = described.partitions.len() as i32;
        if self.positions.keys().any(|partition| *partition >= count) {
            return Err(no_topic(&self.topic));
        }
        self.leaders = leaders_of(&described);
        Ok(())
    }
}

impl klamm_replay::Reader for Reader {
    type Error = Failure;
    type Record<'a> = FetchedRecord;

    fn assign(&mut self, offsets: &BTreeMap<i32, i64>) -> Result<(), Failure> {
        self.positions.clone_from(offsets);
        self.events.clear();
        Ok(())
    }

    async fn poll(&mut self) -> Result<ReaderEvent<FetchedRecord>, Failure> {
        if self.events.is_empty() {
            let mut has_failed = false;
            for (partition, position) in self.positions.clone() {
                has_failed |= self.fetch(partition, position).await.is_none();
            }
            if has_failed {
                self.find_leaders().await?;
            }
            if self.events.is_empty() {
                sleep(PAUSE).await;
            }
        }
        Ok(self.events.pop_front().unwrap_or(ReaderEvent::Nothing))
    }
}

/// A record with its partition.
pub(super) struct FetchedRecord {
    partition: i32,
    pub(super) record: Record,
}

impl klamm_replay::Record for FetchedRecord {
    fn partition(&self) -> i32 {
        self.partition
    }

    fn offset(&self) -> i64 {
        self.record.offset.get()
    }

    fn timestamp(&self) -> Option<i64> {
        Some(self.record.timestamp.0)
    }

    fn key(&self) -> Option<&[u8]> {
        self.record.key.as_deref()
    }

    fn value(&self) -> Option<&[u8]> {
        self.record.value.as_deref()
    }

    fn headers(&self) -> impl Iterator<Item = Header<'_>> {
        self.record.headers.iter().map(|header| Header {
            name: &header.key,
            value: header.value.as_deref(),
        })
    }
}

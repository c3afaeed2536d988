//! The clients of the topics that come and go. For each name, one writes, one reads, and one commits offsets. Another
//! may write in [transactions](super::transactions).
//!
//! They keep what they know about a topic until a request fails, so they also talk to brokers that are cut off.

use std::collections::BTreeMap;
use std::ops::RangeFrom;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest, MetadataRequest, ProduceRequest};
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_data_plane::peer::Group;
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{BrokerId, PartitionIndex, RecordBatch, Timestamp, TopicId};
use klamm_protocol::ErrorCode;
use tokio::time::sleep;

use super::super::clients::reading::AbortedTransactions;
use super::super::clients::{Client, error, offsets, topic_name};
use super::super::rules::place_of;
use super::super::world::World;
use super::model::{Content, contents};
use super::plan::Feature;
use super::{NAMES, Swarm, transactions};

const KEYS: u64 = 12;
const FAST_CLOCK_LEAD_MS: i64 = 8_000;
pub(in super::super) const PRODUCE_VERSION: i16 = 9;
/// The first version of Fetch that names topics by their ids.
pub(super) const FETCH_VERSION: i16 = 13;
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// The leader of a partition, according to some broker.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Leader {
    pub(in super::super) group: Group,
    pub(in super::super) place: usize,
    pub(super) epoch: i32,
}

/// Asks any broker for the leaders of a topic's partitions.
pub(in super::super) async fn locate(client: &mut Client, name: &str) -> Vec<Leader> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic]));
    let Some(response) = client.call_any(12, &request).await else {
        return Vec::new();
    };
    leaders_of(&response.topics[0])
}

pub(super) fn leaders_of(topic: &MetadataResponseTopic) -> Vec<Leader> {
    let led = topic
        .partitions
        .iter()
        .filter(|partition| partition.leader_id.0 >= 0);
    led.map(|partition| Leader {
        group: Group {
            topic_id: TopicId::from_bytes(*topic.topic_id.as_bytes()),
            partition: PartitionIndex(partition.partition_index),
        },
        place: place_of(BrokerId(partition.leader_id.0)),
        epoch: partition.leader_epoch,
    })
    .collect()
}

/// Sends a batch once, and returns its offset if it is acknowledged within `limit`.
pub(super) async fn produce(
    client: &mut Client,
    name: &str,
    leader: Leader,
    batch: Bytes,
    limit: Duration,
) -> Option<i64> {
    send_batch(client, name, leader, batch, limit);
    await_acknowledgement(client, name, leader, limit)
        .await?
        .ok()
}

pub(in super::super) fn send_batch(
    client: &mut Client,
    name: &str,
    leader: Leader,
    batch: Bytes,
    limit: Duration,
) {
    let request = produce_request(name, leader, batch).with_timeout_ms(limit.as_millis() as i32);
    client.send(leader.place, PRODUCE_VERSION, &request);
}

/// A request with `acks=all`.
pub(in super::super) fn produce_request(
    name: &str,
    leader: Leader,
    batch: Bytes,
) -> ProduceRequest {
    let partition = PartitionProduceData::default()
        .with_index(leader.group.partition.0)
        .with_records(Some(batch));
    let topic = TopicProduceData::default()
        .with_name(topic_name(name))
        .with_partition_data(vec![partition]);
    ProduceRequest::default()
        .with_acks(-1)
        .with_topic_data(vec![topic])
}

/// Like [`await_result`], for a batch that nothing is wrong with.
pub(super) async fn await_acknowledgement(
    client: &mut Client,
    name: &str,
    leader: Leader,
    limit: Duration,
) -> Option<Result<i64, ErrorCode>> {
    let result = await_result(client, name, leader, limit).await?;
    if let Err(error) = result {
        assert!(
            error.is_retriable(),
            "a write is refused for good: {}",
            error.name()
        );
    }
    Some(result)
}

/// The offset of the oldest batch that has no response yet, or its error. `None` if there is no response.
pub(in super::super) async fn await_result(
    client: &mut Client,
    name: &str,
    leader: Leader,
    limit: Duration,
) -> Option<Result<i64, ErrorCode>> {
    let response = client
        .receive::<ProduceRequest>(leader.place, PRODUCE_VERSION, limit)
        .await?;
    let result = &response.responses[0].partition_responses[0];
    let error = error(result.error_code);
    if !error.is_none() {
        client.note(format!(
            "{name}-{} at {}: {}",
            result.index,
            leader.place + 1,
            error.name()
        ));
    }
    Some(error.is_none().then_some(result.base_offset).ok_or(error))
}

impl Swarm {
    pub(super) fn start_workload(self: &Rc<Self>) {
        let is_used = |name: &&str| self.plan.steps.iter().any(|step| step.is("topic", name));
        let has_fast_clock = self.plan.has(Feature::FastClock);
        for (nth, name) in (0..).zip(NAMES.into_iter().filter(is_used)) {
            let world = &self.world;
            world.start_client(&format!("writer {name}"), async move |client| {
                write(client, name, values_of(2 * nth), has_fast_clock).await
            });
            if self.plan.has(Feature::Transactions) {
                world.start_client(&format!("transactor {name}"), async move |client| {
                    transactions::write(client, name, values_of(2 * nth + 1)).await
                });
            }
            world.start_client(&format!("scanner {name}"), async move |client| {
                keep_scanning(client, name).await
            });
            world.start_client(&format!("committer {name}"), async move |client| {
                commit(client, name).await
            });
        }
    }
}

/// The numbers that only one writer puts into its values.
fn values_of(writer: u64) -> RangeFrom<u64> {
    writer << 32..
}

/// Appends records with few keys, and some tombstones.
pub(super) fn append_records(
    world: &World,
    batch: &mut BatchBuilder,
    numbers: &mut RangeFrom<u64>,
    timestamp: Timestamp,
) -> Vec<Content> {
    let mut records = Vec::new();
    for number in numbers.take(1 + world.below(4) as usize) {
        let content = Content {
            key: world.below(KEYS) as u8,
            // The first record identifies the batch.
            number: (records.is_empty() || !world.one_in(4)).then_some(number),
            timestamp,
        };
        let value = content
            .number
            .map(|number| number.to_be_bytes().repeat(1 + world.below(30) as usize));
        batch.append(
            content.timestamp,
            Some(&[content.key]),
            value.as_deref(),
            &[],
        );
        records.push(content);
    }
    records
}

/// Writes without a producer id. No batch is repeated.
async fn write(mut client: Client, name: &str, mut numbers: RangeFrom<u64>, has_fast_clock: bool) {
    let world = client.world.clone();
    let pause_ms = 50 + world.below(300);
    let mut leaders = Vec::new();
    while !client.is_ending() {
        sleep(world.millis(1, 2 * pause_ms)).await;
        if leaders.is_empty() || world.one_in(50) {
            leaders = locate(&mut client, name).await;
            continue;
        }
        let leader = world.any_of(&leaders);
        let mut batch = BatchBuilder::new();
        let sent_at = world.wall();
        let lead_ms = match has_fast_clock && world.one_in(10) {
            true => FAST_CLOCK_LEAD_MS,
            false => 0,
        };
        let records = append_records(
            &world,
            &mut batch,
            &mut numbers,
            sent_at.plus_millis(lead_ms),
        );
        let host = &world.hosts[leader.place];
        let life = host.life.get();
        let Some(offset) = produce(
            &mut client,
            name,
            leader,
            batch.build().to_bytes(),
            WRITE_TIMEOUT,
        )
        .await
        else {
            leaders.clear();
            continue;
        };
        let partition = leader.group.partition.0;
        client.note(format!(
            "{name}-{partition} at {}: {} from {offset}",
            leader.place + 1,
            records.len()
        ));
        let is_shown = world
            .model
            .borrow_mut()
            .check_acknowledged(partition, offset, records[0], sent_at);
        let replica = host
            .broker()
            .and_then(|broker| broker.shard().hosted(leader.group));
        let was_deleting = world.model.borrow().was_deleting_records(name, sent_at);
        // The observer cannot read a broken disk, a replica that was closed right away, or records that DeleteRecords
        // has removed in the moment in which they became visible.
        let is_observable = host.life.get() == life
            && !host.has_disk_fault.get()
            && !host.is_damaged.get()
            && replica.is_some_and(|replica| {
                !was_deleting || replica.driver().log_start_offset().get() <= offset
            });
        assert!(
            is_shown || !is_observable,
            "an acknowledged record is not in the log: {name}-{partition} at {offset}"
        );
    }
}

async fn keep_scanning(mut client: Client, name: &str) {
    while !client.is_ending() {
        for leader in locate(&mut client, name).await {
            scan(&mut client, name, leader).await;
        }
        sleep(client.world.millis(200, 3_000)).await;
    }
}

/// A whole log, as a client has read it.
pub(super) struct Scan {
    pub(super) records: BTreeMap<i64, Content>,
    pub(super) end: i64,
}

/// Reads a partition's committed records from its start to its end, and checks each response. `None` if a request fails.
pub(super) async fn scan(client: &mut Client, name: &str, leader: Leader) -> Option<Scan> {
    let world = client.world.clone();
    let group = leader.group;
    let mut position = earliest_offset(client, name, leader).await?;
    let mut records = BTreeMap::new();
    loop {
        let told_start = world.model.borrow().told_start(group, leader.epoch);
        let erased = world.model.borrow().erased_offsets(group);
        let mut response = client
            .call(leader.place, FETCH_VERSION, &fetch(leader, position))
            .await?;
        let found = response.responses.pop()?.partitions.remove(0);
        if found.error_code != 0 {
            client.note(format!(
                "{name}-{} from {position}: {}",
                group.partition.0,
                error(found.error_code).name()
            ));
            return None;
        }
        // During an election, a fetch is answered without records and without watermarks, whatever its offset.
        let is_served = found.high_watermark >= 0
            || found
                .records
                .as_ref()
                .is_some_and(|bytes| !bytes.is_empty());
        assert!(
            position >= told_start || !is_served,
            "deleted records return: {name}-{} at {} serves {position}, but began at {told_start}",
            group.partition.0,
            leader.place + 1
        );
        let from = position;
        let mut bytes = found.records.unwrap_or_default();
        let mut aborted = AbortedTransactions::new(found.aborted_transactions.unwrap_or_default());
        while !bytes.is_empty() {
            let batch = RecordBatch::parse(&mut bytes).expect("a whole batch");
            if !aborted.skips(&batch) {
                records.extend(contents(&batch).filter(|(offset, _)| *offset >= from));
            }
            position = batch.next_offset().get();
        }
        let is_read = |offset: &&i64| **offset >= from && records.contains_key(offset);
        if let Some(offset) = erased.iter().find(is_read) {
            panic!(
                "an erased record returns: {name}-{} at {offset}, from {}",
                group.partition.0,
                leader.place + 1
            );
        }
        let mut model = world.model.borrow_mut();
        model.check_start(group, found.log_start_offset, world.wall());
        model.tell_start(group, leader.epoch, found.log_start_offset);
        model.check_read(group, from..position, &records, world.wall());
        if position >= found.last_stable_offset {
            return Some(Scan {
                records,
                end: position,
            });
        }
        if position == from {
            client.note(format!(
                "{name}-{} has nothing at {position}",
                group.partition.0
            ));
            return None;
        }
    }
}

async fn earliest_offset(client: &mut Client, name: &str, leader: Leader) -> Option<i64> {
    const EARLIEST: i64 = -2;
    let partition = ListOffsetsPartition::default()
        .with_partition_index(leader.group.partition.0)
        .with_timestamp(EARLIEST);
    let topic = ListOffsetsTopic::default()
        .with_name(topic_name(name))
        .with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![topic]);
    let response = client.call(leader.place, 5, &request).await?;
    let found = &response.topics[0].partitions[0];
    (found.error_code == 0).then_some(found.offset)
}

pub(super) fn fetch(leader: Leader, position: i64) -> FetchRequest {
    const READ_COMMITTED: i8 = 1;
    let partition = FetchPartition::default()
        .with_partition(leader.group.partition.0)
        .with_current_leader_epoch(leader.epoch)
        .with_fetch_offset(position)
        .with_partition_max_bytes(1 << 20);
    let id = Vec::from(leader.group.topic_id.as_bytes());
    let topic = FetchTopic::default()
        .with_topic_id(id.try_into().expect("16 bytes"))
        .with_partitions(vec![partition]);
    FetchRequest::default()
        .with_isolation_level(READ_COMMITTED)
        .with_max_bytes(1 << 20)
        .with_topics(vec![topic])
}

/// Commits an offset now and then, and checks that it vanishes with its topic.
async fn commit(mut client: Client, name: &str) {
    const GROUP: &str = "tracker";
    let world = client.world.clone();
    // For each offset, the newest topic that the coordinator can have known when it accepted the commit.
    let mut owners = BTreeMap::new();
    let mut fetch = offsets::fetch(GROUP, vec![0]);
    fetch
        .topics
        .iter_mut()
        .flatten()
        .for_each(|topic| topic.name = topic_name(name));
    for offset in 1.. {
        sleep(world.millis(100, 1_000)).await;
        if client.is_ending() {
            return;
        }
        let Some(place) = client.coordinator(OFFSETS_TOPIC).await else {
            continue;
        };
        if world.one_in(8) {
            let mut request = offsets::commit(GROUP, [(0, offset)].into_iter());
            request.topics[0].name = topic_name(name);
            let response = client.call(place, offsets::COMMIT_VERSION, &request).await;
            let newest = world.model.borrow().newest(name);
            if response.is_some_and(|response| offsets::committed(&response) == ErrorCode::None) {
                owners.extend(newest.map(|id| (offset, id)));
            }
        }
        let is_void = |id: &TopicId| world.model.borrow().is_deletion_confirmed(*id);
        let void = Vec::from_iter(
            owners
                .iter()
                .filter(|(_, id)| is_void(id))
                .map(|(offset, _)| *offset),
        );
        let response = client.call(place, offsets::FETCH_VERSION, &fetch).await;
        match response.as_ref().and_then(offsets::fetched) {
            Some(fetched) => assert!(
                fetched.iter().all(|offset| !void.contains(offset)),
                "an offset outlives its topic: {name} at {}",
                place + 1
            ),
            None => client.back_off().await,
        }
    }
}

//! A consumer group with one member at a time, which reads the mirrored topics and moves between the regions.
//!
//! The [ledger](super::ledger) checks that it skips no record.

use std::collections::BTreeMap;
use std::rc::Rc;

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::consumer_group_heartbeat_response::Assignment;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, GroupId, OffsetCommitRequest};
use kafka_protocol::protocol::Request;
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_data_plane::peer::Group;
use klamm_model::{PartitionIndex, RecordBatch, TopicId};
use klamm_protocol::ErrorCode;
use tokio::time::sleep;

use super::super::super::clients::reading::AbortedTransactions;
use super::super::super::clients::{Client, error, offsets, text, topic_name};
use super::super::super::regions::Region;
use super::super::Swarm;
use super::super::plan::Step;
use super::super::workload::{FETCH_VERSION, Leader, WRITE_TIMEOUT, fetch, locate};
use super::ledger::{PlacedRecord, records_of};
use super::{GROUP, PAUSE, Standby, TOPICS};

/// The last version of OffsetCommit that names topics. A commit for a deleted topic applies to its successor.
const COMMIT_VERSION: i16 = 9;
/// The member epoch with which a member leaves.
const LEAVING: i32 = -1;

/// Where the group should run.
#[derive(Clone, Copy, Default)]
pub(super) struct Placement {
    pub(super) region: Region,
    /// Whether a member in the other region is killed, instead of committing and leaving.
    pub(super) kills: bool,
}

struct Member {
    standby: Rc<Standby>,
    client: Client,
    id: String,
    epoch: i32,
    positions: BTreeMap<Group, Position>,
}

struct Position {
    topic: &'static str,
    offset: i64,
}

/// The response to one fetch of committed records.
pub(super) struct FetchResult {
    pub(super) records: Vec<PlacedRecord>,
    pub(super) next_offset: i64,
    pub(super) high_watermark: i64,
}

impl Swarm {
    pub(in super::super) async fn move_group(&self, step: &Step) {
        self.standby().placement.set(Placement {
            region: step.region(),
            kills: step.is("member", "dies"),
        });
    }
}

impl Standby {
    /// Runs one member after the other. A member ends after any failure of its coordinator.
    pub(super) async fn run_group(self: Rc<Self>) {
        for member_number in 0..=u32::MAX {
            let world = self.world(self.placement.get().region);
            let mut member = Member {
                standby: self.clone(),
                client: Client::new(&world, GROUP),
                id: format!("member {member_number}"),
                epoch: 0,
                positions: BTreeMap::new(),
            };
            member.live().await;
            sleep(PAUSE).await;
        }
    }
}

impl Member {
    async fn live(&mut self) -> Option<()> {
        let world = self.client.world.clone();
        let mut request = self
            .heartbeat()
            .with_rebalance_timeout_ms(10_000)
            .with_subscribed_topic_names(Some(TOPICS.map(topic_name).to_vec()))
            .with_topic_partitions(Some(Vec::new()));
        while self.standby.placement.get().region == world.rules.region {
            let response = self.ask(1, &request).await?;
            self.expect_success("heartbeat", response.error_code)?;
            self.epoch = response.member_epoch;
            request = self.heartbeat();
            if let Some(assignment) = response.assignment {
                self.take(&assignment).await?;
                let owned = assignment.topic_partitions.into_iter().map(|topic| {
                    let owned = TopicPartitions::default().with_topic_id(topic.topic_id);
                    owned.with_partitions(topic.partitions)
                });
                request.topic_partitions = Some(owned.collect());
            }
            self.poll().await;
            if world.one_in(2) {
                self.commit().await?;
            }
            sleep(world.millis(200, 800)).await;
        }
        if !self.standby.placement.get().kills {
            self.commit().await?;
            let leaving = self.heartbeat().with_member_epoch(LEAVING);
            self.ask(1, &leaving).await?;
        }
        Some(())
    }

    fn heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_member_id(text(&self.id))
            .with_member_epoch(self.epoch)
    }

    /// Sends a request to the coordinator, which may have to ask the other region first.
    async fn ask<R: Request>(&mut self, version: i16, request: &R) -> Option<R::Response> {
        let place = self.client.coordinator(OFFSETS_TOPIC).await?;
        self.client.send(place, version, request);
        let limit = 2 * WRITE_TIMEOUT;
        self.client.receive::<R>(place, version, limit).await
    }

    fn expect_success(&self, request: &str, code: i16) -> Option<()> {
        let error = error(code);
        if !error.is_none() {
            self.client.note(format!("{request}: {}", error.name()));
        }
        error.is_none().then_some(())
    }

    /// Commits, and continues at the committed offsets of the assigned partitions.
    async fn take(&mut self, assignment: &Assignment) -> Option<()> {
        self.commit().await?;
        self.positions.clear();
        for assigned in &assignment.topic_partitions {
            let topic_id = TopicId::from_bytes(*assigned.topic_id.as_bytes());
            let image = self.client.world.operator.image();
            let name = image.topic_by_id(topic_id)?.name.as_str();
            let topic = TOPICS.into_iter().find(|topic| *topic == name)?;
            let mut request = offsets::fetch(GROUP, assigned.partitions.clone());
            request.topics.as_mut()?[0].name = topic_name(topic);
            let response = self.ask(offsets::FETCH_VERSION, &request).await?;
            let committed = offsets::fetched(&response)?;
            self.client
                .note(format!("continues {topic} at {committed:?}"));
            for (index, offset) in assigned.partitions.iter().zip(committed) {
                let partition = PartitionIndex(*index);
                let group = Group {
                    topic_id,
                    partition,
                };
                self.positions.insert(group, Position { topic, offset });
            }
        }
        Some(())
    }

    async fn poll(&mut self) {
        for topic in TOPICS {
            for leader in locate(&mut self.client, topic).await {
                let Some(position) = self.positions.get_mut(&leader.group) else {
                    continue;
                };
                let fetching = fetch_committed(&mut self.client, topic, leader, position.offset);
                let Some(fetched) = fetching.await else {
                    continue;
                };
                position.offset = fetched.next_offset;
                let mut ledger = self.standby.ledger.borrow_mut();
                for record in fetched.records {
                    ledger.process(record);
                }
            }
        }
    }

    async fn commit(&mut self) -> Option<()> {
        if self.positions.is_empty() {
            return Some(());
        }
        let mut topics = BTreeMap::<_, Vec<_>>::new();
        let mut described = String::new();
        for (group, Position { topic, offset }) in &self.positions {
            let partition = OffsetCommitRequestPartition::default()
                .with_partition_index(group.partition.0)
                .with_committed_offset(*offset);
            topics.entry(*topic).or_default().push(partition);
            described += &format!(" {topic}-{}={offset}", group.partition.0);
        }
        let topics = topics.into_iter().map(|(name, partitions)| {
            let topic = OffsetCommitRequestTopic::default().with_name(topic_name(name));
            topic.with_partitions(partitions)
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_generation_id_or_member_epoch(self.epoch)
            .with_member_id(text(&self.id))
            .with_topics(topics.collect());
        let response = self.ask(COMMIT_VERSION, &request).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| self.expect_success("commit", partition.error_code))?;
        self.client.note(format!("commits{described}"));
        Some(())
    }
}

/// Fetches once. `None` if the request fails.
pub(super) async fn fetch_committed(
    client: &mut Client,
    topic: &'static str,
    leader: Leader,
    offset: i64,
) -> Option<FetchResult> {
    let partition = leader.group.partition.0;
    let request = fetch(leader, offset);
    let mut response = client.call(leader.place, FETCH_VERSION, &request).await?;
    let found = response.responses.pop()?.partitions.remove(0);
    let error = error(found.error_code);
    if error != ErrorCode::None {
        client.note(format!(
            "{topic}-{partition} from {offset}: {}",
            error.name()
        ));
        return None;
    }
    let mut fetched = FetchResult {
        records: Vec::new(),
        next_offset: offset,
        high_watermark: found.high_watermark,
    };
    let mut aborted = AbortedTransactions::new(found.aborted_transactions.unwrap_or_default());
    let mut bytes = found.records.unwrap_or_default();
    while !bytes.is_empty() {
        let batch = RecordBatch::parse(&mut bytes).expect("a whole batch");
        if !aborted.skips(&batch) {
            let records = records_of(&batch, topic, partition);
            let wanted = records.filter(|record| record.location.offset >= offset);
            fetched.records.extend(wanted);
        }
        fetched.next_offset = batch.next_offset().get();
    }
    Some(fetched)
}

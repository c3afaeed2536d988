//! A consumer group with one member at a time, which reads the mirrored topics and moves between the regions.
//!
//! The [ledger](super::ledger) checks that it skips no record.

mod classic;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use klamm_data_plane::peer::Group;
use klamm_model::RecordBatch;
use klamm_model::record_batch::Record;
use klamm_protocol::ErrorCode;
use klamm_push::Commit;
use klamm_push_worker::GroupOffset;
use tokio::time::sleep;

use super::super::super::clients::reading::AbortedTransactions;
use super::super::super::clients::{Client, error, topic_name};
use super::super::super::regions::Region;
use super::super::Swarm;
use super::super::plan::Step;
use super::super::workload::{FETCH_VERSION, Leader, fetch, locate};
use super::coordinator::{GroupClient, partitions_of};
use super::ledger::PlacedRecord;
use super::{GROUP, PAUSE, Standby, TOPICS};

/// Where the group should run.
#[derive(Clone, Copy, Default)]
pub(super) struct Placement {
    pub(super) region: Region,
    /// Whether a member in the other region is killed, instead of committing and leaving.
    pub(super) kills: bool,
}

/// How the members get their partitions.
#[derive(Clone, Copy)]
pub(super) enum Protocol {
    Consumer,
    Classic,
}

struct Member {
    standby: Rc<Standby>,
    coordinator: GroupClient,
    /// The generation, in a classic group.
    epoch: i32,
    positions: BTreeMap<Group, Position>,
}

struct Position {
    topic: &'static str,
    offset: i64,
}

/// The response to one fetch of committed records.
pub(super) struct FetchResult<R> {
    pub(super) records: Vec<R>,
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
    pub(super) async fn run_group(self: Rc<Self>, protocol: Protocol) {
        for member_number in 0..=u32::MAX {
            let world = self.world(self.placement.get().region);
            let mut member = Member {
                standby: self.clone(),
                coordinator: GroupClient {
                    client: Client::new(&world, GROUP),
                    ledger: self.ledger.clone(),
                    group: GROUP.to_owned(),
                    member_id: format!("member {member_number}"),
                },
                epoch: 0,
                positions: BTreeMap::new(),
            };
            match protocol {
                Protocol::Consumer => member.live().await,
                Protocol::Classic => member.live_in_classic_group().await,
            };
            sleep(PAUSE).await;
        }
    }
}

impl Member {
    async fn live(&mut self) -> Option<()> {
        let mut request = self
            .coordinator
            .heartbeat(self.epoch)
            .with_rebalance_timeout_ms(10_000)
            .with_subscribed_topic_names(Some(TOPICS.map(topic_name).to_vec()))
            .with_topic_partitions(Some(Vec::new()));
        while self.is_in_place() {
            let response = self.coordinator.ask(1, &request).await?;
            self.coordinator
                .expect_success("heartbeat", response.error_code)?;
            self.epoch = response.member_epoch;
            request = self.coordinator.heartbeat(self.epoch);
            if let Some(assignment) = response.assignment {
                self.take(partitions_of(&assignment)).await?;
                let owned = assignment.topic_partitions.into_iter().map(|topic| {
                    let owned = TopicPartitions::default().with_topic_id(topic.topic_id);
                    owned.with_partitions(topic.partitions)
                });
                request.topic_partitions = Some(owned.collect());
            }
            self.work().await?;
        }
        if !self.standby.placement.get().kills {
            self.commit().await?;
            self.coordinator.leave().await?;
        }
        Some(())
    }

    /// Commits, and continues at the committed offsets of the assigned partitions.
    async fn take(&mut self, partitions: BTreeSet<Group>) -> Option<()> {
        self.commit().await?;
        self.positions.clear();
        for group in partitions {
            let image = self.coordinator.client.world.operator.image();
            let name = image.topic_by_id(group.topic_id)?.name.as_str();
            let topic = TOPICS.into_iter().find(|topic| *topic == name)?;
            let position_of =
                |stored: Option<GroupOffset>| stored.map_or(0, |stored| stored.commit.offset);
            let offset = self
                .coordinator
                .take_over(topic, group.partition.0, position_of)
                .await?;
            self.positions.insert(group, Position { topic, offset });
        }
        Some(())
    }

    /// Fetches, may commit, and pauses.
    async fn work(&mut self) -> Option<()> {
        let world = self.coordinator.client.world.clone();
        self.poll().await;
        if world.one_in(2) {
            self.commit().await?;
        }
        sleep(world.millis(200, 800)).await;
        Some(())
    }

    fn is_in_place(&self) -> bool {
        self.standby.placement.get().region == self.coordinator.client.world.rules.region
    }

    async fn poll(&mut self) {
        for topic in TOPICS {
            for leader in locate(&mut self.coordinator.client, topic).await {
                let Some(position) = self.positions.get_mut(&leader.group) else {
                    continue;
                };
                let fetching =
                    fetch_committed(&mut self.coordinator.client, topic, leader, position.offset);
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
        let offsets = self.positions.iter().map(|(group, position)| GroupOffset {
            topic: position.topic.to_owned(),
            partition: group.partition.0,
            commit: Commit {
                offset: position.offset,
                metadata: String::new(),
            },
        });
        let offsets = Vec::from_iter(offsets);
        self.coordinator.commit(self.epoch, &offsets).await
    }
}

/// Fetches once. `None` if the request fails.
pub(super) async fn fetch_committed(
    client: &mut Client,
    topic: &'static str,
    leader: Leader,
    offset: i64,
) -> Option<FetchResult<PlacedRecord>> {
    let fetched = fetch_records(client, topic, leader, offset).await.ok()?;
    let records = fetched.records.iter();
    let placed = records.map(|record| PlacedRecord::new(record, topic, leader.group.partition.0));
    Some(FetchResult {
        records: placed.collect(),
        next_offset: fetched.next_offset,
        high_watermark: fetched.high_watermark,
    })
}

/// Like [`fetch_committed`], with whole records and the reason for a failure.
pub(super) async fn fetch_records(
    client: &mut Client,
    topic: &str,
    leader: Leader,
    offset: i64,
) -> Result<FetchResult<Record>, ErrorCode> {
    let partition = leader.group.partition.0;
    let request = fetch(leader, offset);
    let response = client.call(leader.place, FETCH_VERSION, &request).await;
    let found = response.and_then(|mut response| response.responses.pop());
    let found = found
        .ok_or(ErrorCode::NetworkException)?
        .partitions
        .remove(0);
    let error = error(found.error_code);
    if error != ErrorCode::None {
        client.note(format!(
            "{topic}-{partition} from {offset}: {}",
            error.name()
        ));
        return Err(error);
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
            let records = batch.records(1 << 20).expect("sound records");
            let records = records.map(|record| record.expect("a sound record"));
            let wanted = records.filter(|record| record.offset.get() >= offset);
            fetched.records.extend(wanted);
        }
        fetched.next_offset = batch.next_offset().get();
    }
    Ok(fetched)
}

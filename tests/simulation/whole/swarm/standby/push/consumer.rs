//! The consumer of a simulated worker. Like librdkafka, it sends heartbeats while a handover waits for calls, joins again
//! after it has lost its partitions, and continues at the beginning if its offset is out of range.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use klamm_data_plane::peer::Group;
use klamm_model::record_batch;
use klamm_protocol::ErrorCode;
use klamm_push::SourcePartition;
use klamm_push_worker::{
    Consumer, Event, GroupOffset, Member, ReadAction, Record, StartedConsumer,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use super::super::super::super::clients::{Client, error, topic_name};
use super::super::super::super::world::{KillOnDrop, World};
use super::super::super::workload::{Leader, locate};
use super::super::coordinator::{GroupClient, partitions_of};
use super::super::group::fetch_records;
use super::PushDelivery;

const EVENTS_MAX: usize = 256;
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// The member epoch with which a member joins.
const JOINING: i32 = 0;

/// The state that the heartbeats, the reader and the commits share.
struct Session {
    delivery: Rc<PushDelivery>,
    world: Rc<World>,
    member: Arc<Member>,
    member_id: String,
    epoch: Cell<i32>,
    /// Whether the coordinator has removed the member, and the worker has not been told yet.
    is_lost: Cell<bool>,
    /// The partitions that the coordinator has assigned.
    assigned: RefCell<BTreeSet<Group>>,
    /// The partitions that the worker has, each with the next offset to fetch.
    positions: RefCell<BTreeMap<Group, i64>>,
    paused: RefCell<BTreeSet<i32>>,
}

struct SimulatedConsumer(Rc<Session>);

/// Joins the group. The subscription has no redrive, so the consumer reads one topic.
pub(super) fn start(
    delivery: &Rc<PushDelivery>,
    world: &Rc<World>,
    member: Arc<Member>,
) -> StartedConsumer {
    assert_eq!(member.topics(), [&**member.topic()]);
    delivery.member_count.update(|count| count + 1);
    let session = Rc::new(Session {
        delivery: delivery.clone(),
        world: world.clone(),
        member,
        member_id: format!("member {}", delivery.member_count.get()),
        epoch: Cell::new(JOINING),
        is_lost: Cell::new(false),
        assigned: RefCell::default(),
        positions: RefCell::default(),
        paused: RefCell::default(),
    });
    let (sender, events) = mpsc::channel(EVENTS_MAX);
    let (left, has_left) = oneshot::channel();
    let consumer = Rc::new(SimulatedConsumer(session.clone()));
    let task = KillOnDrop(world.spawn(async move {
        tokio::select! {
            biased;
            () = sender.closed() => {}
            () = session.send_heartbeats() => {}
            _ = session.read(&sender) => {}
        }
        session.connect().leave().await;
        left.send(()).ok();
    }));
    StartedConsumer {
        consumer,
        events,
        has_left: Box::pin(async move {
            let _task = task;
            has_left.await.ok();
        }),
    }
}

impl Consumer for SimulatedConsumer {
    fn commit(&self, offsets: Vec<GroupOffset>) -> LocalBoxFuture<'static, Result<(), String>> {
        let session = self.0.clone();
        Box::pin(async move {
            if session.epoch.get() == JOINING {
                return Err("the partitions are lost".to_owned());
            }
            let mut coordinator = session.connect();
            let committed = coordinator.commit(session.epoch.get(), &offsets).await;
            committed.ok_or_else(|| "the coordinator has not accepted the commit".to_owned())
        })
    }

    fn committed(
        &self,
        topic: &str,
        partitions: usize,
    ) -> LocalBoxFuture<'static, Option<Vec<GroupOffset>>> {
        let mut coordinator = self.0.connect();
        let topic = topic.to_owned();
        let partitions = Vec::from_iter(0..partitions as i32);
        Box::pin(async move { coordinator.committed(&topic, partitions).await })
    }

    fn set_paused(&self, _: &str, partition: i32, is_paused: bool) -> Result<(), String> {
        let mut paused = self.0.paused.borrow_mut();
        match is_paused {
            true => paused.insert(partition),
            false => paused.remove(&partition),
        };
        Ok(())
    }
}

impl Session {
    fn connect(&self) -> GroupClient {
        self.delivery
            .group_client(&self.world, self.member.group(), &self.member_id)
    }

    fn source(&self, partition: Group) -> SourcePartition {
        self.member
            .source(self.member.topic(), partition.partition.0)
    }

    async fn send_heartbeats(&self) {
        let mut coordinator = self.connect();
        loop {
            // The member joins again only without partitions. Otherwise it could commit for those of another member.
            if !self.is_lost.get() && self.heartbeat(&mut coordinator).await.is_none() {
                coordinator.client.back_off().await;
            }
            sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    async fn heartbeat(&self, coordinator: &mut GroupClient) -> Option<()> {
        let owned = Vec::from_iter(self.positions.borrow().keys().map(|partition| {
            let topic_id = Vec::from(partition.topic_id.as_bytes());
            TopicPartitions::default()
                .with_topic_id(topic_id.try_into().expect("16 bytes"))
                .with_partitions(vec![partition.partition.0])
        }));
        let request = coordinator
            .heartbeat(self.epoch.get())
            .with_rebalance_timeout_ms(30_000)
            .with_subscribed_topic_names(Some(vec![topic_name(self.member.topic())]))
            .with_topic_partitions(Some(owned));
        let response = coordinator.ask(1, &request).await?;
        if matches!(
            error(response.error_code),
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch
        ) {
            self.is_lost.set(true);
            self.epoch.set(JOINING);
            self.assigned.take();
        }
        coordinator.expect_success("heartbeat", response.error_code)?;
        self.epoch.set(response.member_epoch);
        if let Some(assignment) = response.assignment {
            self.assigned.replace(partitions_of(&assignment));
        }
        Some(())
    }

    /// Follows the assignment, and fetches. Returns `None` when the worker takes no more events.
    async fn read(&self, events: &mpsc::Sender<Event>) -> Option<()> {
        let mut coordinator = self.connect();
        let mut leaders = Vec::new();
        loop {
            self.give_up_partitions(events).await?;
            self.take_partitions(&mut coordinator, events).await?;
            let client = &mut coordinator.client;
            let mut has_failed = false;
            let positions = self.positions.borrow().clone();
            for (partition, position) in positions {
                let leader = leaders
                    .iter()
                    .find(|leader: &&Leader| leader.group == partition);
                match leader {
                    _ if self.paused.borrow().contains(&partition.partition.0) => {}
                    Some(leader) => {
                        has_failed |= self
                            .fetch(client, *leader, position, events)
                            .await
                            .is_none()
                    }
                    None => has_failed = true,
                }
            }
            if has_failed {
                leaders = locate(client, self.member.topic()).await;
            }
            sleep(self.world.millis(100, 500)).await;
        }
    }

    async fn give_up_partitions(&self, events: &mpsc::Sender<Event>) -> Option<()> {
        let is_lost = self.is_lost.get();
        let mut partitions = Vec::from_iter(self.positions.borrow().keys().copied());
        partitions.retain(|partition| !self.assigned.borrow().contains(partition));
        let sources = Vec::from_iter(partitions.iter().map(|partition| self.source(*partition)));
        if is_lost {
            events.send(Event::Lost(sources)).await.ok()?;
            self.is_lost.set(false);
        } else if !sources.is_empty() {
            let (handed_over, is_handed_over) = oneshot::channel();
            events
                .send(Event::Revoked(sources, handed_over))
                .await
                .ok()?;
            is_handed_over.await.ok();
        }
        self.positions
            .borrow_mut()
            .retain(|partition, _| !partitions.contains(partition));
        Some(())
    }

    async fn take_partitions(
        &self,
        coordinator: &mut GroupClient,
        events: &mpsc::Sender<Event>,
    ) -> Option<()> {
        let mut partitions = self.assigned.borrow().clone();
        partitions.retain(|partition| !self.positions.borrow().contains_key(partition));
        for partition in partitions {
            let source = self.source(partition);
            let mut progress = None;
            let position_of = |stored: Option<GroupOffset>| {
                progress
                    .insert(self.member.progress(source, stored.as_ref()))
                    .position()
            };
            // The member owns the partition from now on. Otherwise a heartbeat could release it during the request.
            self.positions.borrow_mut().insert(partition, 0);
            let taking = coordinator.take_over(self.member.topic(), source.partition, position_of);
            let Some((position, progress)) = taking.await.zip(progress) else {
                self.positions.borrow_mut().remove(&partition);
                coordinator.client.back_off().await;
                continue;
            };
            self.positions.borrow_mut().insert(partition, position);
            self.paused.borrow_mut().remove(&source.partition);
            events.send(Event::Assigned(source, progress)).await.ok()?;
        }
        Some(())
    }

    /// Fetches once, and passes the records on. `None` after a failure.
    async fn fetch(
        &self,
        client: &mut Client,
        leader: Leader,
        position: i64,
        events: &mpsc::Sender<Event>,
    ) -> Option<()> {
        let source = self.source(leader.group);
        let fetched = fetch_records(client, self.member.topic(), leader, position).await;
        if matches!(fetched, Err(ErrorCode::OffsetOutOfRange)) {
            // Mirrored topics have no retention, so they begin at 0.
            self.positions.borrow_mut().insert(leader.group, 0);
        }
        let fetched = fetched.ok()?;
        for record in fetched.records {
            if let ReadAction::Deliver(event) =
                self.member.read(source, self.record_of(source, record))
            {
                events.send(event).await.ok()?;
            }
        }
        if fetched.next_offset != position {
            self.positions
                .borrow_mut()
                .insert(leader.group, fetched.next_offset);
            events
                .send(self.member.position_event(source, fetched.next_offset))
                .await
                .ok()?;
        }
        Some(())
    }

    fn record_of(&self, source: SourcePartition, record: record_batch::Record) -> Record {
        let headers = record.headers.into_iter();
        let headers = headers.map(|header| {
            (
                String::from_utf8_lossy(header.key.as_ref()).into_owned(),
                header.value,
            )
        });
        Record {
            topic: self.member.topic().clone(),
            partition: source.partition,
            offset: record.offset.get(),
            timestamp: Some(record.timestamp.0),
            // Only the event for Lambda has this flag.
            is_append_time: false,
            key: record.key,
            value: record.value,
            headers: headers.collect(),
            is_redriven: false,
        }
    }
}

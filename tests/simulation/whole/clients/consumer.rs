//! A member of a consumer group (KIP-848). It reads its partitions from the committed offsets, and
//! commits before it gives them up. It repeats heartbeats unchanged, pauses, dies, and returns.

use std::time::Duration;

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, GroupId};
use kafka_protocol::protocol::Request;
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_protocol::ErrorCode;
use klamm_simulation::history::event::{Event, Membership, Partition};
use tokio::time::sleep;

use super::super::rules::DATA;
use super::reading::Isolation;
use super::{Client, error, offsets, text, topic_name};

const GROUP: &str = "consumers";
/// The first version of OffsetCommit with member epochs.
const COMMIT_VERSION: i16 = 9;
/// Longer than a session.
const PAUSE: Duration = Duration::from_secs(4);

struct Consumer<'a> {
    client: &'a mut Client,
    id: String,
    epoch: i32,
    positions: Vec<(Partition, i64)>,
}

/// The member has ended, or the clients end.
struct End;

/// Runs one member after the other until the clients end.
pub(in super::super) async fn run(mut client: Client) {
    for life in 0.. {
        if client.is_ending() {
            break;
        }
        let mut consumer = Consumer {
            id: format!("{} {life}", client.name),
            client: &mut client,
            epoch: 0,
            positions: Vec::new(),
        };
        consumer.live().await.ok();
    }
}

impl Consumer<'_> {
    async fn live(&mut self) -> Result<(), End> {
        let world = self.client.world.clone();
        let mut request = self
            .heartbeat()
            .with_rebalance_timeout_ms(10_000)
            .with_subscribed_topic_names(Some(vec![topic_name(DATA)]))
            .with_topic_partitions(Some(Vec::new()));
        loop {
            let response = self
                .ask(1, &request, |response| error(response.error_code))
                .await?;
            assert!(response.member_epoch >= self.epoch, "epochs never decrease");
            self.epoch = response.member_epoch;
            request = self.heartbeat();
            if let Some(assignment) = response.assignment {
                let topics = assignment.topic_partitions;
                let numbers = topics.iter().flat_map(|topic| topic.partitions.clone());
                self.commit().await?;
                self.resume(numbers.collect()).await?;
                let owned = topics.into_iter().map(|topic| {
                    let owned = TopicPartitions::default().with_topic_id(topic.topic_id);
                    owned.with_partitions(topic.partitions)
                });
                request.topic_partitions = Some(owned.collect());
            }
            for (partition, position) in &mut self.positions {
                let polled = self
                    .client
                    .poll(partition, position, Isolation::Uncommitted);
                polled.await;
            }
            match world.below(60) {
                0 => return Err(End),
                1 => sleep(PAUSE).await,
                2 => {
                    self.commit().await?;
                    let leave = self.heartbeat().with_member_epoch(-1);
                    return self
                        .ask(1, &leave, |response| error(response.error_code))
                        .await
                        .map(drop);
                }
                3..30 => self.commit().await?,
                _ => {}
            }
            sleep(world.millis(1, 500)).await;
        }
    }

    fn heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_member_id(text(&self.id))
            .with_member_epoch(self.epoch)
    }

    /// Sends a request until a coordinator accepts it, or does not know the member.
    async fn ask<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        error_of: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, End> {
        while !self.client.is_ending() {
            if let Some(coordinator) = self.client.coordinator(OFFSETS_TOPIC).await
                && let Some(response) = self.client.call(coordinator, version, request).await
            {
                let error = error_of(&response);
                if error == ErrorCode::None {
                    return Ok(response);
                }
                self.client.note(error.name());
                // Only a loss of records can take an epoch back, or a whole group.
                let is_loss = matches!(
                    error,
                    ErrorCode::FencedMemberEpoch
                        | ErrorCode::StaleMemberEpoch
                        | ErrorCode::GroupIdNotFound
                );
                if error == ErrorCode::UnknownMemberId
                    || (is_loss && self.client.world.rules.loses_majority)
                {
                    break;
                }
                assert!(error.is_retriable(), "{}", error.name());
            }
            self.client.back_off().await;
        }
        Err(End)
    }

    /// Continues at the committed offsets of these partitions.
    async fn resume(&mut self, numbers: Vec<i32>) -> Result<(), End> {
        let world = self.client.world.clone();
        let partitions = numbers.iter().map(|index| Partition::new(DATA, *index));
        let partitions: Vec<_> = partitions.collect();
        world.record(Event::Assigned {
            consumer: self.client.name.clone(),
            group: Some(Membership {
                group: GROUP.to_owned(),
                generation: self.epoch,
            }),
            partitions: partitions.clone(),
        });
        let request = offsets::fetch(GROUP, numbers);
        let begun_us = world.now_us();
        let error_of = |response: &_| match offsets::fetched(response) {
            Some(_) => ErrorCode::None,
            None => ErrorCode::CoordinatorNotAvailable,
        };
        let response = self.ask(offsets::FETCH_VERSION, &request, error_of).await?;
        let fetched = offsets::fetched(&response).ok_or(End)?;
        self.positions = partitions.into_iter().zip(fetched).collect();
        for (partition, offset) in self.positions.iter().cloned() {
            world.record(Event::Resumed {
                group: GROUP.to_owned(),
                partition,
                offset,
                begun_us,
            });
        }
        Ok(())
    }

    async fn commit(&mut self) -> Result<(), End> {
        if self.positions.is_empty() {
            return Ok(());
        }
        let by_index = self
            .positions
            .iter()
            .map(|(partition, offset)| (partition.index, *offset));
        let request = offsets::commit(GROUP, by_index)
            .with_generation_id_or_member_epoch(self.epoch)
            .with_member_id(text(&self.id));
        let begun_us = self.client.world.now_us();
        self.ask(COMMIT_VERSION, &request, offsets::committed)
            .await?;
        for (partition, offset) in self.positions.iter().cloned() {
            self.client.world.record(Event::Committed {
                group: GROUP.to_owned(),
                partition,
                offset,
                begun_us,
            });
        }
        Ok(())
    }
}

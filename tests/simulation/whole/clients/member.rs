//! A consumer in a group. It joins, gets partitions, continues reading at the group's committed
//! offsets, commits its own, and sends heartbeats.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    SyncGroupRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_protocol::ErrorCode;
use klamm_simulation::history::event::{Event, Membership, Partition};
use tokio::time::{Instant, sleep};

use super::super::rules::{DATA, PARTITIONS};
use super::reading::Isolation;
use super::{Client, error, offsets, text};

const GROUP: &str = "group";
/// The session timeout and the rebalance timeout of a member.
const SESSION_MS: i32 = 3_000;
/// How long a member waits while joining. It has to wait for the other members, some of which may
/// have stopped.
const JOIN_TIMEOUT: Duration = Duration::from_secs(8);
const HEARTBEAT: Duration = Duration::from_millis(500);

struct Member {
    client: Client,
    id: StrBytes,
    generation: i32,
}

/// The member has to join again, or the clients end.
struct Rejoin;

/// Takes part in the group until the clients end.
pub(in super::super) async fn run(client: Client) {
    let mut member = Member {
        client,
        id: StrBytes::default(),
        generation: -1,
    };
    while !member.client.is_ending() {
        if let Ok(partitions) = member.join().await {
            member.consume(partitions).await.ok();
        }
    }
    let leave = LeaveGroupRequest::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_member_id(member.id.clone());
    if let Some(coordinator) = member.client.coordinator(OFFSETS_TOPIC).await {
        member.client.call(coordinator, 1, &leave).await;
    }
}

impl Member {
    /// Sends a request until a coordinator gives a response that is not worth a retry.
    async fn ask<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        error_of: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, Rejoin> {
        let limit = if R::KEY == JoinGroupRequest::KEY {
            JOIN_TIMEOUT
        } else {
            super::CALL_TIMEOUT
        };
        while !self.client.is_ending() {
            if let Some(coordinator) = self.client.coordinator(OFFSETS_TOPIC).await {
                self.client.send(coordinator, version, request);
                if let Some(response) = self.client.receive::<R>(coordinator, version, limit).await
                {
                    let error = error_of(&response);
                    if matches!(error, ErrorCode::None | ErrorCode::MemberIdRequired) {
                        return Ok(response);
                    }
                    self.client.note(error.name());
                    match error {
                        ErrorCode::UnknownMemberId => self.id = StrBytes::default(),
                        ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration => {}
                        error => assert!(error.is_retriable(), "{}", error.name()),
                    }
                    if !error.is_retriable() {
                        break;
                    }
                }
            }
            self.client.back_off().await;
        }
        Err(Rejoin)
    }

    /// Joins the group, and returns the numbers of the assigned partitions.
    async fn join(&mut self) -> Result<Vec<i32>, Rejoin> {
        let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
        let join = JoinGroupRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_member_id(self.id.clone())
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(SESSION_MS)
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![protocol]);
        let joined = self
            .ask(5, &join, |response| error(response.error_code))
            .await?;
        self.id = joined.member_id.clone();
        self.generation = joined.generation_id;
        if joined.error_code != 0 {
            return Err(Rejoin);
        }
        let sync = SyncGroupRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone())
            .with_assignments(assignments(&joined));
        let synced = self
            .ask(3, &sync, |response| error(response.error_code))
            .await?;
        let given: Vec<_> = synced.assignment.iter().copied().map(i32::from).collect();
        self.client.world.record(Event::Assigned {
            consumer: self.client.name.clone(),
            group: Some(Membership {
                group: GROUP.to_owned(),
                generation: self.generation,
            }),
            partitions: given
                .iter()
                .map(|index| Partition::new(DATA, *index))
                .collect(),
        });
        Ok(given)
    }

    async fn consume(&mut self, partitions: Vec<i32>) -> Result<(), Rejoin> {
        let world = self.client.world.clone();
        let mut positions = self.resume(partitions).await?;
        let mut committed = positions.clone();
        let mut heartbeat_at = Instant::now() + HEARTBEAT;
        while !self.client.is_ending() {
            for (partition, position) in &mut positions {
                let polled = self
                    .client
                    .poll(partition, position, Isolation::Uncommitted);
                if polled.await.is_none() {
                    self.client.back_off().await;
                }
            }
            if positions != committed && world.one_in(2) {
                self.commit(&positions).await?;
                committed = positions.clone();
            }
            if Instant::now() >= heartbeat_at {
                let heartbeat = HeartbeatRequest::default()
                    .with_group_id(GroupId(text(GROUP)))
                    .with_generation_id(self.generation)
                    .with_member_id(self.id.clone());
                self.ask(3, &heartbeat, |response| error(response.error_code))
                    .await?;
                heartbeat_at = Instant::now() + HEARTBEAT;
            }
            sleep(world.millis(1, 400)).await;
        }
        Ok(())
    }

    /// The committed offsets of the partitions.
    async fn resume(&mut self, partitions: Vec<i32>) -> Result<Vec<(Partition, i64)>, Rejoin> {
        let world = self.client.world.clone();
        let request = offsets::fetch(GROUP, partitions.clone());
        let begun_us = world.now_us();
        let error_of = |response: &_| match offsets::fetched(response) {
            Some(_) => ErrorCode::None,
            // Only the coordinator that has just answered SyncGroup is known to be the current one.
            None => ErrorCode::RebalanceInProgress,
        };
        let response = self.ask(offsets::FETCH_VERSION, &request, error_of).await?;
        let partitions = partitions
            .into_iter()
            .map(|index| Partition::new(DATA, index));
        let positions: Vec<_> = partitions
            .zip(offsets::fetched(&response).ok_or(Rejoin)?)
            .collect();
        for (partition, offset) in positions.iter().cloned() {
            let group = GROUP.to_owned();
            world.record(Event::Resumed {
                group,
                partition,
                offset,
                begun_us,
            });
        }
        Ok(positions)
    }

    async fn commit(&mut self, positions: &[(Partition, i64)]) -> Result<(), Rejoin> {
        let by_index = positions
            .iter()
            .map(|(partition, offset)| (partition.index, *offset));
        let request = offsets::commit(GROUP, by_index)
            .with_generation_id_or_member_epoch(self.generation)
            .with_member_id(self.id.clone());
        let begun_us = self.client.world.now_us();
        self.ask(offsets::COMMIT_VERSION, &request, offsets::committed)
            .await?;
        for (partition, offset) in positions.iter().cloned() {
            let group = GROUP.to_owned();
            self.client.world.record(Event::Committed {
                group,
                partition,
                offset,
                begun_us,
            });
        }
        Ok(())
    }
}

/// Deals out the partitions, a byte for each. Only the group's leader is told the members.
fn assignments(joined: &JoinGroupResponse) -> Vec<SyncGroupRequestAssignment> {
    let shares = joined.members.iter().enumerate().map(|(nth, member)| {
        let share = (0..PARTITIONS as u8)
            .skip(nth)
            .step_by(joined.members.len());
        SyncGroupRequestAssignment::default()
            .with_member_id(member.member_id.clone())
            .with_assignment(share.collect::<Bytes>())
    });
    shares.collect()
}

//! A member with the classic protocol. The leader of the group takes all partitions.
//!
//! Some clients give up after a few errors from JoinGroup. So a member that waits for the other region must get none.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::{BufMut, Bytes};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    SyncGroupRequest,
};
use klamm_data_plane::peer::Group;
use klamm_protocol::ErrorCode;
use tokio::time::{Instant, sleep};

use super::super::super::super::clients::{error, text};
use super::super::{GROUP, PARTITIONS, PAUSE, TOPICS};
use super::Member;

/// Longer than [`REFUSED_MAX`], so that a member has to wait that long for a dead one in the other region.
const SESSION_MS: i32 = 10_000;
const REBALANCE_MS: i32 = 3_000;
/// How long JoinGroup may fail without a fault.
const REFUSED_MAX: Duration = Duration::from_secs(6);
/// The last version with which a new member needs only one request.
const JOIN_VERSION: i16 = 3;
/// The version of the other requests.
const VERSION: i16 = 2;

impl Member {
    pub(super) async fn live_in_classic_group(&mut self) -> Option<()> {
        self.coordinator.member_id.clear();
        while self.is_in_place() {
            let joined = self.join().await?;
            let is_leader = joined.leader == joined.member_id;
            self.sync(is_leader).await?;
            while self.is_in_place() && self.is_in_generation().await? {
                // Like a client that finds a new topic with the same name in its metadata.
                let partitions = if is_leader {
                    self.all_partitions()
                } else {
                    BTreeSet::new()
                };
                if !self.positions.keys().eq(&partitions) {
                    self.take(partitions).await?;
                }
                self.work().await?;
            }
        }
        if !self.standby.placement.get().kills {
            self.commit().await?;
            let leave = LeaveGroupRequest::default()
                .with_group_id(GroupId(text(GROUP)))
                .with_member_id(text(&self.coordinator.member_id));
            self.coordinator.ask(VERSION, &leave).await?;
        }
        Some(())
    }

    /// Repeats JoinGroup while the coordinator is loading.
    async fn join(&mut self) -> Option<JoinGroupResponse> {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name(text("range"))
            .with_metadata(encode_topics(|_| {}));
        let request = JoinGroupRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_member_id(text(&self.coordinator.member_id))
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(REBALANCE_MS)
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![protocol]);
        let mut refused_since = Instant::now();
        while self.is_in_place() {
            let response = self.coordinator.ask(JOIN_VERSION, &request).await?;
            if error(response.error_code) != ErrorCode::CoordinatorLoadInProgress {
                self.coordinator
                    .expect_success("join", response.error_code)?;
                self.coordinator.member_id = response.member_id.to_string();
                self.epoch = response.generation_id;
                return Some(response);
            }
            if !self.standby.ledger.borrow().commits.are_checked() {
                refused_since = Instant::now();
            }
            assert!(
                refused_since.elapsed() < REFUSED_MAX,
                "a waiting member gets errors without a fault"
            );
            sleep(PAUSE).await;
        }
        None
    }

    async fn sync(&mut self, is_leader: bool) -> Option<()> {
        let everything = encode_topics(|bytes| {
            bytes.put_i32(PARTITIONS);
            (0..PARTITIONS).for_each(|partition| bytes.put_i32(partition));
        });
        let own = SyncGroupRequestAssignment::default()
            .with_member_id(text(&self.coordinator.member_id))
            .with_assignment(everything);
        let request = SyncGroupRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_generation_id(self.epoch)
            .with_member_id(text(&self.coordinator.member_id))
            .with_assignments(Vec::from_iter(is_leader.then_some(own)));
        let response = self.coordinator.ask(VERSION, &request).await?;
        self.coordinator.expect_success("sync", response.error_code)
    }

    /// Sends a heartbeat. Returns `false` if the member has to join again, and then forgets its partitions.
    async fn is_in_generation(&mut self) -> Option<bool> {
        let request = HeartbeatRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_generation_id(self.epoch)
            .with_member_id(text(&self.coordinator.member_id));
        let response = self.coordinator.ask(VERSION, &request).await?;
        if error(response.error_code) == ErrorCode::RebalanceInProgress {
            self.positions.clear();
            return Some(false);
        }
        self.coordinator
            .expect_success("heartbeat", response.error_code)?;
        Some(true)
    }

    fn all_partitions(&self) -> BTreeSet<Group> {
        let image = self.coordinator.client.world.operator.image();
        let topics = TOPICS.iter().filter_map(|name| image.topic(name));
        let partitions = topics.flat_map(|topic| {
            topic.partition_indexes().map(|partition| Group {
                topic_id: topic.id,
                partition,
            })
        });
        partitions.collect()
    }
}

/// A consumer's subscription or assignment in version 0. `put_rest` adds the fields that follow a topic's name.
fn encode_topics(put_rest: impl Fn(&mut Vec<u8>)) -> Bytes {
    const NO_USER_DATA: i32 = -1;
    let mut bytes = Vec::new();
    bytes.put_i16(0);
    bytes.put_i32(TOPICS.len() as i32);
    for topic in TOPICS {
        bytes.put_i16(topic.len() as i16);
        bytes.extend(topic.as_bytes());
        put_rest(&mut bytes);
    }
    bytes.put_i32(NO_USER_DATA);
    bytes.into()
}

//! The requests of a consumer group's member to its coordinator.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use kafka_protocol::messages::consumer_group_heartbeat_response::Assignment;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, GroupId, OffsetCommitRequest};
use kafka_protocol::protocol::Request;
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_data_plane::peer::Group;
use klamm_model::{PartitionIndex, TopicId};
use klamm_push::Commit;
use klamm_push_worker::GroupOffset;

use super::super::super::clients::{Client, error, offsets, text, topic_name};
use super::super::workload::WRITE_TIMEOUT;
use super::commits::GroupPartition;
use super::ledger::Ledger;

/// The last version of OffsetCommit that names topics. A commit for a deleted topic applies to its successor.
const COMMIT_VERSION: i16 = 9;
/// The member epoch with which a member leaves.
const LEAVING: i32 = -1;

/// A member's connection to its coordinator. Each method returns `None` after any failure.
pub(super) struct GroupClient {
    pub(super) client: Client,
    pub(super) ledger: Rc<RefCell<Ledger>>,
    pub(super) group: String,
    pub(super) member_id: String,
}

impl GroupClient {
    pub(super) fn heartbeat(&self, epoch: i32) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(&self.group)))
            .with_member_id(text(&self.member_id))
            .with_member_epoch(epoch)
    }

    pub(super) async fn leave(&mut self) -> Option<()> {
        let leaving = self.heartbeat(LEAVING);
        self.ask(1, &leaving).await.map(drop)
    }

    /// Sends a request to the coordinator, which may have to ask the other region first.
    pub(super) async fn ask<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        let place = self.client.coordinator(OFFSETS_TOPIC).await?;
        self.client.send(place, version, request);
        let limit = 2 * WRITE_TIMEOUT;
        self.client.receive::<R>(place, version, limit).await
    }

    pub(super) fn expect_success(&self, request: &str, code: i16) -> Option<()> {
        let error = error(code);
        if !error.is_none() {
            self.client.note(format!("{request}: {}", error.name()));
        }
        error.is_none().then_some(())
    }

    pub(super) async fn commit(&mut self, epoch: i32, offsets: &[GroupOffset]) -> Option<()> {
        let by_topic = offsets.chunk_by(|left, right| left.topic == right.topic);
        let topics = by_topic.map(|offsets| {
            let partitions = offsets.iter().map(|offset| {
                OffsetCommitRequestPartition::default()
                    .with_partition_index(offset.partition)
                    .with_committed_offset(offset.commit.offset)
                    .with_committed_metadata(Some(text(&offset.commit.metadata)))
            });
            OffsetCommitRequestTopic::default()
                .with_name(topic_name(&offsets[0].topic))
                .with_partitions(partitions.collect())
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(&self.group)))
            .with_generation_id_or_member_epoch(epoch)
            .with_member_id(text(&self.member_id))
            .with_topics(topics.collect());
        let response = self.ask(COMMIT_VERSION, &request).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| self.expect_success("commit", partition.error_code))?;
        let mut described = String::new();
        for GroupOffset {
            topic,
            partition,
            commit,
        } in offsets
        {
            described += &format!(" {topic}-{partition}={}", commit.offset);
            let partition = self.partition(topic, *partition);
            self.ledger
                .borrow_mut()
                .commits
                .note(partition, commit.offset);
        }
        self.client.note(format!("commits{described}"));
        Some(())
    }

    /// The group's offsets in those of these partitions that have one.
    pub(super) async fn committed(
        &mut self,
        topic: &str,
        partitions: Vec<i32>,
    ) -> Option<Vec<GroupOffset>> {
        let mut request = offsets::fetch(&self.group, partitions);
        request.topics.as_mut()?[0].name = topic_name(topic);
        let response = self.ask(offsets::FETCH_VERSION, &request).await?;
        offsets::fetched(&response)?;
        let partitions = response
            .topics
            .into_iter()
            .flat_map(|topic| topic.partitions);
        let partitions = partitions.filter(|partition| partition.committed_offset >= 0);
        let offsets = partitions.map(|partition| GroupOffset {
            topic: topic.to_owned(),
            partition: partition.partition_index,
            commit: Commit {
                offset: partition.committed_offset,
                metadata: partition.metadata.unwrap_or_default().to_string(),
            },
        });
        Some(offsets.collect())
    }

    /// Finds out where the member continues in a partition that it has got. `position_of` gets the group's offset,
    /// and returns the member's position.
    pub(super) async fn take_over(
        &mut self,
        topic: &str,
        index: i32,
        position_of: impl FnOnce(Option<GroupOffset>) -> i64,
    ) -> Option<i64> {
        let position = position_of(self.committed(topic, vec![index]).await?.pop());
        self.client
            .note(format!("continues {topic}-{index} at {position}"));
        let partition = self.partition(topic, index);
        self.ledger
            .borrow()
            .commits
            .check_start(&partition, position);
        Some(position)
    }

    fn partition(&self, topic: &str, partition: i32) -> GroupPartition {
        GroupPartition {
            group: self.group.clone(),
            topic: topic.to_owned(),
            partition,
        }
    }
}

pub(super) fn partitions_of(assignment: &Assignment) -> BTreeSet<Group> {
    let topics = assignment.topic_partitions.iter();
    let partitions = topics.flat_map(|topic| {
        topic.partitions.iter().map(|index| Group {
            topic_id: TopicId::from_bytes(*topic.topic_id.as_bytes()),
            partition: PartitionIndex(*index),
        })
    });
    partitions.collect()
}

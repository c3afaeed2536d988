//! OffsetCommit: stores the offsets up to which a group has read.

use std::sync::Arc;

use klamm_coordinator::reply::TopicResult;
use klamm_coordinator::request::{CommitPartition, CommitTopic, OffsetCommit};
use klamm_coordinator::{GroupError, Reply, Request};
use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::{MetadataImage, TopicImage};
use klamm_model::PartitionIndex;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use klamm_protocol::messages::offset_commit_response::{
    OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use klamm_protocol::messages::{TopicName, text_of, topic_id_of, uuid_of};

use super::{groups, own_tools};
use crate::handler::call::Call;

/// The first version in which topics are named by id only.
const TOPIC_IDS_FROM: i16 = 10;
/// The first version whose clients know GROUP_ID_NOT_FOUND.
const GROUP_ID_NOT_FOUND_FROM: i16 = 9;
/// The versions in which the client may set how long the offsets are kept.
const RETENTION_TIME: std::ops::RangeInclusive<i16> = 2..=4;
/// Stands for the broker's setting.
const DEFAULT_RETENTION: i64 = -1;

pub(crate) fn handle(call: Call, request: OffsetCommitRequest) {
    let version = call.version();
    let response = OffsetCommitResponse::default();
    let by_id = version >= TOPIC_IDS_FROM;
    let mut wanted = PermittedCommit::of(&call, &request.group_id, request.topics, by_id);
    if wanted.topics.is_empty() {
        return call.reply(response.with_topics(wanted.refused));
    }
    let retention = request.retention_time_ms;
    let commit = OffsetCommit {
        group_id: request.group_id.to_string(),
        generation: request.generation_id_or_member_epoch,
        member_id: request.member_id.to_string(),
        instance_id: groups::owned(request.group_instance_id.as_ref()),
        retention_time_ms: (RETENTION_TIME.contains(&version) && retention != DEFAULT_RETENTION)
            .then_some(retention),
        only_missing: false,
        knows_member_epochs: version >= GROUP_ID_NOT_FOUND_FROM,
        topics: std::mem::take(&mut wanted.topics),
    };
    let request = own_tools::reset(&call, &commit).unwrap_or(Request::OffsetCommit(commit));
    groups::ask(call, request, move |call, reply| {
        call.reply(response.with_topics(match reply {
            Reply::OffsetCommit(result) => wanted.answered(&result),
            Reply::Share(result) => {
                wanted.respond(|_, _| groups::code(result.as_ref().err().copied()))
            }
            _ => unreachable!("a commit is answered as one"),
        }));
    });
}

/// The offsets that a client may commit, and the response for all others.
pub(super) struct PermittedCommit {
    pub(super) topics: Vec<CommitTopic>,
    asked: Vec<RequestedTopic>,
    pub(super) refused: Vec<OffsetCommitResponseTopic>,
    /// Whether request and response name topics by id.
    by_id: bool,
}

impl PermittedCommit {
    pub(super) fn of(
        call: &Call,
        group_id: &str,
        asked: Vec<OffsetCommitRequestTopic>,
        by_id: bool,
    ) -> Self {
        let mut wanted = Self {
            topics: Vec::new(),
            asked: Vec::new(),
            refused: Vec::new(),
            by_id,
        };
        let group = Resource::group(group_id);
        if let Err(error) = call.rights.check(Operation::Read, group) {
            wanted.refused = asked.iter().map(|topic| refuse(topic, error)).collect();
            return wanted;
        }
        let image = call.broker.shard.image();
        for topic in asked {
            wanted.add(find(&image, call, &topic, by_id), topic);
        }
        wanted
    }

    fn add(&mut self, found: Result<&TopicImage, ErrorCode>, mut topic: OffsetCommitRequestTopic) {
        let found = match found {
            Ok(found) => found,
            Err(error) => return self.refused.push(refuse(&topic, error)),
        };
        let exists = |partition: &mut OffsetCommitRequestPartition| {
            let index = PartitionIndex(partition.partition_index);
            found.partition(index).is_some()
        };
        let known: Vec<_> = topic.partitions.extract_if(.., exists).collect();
        if known.is_empty() {
            let unknown = refuse(&topic, ErrorCode::UnknownTopicOrPartition);
            return self.refused.push(unknown);
        }
        let partitions = known.into_iter().map(|partition| CommitPartition {
            partition: partition.partition_index,
            offset: partition.committed_offset,
            leader_epoch: partition.committed_leader_epoch,
            metadata: groups::owned(partition.committed_metadata.as_ref()),
        });
        let commit = CommitTopic {
            name: found.name.as_str().to_owned(),
            topic_id: found.id,
            partitions: partitions.collect(),
        };
        self.asked
            .push(RequestedTopic::of(&commit, &topic.partitions));
        self.topics.push(commit);
    }

    /// The response for all topics, with the coordinator's result.
    pub(super) fn answered(
        self,
        result: &Result<Vec<TopicResult>, GroupError>,
    ) -> Vec<OffsetCommitResponseTopic> {
        self.respond(|topic, partition| match result {
            Ok(topics) => groups::code(topics[topic].partitions[partition].1),
            Err(error) => error.code(),
        })
    }

    /// The response if the coordinator was not asked because of an error.
    pub(super) fn refused_by(self, error: ErrorCode) -> Vec<OffsetCommitResponseTopic> {
        self.respond(|_, _| error.code())
    }

    /// The response with a code for each partition, by the numbers of its topic and its own.
    fn respond(self, code: impl Fn(usize, usize) -> i16) -> Vec<OffsetCommitResponseTopic> {
        let topics = self.asked.into_iter().enumerate().map(|(at, asked)| {
            let partitions = asked.partitions.into_iter().enumerate();
            let partitions =
                partitions.map(|(part, index)| partition_response(index, code(at, part)));
            let unknown = asked.unknown.into_iter();
            let unknown = unknown
                .map(|index| partition_response(index, ErrorCode::UnknownTopicOrPartition.code()));
            let topic = OffsetCommitResponseTopic::default()
                .with_partitions(partitions.chain(unknown).collect());
            match self.by_id {
                true => topic.with_topic_id(uuid_of(asked.topic_id)),
                false => topic.with_name(TopicName(text_of(&asked.name))),
            }
        });
        topics.chain(self.refused).collect()
    }
}

/// The names and ids of one topic's partitions, for the response.
struct RequestedTopic {
    name: String,
    topic_id: klamm_model::TopicId,
    partitions: Vec<i32>,
    /// Partitions that the topic does not have.
    unknown: Vec<i32>,
}

impl RequestedTopic {
    fn of(topic: &CommitTopic, unknown: &[OffsetCommitRequestPartition]) -> Self {
        Self {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: topic
                .partitions
                .iter()
                .map(|partition| partition.partition)
                .collect(),
            unknown: unknown
                .iter()
                .map(|partition| partition.partition_index)
                .collect(),
        }
    }
}

/// Finds a topic whose offsets the client may commit. As in Kafka, an unauthorized client can learn whether a topic
/// id exists, but not whether a topic name exists.
fn find<'a>(
    image: &'a MetadataImage,
    call: &Call,
    topic: &OffsetCommitRequestTopic,
    by_id: bool,
) -> Result<&'a TopicImage, ErrorCode> {
    let may_read = |name: &str| call.rights.check(Operation::Read, Resource::topic(name));
    if by_id {
        let found = image.topic_by_id(topic_id_of(topic.topic_id));
        let found = found.ok_or(ErrorCode::UnknownTopicId)?;
        may_read(found.name.as_str())?;
        return Ok(found);
    }
    may_read(&topic.name)?;
    let found = image.topic(&topic.name).map(Arc::as_ref);
    found.ok_or(ErrorCode::UnknownTopicOrPartition)
}

pub(super) fn refuse(
    topic: &OffsetCommitRequestTopic,
    error: ErrorCode,
) -> OffsetCommitResponseTopic {
    let partitions = topic.partitions.iter();
    let partitions =
        partitions.map(|partition| partition_response(partition.partition_index, error.code()));
    OffsetCommitResponseTopic::default()
        .with_name(topic.name.clone())
        .with_topic_id(topic.topic_id)
        .with_partitions(partitions.collect())
}

fn partition_response(index: i32, code: i16) -> OffsetCommitResponsePartition {
    OffsetCommitResponsePartition::default()
        .with_partition_index(index)
        .with_error_code(code)
}

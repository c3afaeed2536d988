//! Requests for the committed offsets of a group in the data topic.

use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    GroupId, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
};
use klamm_protocol::ErrorCode;

use super::super::rules::DATA;
use super::{error, text, topic_name};

pub(in super::super) const COMMIT_VERSION: i16 = 8;
pub(in super::super) const FETCH_VERSION: i16 = 7;

/// A commit of offsets, by partition, from outside the group.
pub(in super::super) fn commit(
    group: &str,
    offsets: impl Iterator<Item = (i32, i64)>,
) -> OffsetCommitRequest {
    let partitions = offsets.map(|(index, offset)| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(index)
            .with_committed_offset(offset)
    });
    let topic = OffsetCommitRequestTopic::default()
        .with_name(topic_name(DATA))
        .with_partitions(partitions.collect());
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(vec![topic])
}

/// The error of a commit, which is the same for all of its partitions.
pub(in super::super) fn committed(response: &OffsetCommitResponse) -> ErrorCode {
    error(response.topics[0].partitions[0].error_code)
}

/// A request for offsets that no transaction can change any more.
pub(in super::super) fn fetch(group: &str, partitions: Vec<i32>) -> OffsetFetchRequest {
    let topic = OffsetFetchRequestTopic::default()
        .with_name(topic_name(DATA))
        .with_partition_indexes(partitions);
    OffsetFetchRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(Some(vec![topic]))
        .with_require_stable(true)
}

/// The offsets in the order of the request, with 0 where there is none. `None` after any error.
pub(in super::super) fn fetched(response: &OffsetFetchResponse) -> Option<Vec<i64>> {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let offsets = partitions
        .map(|partition| (partition.error_code == 0).then_some(partition.committed_offset.max(0)));
    offsets
        .collect::<Option<_>>()
        .filter(|_| response.error_code == 0)
}

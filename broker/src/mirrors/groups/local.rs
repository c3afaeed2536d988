//! Reads and commits the offsets of the groups that this broker coordinates.

use klamm_coordinator::request::{CommitPartition, CommitTopic, OffsetCommit, OffsetFetch};
use klamm_coordinator::{GroupCoordinator, GroupError, Reply, Request};
use klamm_mirror::handover::{GroupSide, Offsets};
use klamm_mirror::report::GroupOffsets;
use tokio::sync::oneshot;

use crate::coordinator::topic_ids;
use crate::mirrors::Context;

pub(super) fn side_of(context: &Context, groups: &GroupCoordinator, id: &str) -> GroupSide {
    let fetch = OffsetFetch {
        group_id: id.to_owned(),
        member: None,
        topics: None,
        require_stable: false,
    };
    let topics = groups
        .fetch_offsets(&fetch, topic_ids(&context.shard))
        .into_iter()
        .map(|topic| {
            let offsets = topic.partitions.into_iter().filter_map(|(index, found)| {
                found.ok()?.map(|one| (index, (one.offset, one.metadata)))
            });
            (topic.name, offsets.collect())
        });
    GroupSide {
        has_members: groups.has_members(id),
        offsets: topics.collect(),
        ..GroupSide::default()
    }
}

pub(super) async fn commit(
    context: &Context,
    id: &str,
    offsets: &Offsets,
) -> Result<(), GroupError> {
    if offsets.is_empty() {
        return Ok(());
    }
    let id_of = topic_ids(&context.shard);
    let topics = offsets.iter().map(|(name, offsets)| {
        // The source's epochs mean nothing here.
        let partitions = offsets
            .iter()
            .map(|(partition, (offset, metadata))| CommitPartition {
                partition: *partition,
                offset: *offset,
                leader_epoch: -1,
                metadata: Some(metadata.clone()),
            });
        CommitTopic {
            name: name.clone(),
            topic_id: id_of(name),
            partitions: partitions.collect(),
        }
    });
    let (sender, reply) = oneshot::channel();
    let request = Request::OffsetCommit(OffsetCommit::anonymous(id, topics.collect()));
    context
        .coordinators
        .request(request, move |reply| drop(sender.send(reply)));
    let Ok(Reply::OffsetCommit(topics)) = reply.await else {
        return Err(GroupError::UnknownServerError);
    };
    topics?
        .iter()
        .flat_map(|topic| &topic.partitions)
        .find_map(|(_, error)| *error)
        .map_or(Ok(()), Err)
}

/// The offsets in these topics, of all groups that this broker coordinates.
pub(in crate::mirrors) fn offsets_in(
    context: &Context,
    topics: &[String],
) -> Result<Vec<GroupOffsets>, GroupError> {
    let all = context.coordinators.read_all(|groups| {
        let each = groups
            .list_groups(&[], &[])
            .into_iter()
            .filter_map(|listed| {
                let GroupSide {
                    has_members,
                    mut offsets,
                    ..
                } = side_of(context, groups, &listed.group_id);
                offsets.retain(|topic, _| topics.contains(topic));
                (!offsets.is_empty()).then_some(GroupOffsets {
                    group: listed.group_id,
                    has_members,
                    offsets,
                })
            });
        each.collect::<Vec<_>>()
    });
    Ok(all?.into_iter().flatten().collect())
}

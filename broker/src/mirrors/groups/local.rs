//! Reads and commits the offsets of the groups that this broker coordinates.

use klamm_coordinator::request::{CommitPartition, CommitTopic, OffsetCommit, OffsetFetch};
use klamm_coordinator::{GroupCoordinator, GroupError, Reply, Request};
use klamm_mirror::handover::{GroupSide, OffsetKind, Offsets};
use klamm_mirror::report::GroupOffsets;
use tokio::sync::oneshot;

use crate::coordinator::topic_ids;
use crate::mirrors::Context;

pub(super) fn side_of(context: &Context, groups: &GroupCoordinator, id: &str) -> GroupSide {
    if let Some(deliveries) = groups.deliveries(id) {
        let image = context.shard.image();
        let mut offsets = Offsets::new();
        for ((topic, index), state) in deliveries {
            if let Some((topic, start)) = image.topic_by_id(*topic).zip(state.start) {
                offsets
                    .entry(topic.name.to_string())
                    .or_default()
                    .insert(*index, (start.get(), String::new()));
            }
        }
        return GroupSide {
            has_members: groups.has_members(id),
            kind: OffsetKind::ShareStart,
            offsets,
            ..GroupSide::default()
        };
    }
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
    kind: OffsetKind,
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
    let commit = OffsetCommit::anonymous(id, topics.collect());
    let request = match kind {
        OffsetKind::Committed => Request::OffsetCommit(commit),
        OffsetKind::ShareStart => commit.for_share_group(),
    };
    context
        .coordinators
        .request(request, move |reply| drop(sender.send(reply)));
    let topics = match reply.await {
        Ok(Reply::OffsetCommit(topics)) => topics,
        Ok(Reply::Share(changed)) => return changed.map(drop),
        _ => return Err(GroupError::UnknownServerError),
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
                    kind,
                    mut offsets,
                    ..
                } = side_of(context, groups, &listed.group_id);
                offsets.retain(|topic, _| topics.contains(topic));
                (!offsets.is_empty()).then_some(GroupOffsets {
                    group: listed.group_id,
                    has_members,
                    kind,
                    offsets,
                })
            });
        each.collect::<Vec<_>>()
    });
    Ok(all?.into_iter().flatten().collect())
}

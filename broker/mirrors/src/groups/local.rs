//! Reads and commits the offsets of the groups that this broker coordinates.

use std::collections::BTreeMap;

use klamm_control_plane::coordinator::topic_ids;
use klamm_coordinator::request::{
    CommitPartition, CommitTopic, OffsetCommit, OffsetDelete, OffsetFetch, ShareAction,
};
use klamm_coordinator::{GroupCoordinator, GroupError, Reply, Request};
use klamm_mirror::handover::{GroupSide, OffsetKind, Offsets, PartitionSet};
use klamm_mirror::report::GroupOffsets;
use tokio::sync::oneshot;

use crate::Context;

/// The state of a group here. Fails if this broker is not its coordinator.
pub(super) fn read(context: &Context, id: &str) -> Result<GroupSide, GroupError> {
    context
        .coordinators
        .read(id, |groups| side_of(context, groups, id))
}

fn side_of(context: &Context, groups: &GroupCoordinator, id: &str) -> GroupSide {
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
                found
                    .ok()?
                    .map(|committed| (index, (committed.offset, committed.metadata)))
            });
            (topic.name, offsets.collect())
        });
    GroupSide {
        has_members: groups.has_members(id),
        offsets: topics.collect(),
        ..GroupSide::default()
    }
}

/// Commits copied offsets. An offset whose metadata is too long for this cluster is committed without it, so that a
/// failover can still use it, but the error is returned.
pub(super) async fn commit(
    context: &Context,
    id: &str,
    group: &GroupSide,
    offsets: &Offsets,
) -> Result<(), GroupError> {
    let committed = try_commit(context, id, group, offsets).await;
    if committed == Err(GroupError::OffsetMetadataTooLarge) {
        let stored = context
            .coordinators
            .read(id, |groups| side_of(context, groups, id))?
            .offsets;
        let mut refused = offsets.clone();
        for (topic, partitions) in &mut refused {
            partitions.retain(|index, wanted| {
                stored.get(topic).and_then(|stored| stored.get(index)) != Some(wanted)
            });
            partitions
                .values_mut()
                .for_each(|(_, metadata)| metadata.clear());
        }
        try_commit(context, id, group, &refused).await?;
    }
    committed
}

async fn try_commit(
    context: &Context,
    id: &str,
    group: &GroupSide,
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

    let commit = OffsetCommit {
        only_missing: group.has_members,
        ..OffsetCommit::anonymous(id, topics.collect())
    };
    let request = match group.kind {
        OffsetKind::Committed => Request::OffsetCommit(commit),
        OffsetKind::ShareStart => commit.for_share_group(),
    };
    send_to_coordinator(context, request).await
}

/// Deletes some offsets of a group without members, or the group if it has no others.
pub(super) async fn delete(
    context: &Context,
    id: &str,
    group: &GroupSide,
    partitions: &PartitionSet,
) -> Result<(), GroupError> {
    if partitions.is_empty() {
        return Ok(());
    }
    if partitions.len() == group.offsets.values().map(BTreeMap::len).sum::<usize>() {
        return delete_group(context, id).await;
    }
    let group_id = id.to_owned();
    let request = match group.kind {
        OffsetKind::Committed => {
            let topics = partitions
                .iter()
                .map(|(topic, index)| (topic.clone(), vec![*index]))
                .collect();
            Request::OffsetDelete(OffsetDelete { group_id, topics })
        }
        OffsetKind::ShareStart => {
            let id_of = topic_ids(&context.shard);
            let action = ShareAction::DeleteTopics(
                partitions.iter().map(|(topic, _)| id_of(topic)).collect(),
            );
            Request::Share { group_id, action }
        }
    };
    send_to_coordinator(context, request).await
}

pub(super) async fn delete_group(context: &Context, id: &str) -> Result<(), GroupError> {
    match send_to_coordinator(
        context,
        Request::DeleteGroup {
            group_id: id.to_owned(),
        },
    )
    .await
    {
        Err(GroupError::GroupIdNotFound) => Ok(()),
        deleted => deleted,
    }
}

async fn send_to_coordinator(context: &Context, request: Request) -> Result<(), GroupError> {
    let (sender, reply) = oneshot::channel();
    context
        .coordinators
        .request(request, move |reply| drop(sender.send(reply)));
    let topics = match reply.await {
        Ok(Reply::OffsetCommit(topics) | Reply::OffsetDelete(topics)) => topics,
        Ok(Reply::DeleteGroup(deleted)) => return deleted,
        Ok(Reply::Share(changed)) => return changed.map(drop),
        _ => return Err(GroupError::UnknownServerError),
    };
    topics?
        .iter()
        .flat_map(|topic| &topic.partitions)
        .find_map(|(_, error)| *error)
        .map_or(Ok(()), Err)
}

/// The offsets in these topics, of all groups that this broker coordinates. A group whose members have not committed yet
/// is listed without offsets, because they have positions, too.
pub(crate) fn offsets_in(
    context: &Context,
    topics: &[String],
) -> Result<Vec<GroupOffsets>, GroupError> {
    let by_partition = context.coordinators.read_all(|groups| {
        let readers = groups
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
                let is_subscribed = |topic: &String| groups.has_subscriber(&listed.group_id, topic);
                let is_reader = !offsets.is_empty() || topics.iter().any(is_subscribed);
                is_reader.then_some(GroupOffsets {
                    group: listed.group_id,
                    has_members,
                    kind,
                    offsets,
                })
            });
        readers.collect::<Vec<_>>()
    });
    Ok(by_partition?.into_iter().flatten().collect())
}

//! Keeps groups from continuing at their old offsets in a topic that a `resync` cuts or deletes. Those offsets may point
//! to other records afterwards.

use klamm_metadata::MirrorPhase;
use klamm_mirror::handover::PartitionSet;
use klamm_mirror::report::OffsetsDeletion;

use super::{HandoverError, local};
use crate::Mirror;

/// Whether a group without members has offsets in a topic that is being resynced. A member would take them along.
pub(super) fn awaits_resync(mirror: &Mirror, group: &str) -> bool {
    let image = mirror.shard().image();
    let mut links = image.links();
    if !links.any(|(_, link)| link.phase.is_resyncing()) {
        return false;
    }
    let is_resynced = |topic: &String| {
        let link = image.link_of(topic);
        link.is_some_and(|link| link.mirror == mirror.name && link.phase.is_resyncing())
    };
    let here = local::read(&mirror.context, group);
    here.is_ok_and(|here| !here.has_members && here.offsets.keys().any(is_resynced))
}

/// Deletes the offsets in a topic that is being cut, of all groups that this broker coordinates.
pub(crate) async fn delete_offsets(
    mirror: &Mirror,
    topic: &str,
) -> Result<OffsetsDeletion, HandoverError> {
    let context = &mirror.context;
    let partitions = context.coordinators.active_partitions();
    let readers = local::offsets_in(context, &[topic.to_owned()])?;
    let mut deletion = OffsetsDeletion {
        partitions: partitions.iter().map(|id| id.partition.0).collect(),
        active_groups: Vec::new(),
    };
    for reader in readers {
        // A late request must not delete the offsets that have been copied from the source since.
        let link = mirror.shard().image().link_of(topic).cloned();
        if link.is_none_or(|link| link.phase != MirrorPhase::Cutting) {
            return Err(HandoverError::OtherPhase(MirrorPhase::Cutting));
        }
        let group = local::read(context, &reader.group)?;
        if group.has_members {
            deletion.active_groups.push(reader.group);
            continue;
        }
        let indexes = group.offsets.get(topic).into_iter().flatten();
        let deleted = PartitionSet::from_iter(indexes.map(|(index, _)| (topic.to_owned(), *index)));
        local::delete(context, &reader.group, &group, &deleted).await?;
    }
    Ok(deletion)
}

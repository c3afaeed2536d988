//! Keeps groups from continuing at their old offsets in a topic that a `resync` cuts or deletes. Those offsets may point
//! to other records afterwards.

use std::rc::Rc;

use futures_util::{StreamExt, TryStreamExt, stream};
use klamm_metadata::{GroupHome, MirrorPhase};
use klamm_mirror::handover::{OffsetKind, PartitionSet};
use klamm_mirror::report::ExaminedGroups;

use super::{CONCURRENT_GROUPS_MAX, HandoverError, SOURCE_TIMEOUT, local};
use crate::source::RequestError;
use crate::{Mirror, reports, with_timeout};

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

/// Makes the source the home of the idle groups that read a topic on both sides, and that this broker coordinates.
///
/// Their progress here belongs to the time that the resync undoes, such as a drill. As the groups' own, it would never be
/// replaced, and they would skip records after the next failover.
pub(crate) async fn return_groups(
    mirror: &Rc<Mirror>,
    topic: &str,
) -> Result<ExaminedGroups, HandoverError> {
    let mut examined = examined_partitions(mirror);
    let readers = local::offsets_in(&mirror.context, &[topic.to_owned()])?;
    let selected = readers
        .into_iter()
        .filter(|reader| mirror.compiled().selector.has_group(&reader.group));
    let (active, idle): (Vec<_>, Vec<_>) = selected.partition(|reader| reader.has_members);
    examined.active_groups = active.into_iter().map(|reader| reader.group).collect();
    stream::iter(&idle)
        .map(|reader| return_group(mirror, &reader.group, topic))
        .buffer_unordered(CONCURRENT_GROUPS_MAX)
        .try_collect::<()>()
        .await?;
    Ok(examined)
}

async fn return_group(mirror: &Rc<Mirror>, id: &str, topic: &str) -> Result<(), HandoverError> {
    let source = mirror.source().map_err(RequestError::from)?;
    let at_source = with_timeout(SOURCE_TIMEOUT, source.group(id, None)).await?;
    if !at_source.topics().contains(topic) {
        return Ok(());
    }

    let _decision_lock = mirror.groups.decision_lock.lock().await;
    check_phase(mirror, topic, MirrorPhase::Saving)?;
    let image = mirror.shard().image();
    let mut here = local::read(&mirror.context, id)?;
    // In a topic that this cluster has taken over, the source's offsets would replace real progress.
    let is_promoted = |topic: &String| {
        let link = image.link_of(topic);
        link.is_some_and(|link| link.phase.takes_writes())
    };
    if here.has_members || here.offsets.keys().any(is_promoted) {
        return Ok(());
    }
    if image.home_of(&mirror.name, id) != Some(GroupHome::Source) {
        reports::record_home(mirror, id, Some(GroupHome::Source)).await?;
    }
    if here.kind == OffsetKind::ShareStart {
        // A share group also keeps the acknowledgements beyond its start. If both sides have the same start, nothing is
        // copied that would replace them. Setting the start again forgets them.
        here.offsets.retain(|name, _| name == topic);
        local::commit(&mirror.context, id, &here, &here.offsets).await?;
    }
    tracing::debug!(group = id, topic, "a resync returns a group to the source");
    Ok(())
}

/// Deletes the offsets in a topic that is being cut, of all groups that this broker coordinates.
pub(crate) async fn delete_offsets(
    mirror: &Mirror,
    topic: &str,
) -> Result<ExaminedGroups, HandoverError> {
    let context = &mirror.context;
    let mut examined = examined_partitions(mirror);
    for reader in local::offsets_in(context, &[topic.to_owned()])? {
        // A late request must not delete the offsets that have been copied from the source since.
        check_phase(mirror, topic, MirrorPhase::Cutting)?;
        let group = local::read(context, &reader.group)?;
        if group.has_members {
            examined.active_groups.push(reader.group);
            continue;
        }
        let indexes = group.offsets.get(topic).into_iter().flatten();
        let deleted = PartitionSet::from_iter(indexes.map(|(index, _)| (topic.to_owned(), *index)));
        local::delete(context, &reader.group, &group, &deleted).await?;
    }
    Ok(examined)
}

/// An answer for the groups that this broker coordinates now, before any of them is examined.
fn examined_partitions(mirror: &Mirror) -> ExaminedGroups {
    let partitions = mirror.context.coordinators.active_partitions();
    ExaminedGroups {
        partitions: partitions.iter().map(|id| id.partition.0).collect(),
        active_groups: Vec::new(),
    }
}

fn check_phase(mirror: &Mirror, topic: &str, phase: MirrorPhase) -> Result<(), HandoverError> {
    match mirror.shard().image().link_of(topic) {
        Some(link) if link.phase == phase => Ok(()),
        _ => Err(HandoverError::OtherPhase(phase)),
    }
}

//! The worker that archives a partition: step by step, until nothing is left to do.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_model::{Instant, Offset};
use klamm_partition::PartitionDriver;
use klamm_settings::SCHEMAS_TOPIC;
use klamm_tiering::DeletionReason;

use crate::objects::agreement::{agree, agree_on_start, wait_until_settled};
use crate::objects::copying::{self, CopyError};
use crate::objects::cutting::GivenUp;
use crate::objects::next::{Situation, Step};
use crate::objects::reconciling::{
    discard_foreign_objects, has_foreign_objects_to_discard, matching_objects,
};
use crate::objects::step_error::StepError;
use crate::objects::{compaction, pressure, removing};
use crate::state::completeness::Moment;
use crate::state::local_state::PublishedManifest;
pub use crate::state::task_runner::INTERVAL;
use crate::state::task_runner::start_task;
use crate::state::task_status::TaskStatus;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::opening::{self, confirm_location};
use crate::table;

/// Pause between two manifests of a partition. The manifest may lag behind by this much; readers
/// make up for it with a listing.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(10);

/// Starts the due archive tasks of all partitions that are led here.
pub fn start_due_tasks(archiver: &Rc<Archiver>) {
    if let Some(archive) = archiver.opened() {
        opening::check_when_due(archiver, &archive);
    }
    let now = archiver.shard.clock.now();
    let requests = &archiver.shard.counters().archive_requests;
    archiver.request_samples.note(now, requests);
    let partitions = archiver.shard.partitions();
    if partitions
        .iter()
        .any(|partition| partition.config().remote.is_enabled)
    {
        pressure::review(archiver);
    }
    for partition in partitions {
        if !has_archive(&partition) {
            continue;
        }
        archiver.open_when_needed();
        // Every task changes the archive or a catalogue.
        if archiver.shard.config().archive.is_drill() {
            return;
        }
        if !partition.driver().is_leader() {
            table::maintenance::release_state(archiver, &partition);
            continue;
        }
        let partition = archiver.partition(&partition);
        // Records also wait while the archive cannot be opened.
        note_waiting(&partition, now);
        let Some(archive) = archiver.opened() else {
            continue;
        };
        table::start_when_due(archiver, &archive, &partition);
        table::maintenance::start_when_due(archiver, &archive, &partition);
        compaction::start_when_due(archiver, &archive, &partition);
        note_end(archiver, &partition);
        if !is_idle(archiver, &partition) {
            start_task(archiver, &archive, &partition, log_task, archive_log);
        }
    }
}

fn log_task(partition: &ArchivedPartition) -> &TaskStatus {
    &partition.local().log
}

/// Whether the partition has an archive, or should get one.
fn has_archive(partition: &Partition) -> bool {
    partition.config().remote.is_enabled || partition.driver().archive().is_some()
}

/// Notes whether records are waiting to be archived, and since when. This includes those behind an open
/// transaction, which cannot be archived yet: the loss of all disks would cost them, too.
fn note_waiting(partition: &ArchivedPartition, now: Instant) {
    let driver = partition.driver();
    let end = driver.archive().map(|archive| archive.end());
    let is_waiting = driver.committed_offset() > end.unwrap_or(driver.log_start_offset());
    log_task(partition).note_waiting(now, is_waiting);
}

/// Notes the current log end offset of a partition that is led here, if it is archived.
pub fn note_end(archiver: &Archiver, partition: &Rc<Partition>) {
    let driver = partition.driver();
    let at = archiver.shard.checked_wall();
    if !driver.is_leader() || !has_archive(partition) {
        return;
    }
    let partition = archiver.partition(partition);
    let end = driver.log_end_offset();
    let archived = driver.archive().map_or(Offset::ZERO, |state| state.end());
    partition.local().moments.note(Moment { at, end }, archived);
}

fn is_idle(archiver: &Archiver, partition: &ArchivedPartition) -> bool {
    partition.driver().can_change_archive()
        && next(archiver, partition) == Step::Rest
        && !removing::has_removed_objects(partition)
        && !has_foreign_objects_to_discard(archiver, partition)
        && GivenUp::objects(archiver, partition).is_none()
        && !wants_publishing(archiver, partition)
        && !removing::is_due(archiver, partition)
}

fn next(archiver: &Archiver, partition: &ArchivedPartition) -> Step {
    let config = partition.config();
    let driver = partition.driver();
    let state = driver.archive();
    let log_start = driver.log_start_offset();
    let committed = driver.decided_offset();
    let end = state.map_or(log_start, |state| state.end());
    let waits_for = log_task(partition).waits_for(archiver.shard.clock.now());
    let interval = match partition.id().topic.as_str() {
        // A recovery must not restore records without their schemas.
        SCHEMAS_TOPIC => Duration::ZERO,
        _ => archiver.shard.config().archive.interval,
    };
    let situation = Situation {
        is_settled: driver.can_change_archive(),
        state,
        shortened_to: partition.local().shortened_to(),
        log_start,
        committed,
        closed: driver.log().joined_segments_end(end, committed),
        is_enabled: config.remote.is_enabled,
        copy_disabled: config.remote.copy_disabled,
        // The records of earlier leaders may have waited for any length of time.
        is_due: waits_for >= interval
            || end < driver.epoch_start()
            || Some(end) < partition.local().flush_until.get(),
    };
    situation.next()
}

async fn archive_log(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), StepError> {
    // While a table catches up, a change is almost always pending.
    while wait_until_settled(partition).await {
        // One permit per object, so that a partition with a long backlog does not hold up the others.
        let _permit = archiver.upload_permits.acquire().await;
        if !archive_next_object(archiver, archive, partition).await? {
            break;
        }
        log_task(partition).note_success(partition.id());
    }
    Ok(())
}

/// Writes an object if there is something to write, then does other work that is due. Returns
/// whether there may be more to do.
async fn archive_next_object(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, StepError> {
    if !discard_foreign_objects(archiver, archive, partition).await? {
        return Ok(false);
    }
    if let Some(given_up) = GivenUp::objects(archiver, partition) {
        if !publish(archiver, archive, partition).await? {
            return Ok(false);
        }
        given_up.delete_objects(archive, partition).await?;
    }
    let mut is_written = false;
    while !is_written {
        let continues = match next(archiver, partition) {
            Step::Rest => break,
            Step::Clear => removing::clear(archiver, archive, partition).await?,
            Step::Shorten(before) => agree_on_start(archiver, partition, before).await,
            Step::Plan(end) => {
                log_task(partition).note_planned(archiver.shard.clock.now());
                agree(archiver, partition, |driver, now, outcomes| {
                    driver.plan_archive(now, end, outcomes);
                })
                .await
            }
            Step::Write => {
                // A recovery looks for objects from the end of the manifest on, and would stop at a deletion's gap.
                is_written = follow_start(archiver, archive, partition).await?
                    && write_planned(archiver, archive, partition).await?;
                is_written
            }
        };
        if !continues {
            return Ok(false);
        }
    }
    if removing::is_due(archiver, partition) {
        removing::apply_retention(archiver, archive, partition).await?;
    }
    if follow_start(archiver, archive, partition).await? && wants_publishing(archiver, partition) {
        publish(archiver, archive, partition).await?;
    }
    Ok(is_written)
}

/// Publishes a new start of the archive at once, and only then lets the objects before it be deleted. The topic may be
/// deleted in the next moment, and `undelete` relies on the objects in the manifest.
///
/// Returns `false` if the manifest still has the old start. The objects then stay, until a leader's listing finds them.
async fn follow_start(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, StepError> {
    let removed = match removing::has_removed_objects(partition) {
        true => removing::unload_removed_objects(archiver, archive, partition).await?,
        false => Vec::new(),
    };
    let start = partition.driver().archive().map(|state| state.start());
    let published = partition.local().published.get();
    let is_outdated =
        !removed.is_empty() || published.is_some_and(|published| Some(published.start) < start);
    if is_outdated && !publish(archiver, archive, partition).await? {
        return Ok(false);
    }
    removing::delete_later(archiver, partition, removed, DeletionReason::BelowStart);
    Ok(true)
}

/// Writes the planned object, and has the group agree that it exists.
async fn write_planned(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, StepError> {
    let known = partition.driver().archive();
    let Some(state) = known.filter(|state| state.plan().is_some()) else {
        tracing::debug!(partition = %partition.id(), "a deletion has dropped the plan since it was chosen");
        return Ok(false);
    };
    // 1. Compare the archive with the group's state. If the disks are a backup, nothing may be written.
    let Some(objects) = matching_objects(archiver, archive, partition, state).await? else {
        return Ok(false);
    };
    // The plan's records may be deleted meanwhile, and the plan with them.
    let is_current = |driver: &PartitionDriver| {
        let known = driver.archive();
        known.is_some_and(|known| known.plan() == state.plan() && known.end() == state.end())
    };

    // 2. Write the object. The agreed plan fixes its key, so a replaced leader and its successor write the same one.
    confirm_location(archiver, archive).await?;
    let copied = copying::copy(archiver, archive, partition, &objects, state).await;
    if let (Err(CopyError::UnexpectedObject(_)), Some(plan)) = (&copied, state.plan()) {
        // The last leader may have written other content, if records were deleted before or since.
        // The next attempt uses another key.
        agree(archiver, partition, |driver, now, outcomes| {
            if is_current(driver) && plan.end <= driver.decided_offset() {
                driver.plan_archive(now, plan.end, outcomes);
            }
        })
        .await;
    }
    let copied = copied?;

    // 3. Check the location again. If the archive was unmounted meanwhile, the object is not in it.
    confirm_location(archiver, archive).await?;

    // 4. Have the group agree that the object exists. This comes last, because it lets replicas delete the records.
    let is_agreed = agree(archiver, partition, |driver, now, outcomes| {
        if is_current(driver) {
            driver.archive_planned(now, outcomes);
        }
    });
    if !is_agreed.await {
        return Ok(false);
    }
    log_task(partition).note_written();
    let counters = archiver.shard.counters();
    counters.archived_objects.add(1);
    counters.archived_bytes.add(copied.object.bytes);
    let object = &copied.object;
    tracing::debug!(partition = %partition.id(), from = %object.base(), to = %object.end(),
        bytes = object.bytes, "archived");
    objects.add(copied.object, &copied.epochs)?;
    Ok(true)
}

/// Whether the manifest differs from the agreed state, and the last one is old enough.
fn wants_publishing(archiver: &Archiver, partition: &ArchivedPartition) -> bool {
    let driver = partition.driver();
    let Some(state) = driver.archive() else {
        return false;
    };
    let Some(published) = partition.local().published.get() else {
        return true;
    };
    let is_same = published.epoch == driver.leader_epoch()
        && (published.start, published.end) == (state.start(), state.end());
    !is_same && archiver.shard.clock.now().since(published.at) >= PUBLISH_INTERVAL
}

/// Writes the manifest. Returns `false` if it is not this broker's to write, or the archive has just been changed.
async fn publish(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, StepError> {
    // After a handover, the epoch is that of the next leader. A manifest with that epoch would lock it out.
    if !partition.driver().is_leader() {
        return Ok(false);
    }
    let state = partition.driver().archive();
    let epoch = partition.driver().leader_epoch();
    let Some(state) = state else {
        return Ok(false);
    };
    let Some(objects) = matching_objects(archiver, archive, partition, state).await? else {
        return Ok(false);
    };
    let publishing = objects.clone();
    let result = archive
        .run(async move { publishing.publish(epoch).await })
        .await;
    partition.local().keep_only(&objects).await;
    result?;
    partition.local().published.set(Some(PublishedManifest {
        at: archiver.shard.clock.now(),
        epoch,
        start: state.start(),
        end: state.end(),
    }));
    Ok(true)
}

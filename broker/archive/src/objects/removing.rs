//! Deletes objects from the archive: those that retention does not keep, and those that nothing
//! refers to.
//!
//! The group first agrees on a later start of the archive. The objects are deleted some time after
//! that, so that readers which have just started still find them. A listing finds objects that a
//! stopped process left behind.

use std::rc::Rc;

use klamm_data_plane::shard::confirmation::confirm_metadata;
use klamm_data_plane::tasks;
use klamm_metadata::TopicConfig;
use klamm_model::{Limit, Timestamp};
use klamm_tiering::{
    ArchiveError, DeletionReason, ObjectKey, RetentionLimits, StoreError, delete_object,
    delete_objects, layout, list_keys,
};

use super::agreement::{agree, agree_on_start};
use super::reconciling::matching_objects;
use super::step_error::StepError;
use crate::state::table_progress::has_table;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::opening::confirm_location;

/// Reviews of a partition between two listings for leftover objects: one day, at the usual review
/// interval of five minutes.
const REVIEWS_PER_LISTING: Limit<u32> = Limit::new(288, 3);

/// Whether to check for expired objects now.
pub(crate) fn is_due(archiver: &Archiver, partition: &ArchivedPartition) -> bool {
    let archive = partition.driver().archive();
    let has_objects = archive.is_some_and(|archive| !archive.is_empty());
    let interval = archiver.shard.config().log.retention_check_interval;
    let reviewed = partition.local().reviewed.get();
    let is_time = reviewed.is_none_or(|last| archiver.shard.clock.now().since(last) >= interval);
    has_objects && is_time && partition.config().cleanup_policy.delete
}

/// Removes objects that exceed the retention time or size.
pub(crate) async fn apply_retention(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), StepError> {
    let Some(state) = partition.driver().archive() else {
        return Ok(());
    };
    let Some(objects) = matching_objects(archiver, archive, partition, state).await? else {
        return Ok(());
    };
    let beyond = partition.driver().log().size_bytes_from(state.end());
    let config = partition.config();
    let limits = limits(&config, archiver.shard.checked_wall(), beyond);
    let searched = objects.clone();
    let expired = archive
        .run(async move { searched.expired(limits).await })
        .await?;
    // Records stay in the archive until the table has them.
    let start = match has_table(partition) {
        true => expired.start.min(state.table_end()),
        false => expired.start,
    };
    if expired.objects > 0
        && start > state.start()
        && still_applies(archiver, partition, &config).await
    {
        tracing::info!(partition = %partition.id(), objects = expired.objects, bytes = expired.bytes,
            %start, "removing expired records from the archive");
        agree_on_start(archiver, partition, start).await;
    }
    let local = partition.local();
    if local
        .count_review()
        .is_multiple_of(REVIEWS_PER_LISTING.get())
    {
        let left = archive
            .run(async move { objects.left_behind().await })
            .await?;
        delete_later(archiver, partition, left, DeletionReason::BelowStart);
    }
    local.reviewed.set(Some(archiver.shard.clock.now()));
    Ok(())
}

/// Whether these are still the topic's settings in the whole cluster. Otherwise the next review decides again.
pub(crate) async fn still_applies(
    archiver: &Archiver,
    partition: &ArchivedPartition,
    config: &TopicConfig,
) -> bool {
    confirm_metadata(&archiver.shard).await && *partition.config() == *config
}

/// Whether this broker still has objects loaded that the group has removed from the archive.
pub(crate) fn has_removed_objects(partition: &ArchivedPartition) -> bool {
    let start = partition.driver().archive().map(|archive| archive.start());
    let known = partition.local().first_offset();
    known < start && known.is_some()
}

/// Unloads the removed objects, and returns their keys.
pub(crate) async fn unload_removed_objects(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<Vec<ObjectKey>, StepError> {
    let Some(state) = partition.driver().archive() else {
        return Ok(Vec::new());
    };
    let Some(objects) = matching_objects(archiver, archive, partition, state).await? else {
        return Ok(Vec::new());
    };
    let removed = archive.run(async move { objects.remove_below(state.start()).await });
    Ok(removed.await?.keys(partition.group()))
}

/// Deletes the archive of a partition, which is switched off. Returns `false` if it stays for now.
pub(crate) async fn clear(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, StepError> {
    let config = partition.config();
    let _guard = partition.local().revising.lock().await;
    confirm_location(archiver, archive).await?;
    if !still_applies(archiver, partition, &config).await {
        return Ok(false);
    }
    let store = archive.store.clone();
    let group = partition.group();
    let listed = archive.run(async move {
        // The head goes first: one that ends later than the group's state would mean that the disks are a
        // backup. Without a head, the objects are found with a listing.
        let head = layout::head_key(group);
        delete_object(&*store, &head, DeletionReason::SwitchedOff).await?;
        let mut keys = list_keys(&*store, &layout::manifest_prefix(group), |_| true).await?;
        keys.retain(|key| *key != head);
        keys.extend(list_keys(&*store, &layout::objects_prefix(group), |_| true).await?);
        Ok::<_, ArchiveError>(keys)
    });
    let listed = listed.await;
    partition.local().unload();
    let keys = listed?;
    let is_agreed = agree(archiver, partition, |driver, now, outcomes| {
        driver.clear_archive(now, outcomes);
    })
    .await;
    if is_agreed {
        partition.local().unload();
        delete_later(archiver, partition, keys, DeletionReason::SwitchedOff);
    }
    Ok(is_agreed)
}

pub(crate) fn limits(config: &TopicConfig, now: Timestamp, bytes_beyond: u64) -> RetentionLimits {
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    let oldest = |age: u64| Timestamp(now.millis().saturating_sub(signed(age)));
    RetentionLimits {
        oldest: config.retention_ms.map(oldest),
        bytes_max: config.retention_bytes,
        bytes_beyond,
    }
}

/// Deletes objects in this order.
pub(crate) async fn delete(
    archive: &OpenArchive,
    keys: Vec<ObjectKey>,
    reason: DeletionReason,
) -> Result<(), StoreError> {
    let store = archive.store.clone();
    let deleted = archive.run(async move { delete_objects(&*store, &keys, reason).await });
    deleted.await
}

/// Deletes objects once no reader can be using them.
pub(crate) fn delete_later(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    keys: Vec<ObjectKey>,
    reason: DeletionReason,
) {
    if keys.is_empty() {
        return;
    }
    let archiver = archiver.clone();
    let id = partition.id().clone();
    tasks::spawn(async move {
        tokio::time::sleep(archiver.shard.config().archive.delete_delay).await;
        let Some(archive) = archiver.opened() else {
            return;
        };
        let count = keys.len();
        match delete(&archive, keys, reason).await {
            Ok(()) => tracing::debug!(partition = %id, count, "deleted from the archive"),
            Err(error) => tracing::warn!(partition = %id, %error,
                "objects that the archive no longer needs cannot be deleted; this is tried again tomorrow"),
        }
    });
}

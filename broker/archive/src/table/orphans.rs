//! Takes files out of a table that its group does not know.
//!
//! Disks from a backup and the survivor of an unclean election have forgotten their last plans, and so has a log
//! that was cut. The same offsets become rows again, possibly from other records, so the earlier files move to `lost/`.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use klamm_model::Offset;
use klamm_model::archive::ArchiveState;
use klamm_partition::PartitionDriver;
use klamm_tiering::{DeletionReason, ObjectKey, ObjectStore, StoreError, delete_object, layout};

use super::counts;
use super::error::TableError;
use super::plans::{FILE_BYTES_MAX, plans_of};
use crate::objects::agreement::agree;
use crate::objects::reconciling::matching_objects;
use crate::state::table_progress::table_end_offset;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::opening::confirm_location;

/// Moves the files beyond the end of the table, while it has no plan. Returns `false` if the caller has to
/// begin again.
pub(super) async fn remove(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, TableError> {
    let table_end = table_end_offset(&partition.driver());
    // The counts save a listing of the whole table.
    match counts::may_reach_beyond(archive, partition, table_end).await? {
        true => remove_listed(archiver, archive, partition).await,
        false => Ok(true),
    }
}

/// Like [`remove`], once for each order that accepts losses, and even if the table has a plan. That plan may have waited
/// while another cluster had the archive, and wrote the same rows.
pub(super) async fn remove_as_ordered(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, TableError> {
    let removed_for = &partition.local().orphans_removed_for;
    let order = archiver.order_to_discard();
    if order.is_none() || removed_for.get() == order {
        return Ok(true);
    }
    let is_done = remove_listed(archiver, archive, partition).await?;
    if is_done {
        removed_for.set(order);
    }
    Ok(is_done)
}

/// Like [`remove`], but also if no records follow the cut, and if the counts do not show the files.
pub(super) async fn remove_after_cut(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, TableError> {
    let is_done = remove_listed(archiver, archive, partition).await?;
    partition.local().are_cut_rows_removed.set(is_done);
    Ok(is_done)
}

/// If there are files to move, the table's current plan is dropped.
async fn remove_listed(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, TableError> {
    let epoch = partition.driver().leader_epoch();
    let table_end = table_end_offset(&partition.driver());
    let mut plans = plans_of(archive, Some(partition)).await?;
    let mut plans = plans.remove(&partition.id().partition).unwrap_or_default();
    plans.retain(|plan, _| plan.end() > table_end);
    let Some(last_number) = plans.keys().map(|plan| plan.plan()).max() else {
        return Ok(true);
    };
    // Nothing changes while an operator may still prefer the archive to these disks.
    let state = partition.driver().archive();
    let state = state.unwrap_or(ArchiveState::beginning_at(table_end));
    let matching = matching_objects(archiver, archive, partition, state).await;
    if matching
        .map_err(|error| TableError::Ahead(error.to_string()))?
        .is_none()
    {
        return Ok(false);
    }
    // The agreement proves that no later leader has written these files, and keeps their names unused.
    let is_unchanged = |driver: &PartitionDriver| {
        driver.leader_epoch() == epoch && table_end_offset(driver) == table_end
    };
    // A cut can end the table within a plan. The earlier rows of that plan move, too, so they have to be made again.
    let first_moved = plans
        .keys()
        .map(|plan| plan.base())
        .fold(table_end, Offset::min);
    if first_moved.max(state.start()) < table_end {
        agree(archiver, partition, |driver, now, outcomes| {
            if is_unchanged(driver) {
                driver.rewind_table(now, first_moved, outcomes);
            }
        })
        .await;
        return Ok(false);
    }
    let skipping = agree(archiver, partition, |driver, now, outcomes| {
        if is_unchanged(driver) {
            driver.skip_table_plans(now, last_number, outcomes);
        }
    });
    if !skipping.await || !is_unchanged(&partition.driver()) {
        return Ok(false);
    }
    confirm_location(archiver, archive).await?;
    for file in plans.into_values().flat_map(|files| files.into_all()) {
        let store = archive.store.clone();
        let moved = file.clone();
        let place = archive.run(async move { move_to_lost(&*store, &moved).await });
        let place = place.await?;
        tracing::warn!(%file, moved_to = %place,
            "moved a file out of its table, because the disks are older: its offsets become rows again");
    }
    Ok(true)
}

/// Moves a file out of its table, and returns its new key.
///
/// # Errors
/// The store fails, or the new key would be too long.
pub fn move_to_lost<'a>(
    store: &'a dyn ObjectStore,
    file: &'a ObjectKey,
) -> BoxFuture<'a, Result<ObjectKey, TableError>> {
    Box::pin(async move {
        let place = layout::lost_key(file).map_err(|_| TableError::Immovable(file.clone()))?;
        let content = store.get_range(file, 0..FILE_BYTES_MAX).await?;
        match store.put_if_absent(&place, Arc::new(content)).await {
            Ok(_) | Err(StoreError::ConditionFailed(_)) => {}
            Err(error) => return Err(error.into()),
        }
        delete_object(store, file, DeletionReason::Moved).await?;
        Ok(place)
    })
}

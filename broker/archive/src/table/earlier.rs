//! Handles files that an earlier attempt at the same plan left, and that differ from the files of
//! this attempt, because a schema was not registered yet or the topic had other settings.
//!
//! Keeping both would duplicate records. If the earlier attempt was complete, its files count;
//! otherwise they are removed.

use std::rc::Rc;

use klamm_model::archive::TablePart;
use klamm_table::{Audit, PlanNote};
use klamm_tiering::{
    DeletionReason, ObjectKey, ObjectName, ObjectStore, StoreError, delete_object,
};

use super::error::TableError;
use super::plans::{FILE_BYTES_MAX, plans_of};
use crate::state::{ArchivedPartition, OpenArchive};

/// Returns the files that earlier attempts at a plan have left, under any prefix.
pub(super) async fn files(
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    plan: ObjectName,
) -> Result<Vec<ObjectKey>, TableError> {
    let mut plans = plans_of(archive, Some(partition)).await?;
    let mut plans = plans.remove(&partition.id().partition).unwrap_or_default();
    Ok(plans.remove(&plan).unwrap_or_default().own)
}

/// Whether an earlier attempt at a plan can have left other files than these. It cannot if this
/// leader made the plan and has never tried others. That saves a listing of the whole table for
/// each partition, also when a store returns after an outage.
pub(super) fn can_have_left_others(
    partition: &ArchivedPartition,
    part: TablePart,
    files: Vec<ObjectKey>,
) -> bool {
    let mut own = partition.local().table_plan.borrow_mut();
    let epoch = partition.driver().leader_epoch();
    let known = own
        .as_mut()
        .filter(|own| own.part == part && part.epoch == epoch);
    let tried = known.map(|own| own.tried.get_or_insert_with(|| files.clone()));
    let are_same = tried.is_some_and(|tried| *tried == files);
    if !are_same {
        // Later attempts have to look, too.
        *own = None;
    }
    !are_same
}

/// Returns the audit of an earlier attempt if all its files exist. Otherwise deletes them, and returns `None`.
pub(super) async fn adopt_or_delete(
    archive: &OpenArchive,
    files: Vec<ObjectKey>,
) -> Result<Option<Audit>, StoreError> {
    let store = archive.store.clone();
    let audit = archive.run(async move { adopt_or_delete_files(&*store, &files).await });
    audit.await
}

async fn adopt_or_delete_files(
    store: &dyn ObjectStore,
    files: &[ObjectKey],
) -> Result<Option<Audit>, StoreError> {
    let mut notes = Vec::new();
    for file in files {
        let content = store.get_range(file, 0..FILE_BYTES_MAX).await?;
        notes.push(PlanNote::of_file(&content));
    }
    if let Some(Some(note)) = notes.first()
        && note.files == files.len() as u64
        && notes.iter().all(|other| *other == Some(*note))
    {
        return Ok(Some(note.audit));
    }
    for file in files {
        tracing::info!(key = %file, "removed a file of an unfinished attempt from the table");
        delete_object(store, file, DeletionReason::Unfinished).await?;
    }
    Ok(None)
}

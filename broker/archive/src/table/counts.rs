//! Keeps the numbers of a partition's rows and errors in the store, so that the next leader
//! continues them.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use klamm_model::Offset;
use klamm_storage::GroupId;
use klamm_table::TableCounts;
use klamm_tiering::{Document, ObjectStore, ObjectTag, StoreError, layout, read_document};

use crate::state::table_progress::table_end_offset;
use crate::state::table_state::StoredCounts;
use crate::state::{ArchivedPartition, OpenArchive};

/// Limit for the size of the object.
const BYTES_MAX: u64 = 64 << 10;

/// The counts of a partition that is led here; `None` until they are read from the store.
pub fn current(partition: &ArchivedPartition) -> Option<TableCounts> {
    let end = table_end_offset(&partition.driver());
    if !has_plans(partition) {
        return Some(TableCounts::empty(end, true));
    }
    let mut counts = or_empty(partition, cached(partition)?.counts, end);
    // Earlier versions write plans without counting them.
    counts.is_complete &= counts.end >= end;
    Some(counts)
}

/// Whether a table has ever had a plan.
pub(super) fn has_plans(partition: &ArchivedPartition) -> bool {
    let state = partition.driver().archive();
    state.is_some_and(|state| state.table_plan_number() > 0)
}

/// Whether [`load`] has to be called before the counts are known.
pub(super) fn needs_loading(partition: &ArchivedPartition) -> bool {
    let epoch = partition.driver().leader_epoch();
    let stored = partition.local().counts.stored.borrow();
    has_plans(partition) && stored.as_ref().is_none_or(|stored| stored.epoch != epoch)
}

/// Reads the counts from the store.
pub(super) async fn load(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
) -> Result<(), StoreError> {
    let _guard = partition.local().counts.changing.lock().await;
    read(archive, partition).await.map(drop)
}

/// Whether the store has counted a plan beyond `end`, or may have.
pub(super) async fn may_reach_beyond(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
    end: Offset,
) -> Result<bool, StoreError> {
    if cached(partition).is_none() {
        load(archive, partition).await?;
    }
    Ok(cached(partition).is_none_or(|stored| match stored.counts {
        Some(counts) => counts.end > end,
        // An object without counts is damaged.
        None => stored.tag.is_some(),
    }))
}

/// The end of the last plan that the store has counted, for a partition without a replica.
///
/// # Errors
/// The store does not answer.
pub fn counted_end(
    store: &dyn ObjectStore,
    group: GroupId,
) -> BoxFuture<'_, Result<Document<Offset>, StoreError>> {
    Box::pin(async move {
        let key = layout::counts_key(group.topic_id, group.partition);
        let parse = |text: &[u8]| Some(TableCounts::parse(text)?.end);
        read_document(store, &key, BYTES_MAX, parse).await
    })
}

/// Changes the counts in the store. `end` is the end of the table before the change.
pub(super) async fn change(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
    end: Offset,
    change: impl Fn(&mut TableCounts),
) -> Result<(), StoreError> {
    let cache = &partition.local().counts;
    let _guard = cache.changing.lock().await;
    let mut stored = match cached(partition) {
        Some(stored) => stored,
        None => read(archive, partition).await?,
    };
    loop {
        let mut counts = or_empty(partition, stored.counts.clone(), end);
        change(&mut counts);
        if stored.counts.as_ref() == Some(&counts) {
            return Ok(());
        }
        match write(archive, partition, stored.tag.clone(), &counts).await {
            Ok(tag) => {
                stored.tag = Some(tag);
                stored.counts = Some(counts);
                cache.stored.replace(Some(stored));
                return Ok(());
            }
            Err(error @ StoreError::ConditionFailed(_)) => {
                let tag = stored.tag;
                stored = read(archive, partition).await?;
                // The response to the same write may have been lost.
                if stored.counts == Some(counts) {
                    return Ok(());
                }
                if stored.tag == tag || !partition.driver().is_leader() {
                    return Err(error);
                }
            }
            Err(error) => {
                cache.stored.take();
                return Err(error);
            }
        }
    }
}

fn or_empty(
    partition: &ArchivedPartition,
    counts: Option<TableCounts>,
    end: Offset,
) -> TableCounts {
    let is_start = end == Offset::ZERO || partition.local().counts.start.get() == Some(end);
    counts.unwrap_or_else(|| TableCounts::empty(end, is_start))
}

fn cached(partition: &ArchivedPartition) -> Option<StoredCounts> {
    let stored = partition.local().counts.stored.borrow().clone();
    stored.filter(|stored| stored.epoch == partition.driver().leader_epoch())
}

async fn read(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
) -> Result<StoredCounts, StoreError> {
    let epoch = partition.driver().leader_epoch();
    let key = layout::counts_key(partition.topic_id(), partition.id().partition);
    let store = archive.store.clone();
    let found = archive.run(async move {
        // Read the tag first: if the object changes after that, replacing it fails.
        let tag = store.head(&key).await?.tag;
        let counts = read_document(&*store, &key, BYTES_MAX, TableCounts::parse).await?;
        Ok((tag, counts))
    });
    let (tag, counts) = match found.await {
        Ok((tag, Document::Found(counts))) => (Some(tag), Some(counts)),
        // The next plan replaces them by counts that say that they are incomplete.
        Ok((tag, Document::Damaged)) => (Some(tag), None),
        Ok((_, Document::Absent)) | Err(StoreError::NotFound(_)) => (None, None),
        Err(error) => return Err(error),
    };
    let stored = StoredCounts { epoch, tag, counts };
    partition
        .local()
        .counts
        .stored
        .replace(Some(stored.clone()));
    Ok(stored)
}

async fn write(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
    tag: Option<ObjectTag>,
    counts: &TableCounts,
) -> Result<ObjectTag, StoreError> {
    let key = layout::counts_key(partition.topic_id(), partition.id().partition);
    let store = archive.store.clone();
    let text = Bytes::from(counts.to_json().to_string());
    let written = archive.run(async move {
        match tag {
            Some(tag) => store.put_if_match(&key, &tag, text).await,
            None => store.put_if_absent(&key, Arc::new(text)).await,
        }
    });
    written.await
}

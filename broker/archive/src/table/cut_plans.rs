//! Plans that will never have all their files, because a cluster lost its disks while it wrote them.
//! A recovery leaves the existing files in the table if their records exist nowhere else, and notes
//! their number, so that a verification does not miss the others.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use klamm_storage::GroupId;
use klamm_tiering::{ObjectName, ObjectStore, StoreError, layout};
use serde_json::{Value, json};

/// Maximum number of bytes to read from a note.
const NOTE_BYTES_MAX: u64 = 64 << 10;

/// Notes that a plan keeps this number of files. This is safe to repeat.
///
/// # Errors
///
/// If the note cannot be written.
pub fn note<'a>(
    store: &'a dyn ObjectStore,
    group: GroupId,
    plan: &'a ObjectName,
    files: usize,
) -> BoxFuture<'a, Result<(), StoreError>> {
    Box::pin(async move {
        let note = Bytes::from(json!({ "files": files }).to_string());
        let key = layout::cut_plan_key(group, plan);
        match store.put_if_absent(&key, Arc::new(note)).await {
            Ok(_) | Err(StoreError::ConditionFailed(_)) => Ok(()),
            Err(error) => Err(error),
        }
    })
}

/// Returns the noted number of files; `None` if there is no note.
///
/// # Errors
///
/// If the note cannot be read.
pub fn noted<'a>(
    store: &'a dyn ObjectStore,
    group: GroupId,
    plan: &'a ObjectName,
) -> BoxFuture<'a, Result<Option<u64>, StoreError>> {
    Box::pin(async move {
        let key = layout::cut_plan_key(group, plan);
        match store.get_range(&key, 0..NOTE_BYTES_MAX).await {
            Ok(note) => {
                let note: Value = serde_json::from_slice(&note).unwrap_or_default();
                Ok(note["files"].as_u64())
            }
            Err(StoreError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    })
}

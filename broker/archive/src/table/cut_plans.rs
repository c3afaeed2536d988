//! Plans that will never have all their files, because a cluster lost its disks while it wrote them.
//! A recovery leaves the existing files in the table if their records exist nowhere else, and notes
//! their number, so that a verification does not miss the others.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use klamm_storage::GroupId;
use klamm_tiering::{
    Document, ObjectName, ObjectStore, StoreError, json_object, layout, read_document,
};
use serde_json::json;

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

/// Reads the noted number of files. Only an intact note can excuse missing ones.
///
/// # Errors
///
/// If the note cannot be read.
pub fn noted<'a>(
    store: &'a dyn ObjectStore,
    group: GroupId,
    plan: &'a ObjectName,
) -> BoxFuture<'a, Result<Document<u64>, StoreError>> {
    Box::pin(async move {
        let key = layout::cut_plan_key(group, plan);
        let parse = |note: &[u8]| json_object(note)?["files"].as_u64();
        read_document(store, &key, NOTE_BYTES_MAX, parse).await
    })
}

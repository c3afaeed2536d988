//! Deletes the files with erased rows once their tables have replaced them.

use klamm_tiering::{DeletionReason, ObjectKey, StoreError};

use super::metadata::{MetadataPurge, possibly_uncommitted};
use super::{ObjectKeys, RowSearch};
use crate::error::LakeError;
use crate::files::Files;
use crate::lake::Lake;

impl RowSearch {
    /// Deletes the files in `to_delete`, and those that earlier erasures have left. Files that have to stay are
    /// reported in `unresolved`. Those that a table still uses are also stored in a list for the next erasure.
    pub(super) async fn purge(
        &mut self,
        lake: &Lake,
        mut to_delete: ObjectKeys,
    ) -> Result<(), LakeError> {
        // 1. Store the list of replaced files before anything is deleted. A repeated erasure may not find them by
        //    searching: an engine may have changed the keys of their rows, or written them outside the table's
        //    folder.
        let files = &lake.rows.files;
        let earlier = read_pending_deletions(files).await?;
        to_delete.extend(earlier.iter().cloned());
        let pending = &earlier | &self.replaced;
        write_pending_deletions(files, &earlier, &pending).await?;

        // 2. Expire the old snapshots and delete their metadata, which has values of the rows as bounds. The data
        //    files stay until then, so that an interrupted erasure finds its rows again and repeats this step.
        let mut kept = ObjectKeys::new();
        for table in lake.tables().await? {
            let purge = MetadataPurge {
                lake,
                table,
                to_delete: &to_delete,
                once_committed: &pending,
                searched: &self.searched,
            };
            kept.extend(purge.run().await?);
        }
        let reason = "a tag, a branch or a delete file of the table, or gc.enabled=false, keeps";
        self.unresolved
            .extend(kept.iter().map(|key| format!("{reason} {key}")));

        // 3. Delete the data files. A foreign file that was never in the table is only reported: if a running job
        //    committed it after its deletion, nobody could read the table.
        let unused = &to_delete - &kept;
        let uncommitted = possibly_uncommitted(lake, &unused - &pending).await?;
        let reason = "an engine's file is not in the table, and may belong to a running job: erase again when that has \
            ended, or else delete the file";
        self.unresolved
            .extend(uncommitted.iter().map(|key| format!("{reason} key={key}")));
        files
            .delete_all(
                Vec::from_iter(&unused - &uncommitted),
                DeletionReason::Erased,
            )
            .await?;

        // 4. Leave in the note only the files that a table still uses, for a later erasure.
        Ok(write_pending_deletions(files, &pending, &(&to_delete & &kept)).await?)
    }
}

/// The files with erased rows that an earlier erasure could not delete.
async fn read_pending_deletions(files: &Files) -> Result<ObjectKeys, LakeError> {
    let note_key = files.folder.pending_key();
    let Some(note) = files.get_if_exists(&note_key).await? else {
        return Ok(ObjectKeys::new());
    };
    let keys: Vec<String> =
        serde_json::from_slice(&note).map_err(|_| LakeError::DamagedErasureList(note_key))?;
    Ok(keys.iter().flat_map(|key| ObjectKey::new(key)).collect())
}

async fn write_pending_deletions(
    files: &Files,
    before: &ObjectKeys,
    pending: &ObjectKeys,
) -> Result<(), StoreError> {
    if pending == before {
        return Ok(());
    }
    let note = serde_json::Value::from_iter(pending.iter().map(ObjectKey::as_str));
    files
        .overwrite(&files.folder.pending_key(), note.to_string().into())
        .await
}

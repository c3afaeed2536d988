//! Remembers the files of other engines that a table has had. An erasure may delete only those: any other may
//! belong to a running job, and if that commits a file which is gone, nobody can read the table any more.

use std::collections::BTreeSet;

use klamm_tiering::{ObjectKey, StoreError};

use super::Table;
use crate::folder::{KeyHash, hash};

impl Table {
    /// The hashes of the noted files' keys. The keys are not stored, because they may contain partition values.
    pub(crate) async fn foreign_files(&self) -> Result<BTreeSet<KeyHash>, StoreError> {
        let note = self
            .files
            .get_if_exists(&self.files.folder.foreign_files_key())
            .await?
            .unwrap_or_default();
        let (hashes, _) = note.as_chunks();
        Ok(hashes.iter().copied().map(KeyHash::from_be_bytes).collect())
    }

    /// Notes the foreign data files among these keys. If two calls overlap, some files may be forgotten. An erasure
    /// then reports them instead of deleting them.
    pub(crate) async fn note_foreign_files(
        &self,
        keys: &BTreeSet<ObjectKey>,
    ) -> Result<(), StoreError> {
        let folder = &self.files.folder;
        let metadata = folder.metadata_prefix();
        let is_foreign_data =
            |key: &&ObjectKey| folder.origin(key).is_none() && !key.as_str().starts_with(&metadata);
        let foreign: BTreeSet<_> = keys.iter().filter(is_foreign_data).map(hash).collect();
        if foreign.is_empty() {
            return Ok(());
        }
        let known = self.foreign_files().await?;
        if foreign.is_subset(&known) {
            return Ok(());
        }
        let note = known
            .union(&foreign)
            .flat_map(|hash| hash.to_be_bytes())
            .collect();
        self.files
            .overwrite(&folder.foreign_files_key(), note)
            .await
    }
}

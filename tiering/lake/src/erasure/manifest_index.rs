//! Reads which files the manifests and manifest lists of a table describe.

use std::collections::BTreeMap;

use klamm_tiering::{ObjectKey, StoreError};

use super::ObjectKeys;
use crate::error::LakeError;
use crate::files::Files;
use crate::format::manifest;
use crate::version::Version;

/// The files that a table's manifests and manifest lists refer to.
///
/// Most of Klamm's own manifests are left out, because their names show when they can be deleted.
pub(super) struct ManifestIndex {
    /// The referenced files, by the key of the manifest or manifest list.
    files: BTreeMap<ObjectKey, Vec<ObjectKey>>,
    /// The described delete files, each with its data file if it has only one.
    pub(super) deletes: BTreeMap<ObjectKey, Option<ObjectKey>>,
    /// The described files that have certainly been in the table.
    pub(super) committed: ObjectKeys,
}

impl ManifestIndex {
    /// The manifests and manifest lists to read, given all objects in the metadata folder.
    fn keys_to_read(files: &Files, listed: &ObjectKeys, version: &Version) -> ObjectKeys {
        let is_foreign = |key: &&ObjectKey| {
            key.as_str().ends_with(".avro") && files.folder.origin(key).is_none()
        };
        let mut keys: ObjectKeys = listed.iter().filter(is_foreign).cloned().collect();
        // The entry of a removed file keeps its partition values.
        for manifest in version
            .manifests
            .iter()
            .filter(|manifest| manifest.has_removed_files())
        {
            if version
                .metadata
                .spec(manifest.spec_id)
                .is_some_and(|spec| spec.has_values())
            {
                keys.extend(files.folder.key_of(&manifest.path));
            }
        }
        keys
    }

    pub(super) async fn read(
        files: &Files,
        listed: &ObjectKeys,
        version: &Version,
    ) -> Result<Self, LakeError> {
        let keys = Self::keys_to_read(files, listed, version);
        let read = files.map_concurrently(keys, |files, key| async move {
            let references = match files
                .get_if_exists(&key)
                .await?
                .filter(|content| !content.is_empty())
            {
                Some(content) => {
                    manifest::references(&content).map_err(LakeError::damaged(&key))?
                }
                None => Vec::new(),
            };
            Ok((key, references))
        });
        let mut index = Self {
            files: BTreeMap::new(),
            deletes: BTreeMap::new(),
            committed: ObjectKeys::new(),
        };
        // In a copy of an archive, the earlier manifests still have the original's URIs.
        let key_of = |uri: &str| files.folder.key_of(&files.folder.uri_of_copy(uri));
        for (manifest, references) in read.await? {
            let described = index.files.entry(manifest).or_default();
            for reference in references {
                let Ok(key) = key_of(&reference.uri) else {
                    continue;
                };
                if reference.has_deletes {
                    index.deletes.insert(
                        key.clone(),
                        reference.target.and_then(|uri| key_of(&uri).ok()),
                    );
                }
                if reference.is_committed {
                    index.committed.insert(key.clone());
                }
                described.push(key);
            }
        }
        Ok(index)
    }

    /// The described files that do not exist.
    pub(super) async fn missing(
        &self,
        files: &Files,
        is_known: impl Fn(&ObjectKey) -> bool,
    ) -> Result<ObjectKeys, LakeError> {
        let unknown: ObjectKeys = self
            .files
            .values()
            .flatten()
            .chain(self.deletes.values().flatten())
            .filter(|key| !is_known(key))
            .cloned()
            .collect();
        let checked = files.map_concurrently(unknown, |files, key| async move {
            match files.store.head(&key).await {
                Ok(_) => Ok(None),
                Err(StoreError::NotFound(_)) => Ok(Some(key)),
                Err(error) => Err(error.into()),
            }
        });
        Ok(checked.await?.into_iter().flatten().collect())
    }

    /// The manifests and manifest lists that describe one of these files.
    pub(super) fn referring_to(&self, keys: &ObjectKeys) -> ObjectKeys {
        let matching = self
            .files
            .iter()
            .filter(|(_, described)| described.iter().any(|key| keys.contains(key)));
        matching.map(|(key, _)| key.clone()).collect()
    }
}

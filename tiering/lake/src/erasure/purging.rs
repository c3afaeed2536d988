//! Deletes the files with erased rows once their tables have replaced them, and the manifests that describe them.
//!
//! A manifest has the lowest and the highest value of each column, and a manifest list those of each partition field.
//! Manifests are deleted first, so that an interrupted erasure still finds its rows when it is repeated.

use std::collections::{BTreeMap, BTreeSet};

use klamm_tiering::{ObjectKey, StoreError};

use super::RowSearch;
use crate::error::LakeError;
use crate::files::Files;
use crate::folder::{FileOrigin, Side, hash, version_of};
use crate::format::manifest;
use crate::lake::Lake;
use crate::table::Table;
use crate::version::Version;

type Keys = BTreeSet<ObjectKey>;

/// The manifests and manifest lists that may outlast a file, each with the files that it describes. Klamm's own need not be
/// read: their names show when they can be deleted.
struct Descriptions {
    files: BTreeMap<ObjectKey, Vec<ObjectKey>>,
    /// The delete files among them, each with its data file if it has only one.
    deletes: BTreeMap<ObjectKey, Option<ObjectKey>>,
    /// Those among them that have certainly been in the table.
    committed: Keys,
}

impl RowSearch {
    pub(super) async fn purge(&mut self, lake: &Lake, mut erased: Keys) -> Result<(), LakeError> {
        // A later search may not find these files: their keys may be masked, or they are outside the table's folder.
        let files = &lake.rows.files;
        let earlier = read_pending(files).await?;
        erased.extend(earlier.iter().cloned());
        let pending = &earlier | &self.replaced;
        write_pending(files, &earlier, &pending).await?;

        let mut kept = Keys::new();

        for table in Side::ALL.map(|side| lake.table(side)) {
            kept.extend(self.purge_manifests(lake, table, &erased, &pending).await?);
        }
        let reason = "a tag, a branch or a delete file of the table, or gc.enabled=false, keeps";
        self.remains
            .extend(kept.iter().map(|key| format!("{reason} {key}")));

        let unused = &erased - &kept;
        let unknown = uncommitted(lake, &unused - &pending).await?;
        let reason = "an engine's file is not in the table, and may belong to a running job: erase again when that has \
            ended, or else delete the file";
        self.remains
            .extend(unknown.iter().map(|key| format!("{reason} key={key}")));
        files.delete_all(Vec::from_iter(&unused - &unknown)).await?;
        Ok(write_pending(files, &pending, &(&erased & &kept)).await?)
    }

    /// Returns the files that should be deleted, but that the table still uses.
    async fn purge_manifests(
        &self,
        lake: &Lake,
        table: &Table,
        erased: &Keys,
        pending: &Keys,
    ) -> Result<Keys, LakeError> {
        let files = &table.files;
        // The commit comes before the listing, so that no manifest is added that describes an erased file.
        let mut has_history = erased.is_empty();
        let mut committed = Keys::new();
        loop {
            if !has_history {
                let version = table.current().await?;
                if version.is_shared() {
                    table
                        .visit_used(&version, |key| committed.extend([key]))
                        .await?;
                }
                table.note_foreign_files(&committed).await?;
                table.end_history().await?;
            }
            let mut listed = Keys::new();
            files
                .list(&files.folder.metadata_prefix(), |object| {
                    listed.extend([object.key])
                })
                .await?;
            let version = table.current().await?;
            let descriptions = Descriptions::read(files, &listed, &version).await?;
            let missing = descriptions
                .missing(files, |key| {
                    listed.contains(key) || self.searched.contains(key)
                })
                .await?;
            // An engine may have deleted a file that only unused manifests of Klamm describe.
            if has_history && missing.is_empty() && !version.is_shared() {
                return Ok(Keys::new());
            }

            let version = table.current().await?;
            let mut used = Keys::new();
            table.visit_used(&version, |key| used.extend([key])).await?;
            let mut due: Keys = listed
                .difference(&used)
                .filter(|key| is_obsolete(files, &version, key))
                .cloned()
                .collect();
            // Another engine's manifest is deleted only if it describes a file that has left the table. A commit that
            // still wants to use it fails, because it began with an earlier version.
            table.note_foreign_files(&descriptions.committed).await?;
            let deletable = erased - &uncommitted(lake, erased - pending).await?;
            let gone = &(&deletable | &missing) - &used;
            // Delete files have the partition values of their data in their entries, and often in their keys.
            let is_spent = |key: &ObjectKey, target: &Option<ObjectKey>| {
                committed.contains(key) || target.as_ref().is_some_and(|it| gone.contains(it))
            };
            let spent = descriptions
                .deletes
                .iter()
                .filter(|(key, target)| !used.contains(key) && is_spent(key, target));
            let spent: Keys = spent.map(|(key, _)| key.clone()).collect();
            let tainted = descriptions.of_any(&(&gone | &spent));
            if has_history && !tainted.is_disjoint(&used) {
                has_history = false;
                continue;
            }
            due.extend(&tainted - &used);
            due.extend(spent);
            // With this property, the summaries of snapshots have partition values.
            if !has_history
                && version
                    .metadata
                    .property("write.summary.partition-limit")
                    .is_some()
            {
                let is_earlier = |key: &&ObjectKey| {
                    version_of(key.as_str())
                        .is_some_and(|number| Some(number) < version_of(version.location()))
                };
                due.extend(listed.iter().filter(is_earlier).cloned());
            }
            files
                .delete_all(Vec::from_iter(&descriptions.of_any(&due) - &used))
                .await?;
            files.delete_all(Vec::from_iter(due)).await?;
            return Ok(&(erased | &tainted) & &used);
        }
    }
}

/// Those of the files that an engine has written, and may still commit.
async fn uncommitted(lake: &Lake, mut keys: Keys) -> Result<Keys, StoreError> {
    for table in Side::ALL.map(|side| lake.table(side)) {
        let committed = table.foreign_files().await?;
        keys.retain(|key| {
            table.files.folder.origin(key).is_none() && !committed.contains(&hash(key))
        });
    }
    Ok(keys)
}

/// The files with erased rows that an earlier erasure could not delete.
async fn read_pending(files: &Files) -> Result<Keys, StoreError> {
    let note = files
        .get_if_any(&files.folder.pending_key())
        .await?
        .unwrap_or_default();
    let keys: Vec<String> = serde_json::from_slice(&note).unwrap_or_default();
    Ok(keys.iter().flat_map(|key| ObjectKey::new(key)).collect())
}

async fn write_pending(files: &Files, before: &Keys, pending: &Keys) -> Result<(), StoreError> {
    if pending == before {
        return Ok(());
    }
    let note = serde_json::Value::from_iter(pending.iter().map(ObjectKey::as_str));
    files
        .overwrite(&files.folder.pending_key(), note.to_string().into())
        .await
}

/// Whether an unused file of the metadata may have values, and no commit needs it.
fn is_obsolete(files: &Files, version: &Version, key: &ObjectKey) -> bool {
    match files.folder.origin(key) {
        Some(FileOrigin::Manifest { sequence }) => sequence <= version.metadata.sequence(),
        _ => key.as_str().contains("/metadata/partition-stats-"),
    }
}

impl Descriptions {
    async fn read(files: &Files, listed: &Keys, version: &Version) -> Result<Self, LakeError> {
        let is_foreign = |key: &&ObjectKey| {
            key.as_str().ends_with(".avro") && files.folder.origin(key).is_none()
        };
        let mut keys: Keys = listed.iter().filter(is_foreign).cloned().collect();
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
        let read = files.for_all(keys, |files, key| async move {
            let mentions = match files
                .get_if_any(&key)
                .await?
                .filter(|content| !content.is_empty())
            {
                Some(content) => manifest::mentions(&content).map_err(LakeError::damaged(&key))?,
                None => Vec::new(),
            };
            Ok((key, mentions))
        });
        let mut all = Self {
            files: BTreeMap::new(),
            deletes: BTreeMap::new(),
            committed: Keys::new(),
        };
        for (manifest, mentions) in read.await? {
            let described = all.files.entry(manifest).or_default();
            for mention in mentions {
                let Ok(key) = files.folder.key_of(&mention.uri) else {
                    continue;
                };
                if mention.has_deletes {
                    all.deletes.insert(
                        key.clone(),
                        mention
                            .target
                            .and_then(|uri| files.folder.key_of(&uri).ok()),
                    );
                }
                if mention.is_committed {
                    all.committed.insert(key.clone());
                }
                described.push(key);
            }
        }
        Ok(all)
    }

    /// The described files that do not exist.
    async fn missing(
        &self,
        files: &Files,
        is_known: impl Fn(&ObjectKey) -> bool,
    ) -> Result<Keys, LakeError> {
        let unknown: Keys = self
            .files
            .values()
            .flatten()
            .chain(self.deletes.values().flatten())
            .filter(|key| !is_known(key))
            .cloned()
            .collect();
        let checked = files.for_all(unknown, |files, key| async move {
            match files.store.head(&key).await {
                Ok(_) => Ok(None),
                Err(StoreError::NotFound(_)) => Ok(Some(key)),
                Err(error) => Err(error.into()),
            }
        });
        Ok(checked.await?.into_iter().flatten().collect())
    }

    /// Those that describe one of these files.
    fn of_any(&self, keys: &Keys) -> Keys {
        let matching = self
            .files
            .iter()
            .filter(|(_, described)| described.iter().any(|key| keys.contains(key)));
        matching.map(|(key, _)| key.clone()).collect()
    }
}

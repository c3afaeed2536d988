//! Deletes the metadata that may have values of erased rows.
//!
//! A manifest has the lowest and the highest value of each column, and a manifest list those of each partition field.
//! Delete files have the partition values of their data in their entries, and often in their keys.

use klamm_tiering::{DeletionReason, ObjectKey, StoreError};

use super::ObjectKeys;
use super::manifest_index::ManifestIndex;
use crate::error::LakeError;
use crate::files::Files;
use crate::folder::{FileOrigin, Side, hash, version_of};
use crate::lake::Lake;
use crate::table::Table;
use crate::version::Version;

/// The part of an erasure that cleans the metadata of one table.
pub(super) struct MetadataPurge<'a> {
    pub(super) lake: &'a Lake,
    pub(super) table: &'a Table,
    /// The files with erased rows.
    pub(super) to_delete: &'a ObjectKeys,
    /// The files among them that were certainly in a table, so that no running job is going to commit them.
    pub(super) once_committed: &'a ObjectKeys,
    /// Files that are known to exist.
    pub(super) searched: &'a ObjectKeys,
}

/// The objects in a table's folder for metadata.
struct MetadataListing {
    listed: ObjectKeys,
    manifest_index: ManifestIndex,
    /// The described files that do not exist.
    missing: ObjectKeys,
    is_shared: bool,
}

impl MetadataListing {
    /// Whether a manifest may describe a file that is gone.
    fn may_have_stale_manifests(&self) -> bool {
        // In a shared table, an engine may have deleted a file that only unused manifests of Klamm describe.
        !self.missing.is_empty() || self.is_shared
    }
}

/// The metadata that may have values of erased rows, and the part of it that can be deleted.
struct PurgePlan {
    manifest_index: ManifestIndex,
    /// The files that any snapshot still uses.
    used: ObjectKeys,
    /// The manifests that describe a file which is gone, or is about to be deleted.
    stale_manifests: ObjectKeys,
    /// The files that can be deleted.
    deletable: ObjectKeys,
}

/// Whether the table still has its earlier snapshots.
enum History {
    Kept,
    Expired {
        /// The files of the expired snapshots; empty if only Klamm has written to the table.
        committed: ObjectKeys,
    },
}

impl MetadataPurge<'_> {
    /// Returns the files that should be deleted, but that the table still uses.
    pub(super) async fn run(&self) -> Result<ObjectKeys, LakeError> {
        // Without erased files, the table keeps its history unless a snapshot uses a stale manifest.
        if self.to_delete.is_empty() {
            let listing = self.list().await?;
            if !listing.may_have_stale_manifests() {
                return Ok(ObjectKeys::new());
            }
            let plan = self.plan_purge(listing, &History::Kept).await?;
            if plan.stale_manifests.is_disjoint(&plan.used) {
                return self.delete(plan).await;
            }
        }
        // 1. Expire all earlier snapshots. They still use the erased files, and time travel would show the rows.
        let history = self.expire_history().await?;
        // 2. List the metadata after that commit, so that no manifest which describes an erased file is added later.
        let listing = self.list().await?;
        // 3. Find the files that may have erased values, and that neither a snapshot nor a running job needs.
        let plan = self.plan_purge(listing, &history).await?;
        // 4. Delete them.
        self.delete(plan).await
    }

    async fn expire_history(&self) -> Result<History, LakeError> {
        let version = self.table.current().await?;
        let committed = if version.is_shared() {
            self.used_files(&version).await?
        } else {
            ObjectKeys::new()
        };
        // Note the foreign files first. Once the snapshots have expired, nothing else proves that they were committed.
        self.table.note_foreign_files(&committed).await?;
        self.table.expire_history().await?;
        Ok(History::Expired { committed })
    }

    async fn list(&self) -> Result<MetadataListing, LakeError> {
        let files = &self.table.files;
        let mut listed = ObjectKeys::new();
        files
            .list(&files.folder.metadata_prefix(), |object| {
                listed.extend([object.key])
            })
            .await?;
        let version = self.table.current().await?;
        let manifest_index = ManifestIndex::read(files, &listed, &version).await?;
        let exists = |key: &ObjectKey| listed.contains(key) || self.searched.contains(key);
        let missing = manifest_index.missing(files, exists).await?;
        Ok(MetadataListing {
            listed,
            manifest_index,
            missing,
            is_shared: version.is_shared(),
        })
    }

    async fn plan_purge(
        &self,
        listing: MetadataListing,
        history: &History,
    ) -> Result<PurgePlan, LakeError> {
        let files = &self.table.files;
        let MetadataListing {
            listed,
            manifest_index,
            missing,
            ..
        } = listing;
        // Read the table after the listing, because an engine may have committed one of the listed manifests.
        let version = self.table.current().await?;
        let used = self.used_files(&version).await?;
        self.table
            .note_foreign_files(&manifest_index.committed)
            .await?;
        // A running job may still commit its data files, and then needs their manifests, too.
        let uncommitted =
            possibly_uncommitted(self.lake, self.to_delete - self.once_committed).await?;
        let deletable_data = self.to_delete - &uncommitted;
        let gone = &(&deletable_data | &missing) - &used;
        let obsolete_deletes = &obsolete_delete_files(&manifest_index, history, &gone) - &used;
        // Another engine's manifest is deleted only if it describes a file that has left the table. A commit that
        // still wants to use it fails, because it began with an earlier version.
        let stale_manifests = manifest_index.referring_to(&(&gone | &obsolete_deletes));

        let mut deletable = &(&stale_manifests - &used) | &obsolete_deletes;
        deletable.extend(
            listed
                .difference(&used)
                .filter(|key| is_obsolete(files, &version, key))
                .cloned(),
        );
        if matches!(history, History::Expired { .. }) {
            deletable.extend(
                listed
                    .into_iter()
                    .filter(|key| has_earlier_summaries(&version, key)),
            );
        }
        Ok(PurgePlan {
            manifest_index,
            used,
            stale_manifests,
            deletable,
        })
    }

    /// Returns the files that have to stay.
    async fn delete(&self, plan: PurgePlan) -> Result<ObjectKeys, LakeError> {
        let files = &self.table.files;
        // Manifest lists are deleted first. They are found through their manifests, so a repeated erasure still
        // finds everything that an interruption has left.
        let lists = &plan.manifest_index.referring_to(&plan.deletable) - &plan.used;
        files
            .delete_all(Vec::from_iter(lists), DeletionReason::Erased)
            .await?;
        files
            .delete_all(Vec::from_iter(plan.deletable), DeletionReason::Erased)
            .await?;
        Ok(&(self.to_delete | &plan.stale_manifests) & &plan.used)
    }

    async fn used_files(&self, version: &Version) -> Result<ObjectKeys, LakeError> {
        let mut used = ObjectKeys::new();
        self.table
            .visit_used(version, |key| used.extend([key]))
            .await?;
        Ok(used)
    }
}

/// The files among these that an engine has written, and may still commit.
pub(super) async fn possibly_uncommitted(
    lake: &Lake,
    mut keys: ObjectKeys,
) -> Result<ObjectKeys, StoreError> {
    for table in Side::ALL.map(|side| lake.table(side)) {
        keys.retain(|key| table.files.folder.origin(key).is_none());
        if keys.is_empty() {
            break;
        }
        // The note is read again each time, because cleaning the metadata adds to it.
        let committed = table.foreign_files().await?;
        keys.retain(|key| !committed.contains(&hash(key)));
    }
    Ok(keys)
}

/// The delete files that no running job can commit any more: they were committed before, or their data file is `gone`.
fn obsolete_delete_files(
    manifest_index: &ManifestIndex,
    history: &History,
    gone: &ObjectKeys,
) -> ObjectKeys {
    let mut obsolete_deletes = ObjectKeys::new();
    for (key, target) in &manifest_index.deletes {
        let was_committed =
            matches!(history, History::Expired { committed } if committed.contains(key));
        if was_committed || target.as_ref().is_some_and(|data| gone.contains(data)) {
            obsolete_deletes.insert(key.clone());
        }
    }
    obsolete_deletes
}

/// Whether an unused file of the metadata may have values, and no commit needs it.
fn is_obsolete(files: &Files, version: &Version, key: &ObjectKey) -> bool {
    match files.folder.origin(key) {
        Some(FileOrigin::Manifest { sequence }) => sequence <= version.metadata.sequence(),
        _ => key.as_str().contains("/metadata/partition-stats-"),
    }
}

/// Whether a file is an earlier version of the metadata, and the summaries of its snapshots may have partition values.
fn has_earlier_summaries(version: &Version, key: &ObjectKey) -> bool {
    let summarizes_partitions = version
        .metadata
        .property("write.summary.partition-limit")
        .is_some();
    summarizes_partitions
        && version_of(key.as_str())
            .is_some_and(|number| Some(number) < version_of(version.location()))
}

//! Deletes the metadata that may have values of erased rows.
//!
//! A manifest has the lowest and the highest value of each column, and a manifest list those of each partition field.
//! Delete files have the partition values of their data in their entries, and often in their keys.

use klamm_tiering::{ObjectKey, StoreError};

use super::Keys;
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
    pub(super) erased: &'a Keys,
    /// The files among them that were certainly in a table, so that no running job is going to commit them.
    pub(super) pending: &'a Keys,
    /// Files that are known to exist.
    pub(super) searched: &'a Keys,
}

/// The objects in a table's folder for metadata.
struct MetadataListing {
    listed: Keys,
    manifest_index: ManifestIndex,
    /// The described files that do not exist.
    missing: Keys,
    is_shared: bool,
}

impl MetadataListing {
    /// Whether a manifest may describe a file that is gone.
    fn may_have_traces(&self) -> bool {
        // In a shared table, an engine may have deleted a file that only unused manifests of Klamm describe.
        !self.missing.is_empty() || self.is_shared
    }
}

/// The metadata that may have values of erased rows.
struct Traces {
    manifest_index: ManifestIndex,
    /// The files that any snapshot still uses.
    used: Keys,
    /// The manifests that describe a file which is gone, or is about to be deleted.
    tainted: Keys,
    /// The files that can be deleted.
    due: Keys,
}

/// Whether the table still has its earlier snapshots.
enum History {
    Kept,
    Ended {
        /// The files of the snapshots that it had; empty if only Klamm has written to it.
        committed: Keys,
    },
}

impl MetadataPurge<'_> {
    /// Returns the files that should be deleted, but that the table still uses.
    pub(super) async fn run(&self) -> Result<Keys, LakeError> {
        // Without erased files, the table keeps its history unless a snapshot uses a tainted manifest.
        if self.erased.is_empty() {
            let listing = self.list().await?;
            if !listing.may_have_traces() {
                return Ok(Keys::new());
            }
            let traces = self.find_traces(listing, &History::Kept).await?;
            if traces.tainted.is_disjoint(&traces.used) {
                return self.delete(traces).await;
            }
        }
        // The commit comes before the listing, so that no manifest is added that describes an erased file.
        let history = self.expire_history().await?;
        let listing = self.list().await?;
        let traces = self.find_traces(listing, &history).await?;
        self.delete(traces).await
    }

    async fn expire_history(&self) -> Result<History, LakeError> {
        let version = self.table.current().await?;
        let committed = if version.is_shared() {
            self.used_files(&version).await?
        } else {
            Keys::new()
        };
        // Afterwards, no snapshot shows any more that these files were committed.
        self.table.note_foreign_files(&committed).await?;
        self.table.expire_history().await?;
        Ok(History::Ended { committed })
    }

    async fn list(&self) -> Result<MetadataListing, LakeError> {
        let files = &self.table.files;
        let mut listed = Keys::new();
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

    async fn find_traces(
        &self,
        listing: MetadataListing,
        history: &History,
    ) -> Result<Traces, LakeError> {
        let files = &self.table.files;
        let MetadataListing {
            listed,
            manifest_index,
            missing,
            ..
        } = listing;
        // An engine may have committed one of the listed manifests meanwhile.
        let version = self.table.current().await?;
        let used = self.used_files(&version).await?;
        self.table
            .note_foreign_files(&manifest_index.committed)
            .await?;
        let deletable =
            self.erased - &possibly_uncommitted(self.lake, self.erased - self.pending).await?;
        let gone = &(&deletable | &missing) - &used;
        let spent = &spent_deletes(&manifest_index, history, &gone) - &used;
        // Another engine's manifest is deleted only if it describes a file that has left the table. A commit that
        // still wants to use it fails, because it began with an earlier version.
        let tainted = manifest_index.referring_to(&(&gone | &spent));

        let mut due = &(&tainted - &used) | &spent;
        due.extend(
            listed
                .difference(&used)
                .filter(|key| is_obsolete(files, &version, key))
                .cloned(),
        );
        if matches!(history, History::Ended { .. }) {
            due.extend(
                listed
                    .into_iter()
                    .filter(|key| has_earlier_summaries(&version, key)),
            );
        }
        Ok(Traces {
            manifest_index,
            used,
            tainted,
            due,
        })
    }

    /// Returns the files that have to stay.
    async fn delete(&self, traces: Traces) -> Result<Keys, LakeError> {
        let files = &self.table.files;
        // Manifest lists come before their manifests, so that a repetition finds what an interruption has left.
        let lists = &traces.manifest_index.referring_to(&traces.due) - &traces.used;
        files.delete_all(Vec::from_iter(lists)).await?;
        files.delete_all(Vec::from_iter(traces.due)).await?;
        Ok(&(self.erased | &traces.tainted) & &traces.used)
    }

    async fn used_files(&self, version: &Version) -> Result<Keys, LakeError> {
        let mut used = Keys::new();
        self.table
            .visit_used(version, |key| used.extend([key]))
            .await?;
        Ok(used)
    }
}

/// The files among these that an engine has written, and may still commit.
pub(super) async fn possibly_uncommitted(lake: &Lake, mut keys: Keys) -> Result<Keys, StoreError> {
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
fn spent_deletes(manifest_index: &ManifestIndex, history: &History, gone: &Keys) -> Keys {
    let mut spent = Keys::new();
    for (key, target) in &manifest_index.deletes {
        let was_committed =
            matches!(history, History::Ended { committed } if committed.contains(key));
        if was_committed || target.as_ref().is_some_and(|data| gone.contains(data)) {
            spent.insert(key.clone());
        }
    }
    spent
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

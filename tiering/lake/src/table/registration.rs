//! Creates a table in its catalogue, and adds it again: after it was dropped there, from another catalogue, or in a copy of
//! the archive.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::PartitionIndex;
use klamm_tiering::{DeletionReason, StoreError, delete_object};

use super::Table;
use crate::catalog::{Catalog, CatalogEntry, Resolution, TOPIC_PROPERTY, resolve};
use crate::error::LakeError;
use crate::folder::{FileOrigin, uuid, version_of};
use crate::format::metadata::Metadata;
use crate::progress::{self, Progress};
use crate::version::{INCOMPLETE_PROPERTY, Version};

/// How to remove a table from a catalogue.
pub(super) const KEEP_FILES: &str = "without deleting files; in Glue with `aws glue delete-table`, because Athena's DROP TABLE deletes them";

/// The result of adding a table to a catalogue again.
pub struct Registration {
    /// The current version.
    pub version: Arc<Version>,
    /// The URIs of later metadata files, which were ignored because nothing shows that they were committed.
    pub ignored: Vec<String>,
    /// Whether the archive is a copy, and the table now has its URIs.
    pub is_relocated: bool,
}

impl Table {
    /// Finds the table in the catalogue, or creates it if it has never existed.
    ///
    /// A note in the archive names the catalogue that has the table. Without that note, a dropped table or a
    /// changed setting would silently start an empty table.
    pub(super) async fn find_or_create(&self) -> Result<CatalogEntry, LakeError> {
        let noted_catalog = self.noted_catalog().await?;
        if let Some(other) = noted_catalog
            .clone()
            .filter(|noted_catalog| *noted_catalog != self.catalog.setting())
        {
            return Err(LakeError::InOtherCatalog(other));
        }
        let entry = match self.resolve().await? {
            Resolution::Found(entry) => entry,
            Resolution::Free(_) if noted_catalog.is_some() => return Err(LakeError::Dropped),
            Resolution::Free(name) => {
                let metadata = self.empty_metadata();
                let location = self.files.put_metadata(0, &metadata).await?;
                self.register(&name, &location, &metadata).await?
            }
        };
        // The note is written last. After a crash, a note without a table would make it look dropped.
        if noted_catalog.is_none() {
            self.files
                .put(&self.files.folder.catalog_note_key(), self.catalog_note())
                .await?;
            // Another broker may have had another setting.
            let other = self
                .noted_catalog()
                .await?
                .filter(|noted_catalog| *noted_catalog != self.catalog.setting());
            if let Some(other) = other {
                return Err(LakeError::InOtherCatalog(other));
            }
        }
        Ok(entry)
    }

    /// Adds the table to the catalogue: after it was dropped there, or to move it from the `previous` one, which
    /// [`noted_catalog`](Self::noted_catalog) names. A table in a copy of its archive gets the URIs of the copy.
    ///
    /// # Errors
    /// A catalogue or the store fails, files are missing, or the catalogue still has the table from before an
    /// earlier move.
    pub async fn register_again(
        &self,
        previous: Option<&Catalog>,
    ) -> Result<Registration, LakeError> {
        let files = &self.files;
        let mut ignored = Vec::new();
        let noted_catalog = self.noted_catalog().await?;
        let is_moving = noted_catalog
            .as_ref()
            .is_some_and(|noted_catalog| *noted_catalog != self.catalog.setting());
        let resolution = self
            .resolve()
            .await
            .map_err(|error| self.explain_entry_of_original(error))?;
        let is_missing = matches!(resolution, Resolution::Free(_));
        let relocation = self.relocate(&resolution).await?;
        let is_relocated = relocation.is_some();
        ignored.extend(
            relocation
                .into_iter()
                .flat_map(|relocation| relocation.ignored),
        );
        let newest = with_highest_version(self.metadata_uris().await?);
        let resolution = match is_relocated {
            true => self.resolve().await?,
            false => resolution,
        };
        if newest.is_empty() && is_missing {
            // The table was dropped with its files, so it begins again.
            let note = files.folder.catalog_note_key();
            delete_object(&*files.store, &note, DeletionReason::Unregistered).await?;
        } else if is_moving || is_missing && (noted_catalog.is_some() || is_relocated) {
            let location = match self.location_in(previous).await? {
                Some(location) => location,
                None => {
                    let location = self.last_committed(&newest).await?;
                    ignored.extend(
                        newest
                            .into_iter()
                            .filter(|uri| version_of(uri) > version_of(&location)),
                    );
                    location
                }
            };
            self.register_version(resolution, &location).await?;
            // An empty setting means that the archive itself was the catalogue.
            if is_moving && noted_catalog.as_deref() == Some("") {
                let hint = files.folder.hint_key();
                delete_object(&*files.store, &hint, DeletionReason::Unregistered).await?;
            }
            if is_moving {
                files
                    .overwrite(&files.folder.catalog_note_key(), self.catalog_note())
                    .await?;
            }
        }
        Ok(Registration {
            version: self.current().await?,
            ignored,
            is_relocated,
        })
    }

    /// Registers the metadata at `location`, unless the catalogue has that version or a later one.
    async fn register_version(
        &self,
        resolution: Resolution<CatalogEntry>,
        location: &str,
    ) -> Result<(), LakeError> {
        match resolution {
            Resolution::Found(CatalogEntry { pointer, .. })
                if version_of(&pointer.location) < version_of(location) =>
            {
                Err(LakeError::Refused {
                    remedy: format!("remove its outdated entry {} {KEEP_FILES}", pointer.name),
                    reason: "the table was in this catalogue before".to_owned(),
                })
            }
            Resolution::Found(_) => Ok(()),
            Resolution::Free(name) => {
                let metadata = self.files.metadata(location).await?;
                self.check_files(&metadata).await?;
                self.register(&name, location, &metadata).await.map(drop)
            }
        }
    }

    /// The URI of the current metadata in another catalogue, if that has the table and answers.
    async fn location_in(&self, catalog: Option<&Catalog>) -> Result<Option<String>, LakeError> {
        let Some(catalog) = catalog else {
            return Ok(None);
        };
        let find = |name| catalog.find(&self.files, name);
        let resolution = resolve(&self.name, self.files.folder.topic_id, find).await;
        match resolution.map_err(|error| self.explain_entry_of_original(error)) {
            Ok(Resolution::Found(entry)) => Ok(Some(entry.pointer.location)),
            Ok(Resolution::Free(_)) => Ok(None),
            // A failure of the previous catalogue may be the reason for the move.
            Err(LakeError::Unavailable(_) | LakeError::Refused { .. } | LakeError::Foreign(_)) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// The URIs of all metadata files in the table's folder, the newest first.
    pub(super) async fn metadata_uris(&self) -> Result<Vec<String>, LakeError> {
        let folder = &self.files.folder;
        let mut uris = Vec::new();
        self.files
            .list(&folder.metadata_prefix(), |object| {
                uris.push(folder.uri(&object.key))
            })
            .await?;
        uris.retain(|uri| version_of(uri).is_some());
        uris.sort_by_key(|uri| Reverse(version_of(uri)));
        Ok(uris)
    }

    /// The URI of the last metadata that is safe to continue from, if no catalogue knows it.
    pub(super) async fn last_committed(&self, newest: &[String]) -> Result<String, LakeError> {
        let files = &self.files;
        let noted = files
            .get_if_exists(&files.folder.committed_key())
            .await?
            .unwrap_or_default();
        let noted = files.folder.uri_of_copy(&String::from_utf8_lossy(&noted));
        let noted = files
            .folder
            .key_of(&noted)
            .map(|key| files.folder.uri(&key));
        if let Some(noted) = noted.ok().filter(|noted| newest.contains(noted)) {
            return Ok(noted);
        }
        let first = newest.first().ok_or(LakeError::Dropped)?;
        let metadata = files.metadata(first).await?;
        // The newest file may belong to a failed commit. Its predecessor was certainly committed, because a writer
        // builds on a version that it has got from the catalogue.
        let Some(base) = metadata.previous_files().last() else {
            return Ok(first.clone());
        };
        let base = files.folder.uri_of_copy(base);
        // A commit by Klamm is safe even if it takes effect late. So its file can be used, unless a competing file
        // with the same number may have won.
        let base_sequence = files.metadata(&base).await?.sequence();
        let is_own = metadata
            .snapshot()
            .is_some_and(|snapshot| snapshot.is_own() && snapshot.sequence > base_sequence);
        Ok(if is_own && newest.len() == 1 {
            first.clone()
        } else {
            base
        })
    }

    /// Notes in the archive that a version was committed, for the case that the table is dropped from its catalogue.
    pub(crate) async fn note_committed(&self, version: &Version) -> Result<(), LakeError> {
        // The note is needed only for the metadata of other engines, and they cannot commit to this catalogue.
        if matches!(*self.catalog, Catalog::Store) {
            return Ok(());
        }
        let location = version.location().to_owned();
        match self
            .files
            .overwrite(&self.files.folder.committed_key(), location.into())
            .await
        {
            Err(StoreError::ConditionFailed(_)) => Ok(()),
            written => Ok(written?),
        }
    }

    /// Checks that the table's folder has all files of the current snapshot.
    async fn check_files(&self, metadata: &Metadata) -> Result<(), LakeError> {
        let files = &self.files;
        let Some(snapshot) = metadata.snapshot() else {
            return Ok(());
        };
        let mut missing = BTreeSet::new();
        for manifest in files.manifests(snapshot).await? {
            let entries = files.entries(&manifest, metadata).await?;
            let within = entries
                .iter()
                .filter(|entry| files.folder.contains(&entry.file.path));
            missing.extend(within.flat_map(|entry| files.folder.key_of(&entry.file.path)));
        }
        files
            .list(&files.folder.root, |object| {
                missing.remove(&object.key);
            })
            .await?;
        missing
            .first()
            .map_or(Ok(()), |key| Err(LakeError::damaged(key)("it is missing")))
    }

    /// Replaces a table that cannot be read with an empty one at these positions.
    pub(crate) async fn start_over(
        &self,
        positions: &BTreeMap<PartitionIndex, Progress>,
    ) -> Result<Arc<Version>, LakeError> {
        let files = &self.files;
        // The numbers continue, so that the files of the old table can be told from those of running commits.
        let mut last_version = 0;
        let mut last_sequence = 0;
        let prefix = files.folder.metadata_prefix();
        let listed = files.list(&prefix, |object| match files.folder.origin(&object.key) {
            Some(FileOrigin::Metadata { version }) => last_version = version.max(last_version),
            Some(FileOrigin::Manifest { sequence }) => last_sequence = sequence.max(last_sequence),
            _ => {}
        });
        listed.await?;
        let metadata = self
            .empty_metadata()
            .with_sequence(last_sequence)
            .with_property(progress::PROPERTY, &progress::format(positions))
            .with_property(INCOMPLETE_PROPERTY, "it has begun again");
        let location = files.put_metadata(last_version + 1, &metadata).await?;
        match self.resolve().await? {
            Resolution::Found(entry) => {
                let swap = self
                    .catalog
                    .swap(files, &entry.pointer, &location, &metadata);
                if !swap.await? {
                    return Err(LakeError::Contended);
                }
            }
            Resolution::Free(name) => {
                self.register(&name, &location, &metadata).await?;
            }
        }
        self.current().await
    }

    fn empty_metadata(&self) -> Metadata {
        let files = &self.files;
        let table_uuid = uuid(files.host.random());
        let metadata = Metadata::new(&table_uuid, &files.folder.location(), files.host.now())
            .with_property(TOPIC_PROPERTY, &files.folder.topic_id.to_string());
        match self.begins_unpartitioned {
            true => metadata.unpartitioned(),
            false => metadata,
        }
    }

    pub(super) async fn resolve(&self) -> Result<Resolution<CatalogEntry>, LakeError> {
        let find = |name| self.catalog.find(&self.files, name);
        resolve(&self.name, self.files.folder.topic_id, find).await
    }

    /// Adds the table to the catalogue. If another broker was faster, returns the entry of that broker.
    async fn register(
        &self,
        name: &str,
        location: &str,
        metadata: &Metadata,
    ) -> Result<CatalogEntry, LakeError> {
        self.catalog
            .register(&self.files, name, location, metadata)
            .await?;
        match self.resolve().await? {
            Resolution::Found(entry) => Ok(entry),
            Resolution::Free(_) => Err(LakeError::Contended),
        }
    }

    /// The setting of the catalogue that has the table; `None` if none has had it.
    ///
    /// # Errors
    /// The store fails.
    pub async fn noted_catalog(&self) -> Result<Option<String>, LakeError> {
        let note = self
            .files
            .get_if_exists(&self.files.folder.catalog_note_key())
            .await?;
        Ok(note.map(|note| String::from_utf8_lossy(&note).trim_end().to_owned()))
    }

    fn catalog_note(&self) -> Bytes {
        format!("{}\n", self.catalog.setting()).into()
    }
}

/// The metadata files with the highest number, given all with the newest first. At most one of them was committed.
pub(super) fn with_highest_version(mut uris: Vec<String>) -> Vec<String> {
    let highest = uris.first().and_then(|uri| version_of(uri));
    uris.retain(|uri| version_of(uri) == highest);
    uris
}

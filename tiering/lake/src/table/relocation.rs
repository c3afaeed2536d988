//! Lets a table continue in a copy of its archive, such as a bucket in another region.
//!
//! Iceberg stores absolute URIs, which still name the original. So the manifests and the metadata are written again. The
//! data files stay as they are, and the original is never accessed.
//!
//! S3 replicates objects in any order, so the copy may lack some files of the last commits. The table then continues
//! from the newest version that is complete, and the leaders convert the later records again.

mod copied_files;
mod snapshots;

use self::copied_files::CopiedFiles;
use self::snapshots::SnapshotWriter;
use super::Table;
use super::registration::{KEEP_FILES, with_highest_version};
use crate::catalog::{Catalog, CatalogEntry, Lookup, Pointer, Resolution};
use crate::error::LakeError;
use crate::folder::{Folder, version_of};
use crate::format::metadata::Metadata;
use crate::version::INCOMPLETE_PROPERTY;

/// The number of the metadata file that the last relocation has written.
const RELOCATED_PROPERTY: &str = "klamm.relocated";
/// How many versions are checked for one that is complete. With a commit in each second, they cover the 15 minutes that
/// S3's replication may take.
const VERSIONS_CHECKED_MAX: usize = 1000;

/// The result of a relocation.
#[derive(Default)]
pub(super) struct Relocation {
    /// The URIs of later metadata files, which were ignored because nothing shows that they were committed.
    pub(super) ignored: Vec<String>,
}

/// The metadata files of a table that may be a copy.
struct Versions {
    /// The content of `version-hint.text`, if the archive is the table's catalogue.
    hint: Option<Pointer>,
    /// The URI of the last committed version. A copy may lack this file.
    committed: String,
    /// The URIs of that version and the earlier ones, as far as they exist, the newest first.
    usable: Vec<String>,
    /// The URIs of the later versions.
    ignored: Vec<String>,
    /// The content of the first usable file.
    metadata: Metadata,
}

impl Versions {
    /// Whether a relocation has written its metadata, but was interrupted before it replaced the hint.
    fn is_relocation_unfinished(&self) -> bool {
        let number = version_of(&self.usable[0]);
        let relocated = self.metadata.property(RELOCATED_PROPERTY);
        let is_hint_older = |hint: &Pointer| version_of(&hint.location) < number;
        relocated.and_then(|text| text.parse().ok()) == number
            && self.hint.as_ref().is_some_and(is_hint_older)
    }

    /// A number that no metadata file has.
    fn next_number(&self) -> u64 {
        let uris = self.ignored.iter().chain([&self.committed]);
        uris.filter_map(|uri| version_of(uri)).max().unwrap_or(0) + 1
    }
}

impl Table {
    /// Whether the table was copied from another archive, and needs [`register_again`](Self::register_again).
    ///
    /// # Errors
    /// The store fails.
    pub async fn is_copy(&self) -> Result<bool, LakeError> {
        let Some(versions) = self.versions().await? else {
            return Ok(false);
        };
        let original = self.files.folder.original(versions.metadata.location());
        Ok(original.is_some() || versions.is_relocation_unfinished())
    }

    /// Explains the error of a catalogue that still has the table of the original archive. That entry is never changed,
    /// because the cluster of the original may still be using it.
    pub(super) fn explain_entry_of_original(&self, error: LakeError) -> LakeError {
        match error {
            LakeError::OutsideArchive(location)
                if self.files.folder.original(&location).is_some() =>
            {
                LakeError::Refused {
                    remedy: format!(
                        "choose another klamm.table.catalog, or remove its entry for {location} {KEEP_FILES}"
                    ),
                    reason: "it has the table of the archive from which this one was copied"
                        .to_owned(),
                }
            }
            other => other,
        }
    }

    /// Writes a new version with the URIs of this archive; `None` if the table is not a copy. If the archive is not the
    /// catalogue, the caller has to register that version.
    pub(super) async fn relocate(
        &self,
        resolution: &Resolution<CatalogEntry>,
    ) -> Result<Option<Relocation>, LakeError> {
        let folder = &self.files.folder;
        // An external catalogue only finds tables of this archive.
        if matches!(resolution, Resolution::Found(_)) && !matches!(*self.catalog, Catalog::Store) {
            return Ok(None);
        }
        let Some(versions) = self.versions().await? else {
            return Ok(None);
        };
        if versions.is_relocation_unfinished() {
            self.replace_hint(&versions, &versions.usable[0]).await?;
            return Ok(Some(Relocation::default()));
        }
        let Some(original) = folder.original(versions.metadata.location()) else {
            return Ok(None);
        };
        let location = self.write_relocated(&versions, original).await?;
        self.replace_hint(&versions, &location).await?;
        tracing::info!(%location, "the table continues in a copy of its archive");
        Ok(Some(Relocation {
            ignored: versions.ignored,
        }))
    }

    /// `None` if the table has no metadata, or if its newest cannot be read. An older file must not decide then: it may be
    /// from before a relocation.
    async fn versions(&self) -> Result<Option<Versions>, LakeError> {
        // The hint is read first. If a commit follows, replacing the hint fails.
        let hint = match Catalog::Store.find(&self.files, self.name.clone()).await? {
            Lookup::Own(entry) => Some(entry.pointer),
            _ => None,
        };
        let uris = self.metadata_uris().await?;
        let newest = with_highest_version(uris.clone());
        let Some(first) = newest.first() else {
            return Ok(None);
        };
        let committed = match &hint {
            Some(hint) if version_of(&hint.location) >= version_of(first) => hint.location.clone(),
            _ => unless_unreadable(self.last_committed(&newest).await)?.unwrap_or(first.clone()),
        };
        let is_usable =
            |uri: &String| *uri == committed || version_of(uri) < version_of(&committed);
        let (usable, mut ignored): (Vec<_>, Vec<_>) = uris.into_iter().partition(is_usable);
        ignored.retain(|uri| version_of(uri) > version_of(&committed));
        let Some(uri) = usable.first() else {
            return Ok(None);
        };
        let metadata = unless_unreadable(self.files.metadata(uri).await)?;
        Ok(metadata.map(|metadata| Versions {
            hint,
            committed,
            usable,
            ignored,
            metadata,
        }))
    }

    /// Returns the URI of the new metadata.
    async fn write_relocated(
        &self,
        versions: &Versions,
        original: Folder,
    ) -> Result<String, LakeError> {
        let files = &self.files;
        let mut copy = CopiedFiles::list(files, original).await?;

        // 1. Choose the newest complete version. If there is none, continue with the files that the copy has.
        let mut metadata = versions.metadata.clone();
        let mut is_latest = false;
        for uri in versions.usable.iter().take(VERSIONS_CHECKED_MAX) {
            let candidate = files.metadata(uri).await?;
            // A table from before its first commit is no substitute for one that lacks a few files.
            let is_substitute = candidate.location() == metadata.location()
                && candidate.snapshot().is_some() == metadata.snapshot().is_some();
            if is_substitute && copy.has_current_snapshot(&candidate).await? {
                is_latest = *uri == versions.committed;
                metadata = candidate;
                break;
            }
        }

        // 2. Write its manifests again. Earlier snapshots are given up, except those of tags and branches.
        let mut writer = SnapshotWriter::new(&copy, &metadata);
        let mut snapshots = Vec::new();
        for snapshot in metadata.referenced_snapshots() {
            snapshots.push(writer.write(snapshot).await?.into());
        }
        let is_complete = is_latest && !writer.has_left_out_files;

        // 3. Write the metadata last, so that it never names a missing file.
        let number = versions.next_number();
        let mut moved = metadata
            .moved_to(&files.folder.location(), snapshots)
            .with_property(RELOCATED_PROPERTY, &number.to_string());
        if !is_complete {
            // The mark also keeps the files of later commits, which may have the only copy of some rows.
            moved = moved.with_property(
                INCOMPLETE_PROPERTY,
                "the copy of the archive lacked some of its files",
            );
        }
        files.put_metadata(number, &moved).await
    }

    async fn replace_hint(&self, versions: &Versions, location: &str) -> Result<(), LakeError> {
        let Some(hint) = &versions.hint else {
            return Ok(());
        };
        let metadata = self.files.metadata(location).await?;
        match Catalog::Store
            .swap(&self.files, hint, location, &metadata)
            .await?
        {
            true => Ok(()),
            false => Err(LakeError::Contended),
        }
    }
}

/// `None` if a file is missing or cannot be parsed. A failure of the store stays an error.
fn unless_unreadable<T>(read: Result<T, LakeError>) -> Result<Option<T>, LakeError> {
    match read {
        Err(LakeError::Damaged { .. } | LakeError::Unsupported(_)) => Ok(None),
        read => read.map(Some),
    }
}

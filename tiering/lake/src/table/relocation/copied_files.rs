//! Reads a table whose URIs name the original archive from the copy, and finds out which files the copy lacks.

use std::collections::{BTreeMap, BTreeSet};

use klamm_tiering::StoreError;

use crate::error::LakeError;
use crate::files::Files;
use crate::folder::{Folder, KeyHash, hash};
use crate::format::manifest::Entry;
use crate::format::manifest_list::ManifestFile;
use crate::format::metadata::Metadata;
use crate::format::snapshot::Snapshot;

/// The files of one table in a copy of its archive.
pub(super) struct CopiedFiles<'a> {
    pub(super) files: &'a Files,
    original: Folder,
    /// The objects in the table's folder.
    listed: BTreeSet<KeyHash>,
    /// Whether the copy has a manifest with all its files, by its URI. Most manifests are in many versions.
    checked_manifests: BTreeMap<String, bool>,
}

impl<'a> CopiedFiles<'a> {
    pub(super) async fn list(files: &'a Files, original: Folder) -> Result<Self, LakeError> {
        let mut listed = BTreeSet::new();
        let listing = files.list(&files.folder.root, |object| {
            listed.extend([hash(&object.key)])
        });
        listing.await?;
        Ok(Self {
            files,
            original,
            listed,
            checked_manifests: BTreeMap::new(),
        })
    }

    /// The URI of a file in the copy. A file that an engine has written outside the archive keeps its URI.
    pub(super) fn uri(&self, original_uri: &str) -> String {
        let folder = &self.files.folder;
        match self.original.key_of(original_uri) {
            Ok(key) if !folder.contains(original_uri) => folder.uri(&key),
            _ => original_uri.to_owned(),
        }
    }

    /// Whether the copy has a file. One outside the archive cannot be checked, and counts as present.
    pub(super) async fn has(&self, original_uri: &str) -> Result<bool, LakeError> {
        let folder = &self.files.folder;
        let Ok(key) = folder.key_of(&self.uri(original_uri)) else {
            return Ok(true);
        };
        if key.as_str().starts_with(&folder.root) {
            return Ok(self.listed.contains(&hash(&key)));
        }
        // The file is from the time when the topic wrote to folders.
        match self.files.store.head(&key).await {
            Ok(_) => Ok(true),
            Err(StoreError::NotFound(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// The manifests of a snapshot that have live files; `None` if the copy lacks their list.
    pub(super) async fn manifests(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Option<Vec<ManifestFile>>, LakeError> {
        if !self.has(&snapshot.manifest_list).await? {
            return Ok(None);
        }
        let copied = snapshot.with_manifest_list(&self.uri(&snapshot.manifest_list));
        let mut manifests = self.files.manifests(&copied).await?;
        manifests.retain(|manifest| manifest.live_files() > 0);
        Ok(Some(manifests))
    }

    /// The live files of a manifest, with their original URIs; `None` if the copy lacks the manifest.
    pub(super) async fn entries(
        &self,
        manifest: &ManifestFile,
        metadata: &Metadata,
    ) -> Result<Option<Vec<Entry>>, LakeError> {
        if !self.has(&manifest.path).await? {
            return Ok(None);
        }
        let mut copied = manifest.clone();
        copied.path = self.uri(&manifest.path);
        self.files.entries(&copied, metadata).await.map(Some)
    }

    /// Whether the copy has all files that a query of this version reads.
    pub(super) async fn has_current_snapshot(
        &mut self,
        metadata: &Metadata,
    ) -> Result<bool, LakeError> {
        let Some(snapshot) = metadata.snapshot() else {
            return Ok(true);
        };
        let Some(manifests) = self.manifests(snapshot).await? else {
            return Ok(false);
        };
        for manifest in manifests {
            if !self.checked_manifests.contains_key(&manifest.path) {
                let is_complete = self.has_manifest(&manifest, metadata).await?;
                self.checked_manifests
                    .insert(manifest.path.clone(), is_complete);
            }
            if !self.checked_manifests[&manifest.path] {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn has_manifest(
        &self,
        manifest: &ManifestFile,
        metadata: &Metadata,
    ) -> Result<bool, LakeError> {
        let Some(entries) = self.entries(manifest, metadata).await? else {
            return Ok(false);
        };
        for entry in entries {
            if !self.has(&entry.file.path).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

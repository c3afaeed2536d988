//! Writes the manifests of a copied snapshot again, with the URIs of the copy.

use std::collections::BTreeMap;

use super::copied_files::CopiedFiles;
use crate::error::LakeError;
use crate::format::data_file::{Content, DataFile};
use crate::format::manifest::{self, ManifestHeader};
use crate::format::manifest_list::{self, ManifestFile, SnapshotNumbers};
use crate::format::metadata::Metadata;
use crate::format::metrics::Metrics;
use crate::format::name_mapping::NameMapping;
use crate::format::position_deletes::{self, DeletedRows};
use crate::format::puffin;
use crate::format::snapshot::Snapshot;
use crate::table::reading::{open, run_blocking};
use crate::version::generation_of;

/// Rewrites the snapshots of one version.
pub(super) struct SnapshotWriter<'a> {
    copy: &'a CopiedFiles<'a>,
    metadata: &'a Metadata,
    /// The new manifests, by the URIs of the old ones. Snapshots share most of them.
    written: BTreeMap<String, Option<ManifestFile>>,
    /// The new files of deletion vectors, by the URIs of the old ones. One file has the vectors of many entries.
    vector_files: BTreeMap<String, VectorFile>,
    /// Whether a snapshot has lost files, because the copy lacks them.
    pub(super) has_left_out_files: bool,
}

struct VectorFile {
    uri: String,
    bytes: u64,
}

impl<'a> SnapshotWriter<'a> {
    pub(super) fn new(copy: &'a CopiedFiles<'a>, metadata: &'a Metadata) -> Self {
        Self {
            copy,
            metadata,
            written: BTreeMap::new(),
            vector_files: BTreeMap::new(),
            has_left_out_files: false,
        }
    }

    /// Returns the snapshot with its new manifest list. Its id and all sequence numbers stay the same, so that tags and
    /// delete files keep their meaning.
    pub(super) async fn write(&mut self, snapshot: &Snapshot) -> Result<Snapshot, LakeError> {
        let files = self.copy.files;
        let numbers = self.metadata.numbers_of(snapshot);
        let old_manifests = self.copy.manifests(snapshot).await?;
        self.has_left_out_files |= old_manifests.is_none();
        let mut manifests = Vec::new();
        for old in old_manifests.unwrap_or_default() {
            if !self.written.contains_key(&old.path) {
                let new = self.write_manifest(&old, numbers).await?;
                self.written.insert(old.path.clone(), new);
            }
            manifests.extend(self.written[&old.path].clone());
        }
        // Only Klamm's own snapshots have their sequence number in this name. See `Snapshot::is_own`.
        let number_in_name = if snapshot.is_own() {
            snapshot.sequence
        } else {
            0
        };
        let key = files
            .folder
            .manifest_key(number_in_name, files.host.random());
        files
            .put(&key, manifest_list::write(&manifests, numbers))
            .await?;
        Ok(snapshot.with_manifest_list(&files.folder.uri(&key)))
    }

    /// `None` if the copy has none of its files.
    async fn write_manifest(
        &mut self,
        old: &ManifestFile,
        listed_in: SnapshotNumbers,
    ) -> Result<Option<ManifestFile>, LakeError> {
        let files = self.copy.files;
        let mut entries = Vec::new();
        for mut entry in self
            .copy
            .entries(old, self.metadata)
            .await?
            .unwrap_or_default()
        {
            if self.copy.has(&entry.file.path).await? {
                self.relocate_file(&mut entry.file).await?;
                entries.push(entry);
            }
        }
        self.has_left_out_files |= (entries.len() as i64) < old.live_files();
        if entries.is_empty() {
            return Ok(None);
        }
        let spec = self
            .metadata
            .spec(old.spec_id)
            .filter(|spec| spec.is_known());
        let unknown_spec =
            || LakeError::Unsupported("a partition field of an unknown type".to_owned());
        let header = ManifestHeader {
            schema: &self.metadata.schema,
            spec: spec.ok_or_else(unknown_spec)?,
            has_deletes: old.has_deletes,
            snapshot: SnapshotNumbers {
                id: old.snapshot_id,
                sequence: old.sequence,
                ..listed_in
            },
        };
        let content = manifest::write(&entries, &header);
        let key = files.folder.manifest_key(old.sequence, files.host.random());
        let mut new = ManifestFile::of(files.folder.uri(&key), content.len(), &header, &entries);
        new.first_row_id = old.first_row_id;
        files.put(&key, content).await?;
        Ok(Some(new))
    }

    async fn relocate_file(&mut self, file: &mut DataFile) -> Result<(), LakeError> {
        file.path = self.copy.uri(&file.path);
        if file.content != Content::PositionDeletes {
            return Ok(());
        }
        file.details.referenced_file = file.only_target().map(|uri| self.copy.uri(&uri));
        // The bounds are URIs of the original. An engine would conclude from them that no row is deleted.
        file.metrics = Metrics::default();
        let is_deletion_vector = file.details.content_offset.is_some();
        match is_deletion_vector {
            true => self.rewrite_deletion_vectors(file).await,
            false => self.rewrite_position_deletes(file).await,
        }
    }

    /// The footer of such a file repeats the URIs of the data files. Some engines use these, such as pyiceberg, and would
    /// return the deleted rows.
    async fn rewrite_deletion_vectors(&mut self, file: &mut DataFile) -> Result<(), LakeError> {
        let files = self.copy.files;
        if !self.vector_files.contains_key(&file.path) {
            let old_key = files.folder.key_of(&file.path)?;
            let old = files.get(&old_key).await?;
            let content = puffin::with_referenced_files(&old, |uri| self.copy.uri(uri))
                .ok_or("its footer cannot be read")
                .map_err(LakeError::damaged(&old_key))?;
            let key = files.folder.deletion_vectors_key(files.host.random());
            let new = VectorFile {
                uri: files.folder.uri(&key),
                bytes: content.len() as u64,
            };
            files.put(&key, content.into()).await?;
            self.vector_files.insert(file.path.clone(), new);
        }
        let new = &self.vector_files[&file.path];
        file.path.clone_from(&new.uri);
        file.bytes = new.bytes;
        Ok(())
    }

    /// Such a file has the URI of a data file in each row. With the original's URIs, the deleted rows would return.
    async fn rewrite_position_deletes(&self, file: &mut DataFile) -> Result<(), LakeError> {
        let files = self.copy.files;
        let old_key = files.folder.key_of(&file.path)?;
        let input = open(files.clone(), old_key.clone(), NameMapping::default()).await?;
        let read = run_blocking(&old_key, move || {
            let mut deleted = DeletedRows::new();
            input.deletes(|uri, position| {
                deleted.entry(uri.to_vec()).or_default().insert(position);
            })?;
            Ok(deleted)
        });
        let mut deleted = DeletedRows::new();
        for (uri, positions) in read.await? {
            let uri = self.copy.uri(&String::from_utf8_lossy(&uri));
            *deleted.entry(uri.into_bytes()).or_default() |= positions;
        }
        let content = position_deletes::write(&deleted).map_err(LakeError::damaged(&old_key))?;
        let generation = generation_of(self.metadata);
        let key = files
            .folder
            .rewritten_key(file.day(), generation, files.host.random());
        file.path = files.folder.uri(&key);
        file.rows = deleted.values().map(|positions| positions.len()).sum();
        file.bytes = content.len() as u64;
        file.details.split_offsets.clear();
        Ok(files.put(&key, content).await?)
    }
}

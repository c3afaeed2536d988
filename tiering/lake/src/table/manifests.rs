//! Writes the manifests of a new snapshot.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::Limit;

use super::deletes::EntryId;
use crate::error::LakeError;
use crate::files::Files;
use crate::format::data_file::{Content, NewFile};
use crate::format::manifest::{self, Entry, ManifestHeader, Status};
use crate::format::manifest_list::{ManifestFile, SnapshotNumbers};
use crate::format::metadata::NextSpecs;
use crate::format::metrics::{MetricsLimits, OWN_IDS};
use crate::format::schema::Schema;
use crate::version::Version;

/// Files in a full manifest.
const MANIFEST_FILES: Limit<usize> = Limit::new(1000, 4);
/// Manifests that are not full are joined when there are this many, because each query reads them all.
const SMALL_MANIFESTS_MAX: Limit<usize> = Limit::new(8, 2);

/// Collects the manifests of a snapshot.
pub(super) struct ManifestWriter<'a> {
    files: &'a Files,
    schema: &'a Schema,
    specs: &'a mut NextSpecs,
    snapshot: SnapshotNumbers,
    /// The entries of the next new manifests.
    pending: BTreeMap<ManifestKind, Vec<Entry>>,
    manifests: Vec<ManifestFile>,
}

/// Only files of the same kind can share a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ManifestKind {
    spec_id: i64,
    has_deletes: bool,
}

impl ManifestKind {
    fn of(manifest: &ManifestFile) -> Self {
        Self {
            spec_id: manifest.spec_id,
            has_deletes: manifest.has_deletes,
        }
    }
}

impl<'a> ManifestWriter<'a> {
    pub(super) fn new(
        files: &'a Files,
        schema: &'a Schema,
        specs: &'a mut NextSpecs,
        snapshot: SnapshotNumbers,
    ) -> Self {
        Self {
            files,
            schema,
            specs,
            snapshot,
            pending: BTreeMap::new(),
            manifests: Vec::new(),
        }
    }

    /// Carries the manifests of the previous snapshot over. Those that `is_changed` selects are rewritten, with the
    /// `removed` files marked as deleted.
    ///
    /// Returns `false` if a file in `removed` was not found, because another commit has removed it already.
    pub(super) async fn carry_over(
        &mut self,
        base: &Version,
        mut removed: BTreeSet<EntryId>,
        is_changed: impl Fn(&ManifestFile) -> bool,
    ) -> Result<bool, LakeError> {
        let previous = base
            .manifests
            .iter()
            .filter(|manifest| manifest.live_files() > 0);
        let joined = self.manifests_to_join(previous.clone());
        let (changed, unchanged): (Vec<_>, Vec<_>) = previous
            .cloned()
            .partition(|manifest| joined.contains(&*manifest.path) || is_changed(manifest));
        self.manifests.extend(unchanged);
        for chunk in changed.chunks(SMALL_MANIFESTS_MAX.get()) {
            let read = self
                .files
                .map_concurrently(chunk.to_vec(), |files, manifest| {
                    let metadata = base.metadata.clone();
                    async move { files.entries(&manifest, &metadata).await }
                });
            for (manifest, entries) in chunk.iter().zip(read.await?) {
                for mut entry in entries {
                    entry.status = Status::Existing;
                    if removed.remove(&EntryId::of(&entry.file)) {
                        entry.status = Status::Deleted;
                        entry.snapshot_id = self.snapshot.id;
                        // Bounds are values of rows, which may have been erased. Keep only those that Klamm needs.
                        entry.file.metrics.0.retain(|id, _| OWN_IDS.contains(id));
                    }
                    self.push(ManifestKind::of(manifest), entry).await?;
                }
            }
        }
        Ok(removed.is_empty())
    }

    /// The URIs of the small manifests of which there are too many.
    fn manifests_to_join<'m>(
        &self,
        manifests: impl Iterator<Item = &'m ManifestFile>,
    ) -> BTreeSet<&'m str> {
        let mut small: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for manifest in
            manifests.filter(|manifest| manifest.live_files() < MANIFEST_FILES.get() as i64 / 2)
        {
            small
                .entry(ManifestKind::of(manifest))
                .or_default()
                .push(&*manifest.path);
        }
        small.retain(|kind, uris| {
            uris.len() >= SMALL_MANIFESTS_MAX.get()
                && self
                    .specs
                    .get(kind.spec_id)
                    .is_some_and(|spec| spec.is_known())
        });
        small.into_values().flatten().collect()
    }

    pub(super) async fn add(
        &mut self,
        new: &NewFile,
        limits: &MetricsLimits,
    ) -> Result<(), LakeError> {
        let mut file = new.file.clone();
        file.path = self.files.folder.uri(&new.key);
        let has_deletes = file.content != Content::Data;
        // Engines match a delete file with its data file by the bounds of the path, so these stay whole.
        if !has_deletes {
            limits.apply(&mut file.metrics);
        }
        let kind = ManifestKind {
            spec_id: self.specs.find_or_add(&mut file.partition_values),
            has_deletes,
        };
        let entry = Entry {
            status: Status::Added,
            snapshot_id: self.snapshot.id,
            sequence: new.sequence.unwrap_or(self.snapshot.sequence),
            file_sequence: self.snapshot.sequence,
            file,
        };
        self.push(kind, entry).await
    }

    /// Returns all manifests of the snapshot.
    pub(super) async fn finish(mut self) -> Result<Vec<ManifestFile>, LakeError> {
        while let Some((&kind, _)) = self.pending.first_key_value() {
            self.flush(kind).await?;
        }
        Ok(self.manifests)
    }

    async fn push(&mut self, kind: ManifestKind, entry: Entry) -> Result<(), LakeError> {
        let entries = self.pending.entry(kind).or_default();
        entries.push(entry);
        match entries.len() < MANIFEST_FILES.get() {
            true => Ok(()),
            false => self.flush(kind).await,
        }
    }

    async fn flush(&mut self, kind: ManifestKind) -> Result<(), LakeError> {
        let entries = self.pending.remove(&kind).expect("an entry was pushed");
        let spec = self.specs.get(kind.spec_id).filter(|spec| spec.is_known());
        let header = ManifestHeader {
            schema: self.schema,
            spec: spec.ok_or_else(|| {
                LakeError::Unsupported("a partition field of an unknown type".to_owned())
            })?,
            has_deletes: kind.has_deletes,
            snapshot: self.snapshot,
        };
        let content = manifest::write(&entries, &header);
        let key = self
            .files
            .folder
            .manifest_key(self.snapshot.sequence, self.files.host.random());
        self.manifests.push(ManifestFile::of(
            self.files.folder.uri(&key),
            content.len(),
            &header,
            &entries,
        ));
        Ok(self.files.put(&key, content).await?)
    }
}

//! One version of a table, as it was read from its catalogue.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_model::PartitionIndex;

use crate::catalog::Pointer;
use crate::error::LakeError;
use crate::format::data_file::DataFile;
use crate::format::manifest::Entry;
use crate::format::manifest_list::ManifestFile;
use crate::format::metadata::Metadata;
use crate::format::metrics::OWN_IDS;
use crate::format::schema::{self, KEY_ID, OFFSET_ID, athena};
use crate::progress::{self, Progress};
use crate::rewrite::RecordId;

/// See [`Version::generation`].
pub(crate) const GENERATION_PROPERTY: &str = "klamm.generation";
/// Why the table may lack rows; empty after a rebuild.
pub(crate) const INCOMPLETE_PROPERTY: &str = "klamm.incomplete";
/// Exists if another engine has ever added a snapshot.
pub(crate) const SHARED_PROPERTY: &str = "klamm.shared";

/// A table's metadata, with the manifests of its current snapshot.
#[derive(Clone, Debug)]
pub struct Version {
    pub(crate) pointer: Pointer,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) manifests: Arc<[ManifestFile]>,
    pub(crate) progress: BTreeMap<PartitionIndex, Progress>,
}

/// A file that is part of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveFile {
    pub(crate) entry: Entry,
    /// The URI of its manifest.
    pub(crate) manifest: Arc<str>,
    /// Whether the file's metrics show that it has neither offsets nor keys, like a file imported from Firehose.
    pub lacks_records: bool,
}

impl LiveFile {
    /// Keeps only the metrics that Klamm needs, because there may be very many files.
    ///
    /// Missing metrics prove that a file has no offsets and keys only if the table tells all writers to record
    /// them, which `covers_offsets_and_keys` says.
    pub(crate) fn new(mut entry: Entry, manifest: Arc<str>, covers_offsets_and_keys: bool) -> Self {
        let file = &mut entry.file;
        file.details.referenced_file = file.only_target();
        let has_values = |id| {
            file.metrics
                .0
                .get(&id)
                .is_some_and(|column| column.nulls.is_none() || column.nulls != column.values)
        };
        let lacks_records = covers_offsets_and_keys
            && !file.metrics.0.is_empty()
            && !has_values(OFFSET_ID)
            && !has_values(KEY_ID);
        file.metrics.0.retain(|id, _| OWN_IDS.contains(id));
        Self {
            entry,
            manifest,
            lacks_records,
        }
    }

    /// The table's description of the file.
    pub fn file(&self) -> &DataFile {
        &self.entry.file
    }
}

impl Version {
    pub(crate) fn new(
        pointer: Pointer,
        metadata: Arc<Metadata>,
        manifests: Arc<[ManifestFile]>,
    ) -> Result<Self, LakeError> {
        let progress = progress::parse(metadata.property(progress::PROPERTY).unwrap_or_default());
        let changed =
            || LakeError::Unsupported(format!("a changed property {}", progress::PROPERTY));
        Ok(Self {
            progress: progress.ok_or_else(changed)?,
            pointer,
            metadata,
            manifests,
        })
    }

    /// The table's name in its catalogue.
    pub fn name(&self) -> &str {
        &self.pointer.name
    }

    /// The URI of the metadata.
    pub fn location(&self) -> &str {
        &self.pointer.location
    }

    /// The metadata, in JSON.
    pub fn metadata_text(&self) -> String {
        self.metadata.to_text()
    }

    /// The expressions with which a view in Athena selects all columns of the table with the alias `t`.
    pub fn athena_view_columns(&self) -> String {
        athena::view_columns(&self.metadata.columns)
    }

    /// How far a partition is listed; `None` before its first commit.
    pub fn progress(&self, partition: PartitionIndex) -> Option<Progress> {
        self.progress.get(&partition).copied()
    }

    /// How far each partition is listed.
    pub fn all_progress(&self) -> impl Iterator<Item = (PartitionIndex, Progress)> {
        self.progress
            .iter()
            .map(|(partition, progress)| (*partition, *progress))
    }

    /// Whether `kafka_key` is binary. Spark then needs it to be binary in each file.
    pub fn has_binary_keys(&self) -> bool {
        schema::has_binary_keys(&self.metadata.columns)
    }

    /// Whether a record is below the position of its partition.
    pub(crate) fn has_listed(&self, record: RecordId) -> bool {
        self.progress(record.partition)
            .is_some_and(|listed| record.offset < listed.end)
    }

    pub(crate) fn has_column(&self, id: i32) -> bool {
        self.metadata.columns.iter().any(|column| column.id == id)
    }

    /// Whether another engine has changed the table's files, and so may have deleted or added rows.
    pub fn is_shared(&self) -> bool {
        self.metadata.property(SHARED_PROPERTY).is_some()
            || self
                .metadata
                .snapshots()
                .iter()
                .any(|snapshot| !snapshot.is_own())
    }

    /// Why the table needs a rebuild, if it does.
    pub fn incompleteness(&self) -> Option<LakeError> {
        let reason = self.incomplete_reason()?;
        Some(LakeError::Incomplete(reason.to_owned()))
    }

    pub(crate) fn incomplete_reason(&self) -> Option<&str> {
        self.metadata
            .property(INCOMPLETE_PROPERTY)
            .filter(|reason| !reason.is_empty())
    }

    /// Number of data files.
    pub fn file_count(&self) -> u64 {
        let of_data = self
            .manifests
            .iter()
            .filter(|manifest| !manifest.has_deletes);
        of_data
            .map(|manifest| manifest.live_files().unsigned_abs())
            .sum()
    }

    /// Whether files that were rewritten in a [`generation`](Self::generation) can still be added.
    pub(crate) fn accepts_generation(&self, generation: u64) -> bool {
        self.generation() <= generation + 1
    }

    /// A counter that fences rewritten files. Each has in its name the generation in which it was written.
    ///
    /// ```text
    /// table's generation ≤ file's generation + 1    the file can be committed, and is not garbage
    /// table's generation ≥ file's generation + 2    the file is rejected, and is garbage if it is unused
    /// ```
    ///
    /// So a broker that was paused never commits a deleted file. The garbage collector raises the generation by
    /// one, which lets running work finish. An erasure or a rebuild raises it by two, which makes that work fail.
    pub(crate) fn generation(&self) -> u64 {
        generation_of(&self.metadata)
    }
}

/// See [`Version::generation`].
pub(crate) fn generation_of(metadata: &Metadata) -> u64 {
    let text = metadata.property(GENERATION_PROPERTY);
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

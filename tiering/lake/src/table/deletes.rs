//! The files in which other engines list deleted rows. Source: "Iceberg Table Spec", "Scan Planning".

use std::collections::{BTreeMap, BTreeSet};

use super::{Change, Table};
use crate::error::LakeError;
use crate::format::data_file::{Content, DataFile};
use crate::version::{LiveFile, Version};

/// The delete files of one version.
#[derive(Default)]
pub struct Deletes {
    /// The delete files that apply to a single data file, by its URI.
    of_file: BTreeMap<String, Vec<LiveFile>>,
    others: Vec<LiveFile>,
}

/// Identifies an entry of a manifest. Several deletion vectors may share a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryId {
    path: String,
    content_offset: Option<i64>,
}

impl EntryId {
    pub(crate) fn of(file: &DataFile) -> Self {
        Self {
            path: file.path.clone(),
            content_offset: file.details.content_offset,
        }
    }
}

impl Deletes {
    /// The delete files that apply to this data file and to no other. They leave the table with it.
    pub(crate) fn only_of(&self, data: &LiveFile) -> &[LiveFile] {
        self.of_file
            .get(&data.file().path)
            .map_or(&[], Vec::as_slice)
    }

    /// The delete files that may apply to a data file.
    pub(crate) fn of<'a>(&'a self, data: &'a LiveFile) -> impl Iterator<Item = &'a LiveFile> {
        let others = self
            .others
            .iter()
            .filter(|deletes| !are_in_different_partitions(deletes.file(), data.file()));
        self.only_of(data)
            .iter()
            .chain(others)
            .filter(|deletes| match deletes.file().content {
                Content::EqualityDeletes => deletes.entry.sequence > data.entry.sequence,
                _ => deletes.entry.sequence >= data.entry.sequence,
            })
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &LiveFile> {
        self.of_file.values().flatten().chain(&self.others)
    }

    pub(crate) fn ids_of(&self, data: &[LiveFile]) -> BTreeSet<EntryId> {
        data.iter()
            .flat_map(|file| self.of(file))
            .map(|deletes| EntryId::of(deletes.file()))
            .collect()
    }

    /// Whether equality deletes may apply to a file. Klamm leaves those to the engine that uses them.
    pub(crate) fn have_equality_for(&self, data: &LiveFile) -> bool {
        self.of(data)
            .any(|deletes| deletes.file().content == Content::EqualityDeletes)
    }
}

/// Whether two files have different values in the same partition field.
fn are_in_different_partitions(left: &DataFile, right: &DataFile) -> bool {
    let mut pairs = left.partition_values.iter().zip(&right.partition_values);
    pairs.any(|(left, right)| {
        left.source_id == right.source_id
            && left.transform == right.transform
            && left.value != right.value
    })
}

impl Table {
    /// The delete files of a version that apply to none of its data files.
    pub(super) async fn dangling_deletes(
        &self,
        version: &Version,
    ) -> Result<Vec<LiveFile>, LakeError> {
        let deletes = self.deletes(version).await?;
        if deletes.all().next().is_none() {
            return Ok(Vec::new());
        }
        let applying = deletes.ids_of(&self.select(version, |_| true).await?);
        Ok(deletes
            .all()
            .filter(|live| !applying.contains(&EntryId::of(live.file())))
            .cloned()
            .collect())
    }

    /// Expires all earlier snapshots, and drops the manifest entries that no query needs.
    pub(crate) async fn expire_history(&self) -> Result<(), LakeError> {
        let change = Change {
            expires_history: true,
            ..Change::default()
        };
        // Dangling delete files need two commits. The first removes them, but keeps entries with their partition
        // values. The second drops these entries.
        if !self
            .dangling_deletes(&*self.current().await?)
            .await?
            .is_empty()
        {
            self.commit(|_| Some(change.clone())).await?;
        }
        self.commit(|_| Some(change.clone())).await.map(drop)
    }

    /// The delete files of a version.
    ///
    /// # Errors
    /// A manifest cannot be read.
    pub async fn deletes(&self, version: &Version) -> Result<Deletes, LakeError> {
        let mut deletes = Deletes::default();
        for manifest in version
            .manifests
            .iter()
            .filter(|manifest| manifest.has_deletes)
        {
            for file in self.live_files(version, manifest).await? {
                match file.file().details.referenced_file.clone() {
                    Some(uri) => deletes.of_file.entry(uri).or_default().push(file),
                    None => deletes.others.push(file),
                }
            }
        }
        Ok(deletes)
    }
}

//! Replaces files of a table with rewritten ones.
//!
//! Rows that other engines have deleted by position are left out of the new file. Files to which equality
//! deletes apply are left to the engine that uses them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{Offset, PartitionIndex};
use klamm_tiering::{ObjectKey, layout};

use super::snapshot::Removal;
use super::{Change, Deletes, Table};
use crate::error::LakeError;
use crate::files::Files;
use crate::format::data_file::NewFile;
use crate::progress::Progress;
use crate::rewrite::{Input, Rewriter, RowFilter};
use crate::version::{LiveFile, Version};

/// Bytes of files that are read together, and become one row group.
const ROW_GROUP_BYTES: u64 = 16 << 20;

/// A change that puts files in the place of others.
pub(crate) struct Replacement {
    change: Change,
    generation: u64,
}

impl Replacement {
    #[must_use]
    pub(crate) fn setting(mut self, property: &str, value: String) -> Self {
        self.change = self.change.setting(property, value);
        self
    }

    /// Joins two replacements that were prepared for the same version.
    fn and(mut self, other: Self) -> Self {
        self.change.added.extend(other.change.added);
        if let (Some(own), Some(other)) = (&mut self.change.removal, other.change.removal) {
            own.files.extend(other.files);
            own.deletes.extend(other.deletes);
        }
        self
    }
}

impl Table {
    /// Merges files of one day. Returns `false` if they have changed meanwhile.
    pub(crate) async fn merge(
        &self,
        version: &Version,
        deletes: &Deletes,
        files: Vec<LiveFile>,
    ) -> Result<bool, LakeError> {
        let content = self.rewrite(version, deletes, &files, None).await?;
        let replacement = self.prepare(version, files, content, true).await?;
        self.replace(&replacement, |_| true).await
    }

    /// Replaces each file with one that lacks the selected rows, in one commit. Nothing happens if one of
    /// them has changed meanwhile.
    pub(crate) async fn drop_rows(
        &self,
        version: &Version,
        deletes: &Deletes,
        files: &[LiveFile],
        is_dropped: &Arc<dyn RowFilter>,
    ) -> Result<(), LakeError> {
        let mut replacements = Vec::new();
        for file in files.chunks(1) {
            let kept = self
                .rewrite(version, deletes, file, Some(is_dropped))
                .await?;
            replacements.push(self.prepare(version, file.to_vec(), kept, false).await?);
        }
        if let Some(all) = replacements.into_iter().reduce(Replacement::and) {
            self.replace(&all, |_| true).await?;
        }
        Ok(())
    }

    /// Removes a partition's rows at or after `end`, while the partition is at the position `at`. They are
    /// kept under `lost/`, because their records may exist nowhere else. Returns `false` if the partition
    /// has moved.
    ///
    /// # Errors
    /// The rows cannot be removed now. Some may be gone.
    pub(crate) async fn truncate(
        &self,
        partition: PartitionIndex,
        at: Progress,
        end: Offset,
    ) -> Result<bool, LakeError> {
        let is_unmoved = |version: &Version| version.progress(partition) == Some(at);
        let is_lost: Arc<dyn RowFilter> =
            Arc::new(move |of: PartitionIndex, offset: Offset| of == partition && offset >= end);
        let is_kept: Arc<dyn RowFilter> =
            Arc::new(move |of: PartitionIndex, offset: Offset| of != partition || offset < end);
        // The bounds of a file with several partitions do not show that it has no such rows.
        let mut checked = BTreeSet::new();
        loop {
            let version = self.current().await?;
            let is_due = |it: &LiveFile| {
                it.file().may_have(partition, end) && !checked.contains(&it.file().path)
            };
            let due = self.select(&version, is_due).await?;
            if due.is_empty() || !is_unmoved(&version) {
                return Ok(is_unmoved(&version));
            }
            let deletes = self.deletes(&version).await?;
            for file in due {
                let files = vec![file.clone()];
                let Some(lost) = self
                    .rewrite(&version, &deletes, &files, Some(&is_kept))
                    .await?
                else {
                    checked.insert(file.entry.file.path);
                    continue;
                };
                let key =
                    self.files
                        .folder
                        .rewritten_key(file.file().day(), 0, self.files.host.random());
                let key = layout::lost_key(&key).expect("the key is short");
                self.files.put(&key, lost).await?;
                let kept = self
                    .rewrite(&version, &deletes, &files, Some(&is_lost))
                    .await?;
                self.replace(
                    &self.prepare(&version, files, kept, false).await?,
                    is_unmoved,
                )
                .await?;
                tracing::warn!(moved_to = %key,
                    "moved rows out of their table, because the disks are older: their offsets become rows again");
            }
        }
    }

    /// The rows of a file that no engine has deleted, as a file with the table's columns. `None` if there
    /// are none.
    ///
    /// # Errors
    /// The file cannot be read or rewritten.
    pub async fn rows_of(
        &self,
        version: &Version,
        file: &LiveFile,
    ) -> Result<Option<Bytes>, LakeError> {
        let deletes = self.deletes(version).await?;
        self.rewrite(version, &deletes, std::slice::from_ref(file), None)
            .await
    }

    /// The partition and offset of each row in a file, including those that an engine has deleted.
    ///
    /// # Errors
    /// The file is missing or damaged.
    pub async fn positions(
        &self,
        file: &LiveFile,
    ) -> Result<Vec<(PartitionIndex, Offset)>, LakeError> {
        let key = self.files.folder.key_of(&file.file().path)?;
        let mut input = open(&self.files, key.clone()).await?;
        blocking(&key, move || {
            input.drop_rows(&|_: PartitionIndex, _: Offset| true)
        })
        .await
    }

    /// One file with the rows of `files`, except those that are deleted or that `is_dropped` selects.
    pub(crate) async fn rewrite(
        &self,
        version: &Version,
        deletes: &Deletes,
        files: &[LiveFile],
        is_dropped: Option<&Arc<dyn RowFilter>>,
    ) -> Result<Option<Bytes>, LakeError> {
        if !files.iter().all(|file| deletes.allow(file)) {
            return Err(LakeError::Unsupported(
                "equality deletes, other partitions or other formats".to_owned(),
            ));
        }
        let key_of = |file: &LiveFile| self.files.folder.key_of(&file.file().path);
        let first = key_of(files.first().expect("something is rewritten"))?;
        let mut deleted = self.deleted_positions(deletes, files).await?;
        let rewriter = Rewriter::new(&version.metadata.columns);
        let mut rewriter =
            rewriter.map_err(|error| LakeError::Unsupported(format!("this schema ({error})")))?;
        let mut rest = files;
        while !rest.is_empty() {
            let sums = rest.iter().scan(0, |sum, file| {
                Some(std::mem::replace(sum, *sum + file.file().bytes))
            });
            let some;
            (some, rest) =
                rest.split_at(sums.take_while(|before| *before < ROW_GROUP_BYTES).count());
            let keys = some.iter().map(key_of).collect::<Result<Vec<_>, _>>()?;
            let mut inputs = self
                .files
                .for_all(keys, |files, key| async move { open(&files, key).await })
                .await?;
            for (input, file) in inputs.iter_mut().zip(some) {
                input.set_partition(&file.file().partition_values);
                input.dropped = deleted
                    .remove(file.file().path.as_bytes())
                    .unwrap_or_default();
            }
            let is_dropped = is_dropped.cloned();
            let added = blocking(&first, move || {
                if let Some(is_dropped) = is_dropped {
                    inputs
                        .iter_mut()
                        .try_for_each(|input| input.drop_rows(&*is_dropped).map(drop))?;
                }
                rewriter.add(&inputs).map(|()| rewriter)
            });
            rewriter = added.await?;
        }
        let damaged = LakeError::damaged(&first);
        blocking(&first, move || rewriter.finish().map_err(damaged)).await
    }

    /// The positions of the deleted rows in each of the files, by its URI.
    async fn deleted_positions(
        &self,
        deletes: &Deletes,
        files: &[LiveFile],
    ) -> Result<BTreeMap<Vec<u8>, roaring::RoaringTreemap>, LakeError> {
        let uris = files
            .iter()
            .map(|file| file.file().path.clone().into_bytes());
        let mut deleted: BTreeMap<_, _> = uris
            .map(|uri| (uri, roaring::RoaringTreemap::new()))
            .collect();
        let applying = files.iter().flat_map(|file| deletes.of(file));
        for uri in applying.map(|it| &it.file().path).collect::<BTreeSet<_>>() {
            let key = self.files.folder.key_of(uri)?;
            let input = open(&self.files, key.clone()).await?;
            let read = blocking(&key, move || {
                let read = input.deletes(|uri, position| {
                    deleted
                        .get_mut(uri)
                        .map(|positions| positions.insert(position));
                });
                read.map(|()| deleted)
                    .map_err(LakeError::damaged(&input.key))
            });
            deleted = read.await?;
        }
        Ok(deleted)
    }

    /// Writes the file that is to replace others of the same day.
    pub(crate) async fn prepare(
        &self,
        version: &Version,
        files: Vec<LiveFile>,
        content: Option<Bytes>,
        keeps_rows: bool,
    ) -> Result<Replacement, LakeError> {
        let (generation, day) = (
            version.generation(),
            files.first().and_then(|file| file.file().day()),
        );
        let mut change = Change::default();
        if let Some(content) = content {
            let key = self
                .files
                .folder
                .rewritten_key(day, generation, self.files.host.random());
            let mut new = NewFile::of(key, &content)?;
            new.file.partition_values = files[0].file().partition_values.clone();
            new.sequence = files.iter().map(|file| file.entry.sequence).max();
            self.files.put(&new.key, content).await?;
            change.added.push(new);
        }
        let found_in = version.metadata.sequence();
        change.removal = Some(Removal {
            deletes: self.deletes(version).await?.ids_of(&files),
            files,
            found_in,
            keeps_rows,
        });
        Ok(Replacement { change, generation })
    }

    /// Commits a replacement if `is_allowed` for the current version. Returns `false` if it was not, or if
    /// the files have changed, possibly by an attempt whose response was lost.
    pub(crate) async fn replace(
        &self,
        replacement: &Replacement,
        is_allowed: impl Fn(&Version) -> bool,
    ) -> Result<bool, LakeError> {
        let is_in_time = |base: &Version| base.generation() <= replacement.generation + 1;
        self.commit(|base| {
            (is_in_time(base) && is_allowed(base)).then(|| replacement.change.clone())
        })
        .await
    }
}

async fn open(files: &Files, key: ObjectKey) -> Result<Input, LakeError> {
    let missing = LakeError::damaged(&key);
    let content = files
        .get_if_any(&key)
        .await?
        .ok_or_else(|| missing("it is missing"))?;
    blocking(&key.clone(), move || {
        Input::open(key, content, &Default::default())
    })
    .await
}

/// Runs work on Parquet files. Its reader panics on some damaged ones.
pub(crate) async fn blocking<T: Send + 'static>(
    key: &ObjectKey,
    work: impl FnOnce() -> Result<T, LakeError> + Send + 'static,
) -> Result<T, LakeError> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(LakeError::damaged(key))?
}

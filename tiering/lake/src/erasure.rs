//! Erases rows from every Parquet file that a topic has in the archive.
//!
//! This is the last part of an erasure. The broker has already erased the records from its disks and the archive.
//!
//! The files are found by listing the topic's folders, because old snapshots, failed commits and recoveries leave
//! copies that the current table does not have. A live file of an Iceberg table is replaced by a commit and then
//! deleted. Files whose rows may exist nowhere else are rewritten under their own keys: those of tables in folders, also if a
//! switch to Iceberg has not listed them yet, and those under `lost/`.
//!
//! [`RowSearch::erase`] has the steps. `searching` and `file_search` find the rows, `purging` deletes the old data
//! files, and `metadata` deletes the manifests that describe them.

mod file_search;
mod manifest_index;
mod metadata;
mod purging;
mod searching;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use klamm_model::{Limit, PartitionIndex, TopicId};
use klamm_table::TableFileName;
use klamm_tiering::{ObjectKey, ObjectStore, layout};
use roaring::RoaringTreemap;

use self::file_search::FileSearch;
use crate::current::AppliedHistory;
use crate::error::LakeError;
use crate::folder::Side;
use crate::lake::Lake;
use crate::rewrite::RecordId;
use crate::table::{Replacement, Table, run_blocking};
use crate::version::Version;

type ObjectKeys = BTreeSet<ObjectKey>;

/// For each merged file that was searched by key, the partitions in which it has a selected key.
///
/// A merged file has rows of all partitions, so every broker would read it in every step of an erasure. Its name is
/// random and never used again, so the result of one search stays true.
pub type KeyLocations = BTreeMap<String, BTreeSet<PartitionIndex>>;

/// Limit for the rounds of replacing files. Another round is needed if an engine copies selected rows meanwhile.
const ROUNDS_MAX: usize = 20;
/// Files that one commit replaces. It fails if an engine changes one of them.
const FILES_IN_COMMIT: Limit<usize> = Limit::new(32, 1);

/// Selects rows of a table.
pub trait RowFilter: Send + Sync {
    /// Whether the row of a record is selected. `key` is `None` for all rows unless [`needs_keys`](Self::needs_keys).
    fn selects(&self, record: RecordId, key: Option<&[u8]>) -> bool;

    /// Whether a row that an engine has added is selected. It may have the partition and offset of an unrelated record.
    fn selects_foreign(&self, id: Option<RecordId>, key: Option<&[u8]>) -> bool;

    /// Whether a record with a partition and an offset in these ranges may be selected.
    fn may_select(&self, partitions: RangeInclusive<i64>, offsets: RangeInclusive<i64>) -> bool;

    /// Like [`may_select`](Self::may_select), for records that have none of the selected keys.
    fn may_select_by_offset(
        &self,
        partitions: RangeInclusive<i64>,
        offsets: RangeInclusive<i64>,
    ) -> bool;

    /// Whether a key is selected, even in a partition that is not searched here.
    fn has_key(&self, key: Option<&[u8]>) -> bool;

    /// Whether the selection depends on keys.
    fn needs_keys(&self) -> bool;
}

/// The search for some rows of one topic.
pub struct RowSearch {
    store: Arc<dyn ObjectStore>,
    topic_id: TopicId,
    /// The key prefixes under which the topic may have files.
    roots: Vec<String>,
    lake: Option<Arc<Lake>>,
    filter: Arc<dyn RowFilter>,
    /// The files that were searched, or whose bounds rule out a selected row.
    searched: ObjectKeys,
    /// The files in which this erasure has found rows while they were live, and which it replaces.
    replaced: ObjectKeys,
    /// Records that have a selected key only in files that are not live. An engine may have changed the key in
    /// their live rows, so these are selected by offset.
    with_changed_keys: Arc<BTreeSet<RecordId>>,
    /// Files of plans whose records the log does not have. Their rows are selected by key, whatever offsets they have.
    abandoned: Arc<ObjectKeys>,
    /// The results of earlier searches for the same keys. This search adds its own.
    pub key_locations: KeyLocations,
    /// The files with selected rows.
    pub found: BTreeMap<ObjectKey, FoundRows>,
    /// Messages for the user about places that may have selected rows, and could not be searched or erased.
    pub unresolved: BTreeSet<String>,
}

/// The selected rows of one file.
#[derive(Clone, Debug, Default)]
pub struct FoundRows {
    positions: RoaringTreemap,
    /// The records from which the rows come.
    pub records: Vec<RecordId>,
    /// Number of rows without a record: engines have added them, or their records were given up.
    pub foreign_row_count: u64,
    /// All partitions in which the file has a selected key. `None` if its keys were not read, or if such a row belongs to
    /// no partition.
    partitions_with_keys: Option<BTreeSet<PartitionIndex>>,
}

impl RowSearch {
    /// `roots` are the key prefixes of the topic's tables. `lake` is `None` unless it has Iceberg tables. Sends no
    /// request yet.
    pub fn new(
        store: Arc<dyn ObjectStore>,
        topic_id: TopicId,
        roots: &[String],
        lake: Option<Arc<Lake>>,
        filter: Arc<dyn RowFilter>,
    ) -> Self {
        let lost = roots
            .iter()
            .map(|root| format!("{}{root}", layout::LOST_PREFIX));
        Self {
            roots: lost.chain(roots.iter().cloned()).collect(),
            store,
            topic_id,
            lake,
            filter,
            searched: BTreeSet::new(),
            found: BTreeMap::new(),
            replaced: BTreeSet::new(),
            with_changed_keys: Arc::default(),
            abandoned: Arc::default(),
            key_locations: KeyLocations::new(),
            unresolved: BTreeSet::new(),
        }
    }

    /// Erases the rows that [`search`](Self::search) has found, and all copies that are made of them meanwhile.
    /// Their records must have left the archive before.
    ///
    /// # Errors
    /// The store or the catalogue fails, or a file cannot be rewritten. Some rows may be gone.
    pub async fn erase(&mut self) -> Result<(), LakeError> {
        let Some(lake) = self.lake.clone() else {
            let files = Vec::from_iter(self.found.keys().cloned());
            return self.replace_in_place(files).await;
        };
        // 1. Keep merges, redrives and rebuilds away. They would copy the rows to new files, and make the commits
        //    below fail.
        let _rewrites = lake.lock_rewrites().await;

        // 2. Reject all rewritten files that are not committed yet. The lock is only a lease: a rebuild that has
        //    lost it may have read the records while the archive had them. A rebuild that starts later cannot read
        //    them.
        lake.fence_rewrites().await?;

        // 3. Find the live rows whose keys an engine has changed. Only old files connect these rows with the
        //    selected keys, and step 6 deletes those files.
        self.select_rows_with_changed_keys(&lake.rows).await?;

        // 4. Remove the rows from the main table, the table of errors and the current table. Afterwards no commit can bring them back:
        //    a writer that has read them fails, because the files that it wants to replace have left the table.
        self.replace_all_live_files(&lake).await?;
        self.erase_from_current(&lake).await?;

        // 5. List the folders again, for copies that were made since the first search. Files whose other rows may exist
        //    nowhere else are rewritten instead of deleted.
        self.search().await?;
        let version = lake.rows.current().await?;
        let mut only_copies = Vec::from_iter(self.found.keys().cloned());
        only_copies.retain(|key| layout::is_lost(key) || self.awaits_listing(&lake, &version, key));
        self.replace_in_place(only_copies).await?;

        // 6. Delete the old files. This comes last, because a table cannot be read if one of its files is missing.
        self.purge(&lake, self.found.keys().cloned().collect())
            .await
    }

    /// Whether a file is from the table's time in folders, and the Iceberg table has not got that far. A topic can be deleted
    /// in this state.
    fn awaits_listing(&self, lake: &Lake, version: &Version, key: &ObjectKey) -> bool {
        let is_in_lake = Side::ALL.into_iter().any(|side| {
            key.as_str()
                .starts_with(&lake.table(side).files.folder.root)
        });
        if is_in_lake || self.replaced.contains(key) || self.abandoned.contains(key) {
            return false;
        }
        TableFileName::of(key, self.topic_id).is_some_and(|name| {
            let listed = version.progress(name.partition);
            listed.is_none_or(|listed| listed.end < name.plan.end())
        })
    }

    /// Replaces live files until a round finds no selected row in either table.
    async fn replace_all_live_files(&mut self, lake: &Lake) -> Result<(), LakeError> {
        for _ in 0..ROUNDS_MAX {
            // A redrive moves records from the errors to the rows, so the errors are erased first. An interrupted
            // redrive is completed before that, because its rows are in neither table and would appear later.
            let errors = lake.errors.current_after_repair().await?;
            lake.complete_redrives(&errors).await?;
            let had_errors = self.replace_live_files(&lake.errors, &errors).await?;
            let had_rows = self
                .replace_live_files(&lake.rows, &*lake.rows.current_after_repair().await?)
                .await?;
            if !had_errors && !had_rows {
                return Ok(());
            }
        }
        Err(LakeError::Contended)
    }

    /// This comes after the history. A round that has read the history before is rejected, because the fence changes the
    /// current table. That table exists before its first round reads the history.
    async fn erase_from_current(&mut self, lake: &Lake) -> Result<(), LakeError> {
        if !lake.has_current().await? {
            return Ok(());
        }
        let table = &lake.current_rows;
        table
            .raise_generation(table.current().await?.generation() + 2)
            .await?;
        for _ in 0..ROUNDS_MAX {
            if !self
                .replace_live_files(table, &*table.current_after_repair().await?)
                .await?
            {
                return Ok(());
            }
        }
        Err(LakeError::Contended)
    }

    /// Deletes the leftovers that a search for rows cannot find:
    ///
    /// - Manifests that describe a missing file. Their bounds may be values of the selected rows, and without the
    ///   file that cannot be checked.
    /// - Files that an earlier erasure had to keep, for example because a tag used them.
    ///
    /// # Errors
    /// The store or the catalogue fails.
    pub async fn purge_leftovers(&mut self) -> Result<(), LakeError> {
        match self.lake.clone() {
            Some(lake) => {
                let _rewrites = lake.lock_rewrites().await;
                self.purge(&lake, BTreeSet::new()).await
            }
            None => Ok(()),
        }
    }

    /// Replaces found files under their own keys. No Iceberg table may list them.
    async fn replace_in_place(&mut self, files: Vec<ObjectKey>) -> Result<(), LakeError> {
        for key in files {
            // Read the object's ETag first: if a redrive changes the file after that, replacing it fails.
            let tag = self.store.head(&key).await?.tag;
            let (mut input, rows) = self.file_search().await?.read(&key).await?;
            input.dropped = rows.positions;
            let content = run_blocking(&key, move || input.without_dropped()).await?;
            self.store.put_if_match(&key, &tag, content).await?;
            self.found.remove(&key);
        }
        Ok(())
    }

    /// Replaces the live files that have selected rows with copies that lack them. Returns whether there were any.
    async fn replace_live_files(
        &mut self,
        table: &Table,
        version: &Version,
    ) -> Result<bool, LakeError> {
        let affected = self.search_live_files(table, version).await?;
        if affected.is_empty() {
            return Ok(false);
        }
        let deletes = table.deletes(version).await?;
        for files in affected.chunks(FILES_IN_COMMIT.get()) {
            let mut replacement = Replacement::new(table, version, &deletes);
            for file in files {
                let key = table.key_of(file)?;
                let positions = self.found[&key].positions.clone();
                self.replaced.insert(key);
                let rest = table.with_input(version, &deletes, file, move |mut input| {
                    input.dropped |= positions;
                    input.remaining_rows()
                });
                replacement.replace(vec![file.clone()], rest.await?).await?;
            }
            if table.files.folder.side == Side::Current {
                // The history may still have a row for these keys, which then becomes their current one.
                replacement.change.properties = AppliedHistory::of(version)
                    .repairing()
                    .to_change()
                    .properties;
            }
            // If the commit is rejected, the next round finds the rows again.
            replacement.commit(|_| true).await?;
        }
        Ok(true)
    }

    async fn file_search(&self) -> Result<FileSearch, LakeError> {
        let version = match &self.lake {
            Some(lake) => Some(lake.rows.current().await?),
            None => None,
        };
        Ok(FileSearch {
            store: self.store.clone(),
            topic_id: self.topic_id,
            filter: self.filter.clone(),
            with_changed_keys: self.with_changed_keys.clone(),
            abandoned: self.abandoned.clone(),
            version,
        })
    }
}

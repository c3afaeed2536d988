//! Erases rows from every Parquet file that a topic has in the archive.
//!
//! Files are found by listing, not through a table, because old snapshots, failed commits and recoveries
//! leave copies. Those of an Iceberg table are replaced by a commit and then deleted. All others are
//! replaced under their own keys.

mod file_search;
mod manifest_index;
mod metadata;
mod purging;
mod searching;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use klamm_model::TopicId;
use klamm_tiering::{ObjectKey, ObjectStore, layout};
use roaring::RoaringTreemap;

use self::file_search::FileSearch;
use crate::error::LakeError;
use crate::lake::Lake;
use crate::rewrite::RecordId;
use crate::table::{Replacement, Table, run_blocking};
use crate::version::Version;

type Keys = BTreeSet<ObjectKey>;

/// How often the tables are read again, because another engine has copied rows meanwhile.
const ROUNDS_MAX: usize = 20;
/// Files that one commit replaces. It fails if an engine changes one of them.
const FILES_IN_COMMIT: usize = 32;

/// Selects rows of a table.
pub trait RowFilter: Send + Sync {
    /// Whether the row of a record is selected. `key` is `None` for all rows unless [`needs_keys`](Self::needs_keys).
    fn selects(&self, record: RecordId, key: Option<&[u8]>) -> bool;

    /// Whether a row that an engine has added is selected. It may have the partition and offset of an unrelated record.
    fn selects_foreign(&self, id: Option<RecordId>, key: Option<&[u8]>) -> bool;

    /// Whether a record with a partition and an offset in these ranges may be selected.
    fn may_select(&self, partitions: RangeInclusive<i64>, offsets: RangeInclusive<i64>) -> bool;

    /// Whether the selection depends on keys.
    fn needs_keys(&self) -> bool;
}

/// The search for some rows of one topic.
pub struct RowSearch {
    store: Arc<dyn ObjectStore>,
    topic_id: TopicId,
    /// The starts of the keys of all files.
    roots: Vec<String>,
    lake: Option<Arc<Lake>>,
    filter: Arc<dyn RowFilter>,
    /// The files that were read, or need not be.
    searched: Keys,
    /// The files that this erasure has taken out of their table.
    replaced: Keys,
    /// Records that only unused files show to be selected, because an engine has changed their keys.
    with_changed_keys: Arc<BTreeSet<RecordId>>,
    /// The files with selected rows.
    pub found: BTreeMap<ObjectKey, FoundRows>,
    /// Sentences about places that may have selected rows, and could not be searched or erased.
    pub unresolved: BTreeSet<String>,
}

/// The selected rows of one file.
#[derive(Clone, Debug, Default)]
pub struct FoundRows {
    positions: RoaringTreemap,
    /// The records from which the rows come.
    pub records: Vec<RecordId>,
    /// Number of rows that engines have added.
    pub foreign_row_count: u64,
}

impl RowSearch {
    /// `roots` are the starts of the keys of the topic's tables. `lake` is `None` unless it has Iceberg tables.
    /// Sends no request yet.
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
            return self.replace_in_place(|_| true).await;
        };
        let _rewrites = lake.lock_rewrites().await;
        // A rebuild that has lost the lock may have read the records while the archive had them.
        lake.fence_rewrites().await?;
        self.select_rows_with_changed_keys(&lake.rows).await?;
        for _ in 0..ROUNDS_MAX {
            // A redrive moves records from the errors to the rows.
            let errors = lake.errors.current_after_repair().await?;
            lake.complete_redrives(&errors).await?;
            let had_errors = self.replace_live_files(&lake.errors, &errors).await?;
            let had_rows = self
                .replace_live_files(&lake.rows, &*lake.rows.current_after_repair().await?)
                .await?;
            // No commit can bring the rows back now: one that has read them fails, because its files are gone.
            if !had_errors && !had_rows {
                self.search().await?;
                self.replace_in_place(layout::is_lost).await?;
                return self
                    .purge(&lake, self.found.keys().cloned().collect())
                    .await;
            }
        }
        Err(LakeError::Contended)
    }

    /// Deletes the manifests that describe files which no longer exist. Nobody can tell whose values their bounds are.
    /// Also deletes the files that a tag has kept from an earlier erasure.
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
    async fn replace_in_place(
        &mut self,
        is_wanted: fn(&ObjectKey) -> bool,
    ) -> Result<(), LakeError> {
        for key in Vec::from_iter(self.found.keys().filter(|key| is_wanted(key)).cloned()) {
            // Read the tag first: if a redrive changes the file after that, replacing it fails.
            let tag = self.store.head(&key).await?.tag;
            let (mut input, rows) = self.file_search().await?.read(&key).await?;
            input.dropped = rows.positions;
            let content = run_blocking(&key, move || input.without_dropped()).await?;
            self.store.put_if_match(&key, &tag, content).await?;
            self.found.remove(&key);
        }
        Ok(())
    }

    /// Returns whether a version of a table had selected rows.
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
        for files in affected.chunks(FILES_IN_COMMIT) {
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
            version,
        })
    }
}

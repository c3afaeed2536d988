//! Erases rows from every Parquet file that a topic has in the archive.
//!
//! Files are found by listing, not through a table, because old snapshots, failed commits and recoveries
//! leave copies. Those of an Iceberg table are replaced by a commit and then deleted. All others are
//! replaced under their own keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::{Offset, PartitionIndex, TopicId};
use klamm_tiering::{ObjectKey, ObjectStore, StoreError, layout, list_keys};

use crate::error::LakeError;
use crate::files::BYTES_MAX;
use crate::folder::Side;
use crate::lake::Lake;
use crate::rewrite::{Input, RowFilter};
use crate::table::{Change, blocking};
use crate::version::LiveFile;

/// How often the files are listed again, because a merge has copied rows meanwhile.
const ROUNDS_MAX: usize = 20;
/// Files that one commit replaces. Each commit competes with those that add rows.
const FILES_IN_COMMIT: usize = 32;

/// The search for some rows of one topic.
pub struct RowSearch {
    store: Arc<dyn ObjectStore>,
    topic_id: TopicId,
    /// The starts of the keys of all files.
    roots: Vec<String>,
    filter: Arc<dyn RowFilter>,
    /// The files that were read, except those of `found`.
    read: BTreeSet<ObjectKey>,
    /// The files with selected rows, and these rows.
    pub found: BTreeMap<ObjectKey, Vec<(PartitionIndex, Offset)>>,
    /// Why files could not be searched.
    pub damages: Vec<LakeError>,
}

impl RowSearch {
    /// `roots` are the starts of the keys of the topic's tables. Sends no request yet.
    pub fn new(
        store: Arc<dyn ObjectStore>,
        topic_id: TopicId,
        roots: &[String],
        filter: Arc<dyn RowFilter>,
    ) -> Self {
        let lost = roots
            .iter()
            .map(|root| format!("{}{root}", layout::LOST_PREFIX));
        Self {
            roots: lost.chain(roots.iter().cloned()).collect(),
            store,
            topic_id,
            filter,
            read: BTreeSet::new(),
            found: BTreeMap::new(),
            damages: Vec::new(),
        }
    }

    /// Searches all files that were not searched before.
    ///
    /// # Errors
    /// The store fails.
    pub async fn search(&mut self) -> Result<(), LakeError> {
        let id = self.topic_id.to_string();
        for root in self.roots.clone() {
            let mut keys = list_keys(&*self.store, &root, |_| true).await?;
            // Trino's files have no ending.
            let is_data = |key: &str| {
                key.ends_with(".parquet") || key.starts_with("iceberg/") && key.contains("/data/")
            };
            keys.retain(|key| {
                key.as_str().contains(&id)
                    && is_data(key.as_str())
                    && !key.as_str().ends_with(".crc")
            });
            self.search_in(keys).await?;
        }
        Ok(())
    }

    async fn search_in(&mut self, keys: Vec<ObjectKey>) -> Result<(), LakeError> {
        for key in keys {
            if self.found.contains_key(&key) || self.read.contains(&key) {
                continue;
            }
            match self.open(&key).await {
                Ok((_, rows)) if !rows.is_empty() => {
                    self.found.insert(key, rows);
                    continue;
                }
                Ok(_) | Err(LakeError::Store(StoreError::NotFound(_))) => {}
                Err(damage @ LakeError::Damaged { .. }) => self.damages.push(damage),
                Err(error) => return Err(error),
            }
            self.read.insert(key);
        }
        Ok(())
    }

    /// Reads a file, and drops its selected rows.
    async fn open(
        &self,
        key: &ObjectKey,
    ) -> Result<(Input, Vec<(PartitionIndex, Offset)>), LakeError> {
        let (content, filter) = (
            self.store.get_range(key, 0..BYTES_MAX).await?,
            self.filter.clone(),
        );
        let name = key.clone();
        blocking(key, move || {
            let mut input = Input::open(name, content, &Default::default())?;
            let rows = input.drop_rows(&*filter)?;
            Ok((input, rows))
        })
        .await
    }

    /// Erases the rows that [`search`](Self::search) has found. `lake` is `None` unless the topic has Iceberg
    /// tables. Afterwards, `found` has only the files that tags or branches keep.
    ///
    /// # Errors
    /// The store or the catalogue fails, or a file cannot be rewritten. Some rows may be gone.
    pub async fn erase(&mut self, lake: Option<&Lake>) -> Result<(), LakeError> {
        let is_listed = |key: &ObjectKey| lake.is_some() && !layout::is_lost(key);
        for key in self
            .found
            .keys()
            .filter(|key| !is_listed(key))
            .cloned()
            .collect::<Vec<_>>()
        {
            // Read the tag first: if a redrive changes the file after that, replacing it fails.
            let tag = self.store.head(&key).await?.tag;
            let (input, _) = self.open(&key).await?;
            let content = blocking(&key, move || input.without_dropped()).await?;
            self.store.put_if_match(&key, &tag, content).await?;
            self.found.remove(&key);
        }
        let Some(lake) = lake.filter(|_| !self.found.is_empty()) else {
            return Ok(());
        };
        for _ in 0..ROUNDS_MAX {
            if !self.replace_live_files(lake).await? {
                return self.delete_unused(lake).await;
            }
        }
        Err(LakeError::Contended)
    }

    /// Returns whether a table had selected rows. If neither has, no commit can bring them back: a merge or
    /// redrive that has read them fails, because its files are gone.
    async fn replace_live_files(&mut self, lake: &Lake) -> Result<bool, LakeError> {
        let mut had_rows = false;
        // A redrive moves records in this direction.
        for side in [Side::Errors, Side::Rows] {
            let (table, version) = (lake.table(side), lake.table(side).current().await?);
            if side == Side::Errors {
                lake.complete_redrives(&version).await?;
            }
            let live = table.select(&version, |_| true).await?;
            let key_of = |file: &LiveFile| table.files.folder.key_of(&file.file().path);
            let keys = live.iter().map(key_of).collect::<Result<Vec<_>, _>>()?;
            self.search_in(keys.clone()).await?;
            let deletes = table.deletes(&version).await?;
            let concerned = live
                .into_iter()
                .zip(keys)
                .filter(|(_, key)| self.found.contains_key(key));
            // Other brokers replace the files of several partitions too, which would fail a whole commit.
            let (own, shared): (Vec<_>, Vec<_>) = concerned
                .map(|(file, _)| file)
                .partition(|file| file.file().partition().is_some());
            for files in own.chunks(FILES_IN_COMMIT).chain(shared.chunks(1)) {
                let mut replacement = crate::table::Replacement::new(table, &version, &deletes);
                for file in files {
                    let filter = self.filter.clone();
                    let rest = table.with_input(&version, &deletes, file, move |mut input| {
                        input.drop_rows(&*filter)?;
                        input.rest()
                    });
                    replacement.replace(vec![file.clone()], rest.await?).await?;
                }
                replacement.commit(|_| true).await?;
                had_rows = true;
            }
        }
        Ok(had_rows)
    }

    /// Removes the earlier snapshots of both tables, and deletes the files with selected rows.
    async fn delete_unused(&mut self, lake: &Lake) -> Result<(), LakeError> {
        self.search().await?;
        let mut unused: BTreeSet<_> = self.found.keys().cloned().collect();
        for table in Side::ALL.map(|side| lake.table(side)) {
            let change = Change {
                ends_history: true,
                ..Change::default()
            };
            table.commit(|_| Some(change.clone())).await?;
            table
                .visit_used(&*table.current().await?, |key| {
                    unused.remove(&key);
                })
                .await?;
        }
        for key in unused {
            self.store.delete(&key).await?;
            self.found.remove(&key);
        }
        Ok(())
    }
}

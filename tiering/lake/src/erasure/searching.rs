//! Collects the files that an erasure has to search, from manifests and listings, and notes what it cannot search.

use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_model::PartitionIndex;
use klamm_table::TableFileName;
use klamm_tiering::{ObjectKey, list_each};

use super::RowSearch;
use super::file_search::{Candidate, FileOutcome, bounds_allow};
use crate::error::LakeError;
use crate::folder::{FileOrigin, Side};
use crate::format::schema::{COPIED_ID, KEY_ID, OFFSET_ID, PARTITION_ID};
use crate::table::{Deletes, Table};
use crate::version::{LiveFile, Version};

impl RowSearch {
    /// Searches all files that were not searched before.
    ///
    /// # Errors
    /// The store or the catalogue fails.
    pub async fn search(&mut self) -> Result<(), LakeError> {
        // Live files are found through the manifests, because an engine may have written them to another folder.
        if let Some(lake) = self.lake.clone() {
            for table in lake.tables().await? {
                let version = table.current().await?;
                self.check_equality_deletes(&version, &table.deletes(&version).await?);
                self.search_live_files(table, &version).await?;
            }
            // A listing finds all other copies.
        }
        let id = self.topic_id.to_string();
        let mut candidates = Vec::new();
        for root in &self.roots {
            let listed = list_each(&*self.store, root, |object| {
                if is_data(object.key.as_str(), &id) {
                    candidates.push(self.candidate(object.key, object.size_bytes));
                }
            });
            listed.await?;
        }
        self.search_files(candidates).await
    }

    /// The files of plans that the searches so far have come across.
    pub fn plan_files(&self) -> impl Iterator<Item = (&ObjectKey, TableFileName)> {
        let with_name = |key| Some((key, TableFileName::of(key, self.topic_id)?));
        self.searched.iter().filter_map(with_name)
    }

    /// Searches files of plans again, because the log has given up their records.
    ///
    /// # Errors
    /// The store or the catalogue fails.
    pub async fn search_abandoned(&mut self, files: BTreeSet<ObjectKey>) -> Result<(), LakeError> {
        self.searched.retain(|key| !files.contains(key));
        self.abandoned = Arc::new(files);
        self.search().await
    }

    /// Returns the files of a version that have selected rows.
    pub(super) async fn search_live_files(
        &mut self,
        table: &Table,
        version: &Version,
    ) -> Result<Vec<LiveFile>, LakeError> {
        let has_columns = self.check_table(table, version);
        let mut live = table
            .select(version, |file| !(has_columns && file.lacks_records))
            .await?;
        // The bounds of the offsets say nothing about the records from which values were copied.
        let has_copies = version.has_column(COPIED_ID);
        let mut candidates = Vec::new();
        for file in &live {
            match (
                table.key_of(file),
                has_copies || bounds_allow(&*self.filter, &file.file().metrics),
            ) {
                (Ok(key), true) => candidates.push(self.candidate(key, file.file().bytes)),
                (Ok(key), false) => self.searched.extend([key]),
                (Err(_), true) => self.unresolved.extend([format!(
                    "a file of the table is outside the archive, and was not searched file={}",
                    file.file().path
                )]),
                (Err(_), false) => {}
            }
        }
        self.search_files(candidates).await?;
        live.retain(|file| {
            table
                .key_of(file)
                .is_ok_and(|key| self.found.contains_key(&key))
        });
        Ok(live)
    }

    /// Lets the next search find the live rows of records that were found only in old files.
    ///
    /// Normally the broker finds these records by key in the archive, and selects their rows by offset. But if an
    /// earlier erasure has failed halfway, the archive no longer has them.
    pub(super) async fn select_rows_with_changed_keys(
        &mut self,
        table: &Table,
    ) -> Result<(), LakeError> {
        let version = table.current().await?;
        if !version.is_shared() || !self.filter.needs_keys() {
            return Ok(());
        }
        let mut live = BTreeSet::new();
        for file in self.search_live_files(table, &version).await? {
            live.extend(&self.found[&table.key_of(&file)?].records);
        }
        let all: BTreeSet<_> = self
            .found
            .values()
            .flat_map(|rows| &rows.records)
            .copied()
            .collect();
        self.with_changed_keys = Arc::new(&all - &live);
        if !self.with_changed_keys.is_empty() {
            // Search all files again, except those of plans, which have the original keys.
            self.searched
                .retain(|key| TableFileName::of(key, self.topic_id).is_some());
        }
        Ok(())
    }

    /// Notes the changes by engines that hide rows from a search. Returns whether the table has the needed columns.
    fn check_table(&mut self, table: &Table, version: &Version) -> bool {
        let name = version.name();
        let folder = &table.files.folder;
        for (property, path) in version
            .metadata
            .properties("write.")
            .filter(|(property, _)| property.ends_with(".path"))
        {
            let searched = if property == "metadata.path" {
                folder.metadata_prefix()
            } else {
                folder.root.clone()
            };
            let key = folder.key_of(&format!("{}/file", path.trim_end_matches('/')));
            if !key.is_ok_and(|key| key.as_str().starts_with(&searched)) {
                self.unresolved.insert(format!("engines write files of {name} to {path}, where earlier ones may have the values"));
            }
        }
        let mut needed = [PARTITION_ID, OFFSET_ID]
            .into_iter()
            .chain(self.filter.needs_keys().then_some(KEY_ID));
        let has_columns = version.file_count() == 0 || needed.all(|id| version.has_column(id));
        if !has_columns {
            self.unresolved.insert(format!(
                "an engine has dropped kafka_key, kafka_partition or kafka_offset from {name}, so some rows may not \
                 have been found: erase by --offsets, or else delete them with that engine"));
        }
        has_columns
    }

    /// Reports equality deletes on value columns. They store the values by which they delete, and nothing says to
    /// which record a value belongs.
    fn check_equality_deletes(&mut self, version: &Version, deletes: &Deletes) {
        let searched_ids = [PARTITION_ID, OFFSET_ID, KEY_ID].map(i64::from);
        let mut used_ids = deletes
            .all()
            .flat_map(|live| &live.file().details.equality_ids);
        if used_ids.any(|id| !searched_ids.contains(id)) {
            self.unresolved.insert(format!(
                "{} has equality deletes, which may have the values: have an engine rewrite its files and expire its \
                 snapshots", version.name()));
        }
    }

    fn candidate(&self, key: ObjectKey, bytes: u64) -> Candidate {
        let known = self
            .merged_file_name(&key)
            .and_then(|name| self.key_locations.get(name));
        let is_searched = |partition: &PartitionIndex| {
            let partition = i64::from(partition.0);
            self.filter.may_select(partition..=partition, 0..=i64::MAX)
        };
        // A row whose key an engine has changed can be in any file.
        let may_have_keys = !self.with_changed_keys.is_empty()
            || known.is_none_or(|partitions| partitions.iter().any(is_searched));
        Candidate {
            key,
            bytes,
            may_have_keys,
        }
    }

    /// The name of a file that a merge, a rebuild or an erasure has written to an Iceberg table.
    fn merged_file_name<'a>(&self, key: &'a ObjectKey) -> Option<&'a str> {
        let lake = self.lake.as_ref()?;
        let is_merged = Side::ALL.into_iter().any(|side| {
            let origin = lake.table(side).files.folder.origin(key);
            matches!(origin, Some(FileOrigin::Rewritten { .. }))
        });
        key.as_str().rsplit('/').next().filter(|_| is_merged)
    }

    async fn search_files(&mut self, mut candidates: Vec<Candidate>) -> Result<(), LakeError> {
        // One root may begin with another.
        let mut seen = BTreeSet::new();
        candidates
            .retain(|file| !self.searched.contains(&file.key) && seen.insert(file.key.clone()));
        // Read the table after the files were found. Its positions then cover every record that was copied into one
        // of them, so no such row is mistaken for a foreign one.
        let search = self.file_search().await?;
        let outcomes = search.search_all(candidates.clone()).await?;
        for (file, outcome) in candidates.into_iter().zip(outcomes) {
            match outcome {
                FileOutcome::Searched(mut rows) => {
                    let name = self.merged_file_name(&file.key).map(str::to_owned);
                    let partitions = rows.partitions_with_keys.take();
                    self.key_locations.extend(name.zip(partitions));
                    if !rows.positions.is_empty() {
                        self.found.insert(file.key.clone(), rows);
                    }
                }
                FileOutcome::Damaged(damage) => {
                    self.unresolved.insert(damage.to_string());
                }
                FileOutcome::Gone => continue,
            }
            self.searched.insert(file.key);
        }
        Ok(())
    }
}

/// Whether an object may have rows of the topic with this id.
fn is_data(key: &str, topic_id: &str) -> bool {
    match key.split_once(topic_id) {
        // Trino's files have no ending.
        Some((_, within)) if key.starts_with("iceberg/") => {
            let is_metadata = within.split('/').nth(2) == Some("metadata");
            !is_metadata && !key.ends_with(".crc") && !key.ends_with(".puffin")
        }
        Some(_) => key.ends_with(".parquet"),
        None => false,
    }
}

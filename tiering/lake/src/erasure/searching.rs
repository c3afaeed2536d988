//! Finds the files with selected rows. A file is read only if its name, its manifest and its footer allow such a row.

use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_table::TableFileName;
use klamm_tiering::{ObjectKey, StoreError, list_keys};

use super::{FoundRows, RowSearch};
use crate::error::LakeError;
use crate::files::{BYTES_MAX, read_footer};
use crate::folder::Side;
use crate::format::metrics::Metrics;
use crate::format::schema::{KEY_ID, OFFSET_ID, PARTITION_ID};
use crate::rewrite::{Input, NameMapping, RecordId};
use crate::table::{Table, blocking};
use crate::version::{LiveFile, Version};

impl RowSearch {
    /// Searches all files that were not searched before.
    ///
    /// # Errors
    /// The store or the catalogue fails.
    pub async fn search(&mut self) -> Result<(), LakeError> {
        if let Some(lake) = self.lake.clone() {
            for table in Side::ALL.map(|side| lake.table(side)) {
                self.search_live_files(table, &*table.current().await?)
                    .await?;
            }
        }
        let id = self.topic_id.to_string();
        let mut keys = Vec::new();
        for root in &self.roots {
            keys.extend(list_keys(&*self.store, root, |_| true).await?);
        }
        keys.retain(|key| is_data(key.as_str(), &id));
        self.search_in(keys).await
    }

    /// Returns the files of a version that have selected rows.
    pub(super) async fn search_live_files(
        &mut self,
        table: &Table,
        version: &Version,
    ) -> Result<Vec<LiveFile>, LakeError> {
        let has_columns = self.check_table(table, version);
        let is_searched = |id: &i64| {
            [PARTITION_ID, OFFSET_ID, KEY_ID]
                .map(i64::from)
                .contains(id)
        };
        if !table
            .deletes(version)
            .await?
            .all()
            .all(|it| it.file().details.equality_ids.iter().all(is_searched))
        {
            self.remains.insert(format!("{} has equality deletes, which may have the values: have an engine rewrite its files and expire its snapshots", version.name()));
        }
        let mut live = table
            .select(version, |file| !(has_columns && file.lacks_records))
            .await?;
        let mut keys = Vec::new();
        for file in &live {
            match (table.key_of(file), self.may_be_within(&file.file().metrics)) {
                (Ok(key), true) => keys.push(key),
                (Ok(key), false) => self.searched.extend([key]),
                (Err(_), true) => self.remains.extend([format!(
                    "a file of the table is outside the archive, and was not searched file={}",
                    file.file().path
                )]),
                (Err(_), false) => {}
            }
        }
        self.search_in(keys).await?;
        live.retain(|file| {
            table
                .key_of(file)
                .is_ok_and(|key| self.found.contains_key(&key))
        });
        Ok(live)
    }

    /// Lets the next search find the live rows of records that were found only in unused files. The archive cannot tell
    /// their keys after an erasure that has failed.
    pub(super) async fn select_masked(&mut self, table: &Table) -> Result<(), LakeError> {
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
        self.masked = Arc::new(&all - &live);
        if !self.masked.is_empty() {
            // The file of a plan has the keys of its records.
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
                self.remains.insert(format!("engines write files of {name} to {path}, where earlier ones may have the values"));
            }
        }
        let mut needed = [PARTITION_ID, OFFSET_ID]
            .into_iter()
            .chain(self.filter.needs_keys().then_some(KEY_ID));
        let has_columns = version.file_count() == 0 || needed.all(|id| version.has_column(id));
        if !has_columns {
            self.remains.insert(format!(
                "an engine has dropped kafka_key, kafka_partition or kafka_offset from {name}, so some rows may not \
                 have been found: erase by --offsets, or else delete them with that engine"));
        }
        has_columns
    }

    async fn search_in(&mut self, keys: Vec<ObjectKey>) -> Result<(), LakeError> {
        // It is read after the keys, so it has listed every record that one of their files has copied.
        let version = self.rows_version().await?;
        for key in keys {
            if self.searched.contains(&key) {
                continue;
            }
            match self.search_file(&key, version.clone()).await {
                Ok(rows) if rows.positions.is_empty() => {}
                Ok(rows) => self.found.extend([(key.clone(), rows)]),
                Err(LakeError::Store(StoreError::NotFound(_))) => continue,
                Err(damage @ LakeError::Damaged { .. }) => {
                    self.remains.extend([damage.to_string()])
                }
                Err(error) => return Err(error),
            }
            self.searched.insert(key);
        }
        Ok(())
    }

    async fn search_file(
        &self,
        key: &ObjectKey,
        version: Option<Arc<Version>>,
    ) -> Result<FoundRows, LakeError> {
        let may_have_rows = match TableFileName::of(key, self.topic_id) {
            Some(name) => {
                let partition = i64::from(name.partition.0);
                self.filter.may_select(
                    partition..=partition,
                    name.plan.base().get()..=name.plan.end().get() - 1,
                )
            }
            None => match self.store.head(key).await?.size_bytes {
                0 => false,
                size => {
                    self.filter.needs_keys()
                        || self.may_be_within(&Metrics::of_footer(
                            &read_footer(&*self.store, key, size).await?,
                        ))
                }
            },
        };
        match may_have_rows {
            true => self.read(key, version).await.map(|(_, rows)| rows),
            false => Ok(FoundRows::default()),
        }
    }

    /// Whether the bounds of a file allow a selected row. An engine may have added a key with any offset.
    fn may_be_within(&self, metrics: &Metrics) -> bool {
        let [partitions, offsets] =
            [PARTITION_ID, OFFSET_ID].map(|id| metrics.range(id).unwrap_or(0..=i64::MAX));
        self.filter.needs_keys() || self.filter.may_select(partitions, offsets)
    }

    /// Reads a file, and finds its selected rows. `version` is that of the table of rows.
    pub(super) async fn read(
        &self,
        key: &ObjectKey,
        version: Option<Arc<Version>>,
    ) -> Result<(Input, FoundRows), LakeError> {
        let content = self.store.get_range(key, 0..BYTES_MAX).await?;
        let filter = self.filter.clone();
        let masked = self.masked.clone();
        // The file of a plan has only records, even if the table has not listed them yet.
        let version = version.filter(|_| TableFileName::of(key, self.topic_id).is_none());
        let name = key.clone();
        let searched = blocking(key, move || {
            let mapping = version
                .as_ref()
                .map(|it| NameMapping::of(&it.metadata))
                .unwrap_or_default();
            let is_real =
                |record: RecordId| version.as_ref().is_none_or(|it| it.has_listed(record));
            let input = Input::open(name, content, &mapping)?;
            let mut found = FoundRows::default();
            input.scan(filter.needs_keys(), |row| {
                if row.record.is_some_and(|record| {
                    filter.selects(record, row.key) || masked.contains(&record)
                }) {
                    found.records.extend(row.record);
                } else if !row.record.is_some_and(is_real) && filter.selects_other(row.id, row.key)
                {
                    found.others += 1;
                } else {
                    return;
                }
                found.positions.insert(row.position);
            })?;
            Ok((input, found))
        });
        searched.await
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

//! Finds the selected rows in Parquet files. A file is read only if its name or its footer allows such a row.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use klamm_model::TopicId;
use klamm_table::TableFileName;
use klamm_tiering::{ObjectKey, ObjectStore, StoreError};
use tokio::sync::Semaphore;

use super::{FoundRows, RowFilter};
use crate::current::copied::parse_origins;
use crate::error::LakeError;
use crate::files::{BYTES_MAX, map_concurrently, read_footer};
use crate::format::metrics::Metrics;
use crate::format::schema::{COPIED_ID, OFFSET_ID, PARTITION_ID};
use crate::rewrite::{Input, KeyColumn, RecordId};
use crate::table::run_blocking;
use crate::version::Version;

/// The total size of the files that are in memory at the same time. A larger file is read alone.
const BYTES_IN_MEMORY_MAX: u32 = 16 << 20;
/// All partitions, or all offsets.
const ALL: RangeInclusive<i64> = 0..=i64::MAX;

/// A file that may have selected rows.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) key: ObjectKey,
    pub(super) bytes: u64,
    /// False if an earlier search has shown that the partitions of this search have no selected key in the file.
    pub(super) may_have_keys: bool,
}

/// The state that the searches of single files share.
#[derive(Clone)]
pub(super) struct FileSearch {
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) topic_id: TopicId,
    pub(super) filter: Arc<dyn RowFilter>,
    /// Records that are selected whatever keys their rows have.
    pub(super) with_changed_keys: Arc<BTreeSet<RecordId>>,
    /// Files whose rows are selected by key, whatever offsets they have.
    pub(super) abandoned: Arc<BTreeSet<ObjectKey>>,
    /// The version of the table of rows; `None` for tables in folders.
    pub(super) version: Option<Arc<Version>>,
}

/// The result of searching one file.
pub(super) enum FileOutcome {
    Searched(FoundRows),
    /// The file was deleted after it had been listed.
    Gone,
    Damaged(LakeError),
}

impl FileSearch {
    /// Searches several files at a time, and returns the outcomes in their order.
    pub(super) async fn search_all(
        &self,
        files: Vec<Candidate>,
    ) -> Result<Vec<FileOutcome>, LakeError> {
        let memory = Arc::new(Semaphore::new(BYTES_IN_MEMORY_MAX as usize));
        let outcomes = map_concurrently(files, |file| {
            let search = self.clone();
            let memory = memory.clone();
            async move {
                match search.search_file(&file, &memory).await {
                    Ok(rows) => Ok(FileOutcome::Searched(rows)),
                    Err(LakeError::Store(StoreError::NotFound(_))) => Ok(FileOutcome::Gone),
                    Err(damage @ LakeError::Damaged { .. }) => Ok(FileOutcome::Damaged(damage)),
                    Err(error) => Err(error),
                }
            }
        });
        outcomes.await
    }

    async fn search_file(
        &self,
        file: &Candidate,
        memory: &Semaphore,
    ) -> Result<FoundRows, LakeError> {
        // The permit is taken before the footer is read, because a large file's footer may have megabytes.
        let share = file.bytes.min(BYTES_IN_MEMORY_MAX.into()) as u32;
        let _permit = memory
            .acquire_many(share)
            .await
            .expect("nobody closes the semaphore");
        if !self.may_have_rows(file).await? {
            return Ok(FoundRows::default());
        }
        let (_, rows) = self.read(&file.key).await?;
        Ok(rows)
    }

    async fn may_have_rows(&self, file: &Candidate) -> Result<bool, LakeError> {
        if self.abandoned.contains(&file.key) {
            return Ok(true);
        }
        if let Some(name) = TableFileName::of(&file.key, self.topic_id) {
            let partition = i64::from(name.partition.0);
            let offsets = name.plan.base().get()..=name.plan.end().get() - 1;
            return Ok(self.filter.may_select(partition..=partition, offsets));
        }
        // Engines leave empty objects as markers.
        if file.bytes == 0 {
            return Ok(false);
        }
        if self.filter.needs_keys() && file.may_have_keys {
            return Ok(true);
        }
        if !self.filter.may_select_by_offset(ALL, ALL) {
            return Ok(false);
        }
        let footer = read_footer(&*self.store, &file.key, file.bytes).await?;
        let metrics = Metrics::of_footer(&footer);
        Ok(metrics.0.contains_key(&COPIED_ID) || offsets_allow(&*self.filter, &metrics))
    }

    /// Reads a file, and finds its selected rows.
    pub(super) async fn read(&self, key: &ObjectKey) -> Result<(Input, FoundRows), LakeError> {
        let content = self.store.get_range(key, 0..BYTES_MAX).await?;
        let search = self.clone();
        // The file of a plan has only records, even if the table has not listed them yet.
        let version = self
            .version
            .clone()
            .filter(|_| TableFileName::of(key, self.topic_id).is_none());
        let is_abandoned = self.abandoned.contains(key);
        let name = key.clone();
        let searched = run_blocking(key, move || {
            let mapping = version
                .as_ref()
                .map(|version| version.metadata.name_mapping())
                .unwrap_or_default();
            let input = Input::open(name, content, &mapping)?;
            let found = search.select_rows(&input, version.as_deref(), is_abandoned)?;
            Ok((input, found))
        });
        searched.await
    }

    /// A row with an offset that `version` has not listed counts as one that an engine has added.
    fn select_rows(
        &self,
        input: &Input,
        version: Option<&Version>,
        is_abandoned: bool,
    ) -> Result<FoundRows, LakeError> {
        let is_listed = |record| version.is_none_or(|version| version.has_listed(record));
        let mut found = FoundRows::default();
        let keys = if self.filter.needs_keys() {
            KeyColumn::Read
        } else {
            KeyColumn::Skip
        };
        let mut partitions_with_keys = self.filter.needs_keys().then(BTreeSet::new);
        input.scan_with(keys, |row| {
            let origins = parse_origins(row.copied);
            if let Some(partitions) = &mut partitions_with_keys
                && self.filter.has_key(row.key)
            {
                match row.record.filter(|record| is_listed(*record)) {
                    Some(record) => partitions.extend(
                        origins
                            .values()
                            .chain([&record])
                            .map(|record| record.partition),
                    ),
                    None => partitions_with_keys = None,
                }
            }
            let is_selected = |record| {
                self.filter.selects(record, row.key) || self.with_changed_keys.contains(&record)
            };
            let is_selected_without_record = || match is_abandoned {
                true => self.filter.has_key(row.key),
                false => {
                    !row.record.is_some_and(is_listed)
                        && self.filter.selects_foreign(row.id, row.key)
                }
            };
            if row.record.is_some_and(is_selected) {
                found.records.extend(row.record);
            } else if let Some(origin) = origins.into_values().find(|origin| is_selected(*origin)) {
                found.records.push(origin);
            } else if is_selected_without_record() {
                found.foreign_row_count += 1;
            } else {
                return;
            }
            found.positions.insert(row.position);
        })?;
        found.partitions_with_keys = partitions_with_keys;
        Ok(found)
    }
}

/// Whether the bounds of a file allow a selected row. An engine may have added a key with any offset.
pub(super) fn bounds_allow(filter: &dyn RowFilter, metrics: &Metrics) -> bool {
    filter.needs_keys() || offsets_allow(filter, metrics)
}

fn offsets_allow(filter: &dyn RowFilter, metrics: &Metrics) -> bool {
    let range_of = |id| metrics.range(id).unwrap_or(ALL);
    filter.may_select_by_offset(range_of(PARTITION_ID), range_of(OFFSET_ID))
}

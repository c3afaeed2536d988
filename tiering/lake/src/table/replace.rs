//! Replaces files of a table with rewritten ones, for merges, redrives, rebuilds, truncations, erasures, the expiry of rows, and the rounds of a current table.
//!
//! The old files were read from an earlier version, so the commit is rejected unless
//!
//! 1. all of them are still in the table, or else their rows would be duplicated or come back;
//! 2. the same delete files apply to them, or else an engine's change would be undone;
//! 3. the table still accepts the [generation](Version::generation), or else the new files may have been deleted.

use std::collections::BTreeSet;

use bytes::Bytes;
use klamm_table::PartitionValue;
use roaring::RoaringTreemap;

use super::reading::run_blocking;
use super::snapshot::Removal;
use super::{Change, Deletes, Effect, Table};
use crate::error::LakeError;
use crate::files::Files;
use crate::format::data_file::{Content, DataFile, NewFile, parse_footer};
use crate::format::position_deletes::{self, DeletedRows};
use crate::format::schema::{DAY_ID, DELETED_PATH_ID};
use crate::version::{LiveFile, Version};

/// A change that puts files in the place of others, which were found in one version.
pub(crate) struct Replacement<'a> {
    table: &'a Table,
    deletes: &'a Deletes,
    /// Everything but the removal.
    pub(crate) change: Change,
    removal: Removal,
    generation: u64,
}

impl<'a> Replacement<'a> {
    /// `deletes` are those of the version.
    pub(crate) fn new(table: &'a Table, version: &Version, deletes: &'a Deletes) -> Self {
        let removal = Removal {
            files: Vec::new(),
            found_in: version.metadata.sequence(),
            deletes: BTreeSet::new(),
            effect: Effect::Revision,
        };
        Self {
            table,
            deletes,
            change: Change::default(),
            removal,
            generation: version.generation(),
        }
    }

    /// Tells engines, and the current table, that the change does less than changing rows.
    #[must_use]
    pub(crate) fn with_effect(mut self, effect: Effect) -> Self {
        self.removal.effect = effect;
        self
    }

    pub(crate) fn removed(&self) -> &[LiveFile] {
        &self.removal.files
    }

    /// Adds files to the removal, and writes `content`, which has their remaining rows. The table does not change
    /// until [`commit`](Self::commit).
    pub(crate) async fn replace(
        &mut self,
        old: Vec<LiveFile>,
        content: Option<Bytes>,
    ) -> Result<(), LakeError> {
        if let Some(content) = content {
            let mut file = describe(&content);
            file.partition_values = partition_of(&file, &old);
            // The rows keep their age, so that later equality deletes still apply to them.
            let sequence = old.iter().map(|file| file.entry.sequence).max();
            self.write(file, content, sequence).await?;
        }
        self.remove(old);
        Ok(())
    }

    pub(crate) fn remove(&mut self, old: Vec<LiveFile>) {
        self.removal.deletes.extend(self.deletes.ids_of(&old));
        self.removal.files.extend(old);
    }

    /// Writes a file with new rows, for a table without partitions.
    pub(crate) async fn add(&mut self, content: Bytes) -> Result<(), LakeError> {
        self.write(describe(&content), content, None).await
    }

    /// Writes the one delete file that each of these data files has from now on. The positions include those that were
    /// deleted before.
    pub(crate) async fn delete_rows(
        &mut self,
        deleted: Vec<(LiveFile, RoaringTreemap)>,
    ) -> Result<(), LakeError> {
        let earlier = Vec::from_iter(
            deleted
                .iter()
                .flat_map(|(data, _)| self.deletes.only_of(data))
                .cloned(),
        );
        self.remove(earlier);
        let generation = self.generation;
        let written = self
            .table
            .files
            .map_concurrently(deleted, |files, (data, positions)| {
                write_deletes(files, generation, data.entry.file, positions)
            });
        self.change.added.extend(written.await?);
        Ok(())
    }

    async fn write(
        &mut self,
        file: DataFile,
        content: Bytes,
        sequence: Option<i64>,
    ) -> Result<(), LakeError> {
        let files = &self.table.files;
        let key = files
            .folder
            .rewritten_key(file.day(), self.generation, files.host.random());
        files.put(&key, content).await?;
        self.change.added.push(NewFile {
            key,
            file,
            columns: [].into(),
            sequence,
        });
        Ok(())
    }

    /// Commits if `is_allowed` for the current version. Returns `false` if it was not, or if the files have changed,
    /// possibly by an attempt whose response was lost.
    pub(crate) async fn commit(
        self,
        is_allowed: impl Fn(&Version) -> bool,
    ) -> Result<bool, LakeError> {
        let change = Change {
            removal: Some(self.removal),
            ..self.change
        };
        let is_due = |base: &Version| base.accepts_generation(self.generation) && is_allowed(base);
        self.table
            .commit(|base| is_due(base).then(|| change.clone()))
            .await
    }
}

async fn write_deletes(
    files: Files,
    generation: u64,
    data: DataFile,
    positions: RoaringTreemap,
) -> Result<NewFile, LakeError> {
    let key = files
        .folder
        .rewritten_key(data.day(), generation, files.host.random());
    let uri = data.path.clone().into_bytes();
    let deleted = DeletedRows::from([(uri.clone(), positions)]);
    let damaged = LakeError::damaged(&key);
    let content = run_blocking(&key, move || {
        position_deletes::write(&deleted).map_err(damaged)
    })
    .await?;
    let mut file = describe(&content);
    file.content = Content::PositionDeletes;
    file.partition_values = data.partition_values;
    file.details.referenced_file = Some(data.path);
    // Parquet shortens long bounds.
    let path_bounds = file.metrics.0.entry(DELETED_PATH_ID).or_default();
    path_bounds.lower = Some(uri.clone());
    path_bounds.upper = Some(uri);
    files.put(&key, content).await?;
    Ok(NewFile {
        key,
        file,
        columns: [].into(),
        sequence: None,
    })
}

fn describe(content: &Bytes) -> DataFile {
    let bytes = content.len() as u64;
    DataFile::of_footer(
        &parse_footer(content, bytes).expect("Klamm has just written the file"),
        bytes,
    )
}

/// The partition values of a rewritten file, which have to be true of all its rows. They are those of the old files
/// if possible. Otherwise the file gets only its day, or no values if it has several days.
fn partition_of(new: &DataFile, old: &[LiveFile]) -> Vec<PartitionValue> {
    let first = old[0].file();
    let day = new.metrics.only_value(DAY_ID);
    let is_shared = old
        .iter()
        .all(|live| live.file().partition_values == first.partition_values);
    let depends_on_day = first
        .partition_values
        .iter()
        .any(|field| field.source_id == DAY_ID && field.transform == PartitionValue::IDENTITY);
    let has_other_days =
        new.metrics.range(DAY_ID).is_some() && (day.is_none() || day != first.day());
    match is_shared && !(depends_on_day && has_other_days) {
        true => first.partition_values.clone(),
        false => Vec::from_iter(day.map(|day| PartitionValue::of_day(Some(day)))),
    }
}

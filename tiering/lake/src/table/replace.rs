//! Replaces files of a table with rewritten ones, for merges, redrives, rebuilds, truncations and erasures.
//!
//! The old files were read from an earlier version, so the commit is rejected unless
//!
//! 1. all of them are still in the table, or else their rows would be duplicated or come back;
//! 2. the same delete files apply to them, or else an engine's change would be undone;
//! 3. the table still accepts the [generation](Version::generation), or else the new files may have been deleted.

use std::collections::BTreeSet;

use bytes::Bytes;
use klamm_table::PartitionValue;

use super::snapshot::Removal;
use super::{Change, Deletes, Table};
use crate::error::LakeError;
use crate::format::data_file::{DataFile, NewFile, parse_footer};
use crate::format::schema::DAY_ID;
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
            keeps_rows: false,
        };
        Self {
            table,
            deletes,
            change: Change::default(),
            removal,
            generation: version.generation(),
        }
    }

    /// Tells engines that the table has the same rows afterwards.
    #[must_use]
    pub(crate) fn keeping_rows(mut self) -> Self {
        self.removal.keeps_rows = true;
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
            let files = &self.table.files;
            let bytes = content.len() as u64;
            let footer = parse_footer(&content, bytes).expect("Klamm has just written the file");
            let mut file = DataFile::of_footer(&footer, bytes);
            file.partition_values = partition_of(&file, &old);
            let key = files
                .folder
                .rewritten_key(file.day(), self.generation, files.host.random());
            files.put(&key, content).await?;
            // The rows keep their age, so that later equality deletes still apply to them.
            let sequence = old.iter().map(|file| file.entry.sequence).max();
            self.change.added.push(NewFile {
                key,
                file,
                columns: [].into(),
                sequence,
            });
        }
        self.removal.deletes.extend(self.deletes.ids_of(&old));
        self.removal.files.extend(old);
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

//! Prepares the files that a topic has written to folders for an Iceberg table.
//!
//! These files have no column `dt`, so their rows get the day under which the table lists them. That is wrong for a file
//! with rows of several days, such as one in a folder for a whole year. The table gets a copy with that column instead.
//!
//! A redrive in folders may have been interrupted after it wrote its rows. It cannot be resumed in an Iceberg table, so its
//! errors are removed here. Otherwise the next redrive would add the same rows again.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use klamm_model::Offset;
use klamm_table::{TableFileName, offsets_of};
use klamm_tiering::ObjectKey;
use roaring::RoaringTreemap;

use super::Table;
use super::reading::{rewriter_for, run_blocking};
use crate::error::LakeError;
use crate::format::data_file::NewFile;
use crate::format::name_mapping::NameMapping;
use crate::format::schema::{self, DAY_ID, Field};
use crate::rewrite::Input;

impl Table {
    /// Removes from files of errors the records that have rows among `rows`. Returns the files that still have errors.
    pub(crate) async fn without_redriven(
        &self,
        errors: Vec<NewFile>,
        rows: &[NewFile],
    ) -> Result<Vec<NewFile>, LakeError> {
        let name_of = |new: &NewFile| TableFileName::of(&new.key, self.files.folder.topic_id);
        let mut redriven: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for new in rows {
            if let Some(name) = name_of(new).filter(|name| name.attempt > 0) {
                redriven.entry(name.plan).or_default().push(&new.key);
            }
        }
        let mut remaining = Vec::new();
        for file in errors {
            let mut done = BTreeSet::new();
            let of_same_plan = name_of(&file).and_then(|name| redriven.get(&name.plan));
            for key in of_same_plan.into_iter().flatten() {
                let offsets = offsets_of(&self.files.get_listed(key).await?);
                done.extend(
                    offsets
                        .ok_or("it has no offsets")
                        .map_err(LakeError::damaged(key))?,
                );
            }
            remaining.push(match done.is_empty() {
                true => file,
                false => self.drop_errors(file, done).await?,
            });
        }
        remaining.retain(|new| new.file.rows > 0);
        Ok(remaining)
    }

    /// Replaces the file under its own key, as the redrive would have done.
    async fn drop_errors(
        &self,
        file: NewFile,
        done: BTreeSet<Offset>,
    ) -> Result<NewFile, LakeError> {
        let key = file.key.clone();
        // Read the tag first: if the file changes after that, replacing it fails.
        let tag = self.files.store.head(&key).await?.tag;
        let content = self.files.get_listed(&key).await?;
        let mut input = Input::open(key.clone(), content, &NameMapping::default())?;
        let dropping = run_blocking(&key, move || {
            let mut dropped = RoaringTreemap::new();
            input.scan(|row| {
                let is_done = row
                    .record
                    .is_some_and(|record| done.contains(&record.offset));
                dropped.extend(is_done.then_some(row.position));
            })?;
            input.dropped = dropped;
            (!input.dropped.is_empty())
                .then(|| input.without_dropped())
                .transpose()
        });
        if let Some(rest) = dropping.await? {
            self.files.store.put_if_match(&key, &tag, rest).await?;
        }
        // Another broker may have replaced the file since it was first described.
        self.files.describe(key).await
    }

    /// Returns the files to list in the place of these. Writing the same copy again is safe.
    pub(crate) async fn with_days(&self, files: Vec<NewFile>) -> Result<Vec<NewFile>, LakeError> {
        let mut listed = Vec::new();
        for file in files {
            let days = file.file.record_days();
            let has_several_days = days.is_some_and(|days| days.start() != days.end());
            let stores_days = file.columns.iter().any(|column| column.id == DAY_ID);
            listed.push(match has_several_days && !stores_days {
                true => self.copy_with_days(file).await?,
                false => file,
            });
        }
        Ok(listed)
    }

    async fn copy_with_days(&self, original: NewFile) -> Result<NewFile, LakeError> {
        let content = self.files.get_listed(&original.key).await?;
        let key = self.files.folder.imported_key(&original.key);
        let name = original.key.clone();
        let adding = move || add_days(original.key, content, &original.columns);
        let copy = run_blocking(&name, adding).await?;
        let mut file = NewFile::of(key.clone(), &copy)?;
        // A value for the whole file would hide those of its rows, even if it is null.
        file.file.partition_values.clear();
        self.files.put(&key, copy).await?;
        Ok(file)
    }
}

fn add_days(key: ObjectKey, content: Bytes, columns: &[Field]) -> Result<Bytes, LakeError> {
    let mut input = Input::open(key.clone(), content, &NameMapping::default())?;
    let mut days = Vec::new();
    input.scan(|row| days.push(row.record_day))?;
    input.new_days = Some(days);
    let day_column = schema::initial()
        .into_iter()
        .filter(|column| column.id == DAY_ID);
    let columns = Vec::from_iter(columns.iter().cloned().chain(day_column));
    let copy = rewriter_for(&columns)?.convert(input)?;
    copy.ok_or("it has no rows")
        .map_err(LakeError::damaged(&key))
}

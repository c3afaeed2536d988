//! Prepares the files that a topic has written to folders for an Iceberg table.
//!
//! These files have no column `dt`, so their rows get the day under which the table lists them. That is wrong for a file
//! with rows of several days, such as one in a folder for a whole year. The table gets a copy with that column instead.

use bytes::Bytes;
use klamm_tiering::ObjectKey;

use super::Table;
use super::reading::{rewriter_for, run_blocking};
use crate::error::LakeError;
use crate::format::data_file::NewFile;
use crate::format::name_mapping::NameMapping;
use crate::format::schema::{self, DAY_ID, Field};
use crate::rewrite::Input;

impl Table {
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

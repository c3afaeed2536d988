//! Goes through the old files of a table: removes the rows that were rebuilt, and corrects `dt` in the others.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{Offset, PartitionIndex};
use klamm_table::PartitionValue;
use roaring::RoaringTreemap;

use crate::error::LakeError;
use crate::format::data_file::DataFile;
use crate::format::schema::{self, DAY_ID, OFFSET_ID};
use crate::record_set::RecordSet;
use crate::rewrite::{Input, RecordId, Rewriter};
use crate::table::{Deletes, Replacement, Table, rewriter_for};
use crate::version::{LiveFile, Version};

/// The rows that a rebuild affects.
pub(super) struct Scope {
    pub(super) days: Option<RangeInclusive<i32>>,
    pub(super) ends: BTreeMap<PartitionIndex, Offset>,
    pub(super) rebuilt: Arc<RecordSet>,
    /// Whether `dt` is the day of `kafka_timestamp`, so that it can be corrected without the record.
    pub(super) corrects_days: bool,
    pub(super) makes_keys_binary: bool,
}

/// The contents of a table's old files.
#[derive(Default)]
pub(super) struct Survey {
    /// The rebuilt records that have rows.
    pub(super) replaced: RecordSet,
    /// Number of these rows. It is higher if some records have several.
    pub(super) replaced_rows: u64,
    /// The other records that have rows, within the days and below the ends.
    pub(super) kept: RecordSet,
    /// Whether there are such records, or rows that engines have added.
    pub(super) keeps_rows: bool,
    pub(super) is_shared: bool,
    pub(super) has_expired_rows: bool,
    /// Messages about the files that cannot be read, and leave the table.
    pub(super) losses: Vec<String>,
}

/// The contents of one old file.
#[derive(Default)]
struct FileSurvey {
    survey: Survey,
    /// The positions of the rebuilt rows.
    replaced: RoaringTreemap,
    /// The correct value of `dt` for each row.
    days: Vec<Option<i32>>,
    /// Whether `dt` has to be rewritten: a row that stays has a wrong value, or the file does not store the column.
    needs_days: bool,
    /// Whether its keys have to become binary.
    needs_keys: bool,
}

enum FileChange {
    None,
    /// The file with the remaining rows, if there are any.
    Replace(Option<Bytes>),
}

impl Survey {
    fn add_file(&mut self, file: Self) {
        self.replaced.extend(file.replaced);
        self.replaced_rows += file.replaced_rows;
        self.kept.extend(file.kept);
        self.keeps_rows |= file.keeps_rows;
    }
}

impl Scope {
    /// Reads the files that the rebuild concerns, and adds their changes to `replacement` if there is one.
    pub(super) async fn examine(
        self: Arc<Self>,
        table: &Table,
        version: &Version,
        deletes: &Deletes,
        mut replacement: Option<&mut Replacement<'_>>,
    ) -> Result<Survey, LakeError> {
        let mut total = Survey {
            is_shared: version.is_shared(),
            has_expired_rows: version.expired().is_some(),
            ..Survey::default()
        };
        let mut columns = version.metadata.columns.clone();
        if self.makes_keys_binary {
            schema::make_keys_binary(&mut columns);
        }
        let has_binary_keys = schema::has_binary_keys(&columns);
        let is_affected = |live: &LiveFile| {
            self.may_have_days(live.file()) || self.rebuilt.may_be_in(live.file())
        };
        for file in table.select(version, is_affected).await? {
            let is_imported =
                table.key_of(&file).is_err() && file.file().metrics.range(OFFSET_ID).is_none();
            if file.lacks_records || is_imported {
                total.keeps_rows = true;
                continue;
            }
            let scope = self.clone();
            let rewrites = replacement.is_some();
            let rewriter = rewriter_for(&columns)?;
            let can_change_days = can_change_days(version, deletes, &file);
            let table_version = version.clone();
            let examined = table.with_input(version, deletes, &file, move |input| {
                let mut found = scope.survey(&input, &table_version)?;
                found.needs_days &= can_change_days;
                found.needs_keys = has_binary_keys && input.has_text_keys();
                let survey = std::mem::take(&mut found.survey);
                let change = if rewrites {
                    found.change(input, rewriter)?
                } else {
                    FileChange::None
                };
                Ok((survey, change))
            });
            let change = match examined.await {
                Ok((survey, change)) => {
                    total.add_file(survey);
                    change
                }
                // An unreadable file can be given up only if it lies within the selected days. Rows of other days
                // would not be rebuilt.
                Err(reason @ (LakeError::Damaged { .. } | LakeError::OutsideArchive(_)))
                    if self.is_within_days(file.file()) =>
                {
                    total.losses.push(format!(
                        "{} rows leave the table, and only the archive's records return: {reason}",
                        file.file().rows
                    ));
                    FileChange::Replace(None)
                }
                Err(error) => return Err(error),
            };
            if let (Some(replacement), FileChange::Replace(rest)) = (&mut replacement, change) {
                replacement.replace(vec![file], rest).await?;
            }
        }
        Ok(total)
    }

    fn survey(&self, input: &Input, version: &Version) -> Result<FileSurvey, LakeError> {
        let mut found = FileSurvey::default();
        let stores_days = input.has_column(DAY_ID);
        input.scan(|row| {
            let mut day = row.day;
            let correct_day = row.record_day.filter(|_| self.corrects_days).or(day);
            match row.record {
                // An engine has deleted the row.
                _ if input.dropped.contains(row.position) => {}
                Some(record) if self.rebuilt.contains(record) => {
                    found.survey.replaced.insert(record);
                    found.replaced.insert(row.position);
                    found.survey.replaced_rows += 1;
                }
                // The row should have been rebuilt, but the archive lacks its record.
                Some(record)
                    if self.is_below_end(record)
                        && (self.has_day(day) || self.has_day(correct_day)) =>
                {
                    found.survey.kept.insert(record);
                    found.survey.keeps_rows = true;
                    day = correct_day;
                    found.needs_days |= day != row.day || !stores_days;
                }
                // The row is foreign, or lies outside the rebuild.
                other => {
                    found.survey.keeps_rows |=
                        !other.is_some_and(|record| version.has_listed(record))
                }
            }
            found.days.push(day);
        })?;
        Ok(found)
    }

    fn is_below_end(&self, record: RecordId) -> bool {
        self.ends
            .get(&record.partition)
            .is_some_and(|end| record.offset < *end)
    }

    fn has_day(&self, day: Option<i32>) -> bool {
        self.days
            .as_ref()
            .is_none_or(|days| day.is_some_and(|day| days.contains(&day)))
    }

    fn is_within_days(&self, file: &DataFile) -> bool {
        self.has_day(file.day())
    }

    /// Whether a row of a file may have one of the days, or get one.
    fn may_have_days(&self, file: &DataFile) -> bool {
        let Some(days) = &self.days else {
            return true;
        };
        let overlaps = |bounds: RangeInclusive<i32>| {
            bounds.start() <= days.end() && days.start() <= bounds.end()
        };
        let column_bounds = file
            .metrics
            .range(DAY_ID)
            .map(|bounds| *bounds.start() as i32..=*bounds.end() as i32);
        file.day()
            .map(|day| day..=day)
            .or(column_bounds)
            .is_none_or(overlaps)
            || self.corrects_days && file.record_days().is_some_and(overlaps)
    }
}

impl FileSurvey {
    fn change(self, mut input: Input, rewriter: Rewriter) -> Result<FileChange, LakeError> {
        input.dropped |= &self.replaced;
        if (self.needs_days || self.needs_keys) && rewriter.accepts(&input) {
            input.new_days = self.needs_days.then_some(self.days);
            return rewriter.convert(input).map(FileChange::Replace);
        }
        match self.replaced.is_empty() {
            true => Ok(FileChange::None),
            false => input.remaining_rows().map(FileChange::Replace),
        }
    }
}

/// Whether a file may move to another partition. Equality deletes would no longer apply to it there, and Klamm does
/// not compute other transforms of `dt`.
fn can_change_days(version: &Version, deletes: &Deletes, file: &LiveFile) -> bool {
    let is_derived = |field: &PartitionValue| {
        field.source_id == DAY_ID && field.transform != PartitionValue::IDENTITY
    };
    version.has_column(DAY_ID)
        && !deletes.have_equality_for(file)
        && !file.file().partition_values.iter().any(is_derived)
}

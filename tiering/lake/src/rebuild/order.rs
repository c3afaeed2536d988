//! The part of a rebuild that the leader of a partition carries out. Orders and outputs are sent as JSON.

use std::ops::{Range, RangeInclusive};

use bytes::Bytes;
use klamm_model::{Offset, RecordBatch};
use klamm_table::TableFile;
use roaring::RoaringTreemap;
use serde::{Deserialize, Serialize};

use super::RebuildOptions;
use crate::error::LakeError;
use crate::format::data_file::{DataFile, NewFile, day_of};
use crate::format::name_mapping::NameMapping;
use crate::lake::Lake;
use crate::record_set::runs;
use crate::rewrite::Input;
use crate::table::run_blocking;

/// Limit for the offsets that one order lists individually. If there are more, the order ends before them.
const LISTED_OFFSETS_MAX: usize = 1_000_000;

/// Asks for the files of a partition's next records.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BuildOrder {
    offsets: Range<i64>,
    /// The wanted values of `dt`; `None` for all.
    days: Option<RangeInclusive<i32>>,
    has_time_column: bool,
    /// Offsets that are wanted whatever their day is.
    #[serde(rename = "filed")]
    in_selected_days: Vec<Range<u64>>,
    /// The number for the names of the files; `None` if they are not written.
    generation: Option<u64>,
}

/// The files for the first records of an order.
#[derive(Debug, Serialize, Deserialize)]
pub struct BuildOutput {
    /// The offset after these records.
    pub(super) end: i64,
    /// The offsets of the rows in the files.
    pub(super) offsets: Vec<Range<u64>>,
    /// The offsets of the records that are errors.
    pub(super) errors: Vec<Range<u64>>,
    pub(super) files: Vec<NewFile>,
}

/// The wanted rows of a file.
struct WantedRows {
    new: NewFile,
    content: Bytes,
    offsets: RoaringTreemap,
}

impl BuildOrder {
    pub(super) fn new(
        offsets: Range<Offset>,
        options: &RebuildOptions,
        in_selected_days: &RoaringTreemap,
        generation: Option<u64>,
    ) -> Self {
        let mut later = in_selected_days.iter();
        later.advance_to(offsets.start.get().unsigned_abs());
        let in_selected_days = runs(later.by_ref().take(LISTED_OFFSETS_MAX));
        let end = later.next().map_or(offsets.end.get(), u64::cast_signed);
        Self {
            offsets: offsets.start.get()..end,
            days: options.days.clone(),
            has_time_column: options.has_time_column,
            in_selected_days,
            generation,
        }
    }

    /// The offsets. The leader decides how many of them it takes at once.
    pub fn offsets(&self) -> Range<Offset> {
        Offset::new(self.offsets.start)..Offset::new(self.offsets.end)
    }

    /// Whether a batch may have a wanted record. Converting its values would take much longer than this.
    pub fn may_want(&self, batch: &RecordBatch, inflated_bytes_max: usize) -> bool {
        if self.days.is_none() || self.has_time_column {
            return true;
        }
        let Ok(mut records) = batch.records(inflated_bytes_max) else {
            return true;
        };
        records.any(|record| {
            record
                .ok()
                .is_none_or(|record| self.wants(record.offset, Some(day_of(record.timestamp))))
        })
    }

    fn wants(&self, offset: Offset, day: Option<i32>) -> bool {
        let number = offset.get().unsigned_abs();
        let run = self.in_selected_days.get(
            self.in_selected_days
                .partition_point(|run| run.end <= number),
        );
        let is_of_days = self
            .days
            .as_ref()
            .is_none_or(|days| day.is_some_and(|day| days.contains(&day)));
        self.offsets.contains(&offset.get())
            && (is_of_days || run.is_some_and(|run| run.contains(&number)))
    }

    /// Writes the wanted rows of the files that were built for the offsets below `end`.
    ///
    /// # Errors
    /// The store fails.
    pub async fn write(
        &self,
        lake: &Lake,
        built: Vec<TableFile>,
        end: Offset,
    ) -> Result<BuildOutput, LakeError> {
        let mut all_offsets = RoaringTreemap::new();
        let mut errors = RoaringTreemap::new();
        let mut written = Vec::new();
        for file in built {
            let order = self.clone();
            let Some(WantedRows {
                mut new,
                content,
                offsets,
            }) = run_blocking(&file.key.clone(), move || order.wanted_rows(file)).await?
            else {
                continue;
            };
            if let Some(generation) = self.generation {
                let files = if new.has_errors() {
                    &lake.errors.files
                } else {
                    &lake.rows.files
                };
                new.key =
                    files
                        .folder
                        .rewritten_key(new.file.day(), generation, files.host.random());
                files.put(&new.key, content).await?;
            }
            if new.has_errors() {
                errors |= &offsets;
            }
            all_offsets |= offsets;
            written.push(new);
        }
        Ok(BuildOutput {
            end: end.get().min(self.offsets.end),
            offsets: runs(all_offsets),
            errors: runs(errors),
            files: written,
        })
    }

    fn wanted_rows(&self, file: TableFile) -> Result<Option<WantedRows>, LakeError> {
        let mut new = NewFile::of(file.key.clone(), &file.content)?;
        let mut input = Input::open(
            file.key.clone(),
            file.content.clone(),
            &NameMapping::default(),
        )?;
        let mut offsets = RoaringTreemap::new();
        let mut unwanted = RoaringTreemap::new();
        input.scan(|row| {
            match row
                .record
                .filter(|record| self.wants(record.offset, row.day))
            {
                Some(record) => offsets.insert(record.offset.get().unsigned_abs()),
                None => unwanted.insert(row.position),
            };
        })?;
        if unwanted.is_empty() {
            return Ok(Some(WantedRows {
                new,
                content: file.content,
                offsets,
            }));
        }
        input.dropped = unwanted;
        let Some(content) = input.remaining_rows()? else {
            return Ok(None);
        };
        new.file = DataFile {
            partition_values: new.file.partition_values,
            ..NewFile::of(file.key, &content)?.file
        };
        Ok(Some(WantedRows {
            new,
            content,
            offsets,
        }))
    }
}

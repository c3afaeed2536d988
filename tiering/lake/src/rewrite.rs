//! Rewrites Parquet files as one file with the table's current columns, without some of their rows.
//!
//! The rewriter copies one stored column after the other. It never assembles a row, so it needs memory only for the
//! compressed files. The records of the topic are not needed.

mod chunks;
mod input;
mod leaf;
mod projection;
mod scanning;
mod tree;
mod values;

use std::sync::Arc;

use bytes::Bytes;
use parquet::basic::Type as PhysicalType;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{KeyValue, ParquetMetaData, RowGroupMetaData};
use parquet::file::reader::FileReader;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::TypePtr;

pub(crate) use self::chunks::{ColumnChunks, Scalar, ScannedRow};
pub(crate) use self::input::Input;
use self::leaf::Source;
use self::projection::Projection;
pub(crate) use self::scanning::KeyColumn;
pub use self::scanning::RecordId;
use self::tree::{Leaf, Leaves};
pub(crate) use self::values::Cells;
use self::values::ColumnOutput;
use crate::error::LakeError;
use crate::format::metrics::has_no_nans;
use crate::format::name_mapping::NameMapping;
use crate::format::schema::{self, Field};

/// Row groups of this size are copied without decoding them, if nothing in them changes.
const COPIED_BYTES_MIN: i64 = 8 << 20;

/// One row group of an input.
#[derive(Clone, Copy)]
struct RowGroup<'a> {
    input: &'a Input,
    group: usize,
    /// The position of its first row in the file.
    first: u64,
}

impl<'a> RowGroup<'a> {
    fn kept_positions(self) -> impl Iterator<Item = u64> + 'a {
        (self.first..self.first + self.rows())
            .filter(move |position| !self.input.dropped.contains(*position))
    }

    fn metadata(&self) -> &RowGroupMetaData {
        self.input.reader.metadata().row_group(self.group)
    }

    fn rows(&self) -> u64 {
        self.metadata().num_rows().cast_unsigned()
    }

    fn dropped_rows(&self) -> u64 {
        let below = |position: u64| {
            position
                .checked_sub(1)
                .map_or(0, |last| self.input.dropped.rank(last))
        };
        below(self.first + self.rows()) - below(self.first)
    }
}

/// A new file to which rows can be added.
pub(crate) struct Rewriter {
    writer: SerializedFileWriter<Vec<u8>>,
    leaves: Vec<Leaf>,
    /// `None` if the file has the same columns as its only input.
    projection: Option<Projection>,
    rows: u64,
    may_have_nans: bool,
}

impl Rewriter {
    /// Starts a file with the columns of a table.
    pub(crate) fn new(columns: &[Field]) -> Result<Self> {
        let mut stored = columns.to_vec();
        let projection = Projection::new(&mut stored);
        Self::of(schema::declare(&stored)?, Some(projection))
    }

    fn of(declared: TypePtr, projection: Option<Projection>) -> Result<Self> {
        let is_whole_value = |field: &TypePtr| {
            field.name() == "value"
                && field.is_primitive()
                && field.get_physical_type() == PhysicalType::BYTE_ARRAY
        };
        let properties = klamm_table::encoding(declared.get_fields().iter().any(is_whole_value));
        Ok(Self {
            leaves: Leaves::of(&declared, &NameMapping::default()).all,
            writer: SerializedFileWriter::new(Vec::new(), declared, Arc::new(properties.build()))?,
            projection,
            rows: 0,
            may_have_nans: false,
        })
    }

    /// Whether the rows of a file would have the same values in this one.
    pub(crate) fn accepts(&self, input: &Input) -> bool {
        self.projection
            .as_ref()
            .is_none_or(|projection| projection.is_exact(&self.leaves, input))
    }

    /// Adds the rows of files in order. Those that are not copied become one row group.
    pub(crate) fn add(&mut self, inputs: &[Input]) -> Result<(), LakeError> {
        let mut small = Vec::new();
        for input in inputs {
            if !self.accepts(input) {
                return Err(LakeError::damaged(&input.key)(
                    "its columns do not fit the table",
                ));
            }
            let index = input.page_index();
            for row_group in input.row_groups() {
                self.rows += row_group.rows() - row_group.dropped_rows();
                if let Some(index) = index.as_ref().filter(|_| self.can_copy(row_group)) {
                    self.encode(&std::mem::take(&mut small))?;
                    self.copy(row_group, index)
                        .map_err(LakeError::damaged(&input.key))?;
                } else if row_group.dropped_rows() < row_group.rows() {
                    small.push(row_group);
                }
            }
        }
        self.encode(&small)
    }

    /// Reads a column at the top of the table from the rows that are not dropped, as it would be written. `each` gets the
    /// position of a row, the id of a stored column within that column, and the cells.
    pub(crate) fn read_column(
        &self,
        input: &Input,
        id: i32,
        mut each: impl FnMut(u64, i32, Cells),
    ) -> Result<(), LakeError> {
        if !self.accepts(input) {
            return Err(LakeError::damaged(&input.key)(
                "its columns do not fit the table",
            ));
        }
        for leaf in self
            .leaves
            .iter()
            .filter(|leaf| leaf.path[0].id == Some(id))
        {
            let leaf_id = leaf.id().expect("each column of a table has an id");
            for row_group in input
                .row_groups()
                .filter(|group| group.dropped_rows() < group.rows())
            {
                let read = projection::read_rows(leaf, row_group, |position, cells| {
                    each(position, leaf_id, cells);
                    Ok(())
                });
                read.map_err(LakeError::damaged(&input.key))?;
            }
        }
        Ok(())
    }

    /// The size of the file so far.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.writer.bytes_written() as u64
    }

    /// Adds the rows of a last file, and finishes.
    pub(crate) fn convert(mut self, input: Input) -> Result<Option<Bytes>, LakeError> {
        self.add(std::slice::from_ref(&input))?;
        self.finish().map_err(LakeError::damaged(&input.key))
    }

    /// The whole file; `None` if it has no rows.
    pub(crate) fn finish(self) -> Result<Option<Bytes>> {
        let has_rows = self.rows > 0;
        has_rows.then(|| self.seal()).transpose()
    }

    fn seal(mut self) -> Result<Bytes> {
        if !self.may_have_nans {
            self.writer.append_key_value_metadata(KeyValue::new(
                klamm_table::NO_NANS_NOTE.to_owned(),
                "true".to_owned(),
            ));
        }
        klamm_table::seal(self.writer)
    }

    fn can_copy(&self, row_group: RowGroup<'_>) -> bool {
        row_group.metadata().compressed_size() >= COPIED_BYTES_MIN
            && row_group.dropped_rows() == 0
            && row_group.input.new_days.is_none()
            && row_group.input.patches.is_empty()
            && row_group.metadata().schema_descr() == self.writer.schema_descr()
    }

    /// Copies a row group with its page index. The writer panics if only some row groups have one.
    fn copy(&mut self, row_group: RowGroup<'_>, index: &ParquetMetaData) -> Result<()> {
        let mut group = self.writer.next_row_group()?;
        self.may_have_nans |= !has_no_nans(index.file_metadata());
        let pages = index.page_index_for_row_group(row_group.group);
        for (leaf, column) in row_group.metadata().columns().iter().enumerate() {
            let copied = ColumnCloseResult {
                bytes_written: column.compressed_size().cast_unsigned(),
                rows_written: row_group.rows(),
                metadata: column.clone(),
                bloom_filter: None,
                column_index: pages.column_index(leaf).cloned(),
                offset_index: pages.offset_index(leaf).cloned(),
            };
            group.append_column(&row_group.input.content, copied)?;
        }
        group.close().map(drop)
    }

    fn encode(&mut self, row_groups: &[RowGroup<'_>]) -> Result<(), LakeError> {
        // The file to blame for an error.
        let Some(mut last) = row_groups.first() else {
            return Ok(());
        };
        let mut encode = || {
            let mut group = self.writer.next_row_group()?;
            for (index, leaf) in self.leaves.iter().enumerate() {
                let mut column =
                    ColumnOutput::new(group.next_column()?.expect("there is one for each leaf"));
                for row_group in row_groups {
                    last = row_group;
                    match self.projection {
                        Some(_) => projection::write(leaf, *row_group, &mut column)?,
                        None => Source::same(leaf, index)
                            .transfer(*row_group, &mut |cells| cells.write(&mut column))?,
                    }
                }
                self.may_have_nans |= column.has_nans;
                column.close()?;
            }
            group.close().map(drop)
        };
        let encoded: Result<()> = encode();
        encoded.map_err(LakeError::damaged(&last.input.key))
    }
}

fn parquet_error(text: &str) -> ParquetError {
    ParquetError::General(text.to_owned())
}

#[cfg(test)]
mod tests;

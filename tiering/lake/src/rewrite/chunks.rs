//! Decodes a few columns of a row group, for which only their own bytes were read from the store.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parquet::column::reader::{ColumnReader, get_column_reader};
use parquet::errors::Result;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::serialized_reader::SerializedPageReader;

use super::parquet_error;
use super::tree::Leaves;
use super::values::Values;
use crate::format::name_mapping::NameMapping;

/// Rows that are decoded at once.
const STEP_ROWS: usize = 4096;
/// Columns with fewer bytes between them are read with one request.
const GAP_BYTES_MAX: u64 = 256 << 10;

/// Some columns of one row group.
pub(crate) struct ColumnChunks {
    /// The position of the first row in its file.
    first: u64,
    rows: usize,
    /// One for each wanted column; `None` if the file lacks it.
    columns: Vec<Option<ColumnChunkMetaData>>,
}

/// The wanted columns of one row.
pub(crate) struct ScannedRow<'a> {
    pub(crate) position: u64,
    columns: &'a [Option<DecodedColumn>],
    index: usize,
}

/// A value that is not null. A column that was widened has the same values as before.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Scalar<'a> {
    Boolean(bool),
    Number(i64),
    Float(f64),
    Bytes(&'a [u8]),
}

struct DecodedColumn {
    values: Values,
    /// For each row, the index of its value, or `None` for null.
    places: Vec<Option<u16>>,
}

impl ColumnChunks {
    /// The row groups of a file. `ids` name columns that are in no list or map.
    pub(crate) fn of_footer(
        footer: &ParquetMetaData,
        mapping: &NameMapping,
        ids: &[i32],
    ) -> Vec<Self> {
        let leaves = Leaves::of(footer.file_metadata().schema(), mapping);
        let mut first = 0;
        let groups = footer.row_groups().iter().map(|group| {
            let columns = ids
                .iter()
                .map(|id| group.columns().get(*leaves.by_id.get(id)?).cloned());
            let rows = group.num_rows().unsigned_abs();
            first += rows;
            Self {
                first: first - rows,
                rows: rows as usize,
                columns: columns.collect(),
            }
        });
        groups.collect()
    }

    /// The parts of the file that [`scan`](Self::scan) needs.
    pub(crate) fn ranges(&self) -> Vec<Range<u64>> {
        let mut ranges = Vec::from_iter(self.columns.iter().flatten().map(range_of));
        ranges.sort_by_key(|range| range.start);
        ranges.dedup_by(|next, previous| {
            let is_close = next.start <= previous.end.saturating_add(GAP_BYTES_MAX);
            if is_close {
                previous.end = previous.end.max(next.end);
            }
            is_close
        });
        ranges
    }

    /// Passes each row to `each`. `parts` are parts of the file, each with its start.
    pub(crate) fn scan(
        &self,
        parts: &[(u64, Bytes)],
        mut each: impl FnMut(&ScannedRow<'_>),
    ) -> Result<()> {
        let readers = self.columns.iter().map(|column| {
            column
                .as_ref()
                .map(|column| self.reader(column, parts))
                .transpose()
        });
        let mut readers = readers.collect::<Result<Vec<_>>>()?;
        for start in (0..self.rows).step_by(STEP_ROWS) {
            let rows = STEP_ROWS.min(self.rows - start);
            let mut columns = Vec::new();
            for (reader, column) in readers.iter_mut().zip(&self.columns) {
                let stored = reader.as_mut().zip(column.as_ref());
                columns.push(
                    stored
                        .map(|(reader, column)| DecodedColumn::read(reader, column, rows))
                        .transpose()?,
                );
            }
            for index in 0..rows {
                each(&ScannedRow {
                    position: self.first + (start + index) as u64,
                    columns: &columns,
                    index,
                });
            }
        }
        Ok(())
    }

    fn reader(&self, column: &ColumnChunkMetaData, parts: &[(u64, Bytes)]) -> Result<ColumnReader> {
        let start = range_of(column).start;
        let part = parts.iter().rfind(|(part_start, _)| *part_start <= start);
        let (start, content) = part
            .cloned()
            .ok_or_else(|| parquet_error("a column is outside the file"))?;
        let pages = SerializedPageReader::new(
            Arc::new(FilePart { start, content }),
            column,
            self.rows,
            None,
        )?;
        Ok(get_column_reader(
            column.column_descr_ptr(),
            Box::new(pages),
        ))
    }
}

fn range_of(column: &ColumnChunkMetaData) -> Range<u64> {
    let start = column
        .dictionary_page_offset()
        .unwrap_or(column.data_page_offset())
        .unsigned_abs();
    start..start.saturating_add(column.compressed_size().unsigned_abs())
}

impl DecodedColumn {
    fn read(reader: &mut ColumnReader, column: &ColumnChunkMetaData, rows: usize) -> Result<Self> {
        let mut values = Values::of(column.column_type());
        let mut levels = Vec::new();
        if values.read(reader, rows, &mut levels, &mut Vec::new())? != rows {
            return Err(parquet_error("a column has too few rows"));
        }
        // A required column stores no levels.
        levels.resize(rows, 0);
        let with_value = column.column_descr().max_def_level();
        let mut indexes = 0..;
        let places = levels
            .iter()
            .map(|level| (*level == with_value).then(|| indexes.next()).flatten());
        Ok(Self {
            values,
            places: places.collect(),
        })
    }
}

impl<'a> ScannedRow<'a> {
    /// The value in one of the wanted columns, by its place among them.
    pub(crate) fn get(&self, column: usize) -> Option<Scalar<'a>> {
        let column = self.columns[column].as_ref()?;
        let at = usize::from(column.places[self.index]?);
        Some(match &column.values {
            Values::Boolean(values) => Scalar::Boolean(values[at]),
            Values::Int(values) => Scalar::Number(values[at].into()),
            Values::Long(values) => Scalar::Number(values[at]),
            Values::Float(values) => Scalar::Float(values[at].into()),
            Values::Double(values) => Scalar::Float(values[at]),
            Values::Bytes(values) => Scalar::Bytes(values[at].data()),
            Values::Fixed(values) => Scalar::Bytes(values[at].data()),
            Values::Int96(_) => return None,
        })
    }

    pub(crate) fn number(&self, column: usize) -> Option<i64> {
        match self.get(column)? {
            Scalar::Number(number) => Some(number),
            _ => None,
        }
    }

    pub(crate) fn bytes(&self, column: usize) -> Option<&'a [u8]> {
        match self.get(column)? {
            Scalar::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }
}

/// Lets Parquet's reader use the positions of the whole file.
struct FilePart {
    start: u64,
    content: Bytes,
}

impl FilePart {
    fn position(&self, in_file: u64) -> Result<u64> {
        in_file
            .checked_sub(self.start)
            .ok_or_else(|| parquet_error("a page is outside its column"))
    }
}

impl Length for FilePart {
    fn len(&self) -> u64 {
        self.start + self.content.len() as u64
    }
}

impl ChunkReader for FilePart {
    type T = <Bytes as ChunkReader>::T;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        self.content.get_read(self.position(start)?)
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        self.content.get_bytes(self.position(start)?, length)
    }
}

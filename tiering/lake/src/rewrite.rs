//! Rewrites Parquet files as one file with the table's current columns, without some of their rows.
//!
//! It works on one stored column after the other, so it never assembles a row, and needs memory only for
//! the compressed files. The records of the topic are not needed.

mod leaf;
mod values;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{Offset, PartitionIndex};
use klamm_tiering::ObjectKey;
use parquet::column::writer::ColumnCloseResult;
use parquet::data_type::ByteArray;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{
    PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData,
};
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::TypePtr;

use self::leaf::{Leaf, Leaves, Source};
use self::values::Values;
use crate::error::LakeError;
use crate::format::data_file::leaf_of;
use crate::format::schema::{self, DAY_ID, Field, OFFSET_ID, PARTITION_ID};

/// Row groups of this size are copied without decoding them, if nothing in them changes.
const COPIED_BYTES_MIN: i64 = 8 << 20;

/// The ids of the columns in a file of position deletes.
const PATH_ID: i32 = 2_147_483_546;
const POSITION_ID: i32 = 2_147_483_545;

/// Selects rows of a table.
pub trait RowFilter: Send + Sync {
    /// Whether a row is selected. `key` is `None` for all rows unless [`needs_keys`](Self::needs_keys).
    fn selects(&self, partition: PartitionIndex, offset: Offset, key: Option<&[u8]>) -> bool;

    /// Whether the selection depends on keys.
    fn needs_keys(&self) -> bool {
        false
    }
}

impl<F: Fn(PartitionIndex, Offset) -> bool + Send + Sync> RowFilter for F {
    fn selects(&self, partition: PartitionIndex, offset: Offset, _: Option<&[u8]>) -> bool {
        self(partition, offset)
    }
}

/// A Parquet file in memory.
pub(crate) struct Input {
    pub(crate) key: ObjectKey,
    content: Bytes,
    reader: SerializedFileReader<Bytes>,
    leaves: Leaves,
    /// The positions of the rows to leave out.
    pub(crate) dropped: BTreeSet<u64>,
}

impl Input {
    pub(crate) fn open(key: ObjectKey, content: Bytes) -> Result<Self, LakeError> {
        // The new file would have a valid checksum of damaged rows.
        if !klamm_table::is_whole(&content) {
            return Err(LakeError::damaged(&key)("its checksum is wrong"));
        }
        let reader =
            SerializedFileReader::new(content.clone()).map_err(LakeError::damaged(&key))?;
        Ok(Self {
            leaves: Leaves::of(reader.metadata().file_metadata().schema()),
            key,
            content,
            reader,
            dropped: BTreeSet::new(),
        })
    }

    /// Leaves out the rows that a filter selects, and returns their partitions and offsets.
    pub(crate) fn drop_rows(
        &mut self,
        filter: &dyn RowFilter,
    ) -> Result<Vec<(PartitionIndex, Offset)>, LakeError> {
        let positions = self.positions().map_err(LakeError::damaged(&self.key))?;
        let keys = filter.needs_keys().then(|| self.keys()).transpose();
        let keys = keys
            .map_err(LakeError::damaged(&self.key))?
            .unwrap_or_default();
        let mut selected = Vec::new();
        for (row, (partition, offset)) in positions.into_iter().enumerate() {
            let key = keys.get(row).and_then(|key| Some(key.as_ref()?.data()));
            if filter.selects(partition, offset, key) {
                self.dropped.insert(row as u64);
                selected.push((partition, offset));
            }
        }
        Ok(selected)
    }

    /// The key of each row; none if an engine has dropped the column.
    fn keys(&self) -> Result<Vec<Option<ByteArray>>> {
        const KEY_ID: i32 = 6;
        let footer = self.reader.metadata();
        let Some(leaf) = leaf_of(footer, KEY_ID) else {
            return Ok(Vec::new());
        };
        let (mut values, mut levels) = (Values::Bytes(Vec::new()), Vec::new());
        for group in 0..footer.num_row_groups() {
            let mut reader = self.reader.get_row_group(group)?.get_column_reader(leaf)?;
            values.read(
                &mut reader,
                footer.row_group(group).num_rows() as usize,
                &mut levels,
                &mut Vec::new(),
            )?;
        }
        let Values::Bytes(keys) = values else {
            unreachable!("reading does not change the type")
        };
        // An engine may have made the column required, which has no levels.
        levels.resize(levels.len().max(keys.len()), 1);
        let mut keys = keys.into_iter();
        Ok(levels
            .into_iter()
            .map(|level| (level > 0).then(|| keys.next()).flatten())
            .collect())
    }

    /// The same file without its dropped rows, even if none is left. It keeps its columns and the note about
    /// its plan.
    pub(crate) fn without_dropped(self) -> Result<Bytes, LakeError> {
        let footer = self.reader.metadata().file_metadata();
        let damaged = || LakeError::damaged::<ParquetError>(&self.key);
        let mut rewriter =
            Rewriter::of(footer.schema_descr().root_schema_ptr()).map_err(damaged())?;
        let notes = footer.key_value_metadata().into_iter().flatten();
        for note in notes.filter(|note| note.key == klamm_table::PlanNote::NAME) {
            rewriter.writer.append_key_value_metadata(note.clone());
        }
        rewriter.add(std::slice::from_ref(&self))?;
        klamm_table::seal(rewriter.writer).map_err(damaged())
    }

    /// The footer with the index of all pages; `None` if there is none, or if no row group is worth copying.
    fn page_index(&self) -> Option<ParquetMetaData> {
        if (self.content.len() as i64) < COPIED_BYTES_MIN {
            return None;
        }
        let reader = ParquetMetaDataReader::new().with_page_index_policy(PageIndexPolicy::Required);
        let footer = reader.parse_and_finish(&self.content).ok()?;
        footer.offset_index().is_some().then_some(footer)
    }

    /// The partition and offset of each row.
    pub(crate) fn positions(&self) -> Result<Vec<(PartitionIndex, Offset)>> {
        let (Values::Int(partitions), Values::Long(offsets)) =
            (self.column(PARTITION_ID)?, self.column(OFFSET_ID)?)
        else {
            return Err(problem("kafka_partition or kafka_offset has another type"));
        };
        let offsets = offsets.into_iter().map(|offset| Offset::new(offset.max(0)));
        Ok(partitions
            .into_iter()
            .map(PartitionIndex)
            .zip(offsets)
            .collect())
    }

    /// Whether this is a file of position deletes, which has no rows of the table.
    pub(crate) fn has_deletes(&self) -> bool {
        leaf_of(self.reader.metadata(), POSITION_ID).is_some()
    }

    /// Passes the URI and position of each deleted row to `each`, if this is a file of position deletes.
    pub(crate) fn deletes(&self, mut each: impl FnMut(&[u8], u64)) -> Result<()> {
        let (Values::Bytes(paths), Values::Long(positions)) =
            (self.column(PATH_ID)?, self.column(POSITION_ID)?)
        else {
            return Err(problem("this is not a file of position deletes"));
        };
        let deletes = paths.iter().zip(positions);
        deletes.for_each(|(path, position)| each(path.data(), position.cast_unsigned()));
        Ok(())
    }

    /// All values of a column that is never null.
    fn column(&self, id: i32) -> Result<Values> {
        let footer = self.reader.metadata();
        let leaf = leaf_of(footer, id).ok_or_else(|| problem("a required column is missing"))?;
        let mut values = Values::of(
            footer
                .file_metadata()
                .schema_descr()
                .column(leaf)
                .physical_type(),
        )?;
        for group in 0..footer.num_row_groups() {
            let mut reader = self.reader.get_row_group(group)?.get_column_reader(leaf)?;
            let rows = footer.row_group(group).num_rows() as usize;
            if values.read(&mut reader, rows, &mut Vec::new(), &mut Vec::new())? != (rows, rows) {
                return Err(problem("a required column has nulls"));
            }
        }
        Ok(values)
    }
}

/// One row group of an input.
#[derive(Clone, Copy)]
struct Piece<'a> {
    input: &'a Input,
    group: usize,
    /// The position of its first row in the file.
    first: u64,
}

impl Piece<'_> {
    fn metadata(&self) -> &RowGroupMetaData {
        self.input.reader.metadata().row_group(self.group)
    }

    fn rows(&self) -> u64 {
        self.metadata().num_rows().cast_unsigned()
    }

    fn dropped(&self) -> u64 {
        self.input
            .dropped
            .range(self.first..self.first + self.rows())
            .count() as u64
    }
}

/// A new file to which rows can be added.
pub(crate) struct Rewriter {
    writer: SerializedFileWriter<Vec<u8>>,
    leaves: Vec<Leaf>,
    rows: u64,
}

impl Rewriter {
    /// Starts a file with the columns of a table. Readers take `dt` from the manifest.
    pub(crate) fn new(columns: &[Field]) -> Result<Self> {
        let stored = columns.iter().filter(|column| column.id != DAY_ID);
        Self::of(schema::declare(&stored.cloned().collect::<Vec<_>>())?)
    }

    fn of(declared: TypePtr) -> Result<Self> {
        let properties = Arc::new(klamm_table::encoding(true).build());
        Ok(Self {
            leaves: Leaf::all_of(&declared),
            writer: SerializedFileWriter::new(Vec::new(), declared, properties)?,
            rows: 0,
        })
    }

    /// Adds the rows of files in order. Those that are not copied become one row group.
    pub(crate) fn add(&mut self, inputs: &[Input]) -> Result<(), LakeError> {
        let mut small = Vec::new();
        for input in inputs {
            let index = input.page_index();
            let mut first = 0;
            for group in 0..input.reader.num_row_groups() {
                let piece = Piece {
                    input,
                    group,
                    first,
                };
                first += piece.rows();
                self.rows += piece.rows() - piece.dropped();
                if let Some(index) = index.as_ref().filter(|_| self.can_copy(piece)) {
                    self.encode(&std::mem::take(&mut small))?;
                    self.copy(piece, index)
                        .map_err(LakeError::damaged(&input.key))?;
                } else if piece.dropped() < piece.rows() {
                    small.push(piece);
                }
            }
        }
        self.encode(&small)
    }

    /// The whole file; `None` if it has no rows.
    pub(crate) fn finish(self) -> Result<Option<Bytes>> {
        let has_rows = self.rows > 0;
        has_rows.then(|| klamm_table::seal(self.writer)).transpose()
    }

    fn can_copy(&self, piece: Piece<'_>) -> bool {
        piece.metadata().compressed_size() >= COPIED_BYTES_MIN
            && piece.dropped() == 0
            && piece.metadata().schema_descr() == self.writer.schema_descr()
    }

    /// Copies a row group with its page index. The writer panics if only some row groups have one.
    fn copy(&mut self, piece: Piece<'_>, index: &ParquetMetaData) -> Result<()> {
        let mut group = self.writer.next_row_group()?;
        for (leaf, column) in piece.metadata().columns().iter().enumerate() {
            let copied = ColumnCloseResult {
                bytes_written: column.compressed_size().cast_unsigned(),
                rows_written: piece.rows(),
                metadata: column.clone(),
                bloom_filter: None,
                column_index: index
                    .column_index()
                    .map(|all| all[piece.group][leaf].clone()),
                offset_index: index
                    .offset_index()
                    .map(|all| all[piece.group][leaf].clone()),
            };
            group.append_column(&piece.input.content, copied)?;
        }
        group.close().map(drop)
    }

    fn encode(&mut self, pieces: &[Piece<'_>]) -> Result<(), LakeError> {
        // The file to blame for an error.
        let Some(mut last) = pieces.first() else {
            return Ok(());
        };
        let mut encode = || {
            let mut group = self.writer.next_row_group()?;
            for leaf in &self.leaves {
                let mut column = group.next_column()?.expect("there is one for each leaf");
                for piece in pieces {
                    last = piece;
                    Source::of(leaf, &piece.input.leaves).transfer(*piece, &mut column)?;
                }
                column.close()?;
            }
            group.close().map(drop)
        };
        let encoded: Result<()> = encode();
        encoded.map_err(LakeError::damaged(&last.input.key))
    }
}

fn problem(text: &str) -> ParquetError {
    ParquetError::General(text.to_owned())
}

#[cfg(test)]
mod tests;

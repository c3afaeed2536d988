//! A Parquet file that is read to be searched or rewritten.

use std::collections::BTreeMap;

use bytes::Bytes;
use klamm_table::{PartitionValue, PlanNote};
use klamm_tiering::ObjectKey;
use parquet::basic::ConvertedType;
use parquet::errors::ParquetError;
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader};
use parquet::file::reader::{FileReader, SerializedFileReader};
use roaring::RoaringTreemap;

use super::tree::Leaves;
use super::{COPIED_BYTES_MIN, Cells, Rewriter, RowGroup};
use crate::error::LakeError;
use crate::format::name_mapping::NameMapping;
use crate::format::schema::KEY_ID;

/// A Parquet file in memory.
pub(crate) struct Input {
    pub(crate) key: ObjectKey,
    pub(super) content: Bytes,
    pub(super) reader: SerializedFileReader<Bytes>,
    pub(super) leaves: Leaves,
    /// The values of the columns that only its partition has, by their ids.
    pub(super) constants: BTreeMap<i32, Vec<u8>>,
    /// The positions of the rows to leave out.
    pub(crate) dropped: RoaringTreemap,
    /// A new value of `dt` for each row.
    pub(crate) new_days: Option<Vec<Option<i32>>>,
    /// Other values for some rows, by the id of the stored column and the position. They have the layout of the new file.
    pub(crate) patches: BTreeMap<i32, BTreeMap<u64, Cells>>,
}

impl Input {
    pub(crate) fn open(
        key: ObjectKey,
        content: Bytes,
        mapping: &NameMapping,
    ) -> Result<Self, LakeError> {
        // The new file would have a valid checksum of damaged rows.
        if !klamm_table::is_whole(&content) {
            return Err(LakeError::damaged(&key)("its checksum is wrong"));
        }
        let reader =
            SerializedFileReader::new(content.clone()).map_err(LakeError::damaged(&key))?;
        Ok(Self {
            leaves: Leaves::of(reader.metadata().file_metadata().schema(), mapping),
            key,
            content,
            reader,
            constants: BTreeMap::new(),
            dropped: RoaringTreemap::new(),
            new_days: None,
            patches: BTreeMap::new(),
        })
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.content.len() as u64
    }

    /// Notes the partition in which a table lists the file.
    pub(crate) fn set_partition(&mut self, partition: &[PartitionValue]) {
        let lacking = partition.iter().filter(|field| {
            field.transform == PartitionValue::IDENTITY && !self.has_column(field.source_id)
        });
        self.constants = lacking
            .filter_map(|field| Some((field.source_id, field.value.clone()?)))
            .collect();
    }

    pub(crate) fn has_column(&self, id: i32) -> bool {
        self.leaves.by_id.contains_key(&id)
    }

    pub(crate) fn has_text_keys(&self) -> bool {
        let stored = self.reader.metadata().file_metadata().schema_descr();
        self.leaves
            .by_id
            .get(&KEY_ID)
            .is_some_and(|index| stored.column(*index).converted_type() == ConvertedType::UTF8)
    }

    /// Number of rows, including the dropped ones.
    pub(crate) fn rows(&self) -> u64 {
        self.reader
            .metadata()
            .file_metadata()
            .num_rows()
            .unsigned_abs()
    }

    /// Drops all rows but these.
    pub(crate) fn keep_only(&mut self, positions: &RoaringTreemap) {
        self.dropped.insert_range(0..self.rows());
        self.dropped -= positions;
    }

    pub(super) fn row_groups(&self) -> impl Iterator<Item = RowGroup<'_>> {
        let mut first = 0;
        (0..self.reader.num_row_groups()).map(move |group| {
            let row_group = RowGroup {
                input: self,
                group,
                first,
            };
            first += row_group.rows();
            row_group
        })
    }

    /// The same file without its dropped rows, even if none is left. It keeps its columns and the note about
    /// its plan.
    pub(crate) fn without_dropped(&self) -> Result<Bytes, LakeError> {
        let footer = self.reader.metadata().file_metadata();
        let damaged = || LakeError::damaged::<ParquetError>(&self.key);
        let mut rewriter =
            Rewriter::of(footer.schema_descr().root_schema_ptr(), None).map_err(damaged())?;
        let notes = footer.key_value_metadata().into_iter().flatten();
        for note in notes.filter(|note| note.key == PlanNote::NAME) {
            rewriter.writer.append_key_value_metadata(note.clone());
        }
        rewriter.add(std::slice::from_ref(self))?;
        rewriter.seal().map_err(damaged())
    }

    /// Like [`without_dropped`](Self::without_dropped), but `None` if no row is left.
    pub(crate) fn remaining_rows(&self) -> Result<Option<Bytes>, LakeError> {
        let has_rows = (0..self.rows()).any(|position| !self.dropped.contains(position));
        has_rows.then(|| self.without_dropped()).transpose()
    }

    /// The footer with the index of all pages; `None` if there is none, or if no row group is worth copying.
    pub(super) fn page_index(&self) -> Option<ParquetMetaData> {
        if (self.content.len() as i64) < COPIED_BYTES_MIN {
            return None;
        }
        let reader = ParquetMetaDataReader::new().with_page_index_policy(PageIndexPolicy::Required);
        let footer = reader.parse_and_finish(&self.content).ok()?;
        footer.page_index()?.has_offset_indexes().then_some(footer)
    }
}

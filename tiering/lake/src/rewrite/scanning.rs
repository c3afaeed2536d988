//! Reads the columns that identify rows, a few thousand rows at a time.

use klamm_model::{Offset, PartitionIndex};
use parquet::basic::Type as PhysicalType;
use parquet::column::reader::ColumnReader;
use parquet::data_type::ByteArray;
use parquet::errors::Result;
use parquet::file::reader::FileReader;

use super::values::Values;
use super::{Input, parquet_error};
use crate::error::LakeError;
use crate::format::data_file::day_of_micros;
use crate::format::metrics::type_of;
use crate::format::schema::{
    COPIED_ID, DAY_ID, DELETED_PATH_ID, DELETED_POSITION_ID, EPOCH_ID, KEY_ID, OFFSET_ID,
    PARTITION_ID, TIMESTAMP_ID,
};
use crate::format::value;

/// Rows that are decoded at once.
const STEP_ROWS: usize = 4096;

/// Identifies a record of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordId {
    /// `kafka_partition`.
    pub partition: PartitionIndex,
    /// `kafka_offset`.
    pub offset: Offset,
}

/// A row of a file. Rows that an engine has added may lack everything but their position.
pub(crate) struct Row<'a> {
    pub(crate) position: u64,
    /// `None` if an engine has added the row.
    pub(crate) record: Option<RecordId>,
    /// Its partition and offset, even if an engine has made them up because these columns are required.
    pub(crate) id: Option<RecordId>,
    pub(crate) key: Option<&'a [u8]>,
    /// `dt`.
    pub(crate) day: Option<i32>,
    /// The day of `kafka_timestamp`.
    pub(crate) record_day: Option<i32>,
    /// `cdc_copied`.
    pub(crate) copied: Option<&'a [u8]>,
}

/// Whether a scan decodes `kafka_key`.
#[derive(Clone, Copy)]
pub(crate) enum KeyColumn {
    Read,
    Skip,
}

/// Reads a column of one row group. A column that the file lacks has only nulls.
#[derive(Default)]
struct Cursor(Option<StoredColumn>);

struct StoredColumn {
    reader: ColumnReader,
    physical: PhysicalType,
    /// The definition level of a value that is not null.
    level_of_value: i16,
}

impl RecordId {
    pub(crate) fn of(partition: Option<i64>, offset: Option<i64>) -> Option<Self> {
        Some(Self {
            partition: PartitionIndex(partition?.try_into().ok()?),
            offset: Offset::checked(offset?)?,
        })
    }
}

impl Input {
    /// Passes all rows to `each`, including the dropped ones, without their keys.
    pub(crate) fn scan(&self, each: impl FnMut(&Row<'_>)) -> Result<(), LakeError> {
        self.scan_with(KeyColumn::Skip, each)
    }

    /// Like [`scan`](Self::scan), but can read the keys, too.
    pub(crate) fn scan_with(
        &self,
        key_column: KeyColumn,
        mut each: impl FnMut(&Row<'_>),
    ) -> Result<(), LakeError> {
        let constant = |id| value::number(self.constants.get(&id)?);
        let constant_partition = constant(PARTITION_ID);
        let constant_day = constant(DAY_ID);
        let lacks_epochs = !self.has_column(EPOCH_ID);
        let mut position = 0;
        let ids = [
            PARTITION_ID,
            OFFSET_ID,
            EPOCH_ID,
            TIMESTAMP_ID,
            DAY_ID,
            KEY_ID,
            COPIED_ID,
        ];
        self.in_steps(
            ids,
            |[partitions, offsets, epochs, times, days, keys, copied], rows| {
                let partitions = partitions.numbers(rows)?;
                let offsets = offsets.numbers(rows)?;
                let epochs = epochs.numbers(rows)?;
                let times = times.numbers(rows)?;
                let days = days.numbers(rows)?;
                let copied = copied.bytes(rows)?;
                let keys = match key_column {
                    KeyColumn::Read => keys.bytes(rows)?,
                    KeyColumn::Skip => vec![None; rows],
                };
                for index in 0..rows {
                    let id = RecordId::of(partitions[index].or(constant_partition), offsets[index]);
                    each(&Row {
                        position,
                        // An engine's INSERT has to make up a partition and an offset, but needs no leader epoch.
                        record: id.filter(|_| lacks_epochs || epochs[index].is_some()),
                        id,
                        key: keys[index].as_ref().map(ByteArray::data),
                        day: days[index]
                            .or(constant_day)
                            .and_then(|day| day.try_into().ok()),
                        record_day: times[index].map(day_of_micros),
                        copied: copied[index].as_ref().map(ByteArray::data),
                    });
                    position += 1;
                }
                Ok(())
            },
        )
    }

    /// Passes the URI and position of each deleted row to `each`. This has to be a file of position deletes.
    pub(crate) fn deletes(&self, mut each: impl FnMut(&[u8], u64)) -> Result<(), LakeError> {
        self.in_steps(
            [DELETED_PATH_ID, DELETED_POSITION_ID],
            |[paths, positions], rows| {
                for (path, position) in paths.bytes(rows)?.into_iter().zip(positions.numbers(rows)?)
                {
                    let (path, position) = path
                        .zip(position)
                        .ok_or_else(|| parquet_error("this is not a file of position deletes"))?;
                    each(path.data(), position.cast_unsigned());
                }
                Ok(())
            },
        )
    }

    /// Calls `step` with cursors for these columns, and the number of rows that it has to read from them.
    fn in_steps<const N: usize>(
        &self,
        ids: [i32; N],
        mut step: impl FnMut(&mut [Cursor; N], usize) -> Result<()>,
    ) -> Result<(), LakeError> {
        let mut groups = self.reader.metadata().row_groups().iter().enumerate();
        let read = groups.try_for_each(|(index, group)| {
            let mut cursors = ids.map(|_| Cursor::default());
            for (cursor, id) in cursors.iter_mut().zip(ids) {
                *cursor = self.cursor(index, id)?;
            }
            let rows = group.num_rows() as usize;
            (0..rows)
                .step_by(STEP_ROWS)
                .try_for_each(|first| step(&mut cursors, STEP_ROWS.min(rows - first)))
        });
        read.map_err(LakeError::damaged(&self.key))
    }

    fn cursor(&self, group: usize, id: i32) -> Result<Cursor> {
        let Some(&index) = self.leaves.by_id.get(&id) else {
            return Ok(Cursor(None));
        };
        let leaf = self
            .reader
            .metadata()
            .file_metadata()
            .schema_descr()
            .column(index);
        // An imported file may have its times in another unit.
        if id == TIMESTAMP_ID && type_of(&leaf).is_none() {
            return Ok(Cursor(None));
        }
        Ok(Cursor(Some(StoredColumn {
            reader: self.reader.get_row_group(group)?.get_column_reader(index)?,
            physical: leaf.physical_type(),
            level_of_value: leaf.max_def_level(),
        })))
    }
}

impl Cursor {
    fn numbers(&mut self, rows: usize) -> Result<Vec<Option<i64>>> {
        self.read(rows, |values| match values {
            Values::Int(numbers) => Some(numbers.into_iter().map(i64::from).collect()),
            Values::Long(numbers) => Some(numbers),
            _ => None,
        })
    }

    fn bytes(&mut self, rows: usize) -> Result<Vec<Option<ByteArray>>> {
        self.read(rows, |values| match values {
            Values::Bytes(bytes) => Some(bytes),
            _ => None,
        })
    }

    fn read<T: Clone>(
        &mut self,
        rows: usize,
        convert: impl Fn(Values) -> Option<Vec<T>>,
    ) -> Result<Vec<Option<T>>> {
        let Some(column) = &mut self.0 else {
            return Ok(vec![None; rows]);
        };
        let mut values = Values::of(column.physical);
        let mut levels = Vec::new();
        if values.read(&mut column.reader, rows, &mut levels, &mut Vec::new())? != rows {
            return Err(parquet_error("a column has too few rows"));
        }
        // A required column stores no levels.
        levels.resize(rows, 0);
        let mut values = convert(values)
            .ok_or_else(|| parquet_error("a column has another type than in the table"))?
            .into_iter();
        let cell = |level| {
            if level == column.level_of_value {
                values.next()
            } else {
                None
            }
        };
        Ok(levels.into_iter().map(cell).collect())
    }
}

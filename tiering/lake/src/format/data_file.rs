//! What a table knows about one Parquet file.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{Offset, PartitionIndex, Timestamp};
use klamm_tiering::ObjectKey;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};
use parquet::file::statistics::Statistics;

use super::schema::{self, Field, KEY_ID, Kind, OFFSET_ID, PARTITION_ID, TIMESTAMP_ID};
use crate::error::LakeError;

/// The columns with bounds in manifests. With all columns, the manifests of a wide table would be larger
/// than its small files.
pub(crate) const BOUNDED: [i32; 3] = [PARTITION_ID, OFFSET_ID, TIMESTAMP_ID];

/// The id of `error_code`, which only files of errors have.
const ERROR_CODE_ID: i32 = 101;

pub(crate) const PARQUET: &str = "PARQUET";

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// A file in a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataFile {
    pub(crate) content: Content,
    /// The URI.
    pub(crate) path: String,
    /// [`PARQUET`], unless another engine has written the file.
    pub(crate) format: Cow<'static, str>,
    /// The value of `dt` for all rows, in days since 1970.
    pub(crate) day: Option<i32>,
    /// Number of rows.
    pub rows: u64,
    /// The size in bytes.
    pub bytes: u64,
    /// For each column of [`BOUNDED`].
    pub(crate) bounds: [Bounds; 3],
}

/// The meaning of the rows in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    Data,
    /// Rows of other files that an engine has deleted, by file and position.
    PositionDeletes,
    /// The same, by the values of columns.
    EqualityDeletes,
}

/// The values of a column of numbers, as far as they are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Bounds {
    /// The lowest and the highest.
    pub(crate) range: Option<(i64, i64)>,
    pub(crate) nulls: Option<i64>,
}

impl DataFile {
    /// The partition of all rows; `None` if there may be several.
    pub fn partition(&self) -> Option<PartitionIndex> {
        let (first, last) = self.bounds[0].range?;
        i32::try_from(first)
            .ok()
            .filter(|_| first == last)
            .map(PartitionIndex)
    }

    /// Whether the file may have a row of this partition at or after an offset.
    pub fn may_have(&self, partition: PartitionIndex, from: Offset) -> bool {
        let [partitions, offsets, _] = self.bounds.map(|bounds| bounds.range);
        partitions.is_none_or(|(first, last)| (first..=last).contains(&partition.0.into()))
            && offsets.is_none_or(|(_, last)| last >= from.get())
    }

    /// The last moment of the day under which the rows are filed.
    pub fn end_of_day(&self) -> Option<Timestamp> {
        self.day
            .map(|day| Timestamp((i64::from(day) + 1) * DAY_MS - 1))
    }
}

/// A file in the archive that is to be added to a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewFile {
    pub(crate) key: ObjectKey,
    /// Without its path, which depends on the location of the archive.
    pub(crate) file: DataFile,
    pub(crate) columns: Arc<[Field]>,
}

impl NewFile {
    /// Describes a file that is in memory.
    ///
    /// # Errors
    /// Klamm has not written it.
    pub fn of(key: ObjectKey, content: &Bytes) -> std::result::Result<Self, LakeError> {
        let damaged = LakeError::damaged(&key);
        Self::parse(key, content, content.len() as u64).map_err(damaged)
    }

    /// Describes a file from its last bytes, which contain its footer.
    pub(crate) fn parse(key: ObjectKey, tail: &Bytes, bytes: u64) -> Result<Self> {
        let mut reader = ParquetMetaDataReader::new();
        reader.try_parse_sized(tail, bytes)?;
        let footer = reader.finish()?;
        let bounds = BOUNDED.map(|id| bounds_of(&footer, id));
        // The folders of other prefixes may span several days.
        let [first, last] =
            [|(first, _)| first, |(_, last)| last].map(|pick: fn((i64, i64)) -> i64| {
                Some(day_of(Timestamp(pick(bounds[2].range?) / 1000)))
            });
        let of_rows = first.filter(|_| first == last);
        let rows = u64::try_from(footer.file_metadata().num_rows());
        Ok(Self {
            file: DataFile {
                content: Content::Data,
                path: String::new(),
                format: PARQUET.into(),
                day: klamm_table::day_of(key.as_str()).map(day_of).or(of_rows),
                rows: rows.map_err(|error| ParquetError::General(error.to_string()))?,
                bytes,
                bounds,
            },
            columns: schema::fields_of(footer.file_metadata().schema())?.into(),
            key,
        })
    }

    pub(crate) fn has_binary_keys(&self) -> bool {
        self.columns
            .iter()
            .any(|column| column.id == KEY_ID && column.kind == Kind::primitive("binary"))
    }

    /// Whether the file belongs in the table of errors.
    pub fn has_errors(&self) -> bool {
        self.columns.iter().any(|column| column.id == ERROR_CODE_ID)
    }
}

/// Days since 1970.
pub(crate) fn day_of(time: Timestamp) -> i32 {
    time.millis()
        .div_euclid(DAY_MS)
        .try_into()
        .unwrap_or(i32::MAX)
}

/// The index of the column with this id among those that a file stores.
pub(crate) fn leaf_of(footer: &ParquetMetaData, id: i32) -> Option<usize> {
    footer
        .file_metadata()
        .schema_descr()
        .columns()
        .iter()
        .position(|leaf| {
            let info = leaf.self_type().get_basic_info();
            info.has_id() && info.id() == id
        })
}

fn bounds_of(footer: &ParquetMetaData, id: i32) -> Bounds {
    let Some(leaf) = leaf_of(footer, id) else {
        return Bounds::default();
    };
    let (mut range, mut nulls): (Option<(i64, i64)>, _) = (None, 0);
    for group in footer.row_groups() {
        let statistics = group.column(leaf).statistics();
        let Some(count) = statistics.and_then(Statistics::null_count_opt) else {
            return Bounds::default();
        };
        nulls += count.cast_signed();
        let (first, last) = match statistics {
            Some(Statistics::Int32(it)) => (
                it.min_opt().map(|&it| it.into()),
                it.max_opt().map(|&it| it.into()),
            ),
            Some(Statistics::Int64(it)) => (it.min_opt().copied(), it.max_opt().copied()),
            _ => (None, None),
        };
        match (first.zip(last), range) {
            (Some(new), Some(known)) => range = Some((new.0.min(known.0), new.1.max(known.1))),
            (Some(new), None) => range = Some(new),
            (None, _) if count.cast_signed() == group.num_rows() => {}
            (None, _) => return Bounds::default(),
        }
    }
    let nulls = Some(nulls);
    Bounds { range, nulls }
}

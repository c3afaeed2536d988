//! The description of a data file or delete file in a table.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{Offset, PartitionIndex, Timestamp};
use klamm_table::PartitionValue;
use klamm_tiering::ObjectKey;
use parquet::errors::ParquetError;
use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};
use serde::{Deserialize, Serialize};

use super::metrics::Metrics;
use super::schema::{self, DAY_ID, DELETED_PATH_ID, Field, OFFSET_ID, PARTITION_ID, TIMESTAMP_ID};
use super::value;
use crate::committer::wire::FileDescription;
use crate::error::LakeError;

/// The id of `error_code`, which only files of errors have.
const ERROR_CODE_ID: i32 = 101;

pub(crate) const PARQUET: &str = "PARQUET";

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// A file in a manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFile {
    pub(crate) content: Content,
    /// The URI.
    pub(crate) path: String,
    /// [`PARQUET`], unless another engine has written the file.
    pub(crate) format: Cow<'static, str>,
    /// One for each field of its partition spec.
    pub(crate) partition_values: Vec<PartitionValue>,
    /// Number of rows.
    pub rows: u64,
    /// The size in bytes.
    pub bytes: u64,
    pub(crate) metrics: Metrics,
    pub(crate) details: FileDetails,
}

/// The meaning of the rows in a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Content {
    #[default]
    Data = 0,
    /// Rows of other files that an engine has deleted, by file and position.
    PositionDeletes = 1,
    /// The same, by the values of columns.
    EqualityDeletes = 2,
}

/// The optional fields of a file. A manifest that is written again has to keep them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileDetails {
    pub(crate) split_offsets: Vec<i64>,
    pub(crate) equality_ids: Vec<i64>,
    pub(crate) sort_order_id: Option<i64>,
    pub(crate) first_row_id: Option<i64>,
    /// The URI of the only data file to which these deletes apply.
    pub(crate) referenced_file: Option<String>,
    /// The start of a deletion vector within its file.
    pub(crate) content_offset: Option<i64>,
    /// The size of that vector.
    pub(crate) content_bytes: Option<i64>,
}

impl DataFile {
    /// Describes a Parquet file, except for its path and partition.
    pub(crate) fn of_footer(footer: &ParquetMetaData, bytes: u64) -> Self {
        Self {
            format: PARQUET.into(),
            rows: footer.file_metadata().num_rows().unsigned_abs(),
            bytes,
            metrics: Metrics::of_footer(footer),
            ..Self::default()
        }
    }

    /// The topic's partition that all rows come from; `None` if there may be several.
    pub fn partition(&self) -> Option<PartitionIndex> {
        self.metrics.only_value(PARTITION_ID).map(PartitionIndex)
    }

    /// Whether the file may have a row of this partition at or after an offset.
    pub fn may_have(&self, partition: PartitionIndex, from: Offset) -> bool {
        self.metrics
            .range(PARTITION_ID)
            .is_none_or(|partitions| partitions.contains(&partition.0.into()))
            && self
                .metrics
                .range(OFFSET_ID)
                .is_none_or(|offsets| *offsets.end() >= from.get())
    }

    /// The URI of the data file to which these deletes apply; `None` if there may be several.
    pub(crate) fn only_target(&self) -> Option<String> {
        self.details.referenced_file.clone().or_else(|| {
            let paths = self
                .metrics
                .0
                .get(&DELETED_PATH_ID)
                .filter(|paths| paths.lower == paths.upper)?;
            String::from_utf8(paths.lower.clone()?).ok()
        })
    }

    /// The day under which all rows are filed, counted from 1970.
    pub(crate) fn day(&self) -> Option<i32> {
        let mut values = self.partition_values.iter();
        let day = values.find(|field| {
            field.source_id == DAY_ID && field.transform == PartitionValue::IDENTITY
        })?;
        value::number(day.value.as_ref()?)?.try_into().ok()
    }

    /// The last moment of that day.
    pub fn end_of_day(&self) -> Option<Timestamp> {
        self.day().map(end_of_day)
    }

    /// The days of the earliest and the latest `kafka_timestamp`.
    pub(crate) fn record_days(&self) -> Option<RangeInclusive<i32>> {
        let micros = self.metrics.range(TIMESTAMP_ID)?;
        Some(day_of_micros(*micros.start())..=day_of_micros(*micros.end()))
    }
}

/// A file in the archive that is to be added to a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "FileDescription", try_from = "FileDescription")]
pub struct NewFile {
    pub(crate) key: ObjectKey,
    /// Without its path, which depends on the location of the archive.
    pub(crate) file: DataFile,
    /// The columns that the table needs for it; none if it was made from the table's files.
    pub(crate) columns: Arc<[Field]>,
    /// The sequence number of the rows, if they were in the table before. Because they keep it, the same equality
    /// deletes apply to them, and merging does not take them for new rows.
    pub(crate) sequence: Option<i64>,
}

impl NewFile {
    /// Describes the file of a plan, which is in memory.
    ///
    /// # Errors
    /// Klamm has not written it.
    pub fn of(key: ObjectKey, content: &Bytes) -> Result<Self, LakeError> {
        let bytes = content.len() as u64;
        let footer = parse_footer(content, bytes).map_err(LakeError::damaged(&key))?;
        Self::of_footer(key, &footer, bytes)
    }

    pub(crate) fn of_footer(
        key: ObjectKey,
        footer: &ParquetMetaData,
        bytes: u64,
    ) -> Result<Self, LakeError> {
        let mut file = DataFile::of_footer(footer, bytes);
        file.partition_values =
            PartitionValue::of_footer(footer.file_metadata()).unwrap_or_else(|| {
                // The file was written for a table in folders. Its folder may name another day than its rows have,
                // or no day.
                let of_rows = file
                    .record_days()
                    .filter(|days| days.start() == days.end())
                    .map(|days| *days.start());
                vec![PartitionValue::of_day(
                    of_rows.or(klamm_table::day_of(key.as_str()).map(day_of)),
                )]
            });
        let columns =
            schema::fields_of(footer.file_metadata().schema()).map_err(LakeError::damaged(&key))?;
        Ok(Self {
            key,
            file,
            columns: columns.into(),
            sequence: None,
        })
    }

    /// Adds the ids of the columns that have values, and of the fields around them.
    pub(crate) fn collect_filled(&self, ids: &mut BTreeSet<i32>) {
        fn collect(fields: &[Field], metrics: &Metrics, ids: &mut BTreeSet<i32>) {
            for field in fields {
                collect(field.kind.parts(), metrics, ids);
                let has_values = metrics
                    .0
                    .get(&field.id)
                    .is_some_and(|column| column.nulls != column.values);
                if has_values || field.kind.parts().iter().any(|part| ids.contains(&part.id)) {
                    ids.insert(field.id);
                }
            }
        }
        collect(&self.columns, &self.file.metrics, ids);
    }

    /// Whether the file belongs in the table of errors.
    pub fn has_errors(&self) -> bool {
        self.columns.iter().any(|column| column.id == ERROR_CODE_ID)
    }
}

/// Parses the last bytes of a Parquet file of this size.
pub(crate) fn parse_footer(tail: &Bytes, bytes: u64) -> Result<ParquetMetaData, ParquetError> {
    let mut reader = ParquetMetaDataReader::new();
    reader.try_parse_sized(tail, bytes)?;
    reader.finish()
}

/// Days since 1970.
pub(crate) fn day_of(time: Timestamp) -> i32 {
    time.millis()
        .div_euclid(DAY_MS)
        .try_into()
        .unwrap_or(i32::MAX)
}

/// The last moment of a day.
pub(crate) fn end_of_day(day: i32) -> Timestamp {
    Timestamp((i64::from(day) + 1) * DAY_MS - 1)
}

pub(crate) fn day_of_micros(micros: i64) -> i32 {
    day_of(Timestamp(micros.div_euclid(1000)))
}

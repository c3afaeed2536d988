//! The bounds and counts of a file's columns, by which engines skip it. Source: "Iceberg Table Spec", "Manifests".
//!
//! Each metric may be missing, but none may be wrong: engines also delete whole files by them.

mod limits;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use parquet::basic::{ConvertedType, LogicalType, Type as PhysicalType};
use parquet::file::metadata::{ColumnChunkMetaData, FileMetaData, ParquetMetaData};
use parquet::schema::types::ColumnDescriptor;
use serde::{Deserialize, Serialize};

pub(crate) use self::limits::MetricsLimits;
use super::schema::{DAY_ID, OFFSET_ID, PARTITION_ID, TIMESTAMP_ID};
use super::value::{self, ValueType};

/// The columns whose bounds Klamm needs itself.
pub(crate) const OWN_IDS: [i32; 4] = [PARTITION_ID, OFFSET_ID, TIMESTAMP_ID, DAY_ID];

/// The metrics of one file, by the ids of its columns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Metrics(pub(crate) BTreeMap<i32, ColumnMetrics>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ColumnMetrics {
    pub(crate) bytes: Option<i64>,
    /// Includes nulls and NaNs.
    pub(crate) values: Option<i64>,
    pub(crate) nulls: Option<i64>,
    pub(crate) nans: Option<i64>,
    pub(crate) lower: Option<Vec<u8>>,
    pub(crate) upper: Option<Vec<u8>>,
}

impl Metrics {
    /// The metrics of all stored columns that have an id.
    pub(crate) fn of_footer(footer: &ParquetMetaData) -> Self {
        let has_no_nans = has_no_nans(footer.file_metadata());
        let mut all = BTreeMap::new();
        for (index, leaf) in footer
            .file_metadata()
            .schema_descr()
            .columns()
            .iter()
            .enumerate()
        {
            let info = leaf.self_type().get_basic_info();
            if info.has_id() {
                let chunks: Vec<_> = footer
                    .row_groups()
                    .iter()
                    .map(|group| group.column(index))
                    .collect();
                let kind = type_of(leaf).filter(|kind| has_no_nans || !kind.is_float());
                all.insert(info.id(), ColumnMetrics::of_chunks(&chunks, kind));
            }
        }
        Self(all)
    }

    /// The lowest and the highest value in a column of whole numbers or times.
    pub(crate) fn range(&self, id: i32) -> Option<RangeInclusive<i64>> {
        let column = self.0.get(&id)?;
        Some(value::number(column.lower.as_ref()?)?..=value::number(column.upper.as_ref()?)?)
    }

    /// The value of such a column, if all rows are known to have the same.
    pub(crate) fn only_value(&self, id: i32) -> Option<i32> {
        let range = self.range(id)?;
        let is_constant =
            range.start() == range.end() && self.0[&id].nulls.is_none_or(|nulls| nulls == 0);
        i32::try_from(*range.start()).ok().filter(|_| is_constant)
    }
}

impl ColumnMetrics {
    /// There are no bounds without a `kind`.
    fn of_chunks(chunks: &[&ColumnChunkMetaData], kind: Option<ValueType>) -> Self {
        let bounds = kind.and_then(|kind| bounds_of(chunks, kind));
        Self {
            bytes: Some(chunks.iter().map(|chunk| chunk.compressed_size()).sum()),
            values: Some(chunks.iter().map(|chunk| chunk.num_values()).sum()),
            nulls: chunks.iter().map(|chunk| nulls_of(chunk)).sum(),
            nans: kind.is_some_and(ValueType::is_float).then_some(0),
            lower: bounds.as_ref().map(|bounds| bounds.start().clone()),
            upper: bounds.as_ref().map(|bounds| bounds.end().clone()),
        }
    }
}

/// Whether the writer of a file has noted that it has no NaN.
pub(crate) fn has_no_nans(footer: &FileMetaData) -> bool {
    let mut notes = footer.key_value_metadata().into_iter().flatten();
    notes.any(|note| note.key == klamm_table::NO_NANS_NOTE)
}

fn nulls_of(chunk: &ColumnChunkMetaData) -> Option<i64> {
    chunk.statistics()?.null_count_opt()?.try_into().ok()
}

fn bounds_of(chunks: &[&ColumnChunkMetaData], kind: ValueType) -> Option<RangeInclusive<Vec<u8>>> {
    let mut extremes = Vec::new();
    for chunk in chunks
        .iter()
        .filter(|chunk| nulls_of(chunk) != Some(chunk.num_values()))
    {
        // Parquet's deprecated bounds compare bytes as if they had a sign.
        let statistics = chunk
            .statistics()
            .filter(|statistics| !statistics.is_min_max_deprecated())?;
        for stored in [statistics.min_bytes_opt()?, statistics.max_bytes_opt()?] {
            extremes.push(match (kind, chunk.column_type()) {
                (ValueType::Decimal { .. }, PhysicalType::INT32 | PhysicalType::INT64) => {
                    value::of_unscaled(value::number(stored)?.into())
                }
                _ => kind.normalized(stored),
            });
        }
    }
    extremes.sort_by(|left, right| kind.compare(left, right));
    Some(extremes.first()?.clone()..=extremes.last()?.clone())
}

/// The type by which the values of a stored column are compared. `None` unless Iceberg stores values in this way;
/// it has no times in milliseconds, for example.
pub(crate) fn type_of(leaf: &ColumnDescriptor) -> Option<ValueType> {
    use ConvertedType::{DECIMAL, NONE, TIME_MILLIS, TIMESTAMP_MILLIS, UINT_32, UINT_64};
    let is_time = matches!(
        leaf.logical_type_ref(),
        Some(LogicalType::Time(_) | LogicalType::Timestamp(_))
    );
    Some(match (leaf.converted_type(), leaf.physical_type()) {
        (TIME_MILLIS | TIMESTAMP_MILLIS | UINT_32 | UINT_64, _) | (_, PhysicalType::INT96) => {
            return None;
        }
        // Nanoseconds have no converted type.
        (NONE, _) if is_time => return None,
        (DECIMAL, _) => ValueType::Decimal {
            precision: leaf.type_precision(),
            scale: leaf.type_scale(),
        },
        (_, PhysicalType::BOOLEAN) => ValueType::Boolean,
        (ConvertedType::DATE, _) => ValueType::Date,
        (_, PhysicalType::INT32) => ValueType::Int,
        (_, PhysicalType::INT64) => ValueType::Long,
        (_, PhysicalType::FLOAT) => ValueType::Float,
        (_, PhysicalType::DOUBLE) => ValueType::Double,
        (_, PhysicalType::BYTE_ARRAY | PhysicalType::FIXED_LEN_BYTE_ARRAY) => ValueType::Binary,
    })
}

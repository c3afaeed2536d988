//! Takes the day and the partition values from a row. Source: "Iceberg Table Spec", appendices B and D.

use klamm_decoding::{Column, ColumnKind, Source, Value};

use super::{DAY_ID, InvalidPartitioning, PartitionField, PartitionScheme, PartitionValue};
use crate::lineage::TIMESTAMP_COLUMN;

const DAY_MICROS: i64 = 24 * 60 * 60 * 1_000_000;
/// Longer values get no partition of their own, because each manifest list would repeat them.
const VALUE_BYTES_MAX: usize = 256;

/// The values of a row in the partition fields besides `dt`, serialized as in [`PartitionValue`].
pub(super) type FieldValues = Vec<Option<Vec<u8>>>;

/// A [`PartitionScheme`] for the columns of one plan. It leaves out the columns that the table does not have yet.
pub(super) struct PartitionSource {
    time: Vec<ColumnPath>,
    fields: Vec<FieldSource>,
}

struct FieldSource {
    column: ColumnPath,
    buckets: Option<u32>,
}

/// The place of a column in a row.
pub(crate) struct ColumnPath {
    /// The index in the row, and then in each struct.
    indexes: Vec<usize>,
    id: i32,
}

impl PartitionScheme {
    /// Checks that each column in the settings is among `columns`, and has a suitable type.
    pub(crate) fn check(&self, columns: &[Column]) -> Result<(), InvalidPartitioning> {
        if let Some(name) = &self.time_column
            && ColumnPath::find(columns, name, &has_days).is_empty()
        {
            return Err(InvalidPartitioning::Time(name.clone()));
        }
        match self
            .fields
            .iter()
            .find(|field| FieldSource::find(columns, field).is_none())
        {
            Some(field) => Err(InvalidPartitioning::Column(field.column.clone())),
            None => Ok(()),
        }
    }
}

impl PartitionSource {
    pub(super) fn new(partitioning: &PartitionScheme, columns: &[Column]) -> Self {
        let time = partitioning.time_column.as_ref();
        Self {
            time: time
                .map(|name| ColumnPath::find(columns, name, &has_days))
                .unwrap_or_default(),
            fields: partitioning
                .fields
                .iter()
                .filter_map(|field| FieldSource::find(columns, field))
                .collect(),
        }
    }

    /// The value of `dt`: the day in the time column or, if that is null, the day of the record.
    pub(super) fn day(&self, row: &[Value]) -> Option<i32> {
        let of_column = self
            .time
            .iter()
            .find_map(|column| day_of(column.value(row)));
        of_column.or_else(|| record_day(row))
    }

    /// The values besides `dt`; none if one of them is too long.
    pub(super) fn values(&self, row: &[Value]) -> FieldValues {
        let mut values: FieldValues = self.fields.iter().map(|field| field.value(row)).collect();
        if values
            .iter()
            .flatten()
            .any(|value| value.len() > VALUE_BYTES_MAX)
        {
            values.clear();
        }
        values
    }

    /// Combines the results of [`day`](Self::day) and [`values`](Self::values) with their column ids and
    /// transforms.
    pub(super) fn describe(&self, day: Option<i32>, values: FieldValues) -> Vec<PartitionValue> {
        let others = self
            .fields
            .iter()
            .zip(values)
            .map(|(field, value)| PartitionValue {
                source_id: field.column.id,
                transform: match field.buckets {
                    Some(count) => format!("bucket[{count}]"),
                    None => PartitionValue::IDENTITY.to_owned(),
                },
                value,
            });
        std::iter::once(PartitionValue::of_day(day))
            .chain(others)
            .collect()
    }
}

impl FieldSource {
    fn find(columns: &[Column], field: &PartitionField) -> Option<Self> {
        let is_suitable = |kind: &ColumnKind| match kind {
            ColumnKind::Int | ColumnKind::BigInt | ColumnKind::Date | ColumnKind::Text => true,
            ColumnKind::Boolean => field.buckets.is_none(),
            ColumnKind::Binary => field.buckets.is_some(),
            _ => false,
        };
        Some(Self {
            column: ColumnPath::find(columns, &field.column, &is_suitable).pop()?,
            buckets: field.buckets,
        })
    }

    fn value(&self, row: &[Value]) -> Option<Vec<u8>> {
        let bytes = match self.column.value(row) {
            Value::Boolean(value) => vec![u8::from(*value)],
            // The hash stays the same if the column is widened.
            Value::Int(value) if self.buckets.is_some() => i64::from(*value).to_le_bytes().to_vec(),
            Value::Int(value) => value.to_le_bytes().to_vec(),
            Value::BigInt(value) => value.to_le_bytes().to_vec(),
            Value::Bytes(value) => value.to_vec(),
            _ => return None,
        };
        let Some(count) = self.buckets else {
            return Some(bytes);
        };
        let hash =
            murmur3::murmur3_32(&mut &bytes[..], 0).expect("reading from memory cannot fail");
        let bucket = (hash & i32::MAX.cast_unsigned()) % count;
        Some(bucket.to_le_bytes().to_vec())
    }
}

impl ColumnPath {
    /// The suitable columns of a field, the newest last. It has several if its type has changed.
    pub(crate) fn find(
        columns: &[Column],
        path: &str,
        is_suitable: &dyn Fn(&ColumnKind) -> bool,
    ) -> Vec<Self> {
        let (name, within) = path.split_once('.').unwrap_or((path, ""));
        let Some(named) = columns.iter().find(|column| column.name == name) else {
            return Vec::new();
        };
        let is_of_field = |column: &Column| {
            column.id == named.id
                || named.source != Source::Unknown && column.source == named.source
        };
        let mut all = Vec::new();
        for (index, column) in columns
            .iter()
            .enumerate()
            .filter(|(_, column)| is_of_field(column))
        {
            let mut found = match &column.kind {
                ColumnKind::Struct(fields) => Self::find(fields, within, is_suitable),
                kind if within.is_empty() && is_suitable(kind) => vec![Self {
                    indexes: Vec::new(),
                    id: column.id,
                }],
                _ => continue,
            };
            found
                .iter_mut()
                .for_each(|path| path.indexes.insert(0, index));
            all.extend(found);
        }
        all
    }

    pub(crate) fn value<'a>(&self, row: &'a [Value]) -> &'a Value {
        let (top, within) = self.indexes.split_first().expect("a path has a column");
        within.iter().fold(&row[*top], |value, index| match value {
            Value::Struct(fields) => &fields[*index],
            null => null,
        })
    }
}

/// The column `dt`, which is the last in a file.
pub(crate) fn day_column() -> Column {
    Column::new(DAY_ID, "dt", ColumnKind::Date)
}

/// The day of a row's `kafka_timestamp`.
pub(crate) fn record_day(row: &[Value]) -> Option<i32> {
    day_of(&row[TIMESTAMP_COLUMN])
}

fn has_days(kind: &ColumnKind) -> bool {
    matches!(kind, ColumnKind::Timestamp | ColumnKind::Date)
}

/// Days since 1970, for a date or a timestamp.
fn day_of(value: &Value) -> Option<i32> {
    match value {
        Value::Int(day) => Some(*day),
        Value::BigInt(micros) => micros.div_euclid(DAY_MICROS).try_into().ok(),
        _ => None,
    }
}

#[test]
fn the_day_comes_from_whichever_column_of_its_field_has_a_value() {
    let column = |id, name, kind| Column {
        source: Source::Field("at".to_owned()),
        ..Column::new(id, name, kind)
    };
    let columns = [
        column(1, "at", ColumnKind::Date),
        column(2, "at_2", ColumnKind::Timestamp),
    ];
    let source = PartitionSource::new(&PartitionScheme::parse("at", "").unwrap(), &columns);
    assert_eq!(source.day(&[Value::Int(5), Value::Null]), Some(5));
    assert_eq!(
        source.day(&[Value::Null, Value::BigInt(DAY_MICROS)]),
        Some(1)
    );
}

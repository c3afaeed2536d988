//! The partitioning of an Iceberg table: by `dt`, and by further fields that the user names.
//!
//! These partitions are groups of files. They have nothing to do with the partitions of a topic.

mod files;
mod source;

use parquet::file::metadata::{FileMetaData, KeyValue};
use serde::{Deserialize, Serialize};

pub(crate) use self::files::PartitionFiles;
pub(crate) use self::source::{ColumnPath, day_column, record_day};

/// The id of the column `dt`. Other engines number their new columns from the highest id on, so this also keeps
/// them away from the ids that Klamm will use.
pub const DAY_ID: i32 = 1_000_000;

/// Partition fields besides `dt`.
const FIELDS_MAX: usize = 4;
/// More buckets would not all get files of their own.
const BUCKETS_MAX: u32 = 64;

/// The settings `klamm.table.partition.time` and `klamm.table.partition.by`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionScheme {
    /// The column whose day is `dt`; `None` for the time of the record.
    time_column: Option<String>,
    fields: Vec<PartitionField>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct PartitionField {
    /// The name, after those of the structs around it: `device.site`.
    column: String,
    /// `None` if each value has a partition of its own.
    buckets: Option<u32>,
}

/// Why the settings for partitions are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPartitioning {
    /// `klamm.table.partition.time` is invalid.
    #[error("klamm.table.partition.time must name a column of timestamps or dates given={0:?}")]
    Time(String),
    /// `klamm.table.partition.by` cannot be parsed.
    #[error(
        "klamm.table.partition.by must list up to {FIELDS_MAX} different columns besides dt, each as NAME or as \
        bucket(COUNT, NAME) with 2 to {BUCKETS_MAX} buckets given={0:?}"
    )]
    Syntax(String),
    /// `klamm.table.partition.by` names a column that is missing or has an unsuitable type.
    #[error(
        "klamm.table.partition.by must name columns of text, whole numbers, dates or booleans, and for a bucket \
        of text, whole numbers, dates or bytes given={0:?}"
    )]
    Column(String),
}

impl PartitionScheme {
    /// Parses both settings, such as `created_at` and `tenant, bucket(16, kafka_key)`. Each may be empty.
    ///
    /// # Errors
    /// One of them is malformed.
    pub fn parse(time: &str, by: &str) -> Result<Self, InvalidPartitioning> {
        let time_column = Some(time.trim()).filter(|name| !name.is_empty());
        if time_column.is_some_and(|name| !is_column_name(name)) {
            return Err(InvalidPartitioning::Time(time.to_owned()));
        }
        Ok(Self {
            time_column: time_column.map(str::to_owned),
            fields: parse_fields(by).ok_or_else(|| InvalidPartitioning::Syntax(by.to_owned()))?,
        })
    }
}

fn parse_fields(text: &str) -> Option<Vec<PartitionField>> {
    let mut fields: Vec<PartitionField> = Vec::new();
    let mut parts = text.trim().split_terminator(',').map(str::trim);
    while let Some(part) = parts.next() {
        let field = match part.strip_prefix("bucket(") {
            Some(count) => PartitionField {
                column: parts.next()?.strip_suffix(')')?.trim().to_owned(),
                buckets: Some(
                    count
                        .trim()
                        .parse()
                        .ok()
                        .filter(|count| (2..=BUCKETS_MAX).contains(count))?,
                ),
            },
            None => PartitionField {
                column: part.to_owned(),
                buckets: None,
            },
        };
        let is_repeated = fields.iter().any(|known| known.column == field.column);
        if is_repeated || !is_column_name(&field.column) || fields.len() == FIELDS_MAX {
            return None;
        }
        fields.push(field);
    }
    Some(fields)
}

fn is_column_name(path: &str) -> bool {
    let is_name = |name: &str| !name.is_empty() && name.chars().all(unicode_ident::is_xid_continue);
    path != "dt" && path.split('.').all(is_name)
}

/// The value that all rows of a file have in one partition field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartitionValue {
    /// The id of the column.
    pub source_id: i32,
    /// Iceberg's name, such as `identity` or `bucket[16]`.
    pub transform: String,
    /// In Iceberg's "binary single-value serialization"; `None` for null.
    pub value: Option<Vec<u8>>,
}

impl PartitionValue {
    /// The transform that leaves values as they are.
    pub const IDENTITY: &str = "identity";
    /// The name of a file's values in its footer. They are not in its key, which an erasure could not change.
    const NOTE: &str = "klamm.partition";

    /// The value of `dt` for a number of days since 1970.
    pub fn of_day(day: Option<i32>) -> Self {
        Self {
            source_id: DAY_ID,
            transform: Self::IDENTITY.to_owned(),
            value: day.map(|day| day.to_le_bytes().to_vec()),
        }
    }

    /// The partition of a file; `None` if it was not written with a [`PartitionScheme`].
    pub fn of_footer(footer: &FileMetaData) -> Option<Vec<Self>> {
        let note = footer
            .key_value_metadata()?
            .iter()
            .find(|note| note.key == Self::NOTE)?;
        serde_json::from_str(note.value.as_deref()?).ok()
    }

    fn note(values: &[Self]) -> KeyValue {
        KeyValue::new(Self::NOTE.to_owned(), serde_json::json!(values).to_string())
    }
}

#[cfg(test)]
mod tests;

//! The two columns that describe the large values which Debezium has left out of an event. Both have JSON objects.
//!
//! | column | example | meaning |
//! |---|---|---|
//! | `cdc_unchanged` | `{"notes":1003}` | the names and ids of the columns that lack their value |
//! | `cdc_copied` | `{"1003":[0,17]}` | for each value that was filled in, the partition and offset of its record |
//!
//! An erasure needs the second one, because an erased value may live on in the current row of a later record.

use std::collections::BTreeMap;

use crate::rewrite::RecordId;

/// The ids of columns by their names.
pub(super) type UnchangedColumns = BTreeMap<String, i32>;
/// The records from which values come, by the ids of their columns.
pub(crate) type Origins = BTreeMap<i32, RecordId>;

pub(super) fn parse_unchanged(text: Option<&[u8]>) -> UnchangedColumns {
    text.and_then(|text| serde_json::from_slice(text).ok())
        .unwrap_or_default()
}

pub(crate) fn parse_origins(text: Option<&[u8]>) -> Origins {
    let numbers: BTreeMap<i32, [i64; 2]> = text
        .and_then(|text| serde_json::from_slice(text).ok())
        .unwrap_or_default();
    let origin = |(id, [partition, offset]): (i32, [i64; 2])| {
        Some((id, RecordId::of(Some(partition), Some(offset))?))
    };
    numbers.into_iter().filter_map(origin).collect()
}

/// `None` if no value is missing.
pub(super) fn format_unchanged(unchanged: &UnchangedColumns) -> Option<String> {
    (!unchanged.is_empty()).then(|| serde_json::json!(unchanged).to_string())
}

/// `None` if no value was copied.
pub(super) fn format_origins(origins: &Origins) -> Option<String> {
    let numbers = origins
        .iter()
        .map(|(id, record)| (id, [record.partition.0.into(), record.offset.get()]));
    (!origins.is_empty()).then(|| serde_json::json!(BTreeMap::from_iter(numbers)).to_string())
}

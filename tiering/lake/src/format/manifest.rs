//! Manifests: lists of data files, each with the snapshot that added or removed it.

use bytes::Bytes;
use serde_json::{Value, json};

use super::avro::{self, Datum, Output};
use super::data_file::{BOUNDED, Bounds, Content, DataFile, PARQUET};
use super::manifest_list::ManifestFile;
use super::metadata::DaySpec;
use super::schema::PARTITION_ID;
use crate::error::FormatError;

const INCOMPLETE: FormatError = FormatError("an entry of the manifest is incomplete");

/// A file in a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) status: Status,
    pub(crate) snapshot_id: i64,
    /// The age of the rows, which decides whether a file of deletes applies to them.
    pub(crate) sequence: i64,
    /// The sequence number of the commit that added the file.
    pub(crate) file_sequence: i64,
    pub(crate) file: DataFile,
}

/// The status of a file in the snapshot that wrote its manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Existing = 0,
    Added = 1,
    Deleted = 2,
}

/// The files of a manifest, without those that its snapshot has removed. Only the bounds of [`BOUNDED`]
/// columns are read; Iceberg does not require the others.
pub(crate) fn read(
    content: &[u8],
    manifest: &ManifestFile,
    spec: &DaySpec,
) -> Result<Vec<Entry>, FormatError> {
    let mut entries = avro::read(content, |entry| {
        let day = entry.field(2).field(102).field(spec.field_id).number();
        let day = day.filter(|_| manifest.spec_id == spec.id);
        Ok(Entry {
            status: match entry.field(0).number().ok_or(INCOMPLETE)? {
                0 => Status::Existing,
                1 => Status::Added,
                _ => Status::Deleted,
            },
            // Writers leave these out until they know that their commit succeeds.
            snapshot_id: entry.field(1).number().unwrap_or(manifest.snapshot_id),
            sequence: entry.field(3).number().unwrap_or(manifest.sequence),
            file_sequence: entry.field(4).number().unwrap_or(manifest.sequence),
            file: read_file(entry.field(2), day).ok_or(INCOMPLETE)?,
        })
    })?;
    entries.retain(|entry| entry.status != Status::Deleted);
    Ok(entries)
}

fn read_file(file: &Datum<'_>, day: Option<i64>) -> Option<DataFile> {
    // A map with numbers as keys is a list of records, whose fields have the next two ids.
    let find = |map: i64, key: i64, id: i32| {
        let mut pairs = file.field(map).items().iter();
        let pair = pairs.find(|pair| pair.field(key).number() == Some(id.into()))?;
        Some(pair.field(key + 1))
    };
    let bound = |map, key, id| match *find(map, key, id)?.bytes()? {
        [a, b, c, d] => Some(i32::from_le_bytes([a, b, c, d]).into()),
        ref long => long.try_into().ok().map(i64::from_le_bytes),
    };
    Some(DataFile {
        content: match file.field(134).number() {
            None | Some(0) => Content::Data,
            Some(1) => Content::PositionDeletes,
            Some(_) => Content::EqualityDeletes,
        },
        path: file.field(100).text()?.to_owned(),
        format: match file.field(101).text()? {
            name if name.eq_ignore_ascii_case(PARQUET) => PARQUET.into(),
            other => other.to_owned().into(),
        },
        day: day.and_then(|day| day.try_into().ok()),
        rows: file.field(103).number()?.try_into().ok()?,
        bytes: file.field(104).number()?.try_into().ok()?,
        bounds: BOUNDED.map(|id| Bounds {
            range: bound(125, 126, id).zip(bound(128, 129, id)),
            nulls: find(110, 121, id).and_then(Datum::number),
        }),
    })
}

/// Encodes a manifest of data files. `schema` is that of the table.
pub(crate) fn write(entries: &[Entry], schema: &Value, spec: &DaySpec) -> Bytes {
    let header = [
        ("schema", schema.to_string()),
        ("schema-id", schema["schema-id"].to_string()),
        ("partition-spec", spec.fields().to_string()),
        ("partition-spec-id", spec.id.to_string()),
        ("format-version", "2".to_owned()),
        ("content", "data".to_owned()),
    ];
    let header = header
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    avro::write(
        &avro_schema(spec).to_string(),
        &header,
        entries,
        |output, entry| {
            output.number(entry.status as i64);
            for number in [entry.snapshot_id, entry.sequence, entry.file_sequence] {
                output.optional(Some(number), Output::number);
            }
            write_file(output, &entry.file);
        },
    )
}

fn write_file(output: &mut Output, file: &DataFile) {
    output.number(0);
    output.bytes(&file.path);
    output.bytes(&*file.format);
    output.optional(file.day, Output::number);
    output.number(file.rows.cast_signed());
    output.number(file.bytes.cast_signed());
    let mut map = |pick: &dyn Fn(Bounds) -> Option<i64>, write: fn(&mut Output, i32, i64)| {
        let pairs = BOUNDED.into_iter().zip(file.bounds);
        let pairs: Vec<_> = pairs.filter_map(|(id, it)| Some((id, pick(it)?))).collect();
        output.optional(Some(pairs), |output, pairs| {
            output.list(&pairs, |output, &(id, value)| {
                output.number(id);
                write(output, id, value);
            });
        });
    };
    let count = |output: &mut Output, _, count: i64| output.number(count);
    let bound = |output: &mut Output, id, value: i64| {
        let size = if id == PARTITION_ID { 4 } else { 8 };
        output.bytes(&value.to_le_bytes()[..size]);
    };
    map(&|it| it.nulls.map(|_| file.rows.cast_signed()), count);
    map(&|it| it.nulls, count);
    map(&|it| Some(it.range?.0), bound);
    map(&|it| Some(it.range?.1), bound);
}

fn avro_schema(spec: &DaySpec) -> Value {
    let map = |id: i64, name: &str, key: i64, kind: &str| {
        let value = key + 1;
        let fields = [
            field(key, "key", json!("int")),
            field(value, "value", json!(kind)),
        ];
        let pair = record(&format!("k{key}_v{value}"), &fields);
        optional(
            id,
            name,
            json!({"type": "array", "logicalType": "map", "items": pair}),
        )
    };
    let day = optional(
        spec.field_id,
        "dt",
        json!({"type": "int", "logicalType": "date"}),
    );
    let file = [
        field(134, "content", json!("int")),
        field(100, "file_path", json!("string")),
        field(101, "file_format", json!("string")),
        field(102, "partition", record("r102", &[day])),
        field(103, "record_count", json!("long")),
        field(104, "file_size_in_bytes", json!("long")),
        map(109, "value_counts", 119, "long"),
        map(110, "null_value_counts", 121, "long"),
        map(125, "lower_bounds", 126, "bytes"),
        map(128, "upper_bounds", 129, "bytes"),
    ];
    let entry = [
        field(0, "status", json!("int")),
        optional(1, "snapshot_id", json!("long")),
        optional(3, "sequence_number", json!("long")),
        optional(4, "file_sequence_number", json!("long")),
        field(2, "data_file", record("r2", &file)),
    ];
    record("manifest_entry", &entry)
}

pub(super) fn record(name: &str, fields: &[Value]) -> Value {
    json!({"type": "record", "name": name, "fields": fields})
}

pub(super) fn field(id: i64, name: &str, kind: Value) -> Value {
    json!({"name": name, "type": kind, "field-id": id})
}

pub(super) fn optional(id: i64, name: &str, kind: Value) -> Value {
    json!({"name": name, "type": ["null", kind], "default": null, "field-id": id})
}
